// Reads the definitions of tables, indexes, views and triggers (the rows of sqlite_schema) from a damaged SQLite file.
// Their SQL is tried on an empty database in memory, and never run on the file.

#include "features/salvage/sqlite_definitions.hpp"

#include <sqlite3.h>

#include <algorithm>
#include <set>

#include "sqlite/schema/sqlite_own_tables.hpp"
#include "sqlite/sqlite_errors.hpp"
#include "waybill/limits.hpp"
#include "waybill_sql_sqlite.hpp"

namespace waybill::sqlite::salvage {
namespace {

/// An empty database in memory, on which a definition can be tried without harm.
class ScratchDatabase {
 public:
  ScratchDatabase() {
    if (const int code = sqlite3_open(":memory:", &db_); code != SQLITE_OK) {
      sqlite3_close(db_);
      throw_error(code, "read the definitions", sqlite3_errstr(code));
    }
  }
  ~ScratchDatabase() { sqlite3_close(db_); }
  ScratchDatabase(const ScratchDatabase&) = delete;
  ScratchDatabase& operator=(const ScratchDatabase&) = delete;

  [[nodiscard]] sqlite3* handle() const noexcept { return db_; }
  /// Runs the first statement of the text, and returns whether that has worked.
  bool try_run(const std::string& sql) {
    sqlite3_stmt* statement = nullptr;
    if (sqlite3_prepare_v2(db_, sql.c_str(), -1, &statement, nullptr) != SQLITE_OK) return false;
    sqlite3_step(statement);
    return sqlite3_finalize(statement) == SQLITE_OK;
  }

 private:
  sqlite3* db_{nullptr};
};

/// The database is empty, so an index or a trigger lacks its table. That is no fault of its text.
bool can_parse(const std::string& sql) {
  ScratchDatabase empty;
  return empty.try_run(sql) || std::string_view(sqlite3_errmsg(empty.handle())).starts_with("no such ");
}

bool sql_is_like(const SchemaEntry& definition, const char* pattern) {
  return sqlite3_strlike(pattern, definition.sql.c_str(), 0) == 0;
}

/// Returns whether SQLite can have written this row. A table with two different names, or a table or an index without a
/// root page, would not be found by table_and_indexes_of(), so its row is taken for damaged.
bool is_plausible(const SchemaEntry& row) {
  if (!row.sql.empty() && !sql_is_like(row, "CREATE%")) return false;
  if (row.type == "view" || row.type == "trigger") return true;
  const bool is_table = row.type == "table" && sqlite3_stricmp(row.name.c_str(), row.table.c_str()) == 0;
  return (is_table || row.type == "index") && (row.root_page != 0 || sql_is_like(row, "CREATE VIRTUAL%"));
}

/// Returns the record as a row of sqlite_schema (type, name, tbl_name, rootpage, sql), or nothing if it can't be one.
std::optional<SchemaEntry> definition_in(const Record& record, int encoding) {
  const std::vector<Field>& fields = record.fields;
  if (!record.rowid || fields.size() != 5 || fields[1].type != SQLITE_TEXT) return std::nullopt;
  SchemaEntry found{text_of(fields[0], encoding), text_of(fields[1], encoding), text_of(fields[2], encoding),
                    static_cast<PageNumber>(fields[3].integer), text_of(fields[4], encoding)};
  if (!is_plausible(found)) return std::nullopt;
  return found;
}

bool mentions_a_collation(const SchemaEntry& definition) { return sql_is_like(definition, "%COLLATE%"); }

int refuse_functions(void* /*unused*/, int action, const char*, const char*, const char*, const char*) {
  return action == SQLITE_FUNCTION ? SQLITE_DENY : SQLITE_OK;
}

}  // namespace

std::vector<SchemaEntry> SchemaEntries::table_and_indexes_of(const std::string& table) const {
  std::vector<SchemaEntry> trees;
  for (const SchemaEntry& one : all)
    if (one.root_page != 0 && sqlite3_stricmp(one.table.c_str(), table.c_str()) == 0)
      trees.insert(one.type == "table" ? trees.begin() : trees.end(), one);
  return trees;
}

// A text in UTF-16 is converted by passing it through a SELECT.
std::string text_of(const Field& field, int encoding) {
  if (field.type != SQLITE_TEXT || encoding == SQLITE_UTF8) return std::string(field.bytes);
  const ScratchDatabase scratch;
  sqlite3_stmt* echo = nullptr;
  sqlite3_prepare_v2(scratch.handle(), "SELECT ?", -1, &echo, nullptr);
  const std::unique_ptr<sqlite3_stmt, int (*)(sqlite3_stmt*)> owner(echo, &sqlite3_finalize);
  sqlite3_bind_text64(echo, 1, field.bytes.data(), field.bytes.size(), SQLITE_STATIC,
                      static_cast<unsigned char>(encoding));
  sqlite3_step(echo);
  const auto* text = reinterpret_cast<const char*>(sqlite3_column_text(echo, 0));
  return text == nullptr ? std::string{} : std::string(text, static_cast<std::size_t>(sqlite3_column_bytes(echo, 0)));
}

// Walks the tree of sqlite_schema, whose root is page 1. If pages of it are lost, it also takes each page that no tree
// reaches, provided that all of its records look like definitions and have rowids that are missing.
SchemaEntries read_definitions(const RawFile& file, BtreeReader& reader, bool are_pages_whole) {
  const int encoding = file.header().encoding;
  SchemaEntries definitions;
  std::map<std::int64_t, SchemaEntry> by_rowid;
  const auto add = [&](const Record& record) {
    std::optional<SchemaEntry> found = definition_in(record, encoding);
    if (found && !is_garbled(*found, are_pages_whole))
      by_rowid.emplace(*record.rowid, std::move(*found));
    else
      definitions.is_complete = false;
  };
  const auto has_rowids = [](PageNumber, const BtreePage& page) { return page.has_rowids; };
  const UnreadableParts unreadable_parts = reader.walk(1, has_rowids, add);
  if (!unreadable_parts.ranges.empty()) definitions.is_complete = false;
  if (!unreadable_parts.pages.empty())
    reader.visit_orphan_pages([&](PageNumber number, const BtreePage& page) {
      bool are_all = page.has_rowids;
      const auto test = [&](const Record& record) {
        are_all = are_all && definition_in(record, encoding) && unreadable_parts.contains_rowid(*record.rowid);
      };
      if (are_all) reader.read_records(number, page, test);
      if (are_all) reader.read_records(number, page, add);
      return are_all;
    });
  // An old version of a page may repeat a name. A trigger may have the name of a table.
  std::set<std::string> names;
  for (auto& [rowid, one] : by_rowid)
    if (names.insert((one.type == "trigger" ? "+" : "-") + one.name).second) definitions.all.push_back(std::move(one));
  return definitions;
}

// Returns whether the disk has overwritten a part of the SQL. A sector of zeros or of 0xff always counts. An
// application may write Latin-1 or a control character into a comment or a default, so on intact pages it takes many
// control characters, invalid UTF-8 and a syntax error together. On damaged pages one odd byte is enough, if the text
// does not parse or defines one of Waybill's tables.
bool is_garbled(const SchemaEntry& definition, bool are_pages_whole) {
  constexpr std::size_t kHalfASector = 256;
  constexpr std::ptrdiff_t kControlsOfNoise = 16;  // A sector of noise has 54 on average.
  const std::string& sql = definition.sql;
  // SQLite ends a statement at a NUL, so it never stores one.
  if (sql.find('\0') != std::string::npos || sql.find(std::string(kHalfASector, '\xff')) != std::string::npos)
    return true;
  const auto is_control = [](unsigned char c) { return c < '\t' || (c > '\r' && c < ' '); };
  const std::ptrdiff_t controls = std::count_if(sql.begin(), sql.end(), is_control);
  if (are_pages_whole) return controls >= kControlsOfNoise && !utf8_length(sql) && !can_parse(sql);
  return (controls != 0 || !utf8_length(sql)) && (standard_tables().contains(definition.name) || !can_parse(sql));
}

// Returns whether rows can be inserted into the table (the first of `trees`, followed by its indexes) without calling a
// function or a collation, which the application may have defined or replaced. The authorizer refuses an index that
// calls a function, and the query `computes_values` finds generated columns, expressions and collations in keys.
//
// A CHECK and a DEFAULT may call functions: a salvage turns the first off, and gives each column its stored value.
bool needs_no_functions(std::span<const SchemaEntry> trees) {
  if (trees.empty() || trees.front().type != "table") return false;
  ScratchDatabase scratch;
  if (!scratch.try_run(trees.front().sql)) return false;
  sqlite3_set_authorizer(scratch.handle(), &refuse_functions, nullptr);
  for (const SchemaEntry& index : trees.subspan(1))
    if (!index.sql.empty() && !scratch.try_run(index.sql)) return false;
  sqlite3_set_authorizer(scratch.handle(), nullptr, nullptr);
  const bool has_collation = std::any_of(trees.begin(), trees.end(), mentions_a_collation);
  Statements statements(driver_of(scratch.handle()));
  return first_integer(statements.get(sql::sqlite::computes_values).add(trees.front().name, has_collation)) == 0;
}

// Returns how many automatic indexes the table's UNIQUE and PRIMARY KEY constraints need. CREATE TABLE would need the
// table's functions and collations. So the definition is written over that of a dummy table in sqlite_schema, and
// SQLite is made to reload the schema, which needs none of them.
std::int64_t constraint_index_count(const SchemaEntry& table) {
  ScratchDatabase scratch;
  Statements statements(driver_of(scratch.handle()));
  statements.driver().execute("CREATE TABLE waybill_root (a); PRAGMA writable_schema = ON", "read the definitions");
  statements.get(sql::sqlite::redefine_root).add("waybill_root", table.type, table.name, table.table, table.sql).run();
  scratch.try_run("PRAGMA writable_schema = RESET");
  return first_integer(statements.get(sql::sqlite::constraint_indexes).add(table.name)).value_or(0);
}

}  // namespace waybill::sqlite::salvage
