#pragma once
// A table as its CREATE statements describe it. The migrations and what a database says it has are read the same way.

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

namespace waybill::backends {

/// Names, types and collations are in small letters.
struct ColumnShape {
  std::string name;
  std::string type;           ///< such as `varchar(64)` or `bigint unsigned`
  std::string collation;      ///< its own, or else its character set; empty: the table's
  std::string default_value;  ///< its DEFAULT as written; empty: none, or NULL
  std::string on_update;      ///< the whole clause
  std::string rest;           ///< the clauses that waybill has no opinion on, such as CHECK and COMMENT, as written
  bool not_null{false};
  bool auto_increment{false};  ///< the database gives it rising numbers
  std::string text;            ///< the whole definition, as written
};

struct KeyShape {
  std::string name;  ///< empty: it is a UNIQUE constraint of SQLite
  std::vector<std::string> columns;
  bool unique{false};
  std::string text;  ///< its definition within a table, or its CREATE INDEX
};

struct TableShape {
  std::string name;
  std::vector<ColumnShape> columns;  ///< none: there is no such table
  std::vector<std::string> primary_key;
  std::vector<KeyShape> keys;
  std::vector<std::string> constraints;  ///< all others of the table, as written
  std::string options;                   ///< what follows the definitions, in small letters
  std::int64_t last_id{0};               ///< the highest that the database knows to have given

  /// Both: nullptr when it has none of that name.
  [[nodiscard]] const ColumnShape* column(std::string_view wanted) const;
  [[nodiscard]] const KeyShape* key(std::string_view wanted) const;
};

/// What the script's CREATE TABLE, CREATE INDEX and ALTER TABLE … ADD KEY say of that table. `escapes`: a backslash
/// within quotes takes the next character with it.
[[nodiscard]] TableShape shape_in(std::string_view script, const std::string& table, bool escapes = false);

[[nodiscard]] std::string in_small_letters(std::string_view text);

}  // namespace waybill::backends
