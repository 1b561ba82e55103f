// Inspects a MySQL or MariaDB database without changing it, before Waybill is set up on it. survey.cpp uses the answers
// to decide how to deliver from it.

#include "features/health/mysql_setup.hpp"
#include "features/setup/surveyed.hpp"
#include "waybill/backends/schema_tools.hpp"

namespace waybill::survey {
namespace {

constexpr std::string_view kMysqlOutboxNamesSql = R"(SELECT table_name FROM information_schema.tables
    WHERE table_schema = DATABASE() AND table_type <> 'VIEW' AND LOWER(table_name) LIKE '%outbox%' ORDER BY 1)";

class SurveyedMysql final : public ISurveyedDatabase {
 public:
  explicit SurveyedMysql(const MysqlOptions& options) : connection_(options) {}

  backends::Statements& statements() override { return connection_.statements(); }
  std::vector<std::string> outbox_names() override { return texts_of(statements().get(kMysqlOutboxNamesSql)); }

  std::vector<Finding> server_findings() override {
    return {mysql::server_finding(connection_), mysql::writability_finding(connection_)};
  }

  std::optional<ServerZone> zone() override { return backends::zone_of_server(statements()); }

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
