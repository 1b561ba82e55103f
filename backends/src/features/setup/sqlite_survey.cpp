// Inspects a SQLite file, which need not exist yet, without changing it, before Waybill is set up on it. survey.cpp
// uses the answers to decide how to deliver from it.

#include "features/setup/surveyed.hpp"
#include "sqlite/sqlite_connection.hpp"
#include "waybill/backends/schema_tools.hpp"

namespace waybill::survey {
namespace {

class SurveyedSqlite final : public ISurveyedDatabase {
 public:
  explicit SurveyedSqlite(const SqliteOptions& options)
      : file_exists_(sqlite::is_on_disk(options.path)), connection_(file_exists_ ? options : in_memory(options)) {}

  backends::Statements& statements() override { return connection_.statements(); }

  std::vector<std::string> outbox_names() override {
    return texts_of(
        statements().get("SELECT name FROM sqlite_master WHERE type = 'table' AND name LIKE '%outbox%' ORDER BY name"));
  }

  std::vector<Finding> server_findings() override {
    const std::string version = first_text(statements().get("SELECT sqlite_version()")).value_or("");
    return {
        {Finding::Level::ok, "server", "SQLite " + version + (file_exists_ ? "" : "; `init` creates the file"), {}}};
  }

  std::vector<Finding> check_init_privileges(const std::string& /*table*/, const std::string& /*status*/) override {
    return {};
  }

  bool needs_init(const Url& url, const OpenContext& context) override {
    return !sqlite_init_plan(sqlite_options(url, context)).empty();
  }

 private:
  /// An empty database stands in for a file that is not there.
  static SqliteOptions in_memory(SqliteOptions options) {
    options.path = ":memory:";
    return options;
  }

  bool file_exists_;
  sqlite::Connection connection_;
};

}  // namespace

std::unique_ptr<ISurveyedDatabase> surveyed_sqlite(const Url& url, const OpenContext& context) {
  return std::make_unique<SurveyedSqlite>(sqlite_options(url, context));
}

}  // namespace waybill::survey
