#pragma once
// Parses CREATE statements, so that the migrations can be compared with the tables that a database has.

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

namespace waybill::backends {

/// A column as a CREATE TABLE defines it. Names, types and collations are in lower case.
struct ColumnShape {
  std::string name;
  std::string type;             ///< For example `varchar(64)` or `bigint unsigned`.
  std::string collation;        ///< Its collation or else its character set, or empty for the table's.
  std::string default_value;    ///< The DEFAULT as written, or empty if there is none or it is NULL.
  std::string on_update;        ///< The whole ON UPDATE clause.
  std::string ignored_clauses;  ///< The clauses that waybill ignores, such as CHECK and COMMENT, as written.
  bool not_null{false};
  bool auto_increment{false};
  std::string definition;  ///< The whole definition as written.
};

struct KeyShape {
  std::string name;  ///< Empty for a UNIQUE constraint of SQLite.
  std::vector<std::string> columns;
  bool unique{false};
  std::string definition;  ///< Its definition within a table, or its CREATE INDEX.
};

struct TableShape {
  std::string name;
  std::vector<ColumnShape> columns;  ///< They are empty if there is no such table.
  std::vector<std::string> primary_key;
  std::vector<KeyShape> keys;
  std::vector<std::string> constraints;  ///< All other table constraints, as written.
  std::string options;                   ///< The text after the definitions, in lower case.
  std::int64_t last_assigned_id{0};      ///< The highest id that the database remembers assigning.

  /// Both return nullptr for an unknown name.
  [[nodiscard]] const ColumnShape* column(std::string_view wanted) const;
  [[nodiscard]] const KeyShape* key(std::string_view wanted) const;
};

/// Parses the script's CREATE TABLE, CREATE INDEX and ALTER TABLE … ADD KEY statements for that table. With
/// `has_backslash_escapes`, a backslash within quotes escapes the next character.
[[nodiscard]] TableShape parse_table_shape(std::string_view script, const std::string& table,
                                           bool has_backslash_escapes = false);

[[nodiscard]] std::string to_lower_ascii(std::string_view text);

}  // namespace waybill::backends
