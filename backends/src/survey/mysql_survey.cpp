// Inspects a MySQL or MariaDB database without changing it, before Waybill is set up on it. survey.cpp uses the answers
// to decide how to deliver from it.

#include "common/times/column_times.hpp"
#include "mysql/mysql_setup.hpp"
#include "survey/surveyed.hpp"
#include "waybill/backends/schema_tools.hpp"

namespace waybill::survey {
namespace {

constexpr std::string_view kMysqlOutboxNamesSql = R"(SELECT table_name FROM information_schema.tables
    WHERE table_schema = DATABASE() AND table_type <> 'VIEW' AND LOWER(table_name) LIKE '%outbox%' ORDER BY 1)";
/// Returns the name of the server's zone, and whether its offset will be another in 3, 6 or 9 months.
class SurveyedMysql final : public ISurveyedDatabase {
 public:
  explicit SurveyedMysql(const MysqlOptions& options) : connection_(options) {}

  backends::Statements& statements() override { return connection_.statements(); }
  std::vector<std::string> outbox_names() override { return texts_of(statements().get(kMysqlOutboxNamesSql)); }

  std::vector<Finding> server_findings() override {
    return {mysql::server_finding(connection_), mysql::writability_finding(connection_)};
  }

  // A zone without a usable name is described by its offset. That holds for SYSTEM, of which the server tells only an
  // abbreviation, and CST alone stands for three zones.
  std::optional<ServerZone> zone() override {
    const Duration offset = backends::server_offset(statements()).value_or(Duration{0});
    const backends::Query row(statements().named("server_zone"));
    (void)row->next();
    if (const auto named = backends::TimeZone::find(row->text(0)))
      return ServerZone{named->name(), offset, named->is_utc()};
    const bool changes = row->integer(1) != 0;
    return ServerZone{backends::format_offset(offset), offset, offset == Duration{0} && !changes, changes};
  }

  std::vector<Finding> check_init_privileges(const std::string& table, const std::string& status) override {
    return {mysql::check_init_privileges(statements(), table, status)};
  }

  bool needs_init(const Url& url, const OpenContext& context) override {
    return !mysql_init_plan(mysql_options(url, context)).empty();
  }

 private:
  mysql::Connection connection_;
};

}  // namespace

std::unique_ptr<ISurveyedDatabase> surveyed_mysql(const Url& url, const OpenContext& context) {
  return std::make_unique<SurveyedMysql>(mysql_options(url, context));
}

}  // namespace waybill::survey
