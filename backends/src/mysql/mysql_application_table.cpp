// Supports an outbox table in MySQL that the application created itself, and that Waybill does not alter. It may lack
// Waybill's indexes or store times in whole seconds, so Waybill's SQL is rewritten to suit it.

#include "mysql/mysql_application_table.hpp"

#include "common/text_lists.hpp"
#include "mysql/mysql_shape.hpp"
#include "sql/schema/table_maker.hpp"

namespace waybill::mysql {
namespace {

using backends::ColumnShape;
using backends::TableShape;
using SqlRewrites = std::vector<std::pair<std::string, std::string>>;

/// Returns pairs of a phrase in Waybill's statements and its replacement for this table. The phrases are matched as
/// plain text, so they must be spelled exactly as in those statements.
SqlRewrites rewrites_for(const TableShape& table) {
  SqlRewrites all;
  for (const std::string index :
       {"idx_status_retry_time", "idx_aggregate", "idx_create_time", "idx_deleted_create_time"})
    if (table.key(index) == nullptr) all.emplace_back(" FORCE INDEX (" + index + ")", "");
  if (table.name != backends::kOutboxName) return all;
  // The application's own queries recognise a dead event by its retry_count alone, so a rejection raises that.
  all.emplace_back("next_retry_time = NULL, fail_reason = ?, retry_count = retry_count + 1",
                   "next_retry_time = NULL, fail_reason = ?, retry_count = GREATEST(retry_count + 1, max_retry_count)");
  // A DATETIME without a fraction holds whole seconds, and the session cuts the rest off, as NOW() does. Leases and
  // retry delays must not become shorter by that, so their ends are rounded up.
  const std::string up = " + INTERVAL 999999 MICROSECOND";
  if (table.column("lock_until")->type == "datetime") {
    all.emplace_back("lock_until = ?,", "lock_until = CAST(? AS DATETIME(6))" + up + ",");
    all.emplace_back("? MICROSECOND, update_time", "? MICROSECOND" + up + ", update_time");
  }
  if (table.column("next_retry_time")->type == "datetime") {
    all.emplace_back("next_retry_time = ?, fail_reason",
                     "next_retry_time = CAST(? AS DATETIME(6))" + up + ", fail_reason");
    all.emplace_back("max_retry_count THEN ? END", "max_retry_count THEN CAST(? AS DATETIME(6))" + up + " END");
  }
  return all;
}

}  // namespace

std::optional<TableShape> applications_table(Statements& statements, const std::string& table) {
  if (!table.starts_with(backends::kOutboxName) && !table.starts_with(backends::kJobsName)) return std::nullopt;
  const backends::DriftCheckRules rules = shape_rules({});
  TableShape shape = backends::if_visible([&] { return rules.read(statements, table); });
  if (!is_application_owned(statements, rules, shape)) return std::nullopt;
  return shape;
}

void require_usable(const TableShape& outbox) {
  const backends::DriftCheckRules rules = shape_rules({});
  std::vector<std::string> problems;
  for (const ColumnShape& wanted :
       backends::parse_table_shape(rules.migrations_sql, outbox.name, rules.has_backslash_escapes).columns) {
    const ColumnShape* real = outbox.column(wanted.name);
    if (real == nullptr)
      problems.push_back(wanted.name + " is missing");
    else if (wanted.type.starts_with("datetime") ? !real->type.starts_with("datetime")
                                                 : rules.type_holding_both(*real, wanted).empty())
      problems.push_back(wanted.name + " is " + real->type);
  }
  if (outbox.primary_key.empty() || outbox.primary_key.front() != "id") problems.emplace_back("id is not its key");
  if (problems.empty()) return;
  throw StorageError(ErrorCode::schema,
                     "the table biz_outbox_event that is there was not made by waybill, and differs from its own (" +
                         backends::list_of(problems) +
                         "); nothing was changed. Describe it in a [table] section, or let `waybill init` alter it "
                         "with convert=true in the store's URL");
}

backends::Driver fitted_to(const TableShape& table, backends::Driver driver) {
  const auto rewritten = [name = table.name, all = rewrites_for(table)](std::string sql) {
    if (sql.find(name) == std::string::npos) return sql;
    for (const auto& [phrase, replacement] : all)
      sql = backends::replaced_everywhere(std::move(sql), phrase, replacement);
    return sql;
  };
  driver.prepare = [rewritten, prepare = driver.prepare](const std::string& sql) { return prepare(rewritten(sql)); };
  if (driver.prepare_in_zone)
    driver.prepare_in_zone = [rewritten, prepare = driver.prepare_in_zone](std::string sql) {
      return prepare(rewritten(std::move(sql)));
    };
  return driver;
}

}  // namespace waybill::mysql
