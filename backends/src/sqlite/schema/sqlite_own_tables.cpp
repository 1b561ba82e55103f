// Tells Waybill's tables in a SQLite file from the application's. The name alone does not decide it, because an
// application's table may have a name like one of Waybill's.

#include "sqlite/schema/sqlite_own_tables.hpp"

#include "core/internal/notes.hpp"
#include "sql/schema/table_maker.hpp"
#include "sqlite/schema/sqlite_shape.hpp"
#include "waybill_sql_sqlite.hpp"

namespace waybill::sqlite {
namespace {

/// Adds the name in each `CREATE TABLE [IF NOT EXISTS] name (` of the script.
void add_tables_of(std::string_view script, TableNames& tables) {
  constexpr std::string_view kCreate = "CREATE TABLE ";
  for (std::size_t at = 0; (at = script.find(kCreate, at)) != std::string_view::npos;) {
    at = script.find(" (", at);
    const std::size_t begin = script.rfind(' ', at - 1) + 1;
    tables.emplace(script.substr(begin, at - begin));
  }
}

/// Returns the rest of the name of each note (a row of waybill_note) that begins with `prefix`, which ends with a
/// blank. The query takes a range of names, and `!` is the character after the blank.
std::vector<std::string> note_names_with_prefix(Statements& statements, std::string_view prefix) {
  std::string end(prefix);
  end.back() = '!';
  std::vector<std::string> names = backends::texts_of(statements.named("note_names").add(prefix, end));
  for (std::string& name : names) name.erase(0, prefix.size());
  return names;
}

}  // namespace

const TableNames& standard_tables() {
  static const auto& tables = *new TableNames([] {
    namespace texts = sql::sqlite;
    TableNames all;
    for (const auto& step : texts::kSchema) add_tables_of(step.text, all);
    for (const std::string_view script :
         {texts::create_version_table, texts::create_subscription_tables, texts::create_salvage_loss})
      add_tables_of(script, all);
    return all;
  }());
  return tables;
}

// Starts from the tables that Waybill creates in every store. It removes those that the application has made under such
// a name, and adds the delivery tables and the tables of copies that `init` has recorded for adopted tables.
TableNames own_tables(const backends::Driver& driver) {
  Statements statements(driver);
  if (backends::schema_version(statements) == 0) return {};
  TableNames tables = standard_tables();
  if (!has_table(statements, "waybill_note")) return tables;
  for (const std::string& table : note_names_with_prefix(statements, notes::kApplicationsTable)) tables.erase(table);
  for (const std::string table : {backends::kJobsName, "biz_message_event_archive"})
    if (is_application_owned(statements, drift_check_rules(), table)) tables.erase(table);
  for (const std::string_view prefix : {notes::kServedTable, notes::kCopiedFields})
    for (std::string& table : note_names_with_prefix(statements, prefix)) tables.insert(std::move(table));
  return tables;
}

TableNames find_application_made_tables(Statements& statements) {
  TableNames migrated;
  for (const auto& step : sql::sqlite::kSchema) add_tables_of(step.text, migrated);
  TableNames found;
  for (const std::string& table : standard_tables()) {
    // `waybill work` delivers from a job queue of the application's, and note_makers() records that.
    if (!has_table(statements, table) || table == "waybill_schema" || table.starts_with(backends::kJobsName)) continue;
    if (migrated.contains(table))
      throw StorageError(ErrorCode::schema, "the table " + table +
                                                " that is there was not made by waybill, which needs that name; "
                                                "nothing was changed. Rename the table");
    found.insert(table);
  }
  return found;
}

void record_application_made_tables(Statements& statements, const TableNames& tables) {
  for (const std::string& table : tables) (notes::kApplicationsTable + table).add(statements, "yes");
}

}  // namespace waybill::sqlite
