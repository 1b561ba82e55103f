#pragma once
// The interface that hides the differences between databases in SQL that is generated at run time. Most of that SQL
// reads or updates an application's existing table (features/adopted/adopted_table.hpp), whose delivery state Waybill
// keeps in a "delivery table" of its own.

#include <chrono>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "core/internal/table_mapping.hpp"
#include "sql/schema/table_facts.hpp"
#include "waybill/table_model.hpp"

namespace waybill::backends {

class TimeColumnSql;

/// A regular expression for the start of a delay, as a literal. It avoids `?` and braces, which mark placeholders.
inline constexpr const char* kDelayPatternSql = "'^([0-9]+[.]|)([01][0-9]|2[0-3]):[0-5][0-9]:[0-5][0-9]'";

/// Generates the SQL fragments that differ between SQLite, MySQL and PostgreSQL. It is immutable, with one instance for
/// each database. No method has a default, so that a new database must decide every point.
///
/// Arguments and results are SQL unless noted otherwise. A Column belongs to the user's table, whose alias is `t`. No
/// expression may fail, whatever a row contains, because that would fail the statement for all rows.
class Dialect {
 public:
  using Column = TableFacts::Column;

  struct Traits {
    std::string_view now_sql;        ///< The store's time, in a statement that begins with Statement::add_now().
    std::string_view null_time_sql;  ///< NULL in place of a time.
    std::string_view integer_type;   ///< The type to which a 64-bit integer is cast.
    /// The status that an invalid row gets in the delivery table until the same transaction marks it as dead. An index
    /// must be able to find it, and it must not be mistaken for the state of any committed row.
    std::string_view invalid_row_status_sql;
    std::string_view primary_index;   ///< The index that is the primary key; empty if `table_columns` gives that key.
    std::string_view trigger_advice;  ///< What to do when the trigger that copies rows is missing.
    std::chrono::seconds trigger_check_interval;  ///< How long a relay trusts that this trigger is still there.
    bool triggers_need_privilege;                 ///< `init` goes on without the trigger if it can't create it.
    bool triggers_follow_renames;                 ///< The database rewrites a trigger that names a renamed table.
    /// How long a connection trusts that no foreign key refers to a table.
    std::chrono::seconds foreign_key_check_interval;
    bool numbered_parameters;    ///< A statement can use a parameter several times, and the first is `?1`.
    bool qualified_assignments;  ///< An UPDATE of joined tables names the table of each column that it sets.
    bool enforces_types;         ///< A column only holds values of its declared type.
    bool exact_table_names;      ///< A table's name may not be found in another letter case.
    bool index_names_per_table;  ///< Two tables may have indexes of the same name.
    bool unsigned_ids;           ///< The ids of waybill's tables are unsigned.
    bool reuses_highest_key;     ///< A new row may get the key of the newest row after that was deleted.
    bool seeks_row_values;       ///< An index finds the first row with `(a, b) > (?, ?)`.
  };

  Dialect(const Dialect&) = delete;
  Dialect& operator=(const Dialect&) = delete;

  [[nodiscard]] virtual const Traits& traits() const noexcept = 0;

  // Names and constants. The arguments are plain text.

  [[nodiscard]] virtual std::string quoted(std::string_view name) const = 0;
  /// Quotes the name of a user's table, which may include a schema where the database has them.
  [[nodiscard]] virtual std::string quoted_table(std::string_view name) const = 0;
  [[nodiscard]] std::string column_value_sql(const Column& column) const {
    return column.json_value_sql.empty() ? "t." + quoted(column.name) : column.json_value_sql;
  }
  /// Throws StorageError `schema` if the database can't have the model's delivery table under its name.
  virtual void check_delivery_table(const TableModel& model) const = 0;
  /// Returns a value of the column's type. `value` has no quotes in it, and is a number unless `is_text`.
  [[nodiscard]] virtual std::string literal(const Column& column, const std::string& value, bool is_text) const = 0;
  /// Returns a filter in which `t.NAME` finds the column in any letter case, as the names of a model do.
  [[nodiscard]] virtual std::string normalized_filter_sql(const TableFacts& facts, const std::string& filter) const = 0;
  /// Returns the UTF-8 text that has these hexadecimal digits.
  [[nodiscard]] virtual std::string text_from_hex(const std::string& digits) const = 0;

  // Texts.

  [[nodiscard]] virtual std::string concat_sql(const std::string& a, const std::string& b) const = 0;
  /// Converts a value of any type to text.
  [[nodiscard]] virtual std::string text_of(const std::string& value) const = 0;
  /// Returns two hexadecimal digits for each byte of a text's UTF-8, or NULL for NULL.
  [[nodiscard]] virtual std::string hex_of(const std::string& text) const = 0;
  /// Makes a text fit to be joined and compared with waybill's own, whatever its character set and collation are.
  [[nodiscard]] virtual std::string as_comparable_text(const std::string& text) const = 0;
  /// Cuts a text to what the delivery table keeps of it.
  [[nodiscard]] virtual std::string truncated_text_sql(const std::string& text) const = 0;
  /// Returns the text `front`, followed by a hash of each column. The result is stored, so it must never change.
  [[nodiscard]] virtual std::string fingerprint_sql(const std::string& front,
                                                    const std::vector<const Column*>& columns) const = 0;

  // Reading a column.

  [[nodiscard]] virtual bool may_hold_bytes(const Column& column) const = 0;
  /// Returns whether its text may be too long for the delivery table, although `max_chars` does not say so.
  [[nodiscard]] virtual bool may_exceed_delivery_length(const Column& column) const = 0;
  /// Returns whether as_text() of the column can stand in an UPDATE.
  [[nodiscard]] virtual bool can_read_text_in_update(const Column& column) const = 0;
  /// Returns the condition that a column that may hold bytes is UTF-8 or NULL.
  [[nodiscard]] virtual std::string valid_utf8_condition(const Column& column) const = 0;
  /// Returns the condition that the value is a 32-bit integer, or nothing if the column's type guarantees it.
  [[nodiscard]] virtual std::string is_int32_condition(const Column& column) const = 0;
  /// Converts a value for which is_int32_condition() holds.
  [[nodiscard]] virtual std::string as_int(const Column& column) const = 0;
  /// Bytes are read as text_of_bytes() does, and those that are neither text nor a UUID are shown as `0x…`.
  [[nodiscard]] virtual std::string as_text(const Column& column) const = 0;
  /// Returns the text `front`, a RawValueTag and the unchanged value (see raw_value.hpp).
  [[nodiscard]] virtual std::string as_tagged_raw_value(const std::string& front, const Column& column) const = 0;
  /// Returns the characters of the string at the path, or another value's JSON with a number's digits as written. The
  /// result is NULL for `null`, and if the column is no JSON or has nothing there.
  [[nodiscard]] virtual std::string json_text_at_path_sql(const Column& column, const detail::JsonPath& path) const = 0;
  /// Returns the condition that the value is stored as a whole number, or nothing if the column's type rules that out.
  [[nodiscard]] virtual std::string stored_integer_condition(const Column& column) const = 0;
  /// Returns a part of a key in a form that finds the row again when it is bound as a parameter.
  [[nodiscard]] virtual std::string as_parameter(const Column& column) const = 0;
  /// Returns the condition that a part of a key identifies a row, or nothing if the database guarantees it.
  [[nodiscard]] virtual std::string valid_key_part_condition(const Column& column, bool is_id) const = 0;
  /// Throws as the constructor of TimeColumnSql.
  [[nodiscard]] virtual std::unique_ptr<const TimeColumnSql> make_time_column_sql(Statements& statements,
                                                                                  const TableModel& model,
                                                                                  const TableFacts& facts) const = 0;
  /// Returns `time` plus a text of the form of detail::kDelayField with up to 99,999 days, or NULL for another text.
  [[nodiscard]] virtual std::string time_after_delay_sql(const std::string& time, const std::string& text) const = 0;
  /// Moves a due time into the range in which claims look.
  [[nodiscard]] virtual std::string clamped_due_time_sql(const std::string& due) const = 0;

  // Writing a column.

  /// Reduces a text of waybill's to the length and the characters that the column can hold.
  [[nodiscard]] virtual std::string fit_text_to_column_sql(const Column& column, const std::string& value) const = 0;
  /// Caps a count at the largest value that the column can hold.
  [[nodiscard]] virtual std::string capped_count_sql(const Column& column, const std::string& count) const = 0;
  /// Returns the placeholder for a text or a number that is inserted into the column.
  [[nodiscard]] virtual std::string placeholder(const Column& column) const = 0;
  /// Returns the end of an INSERT that skips a row whose unique column is taken, or nothing if that is an error.
  [[nodiscard]] virtual std::string skip_duplicate_clause(const Column& column) const = 0;

  // Finding rows.

  /// Returns what follows a table's alias to make the database use the index. The name is plain text, and may be empty.
  [[nodiscard]] virtual std::string index_hint_clause(const std::string& name) const = 0;
  /// Keeps the database from using an index for a condition on the status, in a statement that walks the key.
  [[nodiscard]] virtual std::string status_condition_no_index(const std::string& condition) const = 0;
  /// Does the same for any condition on a row that is looked up by its key.
  [[nodiscard]] virtual std::string key_lookup_extra_condition(const std::string& condition) const = 0;
  /// Returns whether a filter on the event's `field` can compare the column as it is, so that its index serves.
  [[nodiscard]] virtual bool is_searchable(std::string_view field, const Column& column) const = 0;
  /// Returns what follows a value to compare it with the only parameter, which is any text or a result of
  /// bytes_parameter(). `column` is nullptr if the value is a computed text.
  [[nodiscard]] virtual std::string equals_parameter_sql(const Column* column) const = 0;
  /// Returns the text that is bound to find these bytes in a column that may hold bytes.
  [[nodiscard]] virtual std::string bytes_parameter(std::string_view bytes) const = 0;

  // Tables of copies: a trigger copies the rows of some existing tables into a table of Waybill's (adopted_copies.hpp).

  /// Returns a column's copy, with the type that `table_columns` will report. If the database refused a copied value,
  /// the application's INSERT would fail. So bytes and times keep their kind, and all else becomes a text of any
  /// length, except numbers with which waybill `calculates`.
  [[nodiscard]] virtual Column copy_column_for(const Column& column, bool calculates) const = 0;
  /// Returns a column of the copies as an index names it.
  [[nodiscard]] virtual std::string index_column_sql(const Column& copy) const = 0;
  /// Converts a value of any type, to store it in `copy` or to find it there by an index.
  [[nodiscard]] virtual std::string as_copy_column_value(const std::string& value, const Column& copy) const = 0;
  /// Returns the condition that the row's `original` has the value that `copy` has in the table `c`. An index of the
  /// original can serve it.
  [[nodiscard]] virtual std::string matches_copy_condition(const Column& original, const Column& copy) const = 0;
  /// Returns the statement that undoes `create_copy_trigger`. The name is plain text.
  [[nodiscard]] virtual std::string drop_trigger_sql(const std::string& name) const = 0;

 protected:
  constexpr Dialect() = default;
  ~Dialect() = default;
};

}  // namespace waybill::backends
