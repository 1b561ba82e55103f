#pragma once
// The columns and indexes of a table, as the database's catalogue reports them.

#include <cstddef>
#include <string>
#include <string_view>
#include <vector>

#include "sql/statements.hpp"

namespace waybill::backends {

struct TableFacts {
  struct Column {
    std::string name;
    std::string type;          ///< The declared type, in lower case.
    std::string collation;     ///< Either " COLLATE …" or empty.
    std::size_t max_chars{0};  ///< 0 means no limit.
    bool nullable{true};
    bool auto_increment{false};  ///< Only servers report it.
    bool auto_updated{false};    ///< MySQL sets the column at each UPDATE.
    std::string definition{};    ///< The type as CREATE TABLE takes it, where that differs from `type`, or else `type`.
    /// The column is in a table of copies (adopted_copies.hpp) and its original holds integers, which it may keep as
    /// text.
    bool is_copy_of_integer_column{false};
    std::string json_value_sql{};  ///< For a value within the column's JSON, the SQL that gives its text.
    bool generated{false};         ///< The server computes it. SQLite does not list such columns.
  };
  struct Index {
    std::string name;
    std::vector<std::string> columns;
    bool unique{false};
  };
  std::string name;             ///< The name is spelt as in the database.
  std::vector<Column> columns;  ///< They are empty if there is no such table.
  std::vector<std::string> primary_key;
  std::vector<Index> indexes;                ///< In SQLite they do not include a rowid primary key.
  std::vector<std::string> partial_indexes;  ///< Their names, if the dialect has the query `adopted_search_plan`.

  /// Ignores letter case, as the databases do. Returns nullptr if there is no such column.
  [[nodiscard]] const Column* column(std::string_view wanted) const;
};

/// Returns whether the type is one for whole numbers.
[[nodiscard]] inline bool holds_integers(const TableFacts::Column& column) {
  const std::string_view name = std::string_view(column.type).substr(0, column.type.find('('));
  return name.find("int") != std::string_view::npos && name != "interval" && !name.ends_with("point");
}

/// Returns whether a server's type is one for dates or times.
[[nodiscard]] inline bool holds_times(const TableFacts::Column& column) {
  return column.type.starts_with("time") || column.type.starts_with("date");
}

/// Reads the table with that name, trying other letter cases too. Throws StorageError `denied` if the table only seems
/// to be missing because this user may not see it.
[[nodiscard]] TableFacts read_facts(Statements& statements, const std::string& table);
/// Reads only the columns, of the table with exactly that name.
[[nodiscard]] TableFacts read_columns(Statements& statements, const std::string& table);

}  // namespace waybill::backends
