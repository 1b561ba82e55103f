#pragma once
// Writes the "draft": the new database file that a salvage (the repair of a damaged SQLite file, see
// sqlite_salvage.hpp) fills with the rows that are still readable.

#include <memory>

#include "features/salvage/sqlite_definitions.hpp"
#include "sqlite/sqlite_statement.hpp"

struct sqlite3_stmt;

namespace waybill::sqlite::salvage {

/// A table or an index, with its columns in the order of a record's fields.
struct TableOrIndex {
  struct Column {
    std::string name;
    int declared_storage_class{0};  ///< SQLITE_INTEGER or SQLITE_TEXT if the declared type says so, else 0.
    bool is_not_null{false};
    bool has_default{false};
    bool is_generated{false};
    bool is_rowid{false};  ///< An INTEGER PRIMARY KEY, whose field is NULL.
  };
  enum class RecordMatch { no, loosely, exactly };

  std::string name;
  std::string table;  ///< The name again, unless the tree is an index.
  bool has_rowids{false};
  bool indexes_every_row{false};  ///< The tree is an index without a WHERE.
  std::vector<Column> columns{};
  std::string rowid_name{};  ///< A name for the rowid in SQL.
  PageNumber root_page{0};   ///< The root in the damaged file, or 0 if that is not known.
  UnreadableParts unreadable_parts{};

  [[nodiscard]] bool is_index() const { return name != table; }
  /// A record fits loosely if it is older than a column, or has a value of another type than was declared.
  [[nodiscard]] RecordMatch match_record(const Record& record) const;
};

/// Inserts records from the damaged file into the draft's tables. Records that belong to no known table go to
/// lost-and-found tables.
class DraftDatabase {
 public:
  DraftDatabase(sqlite3* db, int encoding);

  [[nodiscard]] Statements& statements() noexcept { return statements_; }
  /// Returns a text of the damaged file in UTF-8.
  [[nodiscard]] std::string text_of(const Field& field) const { return salvage::text_of(field, encoding_); }
  /// Runs one statement, and returns false if SQLite refuses it. Throws StorageError if the disk fails.
  bool try_run(const std::string& sql);
  /// Returns the wanted tables, then their unique indexes, then the others.
  [[nodiscard]] std::vector<TableOrIndex> trees(const std::function<bool(const std::string& table)>& is_wanted);
  /// Returns false if the table refuses the row.
  [[nodiscard]] bool insert(const TableOrIndex& table, const Record& record);
  [[nodiscard]] bool has_row(const TableOrIndex& table, std::int64_t rowid);
  /// Returns whether the table has a row with the entry's rowid and its first value.
  [[nodiscard]] bool has_row_for_index_entry(const TableOrIndex& table, const TableOrIndex& index, const Record& entry);
  /// Keeps a record that is no table's row, and returns the name of the table that holds it.
  std::string add_to_lost_and_found(const Record& record);

 private:
  using StatementHandle = std::unique_ptr<sqlite3_stmt, int (*)(sqlite3_stmt*)>;
  [[nodiscard]] StatementHandle prepare(const std::string& sql);
  [[nodiscard]] bool check_result_code(int code);
  [[nodiscard]] bool write(const TableOrIndex& table, const Record& record);
  void bind(sqlite3_stmt* statement, int place, const Field& field) const;

  sqlite3* db_;
  int encoding_;
  Statements statements_;
  StatementHandle insert_;
  std::pair<std::string, std::size_t> prepared_insert_key_;  ///< The table and the number of fields.
  StatementHandle select_;
  const TableOrIndex* prepared_select_table_{nullptr};
};

[[nodiscard]] std::string quoted_name(std::string_view name);

}  // namespace waybill::sqlite::salvage
