// Reads the columns and keys (the "shape") of Waybill's tables in SQLite, says what they should be, and rebuilds a
// table that differs.
//
// A difference is called "drift", and typically comes from an ORM's automatic migration. In the names below, `real` is
// what the file has, and `wanted` is what Waybill's migrations create.

#include "sqlite/schema/sqlite_shape.hpp"

#include "sql/schema/first_notes.hpp"
#include "waybill_sql_sqlite.hpp"

namespace waybill::sqlite {
namespace {

using backends::ColumnShape;
using backends::TableShape;

constexpr const char* kInboxName = "biz_event_inbox";
constexpr std::string_view kInboxTimeWithoutDefault = "consume_time INTEGER NOT NULL,";

/// Returns the table's CREATE statement, followed by those of its indexes and triggers. The columns of `schema_parts`
/// are: is an index, table, name, CREATE statement.
std::vector<std::string> create_statements_of(Statements& statements, const std::string& table) {
  std::vector<std::string> parts;
  for (const Query row(statements.get(sql::sqlite::schema_parts)); row->next();)
    if (row->text(1) == table) parts.emplace(row->text(2) == table ? parts.begin() : parts.end(), row->text(3));
  return parts;
}

TableShape read_table_shape(Statements& statements, const std::string& table) {
  std::string script;
  for (const std::string& part : create_statements_of(statements, table)) script += part + "\n;";
  TableShape shape = backends::parse_table_shape(script, table);
  if (const ColumnShape* id = shape.column("id"); id != nullptr && id->auto_increment)
    shape.last_assigned_id = first_integer(statements.get(sql::sqlite::last_event_id).add(table)).value_or(0);
  return shape;
}

// Only a type's affinity matters, with two exceptions that must be spelt INTEGER: the rowid, and create_time, by which
// waybill tells its own jobs table from a user's.
std::string repaired_type_for(const ColumnShape& real, const ColumnShape& wanted) {
  const auto has = [&](std::string_view part) { return real.type.find(part) != std::string::npos; };
  if (wanted.name == "id" || wanted.name == "create_time") return "integer";
  if (wanted.type.find("int") != std::string::npos || wanted.type.starts_with("bool"))
    return has("int") || has("bool") ? real.type : "integer";
  return !has("int") && (has("char") || has("text") || has("clob")) ? real.type : "text";
}

std::string repaired_collation_for(const ColumnShape& real, const ColumnShape& /*wanted*/) {
  return real.collation == "binary" ? real.collation : "";
}

// A CHECK that a tool has dropped is not restored: it would refuse values that writers have sent since.
std::string column_definition_sql(const ColumnShape& column) {
  return column.name + " " + column.type + (column.not_null ? " NOT NULL" : "") +
         (column.default_value.empty() ? "" : " DEFAULT " + column.default_value) + column.ignored_clauses;
}

/// Rebuilds a table with the statement `create`, as SQLite can't alter a column. `values` are the expressions over the
/// old rows that fill `columns`. With legacy_alter_table, the rename leaves views, triggers and foreign keys as they
/// are, so that they then refer to the new table.
void rebuild_table(Statements& statements, const std::string& table, const std::string& create,
                   const std::string& columns, const std::string& values) {
  const auto run = [&](const std::string& sql) { statements.driver().execute(sql, "repair " + table); };
  const std::vector<std::string> parts = create_statements_of(statements, table);
  const TableShape shape = read_table_shape(statements, table);
  const bool has_counter = shape.column("id") != nullptr && shape.column("id")->auto_increment;
  run("PRAGMA legacy_alter_table = ON");
  run("ALTER TABLE " + table + " RENAME TO waybill_former");
  run("PRAGMA legacy_alter_table = OFF");
  run(create);
  // The ids of purged events must not be used again.
  if (has_counter) run("UPDATE sqlite_sequence SET name = '" + table + "' WHERE name = 'waybill_former'");
  run("INSERT INTO " + table + " (" + columns + ")\nSELECT " + values + " FROM waybill_former");
  run("DROP TABLE waybill_former");
  for (const std::string& part : std::span(parts).subspan(1)) run(part);
}

/// Rebuilds the table with its drifted columns corrected and its missing ones added. Other columns and the constraints
/// keep their text, and a NULL that a corrected column may not have is replaced by the column's default.
void repair_columns(Statements& statements, const backends::TableDrift& drift) {
  const TableShape& table = drift.actual;
  std::string definitions;
  std::string columns;
  std::string values;
  const auto add = [](std::string& list, const std::string& item) { list += (list.empty() ? "" : ",\n    ") + item; };
  const bool is_archive = table.name.ends_with("_archive");
  bool has_key = false;
  for (const ColumnShape& real : table.columns) {
    const auto is_it = [&](const backends::ColumnDrift& one) { return one.repaired.name == real.name; };
    const auto found = std::find_if(drift.columns.begin(), drift.columns.end(), is_it);
    const ColumnShape* repaired = found != drift.columns.end() ? &found->repaired : nullptr;
    const bool is_key = real.name == "id" && (table.primary_key.empty() || table.primary_key == std::vector{real.name});
    has_key = has_key || is_key;
    if (is_key)
      add(definitions,
          std::string("id INTEGER PRIMARY KEY") + (is_archive ? "" : " AUTOINCREMENT") + real.ignored_clauses);
    else
      add(definitions, repaired != nullptr ? column_definition_sql(*repaired) : real.definition);
    if (const std::string rest = backends::to_lower_ascii(real.ignored_clauses);
        rest.starts_with(" generated") || rest.starts_with(" as"))
      continue;  // SQLite computes a generated column itself.
    const std::string name = "\"" + real.name + "\"";
    add(columns, name);
    add(values, repaired != nullptr && found->null_rows.count != 0
                    ? "coalesce(" + name + ", " + repaired->default_value + ")"
                    : name);
  }
  if (!has_key)
    throw StorageError(ErrorCode::schema,
                       table.name + " can't be repaired while id is not its primary key; nothing " +
                           "was changed. `waybill init --print-sql --dialect any` shows how it should be");
  for (const backends::ColumnDrift& column : drift.columns)
    if (!column.actual) add(definitions, column_definition_sql(column.repaired));
  for (const std::string& constraint : table.constraints) add(definitions, constraint);
  rebuild_table(statements, table.name, "CREATE TABLE " + table.name + " (\n    " + definitions + "\n)", columns,
                values);
}

}  // namespace

std::string with_inbox_default(std::string_view migration) {
  std::string text(migration);
  if (const std::size_t at = text.find(kInboxTimeWithoutDefault); at != std::string::npos)
    text.insert(at + kInboxTimeWithoutDefault.size() - 1,
                " DEFAULT (CAST((julianday('now') - 2440587.5) * 86400000000 AS INTEGER))");
  return text;
}

// Returns whether the inbox is exactly as the third migration creates it. That lacks a default for consume_time, and a
// released migration is never edited, so with_inbox_default() adds the current time in microseconds.
bool lacks_inbox_default(Statements& statements) {
  const std::vector<std::string> parts = create_statements_of(statements, kInboxName);
  return !parts.empty() && sql::sqlite::kSchema[2].text.starts_with(parts.front());
}

void add_inbox_default(Statements& statements) {
  const std::string columns = "consumer, event_no, consume_time";
  rebuild_table(statements, kInboxName, with_inbox_default(create_statements_of(statements, kInboxName).front()),
                columns, columns);
}

// A rebuild would copy all events, for which a device may have no room. SQLite's manual has this procedure for a change
// of a default: https://www.sqlite.org/lang_altertable.html#otheralter
void set_default_attempts(Statements& statements, const std::string& table) {
  const TableShape shape = read_table_shape(statements, table);
  const ColumnShape& column = *shape.column("max_retry_count");
  std::string definition = column.definition;
  const std::string former = backends::former_default_attempts_of(table);
  definition.replace(definition.find(former, backends::to_lower_ascii(definition).find("default")), former.size(),
                     std::to_string(kDefaultAttempts));
  const auto run = [&](const std::string& sql) { statements.driver().execute(sql, "change a default of " + table); };
  run("PRAGMA writable_schema = ON");
  run("UPDATE sqlite_master SET sql = replace(sql, " + backends::enclosed(column.definition, '\'') + ", " +
      backends::enclosed(definition, '\'') + ")\nWHERE type = 'table' AND name = '" + table + "'");
  run("PRAGMA writable_schema = RESET");
  // Other connections read the schema again once its version has risen. A script can't know that number, so a view
  // raises it.
  run("CREATE VIEW waybill_former AS SELECT 1");
  run("DROP VIEW waybill_former");
}

std::string current_schema() {
  std::string script;
  for (const auto& step : sql::sqlite::kSchema) script += with_inbox_default(step.text) + "\n";
  return script;
}

bool outbox_has_autoincrement(Statements& statements) {
  const TableShape outbox = read_table_shape(statements, backends::kOutboxName);
  const ColumnShape* id = outbox.column("id");
  return id == nullptr || id->auto_increment;
}

backends::DriftCheckRules drift_check_rules() {
  return {.migrations_sql = current_schema(),
          .has_backslash_escapes = false,
          .read = read_table_shape,
          .type_holding_both = repaired_type_for,
          .required_collation = repaired_collation_for,
          .likely_cause =
              "a Django migration, Alembic's batch mode, GORM's AutoMigrate and drizzle-kit do that when they "
              "rebuild a table that a model maps"};
}

void repair_table_drift(Statements& statements, const backends::TableDrift& drift) {
  const std::string& table = drift.actual.name;
  const auto run = [&](const std::string& script) { statements.driver().execute(script, "repair " + table); };
  if (!drift.columns.empty()) repair_columns(statements, drift);
  for (const backends::KeyDrift& key : drift.keys) {
    run("DROP INDEX " + key.expected.name);
    run(key.expected.definition);
  }
  if (drift.reusable_archived_id == 0) return;
  run("DELETE FROM sqlite_sequence WHERE name = '" + table + "'");
  run("INSERT INTO sqlite_sequence\nSELECT '" + table + "', max((SELECT max(id) FROM " + table +
      "_archive), coalesce((SELECT max(id) FROM " + table + "), 0))");
}

}  // namespace waybill::sqlite
