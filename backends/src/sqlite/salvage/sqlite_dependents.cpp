#include "sqlite/salvage/sqlite_dependents.hpp"

#include "sqlite/salvage/sqlite_draft.hpp"
#include "waybill/detail/wording.hpp"
#include "waybill/quoting.hpp"

namespace waybill::sqlite::salvage {
namespace {

/// Runs it in one transaction, and returns SQLite's primary code.
int try_script(sqlite3* db, const std::string& sql) {
  const int code = sqlite3_exec(db, ("BEGIN IMMEDIATE; " + sql + "; COMMIT").c_str(), nullptr, nullptr, nullptr);
  if (code != SQLITE_OK) sqlite3_exec(db, "ROLLBACK; PRAGMA writable_schema = RESET", nullptr, nullptr, nullptr);
  return code & 0xff;
}

/// FTS5 can't even open a table that lacks a part of its index, so it is made anew around its content and settings.
std::string recreation_of(Statements& draft, const std::string& table, const std::string& definition) {
  std::string before = "PRAGMA writable_schema = ON; DELETE FROM sqlite_schema WHERE type = 'table' AND name = " +
                       backends::enclosed(table, '\'') + "; PRAGMA writable_schema = RESET; ";
  std::string after;
  for (const std::string part : {"_content", "_config", "_data", "_idx", "_docsize"}) {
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

/// Without their definition these are in the way of an application that creates its table again. FTS5 and its like
/// put the names of their own tables in single quotes.
std::string put_aside_parts(sqlite3* draft, Statements& statements) {
  constexpr std::string_view kWithoutDefinition =
      "SELECT name FROM sqlite_schema part, json_each('[\"_content\", \"_config\", \"_data\", \"_idx\", "
      "\"_docsize\"]') suffix "
      "WHERE sql GLOB 'CREATE TABLE ''*' || suffix.value || '''(*' AND name GLOB '*' || suffix.value AND NOT EXISTS "
      "(SELECT 1 FROM sqlite_schema WHERE name || suffix.value = part.name)";
  std::string words;
  for (const std::string& name :
       rows_of(statements.get(kWithoutDefinition), [](const Statement& row) { return std::string(row.text(0)); })) {
    std::string aside = "waybill_lost_and_found_" + name;
    while (first_integer(statements.get("SELECT 1 FROM sqlite_schema WHERE name = ?1").add(aside))) aside += "_";
    if (try_script(draft, "ALTER TABLE " + quoted_name(name) + " RENAME TO " + quoted_name(aside)) == SQLITE_OK)
      words += "; " + printable_line(name) + " has lost its virtual table, and is now " + printable_line(aside);
  }
  return words;
}

/// Returns what became of the table, or nothing if it is sound. The commands are those of sqlite.org/fts5.html.
std::string mend_virtual_table(sqlite3* db, const std::string& table, const std::string& definition, bool lacks_rows) {
  const auto uses = [&](const char* pattern) { return sqlite3_strlike(pattern, definition.c_str(), 0) == 0; };
  if (!uses("%USING%fts%")) return lacks_rows ? "was not checked" : "";
  const std::string name = quoted_name(table);
  const std::string command = "INSERT INTO " + name + " (" + name;
  const bool is_fts5 = uses("%USING%fts5%");
  // An index of another table's content may be incomplete on purpose, so that is compared only if rows are lost.
  if (!is_fts5 && !lacks_rows) return {};
  const int code = try_script(
      db, command + (is_fts5 && lacks_rows ? ", rank) VALUES ('integrity-check', 1)" : ") VALUES ('integrity-check')"));
  if (code == SQLITE_OK || (code != SQLITE_CORRUPT && !lacks_rows)) return {};
  Statements statements(driver_of(db));
  const std::string start = (is_fts5 ? recreation_of(statements, table, definition) : "") + command;
  if (try_script(db, start + ") VALUES ('rebuild')") == SQLITE_OK) return "was rebuilt from the rows that are left";
  if (is_fts5 && try_script(db, start + ") VALUES ('delete-all')") == SQLITE_OK)
    return "was emptied, because it keeps no content";
  return "has to be checked by your application";
}

}  // namespace

std::string mend_virtual_tables(sqlite3* db, bool lacks_rows) {
  Statements statements(driver_of(db));
  std::string words;
  const auto read_pair = [](const Statement& row) {
    return std::pair{std::string(row.text(0)), std::string(row.text(1))};
  };
  for (const auto& [table, definition] :
       rows_of(statements.get("SELECT name, sql FROM sqlite_schema WHERE type = 'table' AND rootpage = 0"), read_pair))
    if (const std::string result = mend_virtual_table(db, table, definition, lacks_rows); !result.empty())
      words += "; the virtual table " + printable_line(table) + " " + result;
  return words;
}

std::string mend_dependents(sqlite3* draft, bool lacks_rows) {
  Statements statements(driver_of(draft));
  statements.driver().execute("PRAGMA legacy_alter_table = ON; PRAGMA writable_schema = RESET", "rebuild");
  if (!lacks_rows) return mend_virtual_tables(draft, false);
  std::string words = put_aside_parts(draft, statements);
  words += mend_virtual_tables(draft, true);
  // The check fails as a whole if a foreign key names columns that are not unique.
  backends::tolerating({ErrorCode::schema}, [&] {
    Statement& broken = statements.get("SELECT `table`, parent, count(*) FROM pragma_foreign_key_check GROUP BY 1, 2");
    for (const Query row(broken); row->next();)
      words += "; " + printable_line(row->text(0)) + " has " + counted(row->count(2), "reference") + " to rows that " +
               printable_line(row->text(1)) + " lacks";
  });
  return words;
}

}  // namespace waybill::sqlite::salvage
