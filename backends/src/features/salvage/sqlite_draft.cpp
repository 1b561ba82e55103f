// Fills the "draft": the new database file that gets the readable rows of a damaged SQLite file in order to replace
// it.

#include "features/salvage/sqlite_draft.hpp"

#include <sqlite3.h>

#include <algorithm>
#include <bit>

#include "sqlite/sqlite_errors.hpp"
#include "waybill_sql_sqlite.hpp"

namespace waybill::sqlite::salvage {
namespace {

namespace texts = sql::sqlite;

/// Reads the result of `salvage_columns` or `salvage_key_columns`. For each column that has the name, the declared
/// type, and whether it is NOT NULL, has a default, is generated, and is the rowid.
std::vector<TableOrIndex::Column> columns_of(Statement& list) {
  return rows_of(list, [](const Statement& row) {
    const std::string type(row.text(1));
    const auto has = [&](const char* pattern) { return sqlite3_strlike(pattern, type.c_str(), 0) == 0; };
    const int usual = has("%INT%") ? SQLITE_INTEGER : has("%CHAR%") || has("%TEXT%") ? SQLITE_TEXT : 0;
    return TableOrIndex::Column{std::string(row.text(0)), usual,
                                row.integer(2) != 0,      row.integer(3) != 0,
                                row.integer(4) != 0,      row.integer(5) != 0};
  });
}

/// Returns a name by which SQL can refer to the rowid: the INTEGER PRIMARY KEY, or a built-in name that no column
/// hides. The result is empty if columns hide all three.
std::string name_of_rowid(const std::vector<TableOrIndex::Column>& columns) {
  for (const TableOrIndex::Column& column : columns)
    if (column.is_rowid) return quoted_name(column.name);
  for (const char* name : {"rowid", "_rowid_", "oid"}) {
    const auto has_it = [&](const TableOrIndex::Column& column) {
      return sqlite3_stricmp(column.name.c_str(), name) == 0;
    };
    if (std::none_of(columns.begin(), columns.end(), has_it)) return name;
  }
  return {};
}

bool is_insertable_column(const TableOrIndex::Column& column) { return !column.is_generated && !column.is_rowid; }

}  // namespace

std::string quoted_name(std::string_view name) { return backends::enclosed(name, '`'); }

// A record can't be a row if it has too many fields, a value in the place of the rowid's column (SQLite stores NULL
// there), or no value for a NOT NULL column. It may have fewer fields than the table has columns, because ADD COLUMN
// leaves old rows as they are. That, or a value of another type than was declared, makes the match a loose one.
TableOrIndex::RecordMatch TableOrIndex::match_record(const Record& record) const {
  if (record.rowid.has_value() != has_rowids || record.fields.size() > columns.size()) return RecordMatch::no;
  bool is_exact = record.fields.size() == columns.size();
  for (std::size_t i = 0; i < columns.size(); ++i) {
    const Column& column = columns[i];
    const bool is_there = i < record.fields.size();
    const int type = is_there ? record.fields[i].type : SQLITE_NULL;
    if (column.is_rowid ? type != SQLITE_NULL
                        : type == SQLITE_NULL && column.is_not_null && (is_there || !column.has_default))
      return RecordMatch::no;
    if (type != SQLITE_NULL && column.declared_storage_class != 0 && type != column.declared_storage_class)
      is_exact = false;
  }
  return is_exact ? RecordMatch::exactly : RecordMatch::loosely;
}

DraftDatabase::DraftDatabase(sqlite3* db, int encoding)
    : db_(db),
      encoding_(encoding),
      statements_(driver_of(db)),
      insert_(nullptr, &sqlite3_finalize),
      select_(nullptr, &sqlite3_finalize) {}

// Returns false if SQLite has refused the statement or its values, and throws for any other error, such as a full disk.
bool DraftDatabase::check_result_code(int code) {
  if (code == SQLITE_OK || code == SQLITE_DONE || code == SQLITE_ROW) return true;
  if (code != SQLITE_ERROR && code != SQLITE_CONSTRAINT && code != SQLITE_MISMATCH && code != SQLITE_TOOBIG)
    throw_last_error(db_, "rebuild");
  return false;
}

DraftDatabase::StatementHandle DraftDatabase::prepare(const std::string& sql) {
  sqlite3_stmt* statement = nullptr;
  (void)check_result_code(sqlite3_prepare_v2(db_, sql.c_str(), -1, &statement, nullptr));
  return {statement, &sqlite3_finalize};
}

bool DraftDatabase::try_run(const std::string& sql) {
  const StatementHandle statement = prepare(sql);
  return statement != nullptr && check_result_code(sqlite3_step(statement.get()));
}

void DraftDatabase::bind(sqlite3_stmt* statement, int place, const Field& field) const {
  const std::string_view bytes = field.bytes;
  if (field.type == SQLITE_INTEGER)
    sqlite3_bind_int64(statement, place, field.integer);
  else if (field.type == SQLITE_FLOAT)
    sqlite3_bind_double(statement, place, std::bit_cast<double>(field.integer));
  else if (field.type == SQLITE_TEXT)
    sqlite3_bind_text64(statement, place, bytes.data(), bytes.size(), SQLITE_STATIC,
                        static_cast<unsigned char>(encoding_));
  else if (field.type == SQLITE_BLOB)
    sqlite3_bind_blob64(statement, place, bytes.data(), bytes.size(), SQLITE_STATIC);
  else
    sqlite3_bind_null(statement, place);
}

// `salvage_trees` returns the name of each b-tree, its table, and whether it is an index without a WHERE. Only an index
// or a table WITHOUT ROWID has key columns, so a tree without any is a table with rowids.
std::vector<TableOrIndex> DraftDatabase::trees(const std::function<bool(const std::string& table)>& is_wanted) {
  std::vector<TableOrIndex> trees = rows_of(statements_.get(texts::salvage_trees), [](const Statement& row) {
    return TableOrIndex{
        .name = std::string(row.text(0)), .table = std::string(row.text(1)), .indexes_every_row = row.integer(2) != 0};
  });
  std::erase_if(trees, [&](const TableOrIndex& tree) { return !is_wanted(tree.table); });
  for (TableOrIndex& tree : trees) {
    tree.columns = columns_of(statements_.get(texts::salvage_key_columns).add(tree.name, tree.table));
    tree.has_rowids = tree.columns.empty();
    if (!tree.has_rowids) continue;
    tree.columns = columns_of(statements_.get(texts::salvage_columns).add(tree.name));
    tree.rowid_name = name_of_rowid(tree.columns);
  }
  return trees;
}

bool DraftDatabase::insert(const TableOrIndex& table, const Record& record) {
  return table.match_record(record) != TableOrIndex::RecordMatch::no && write(table, record);
}

// Columns that are newer than the record are left out, and so get their defaults.
bool DraftDatabase::write(const TableOrIndex& table, const Record& record) {
  const bool has_rowid = !table.rowid_name.empty();
  if (prepared_insert_key_.first != table.name || prepared_insert_key_.second != record.fields.size()) {
    std::string names = has_rowid ? "," + table.rowid_name : "";
    std::string places = has_rowid ? ",?" : "";
    for (std::size_t i = 0; i < record.fields.size(); ++i) {
      if (!is_insertable_column(table.columns[i])) continue;
      names += "," + quoted_name(table.columns[i].name);
      places += ",?";
    }
    insert_ = prepare("INSERT OR IGNORE INTO " + quoted_name(table.name) + " (" + names.erase(0, 1) + ") VALUES (" +
                      places.erase(0, 1) + ")");
    prepared_insert_key_ = {table.name, record.fields.size()};
  }
  if (insert_ == nullptr) return false;
  int place = 0;
  if (has_rowid) sqlite3_bind_int64(insert_.get(), ++place, record.rowid.value_or(0));
  for (std::size_t i = 0; i < record.fields.size(); ++i)
    if (is_insertable_column(table.columns[i])) bind(insert_.get(), ++place, record.fields[i]);
  sqlite3_step(insert_.get());
  return check_result_code(sqlite3_reset(insert_.get())) && sqlite3_changes(db_) == 1;
}

bool DraftDatabase::has_row(const TableOrIndex& table, std::int64_t rowid) {
  if (std::exchange(prepared_select_table_, &table) != &table)
    select_ = prepare("SELECT 1 FROM " + quoted_name(table.name) + " WHERE " + table.rowid_name + " = ?");
  sqlite3_bind_int64(select_.get(), 1, rowid);
  const bool is_there = sqlite3_step(select_.get()) == SQLITE_ROW;
  return check_result_code(sqlite3_reset(select_.get())) && is_there;
}

// An index entry has the indexed values first, and the rowid last.
bool DraftDatabase::has_row_for_index_entry(const TableOrIndex& table, const TableOrIndex& index, const Record& entry) {
  const StatementHandle select = prepare("SELECT 1 FROM " + quoted_name(table.name) + " WHERE " + table.rowid_name +
                                         " = ? AND " + quoted_name(index.columns.front().name) + " IS ?");
  if (select == nullptr) return false;
  bind(select.get(), 1, entry.fields.back());
  bind(select.get(), 2, entry.fields.front());
  return sqlite3_step(select.get()) == SQLITE_ROW;
}

// Keeps a record that belongs to no known table in `waybill_lost_and_found_N`, where N is its number of fields. The
// columns are its page in the damaged file, its rowid, and c1 to cN.
std::string DraftDatabase::add_to_lost_and_found(const Record& record) {
  const std::string name = "waybill_lost_and_found_" + std::to_string(record.fields.size());
  TableOrIndex table{.name = name, .table = name, .columns = {{"page"}, {"id"}}};
  Record row;
  row.fields = {{SQLITE_INTEGER, record.page}, {record.rowid ? SQLITE_INTEGER : SQLITE_NULL, record.rowid.value_or(0)}};
  std::string columns = "page, id";
  for (const Field& field : record.fields) {
    table.columns.push_back({"c" + std::to_string(table.columns.size() - 1)});
    columns += ", " + table.columns.back().name;
    row.fields.push_back(field);
  }
  if (prepared_insert_key_.first != name) try_run("CREATE TABLE IF NOT EXISTS " + name + " (" + columns + ")");
  (void)write(table, row);  // A record with more fields than a table can have is nobody's row.
  return name;
}

}  // namespace waybill::sqlite::salvage
