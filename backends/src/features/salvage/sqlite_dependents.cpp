// After a damaged SQLite file has been rebuilt (a "salvage"), deals with what depended on the application's lost rows:
// its full-text indexes and foreign keys.
//
// The functions work on the "draft", the new file that will replace the damaged one. The texts that they return are
// parts of the salvage's report. FTS5 keeps each full-text index in ordinary "shadow" tables, such as `NAME_data`.

#include "features/salvage/sqlite_dependents.hpp"

#include <algorithm>
#include <array>

#include "core/internal/quoting.hpp"
#include "core/internal/wording.hpp"
#include "features/salvage/sqlite_draft.hpp"
#include "sql/schema/schema.hpp"

namespace waybill::sqlite::salvage {
namespace {

/// The tables in which FTS5 keeps an index, by the ends of their names.
constexpr std::array<const char*, 5> kFts5ShadowTableSuffixes{"_content", "_config", "_data", "_idx", "_docsize"};

/// Runs it in one transaction, and returns whether that has worked.
bool try_script(sqlite3* db, const std::string& sql) {
  const int code = sqlite3_exec(db, ("BEGIN IMMEDIATE; " + sql + "; COMMIT").c_str(), nullptr, nullptr, nullptr);
  if (code != SQLITE_OK) sqlite3_exec(db, "ROLLBACK; PRAGMA writable_schema = RESET", nullptr, nullptr, nullptr);
  return code == SQLITE_OK;
}

/// Returns a script that drops and recreates an FTS5 table, and keeps the rows of `_content` and `_config`. FTS5 can't
/// even open a table that lacks a part of its index, so DROP TABLE would fail. The definition is therefore deleted from
/// sqlite_schema directly, and the shadow tables are dropped one by one.
std::string recreate_fts5_table_sql(Statements& draft, const std::string& table, const std::string& definition) {
  std::string before = "PRAGMA writable_schema = ON; DELETE FROM sqlite_schema WHERE type = 'table' AND name = " +
                       backends::enclosed(table, '\'') + "; PRAGMA writable_schema = RESET; ";
  std::string after;
  for (const std::string part : kFts5ShadowTableSuffixes) {
    const std::string name = quoted_name(table + part);
    if (!first_integer(draft.get("SELECT 1 FROM sqlite_schema WHERE name = ?1 AND sql GLOB 'CREATE TABLE [''\"]*'")
                           .add(table + part)))
      continue;
    if (part.starts_with("_con")) {
      before += "CREATE TABLE waybill_kept" + part + " AS SELECT * FROM " + name + "; ";
      after += "INSERT OR IGNORE INTO " + name + " SELECT * FROM waybill_kept" + part + "; DROP TABLE waybill_kept" +
               part + "; ";
    }
    before += "DROP TABLE " + name + "; ";
  }
  return before + definition + "; " + after;
}

/// Renames the shadow tables of a full-text index whose own definition is lost, because they would keep the application
/// from creating it again. They are recognised by the exact SQL with which FTS5 creates them.
std::string rename_orphaned_shadow_tables(sqlite3* draft, Statements& statements) {
  constexpr std::string_view kWithoutDefinition =
      "WITH fts5 (suffix, columns) AS (VALUES ('_content', 'id INTEGER PRIMARY KEY, c0*'), "
      "('_config', 'k PRIMARY KEY, v) *'), ('_data', 'id INTEGER PRIMARY KEY, block BLOB)'), "
      "('_idx', 'segid, term, pgno, *'), ('_docsize', 'id INTEGER PRIMARY KEY, sz BLOB*')) "
      "SELECT name FROM sqlite_schema part, fts5 WHERE sql GLOB 'CREATE TABLE ''*' || suffix || '''(' || columns "
      "AND name GLOB '*' || suffix AND NOT EXISTS (SELECT 1 FROM sqlite_schema WHERE name || suffix = part.name)";
  std::string words;
  for (const std::string& name : backends::texts_of(statements.get(kWithoutDefinition))) {
    std::string new_name = "waybill_lost_and_found_" + name;
    while (first_integer(statements.get("SELECT 1 FROM sqlite_schema WHERE name = ?1").add(new_name))) new_name += "_";
    if (try_script(draft, "ALTER TABLE " + quoted_name(name) + " RENAME TO " + quoted_name(new_name)))
      words += "; " + printable_line(name) + " has lost its virtual table, and is now " + printable_line(new_name);
  }
  return words;
}

/// Returns whether the index can be rebuilt here just as the application would do it. That rules out a named tokenizer,
/// which the application may have replaced. It also rules out content in another table, which may be a view that calls
/// the application's functions, or may be indexed only in part on purpose.
bool is_self_contained_fts5(const std::string& definition) {
  const auto has = [&](const char* pattern) { return sqlite3_strlike(pattern, definition.c_str(), 0) == 0; };
  return (has("%USING fts5(%") || has("%USING fts5 (%")) && !has("%tokenize%=%") && !has("%content%=%");
}

/// Returns what became of the table, or nothing if it is as it was. The command is that of sqlite.org/fts5.html.
std::string repair_virtual_table(sqlite3* db, const std::string& table, const std::string& definition,
                                 const TableNames& tables_lacking_rows, bool may_lack_definitions) {
  Statements statements(driver_of(db));
  if (is_self_contained_fts5(definition)) {
    const auto is_incomplete = [&](const char* part) {
      return tables_lacking_rows.contains(table + part) ||
             (may_lack_definitions && !backends::has_table(statements, table + part));
    };
    if (std::none_of(kFts5ShadowTableSuffixes.begin(), kFts5ShadowTableSuffixes.end(), is_incomplete)) return {};
    const std::string name = quoted_name(table);
    const std::string command = "INSERT INTO " + name + " (" + name + ") VALUES ('rebuild')";
    if (try_script(db, recreate_fts5_table_sql(statements, table, definition) + command))
      return "was rebuilt from the rows that are left";
  }
  return "has to be checked by your application";
}

}  // namespace

std::string repair_dependent_objects(sqlite3* draft, const TableNames& tables_lacking_rows, bool may_lack_definitions) {
  Statements statements(driver_of(draft));
  statements.driver().execute("PRAGMA legacy_alter_table = ON; PRAGMA writable_schema = RESET", "rebuild");
  if (tables_lacking_rows.empty() && !may_lack_definitions) return {};
  std::string words = may_lack_definitions ? rename_orphaned_shadow_tables(draft, statements) : "";
  const auto read_pair = [](const Statement& row) {
    return std::pair{std::string(row.text(0)), std::string(row.text(1))};
  };
  for (const auto& [table, definition] :
       rows_of(statements.get("SELECT name, sql FROM sqlite_schema WHERE type = 'table' AND rootpage = 0"), read_pair))
    if (const std::string result =
            repair_virtual_table(draft, table, definition, tables_lacking_rows, may_lack_definitions);
        !result.empty())
      words += "; the virtual table " + printable_line(table) + " " + result;
  // The check fails as a whole if a foreign key names columns that are not unique, or needs a collation.
  backends::tolerating({ErrorCode::schema}, [&] {
    Statement& broken = statements.get("SELECT `table`, parent, count(*) FROM pragma_foreign_key_check GROUP BY 1, 2");
    for (const Query row(broken); row->next();)
      if (may_lack_definitions || tables_lacking_rows.contains(row->text(1)))
        words += "; " + printable_line(row->text(0)) + " has " + counted(row->count(2), "reference") +
                 " to rows that " + printable_line(row->text(1)) + " lacks";
  });
  return words;
}

}  // namespace waybill::sqlite::salvage
