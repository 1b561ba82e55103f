// Generates the SQL fragments with which Waybill reads and writes an application's existing table in SQLite.
// sql/dialect.hpp says what each method must return. The waybill_…() functions in this SQL are defined in
// sqlite_table.cpp and sqlite_time_forms.cpp.
//
// In the fragments, `t` is the row of the application's table, and column_value_sql() names one of its columns. `c` is
// the row in a table of copies, which Waybill keeps for a table that has no status column.

#include "sqlite/sqlite_dialect.hpp"

#include "features/adopted/adopted_columns.hpp"
#include "features/adopted/column_times.hpp"
#include "sql/raw_value.hpp"

namespace waybill::sqlite {
namespace {

using backends::contains;
using backends::RawValueTag;
using backends::tag_sql_literal;

/// A column of any type may hold a time in any format.
class SqliteTimeColumnSql final : public backends::TimeColumnSql {
 public:
  SqliteTimeColumnSql(backends::Statements& statements, const TableModel& model, const backends::TableFacts& facts)
      : TimeColumnSql(statements, model, facts) {
    if (!zone_ && needs_zone())
      // TimeZone::find_or_throw() throws for a zone's name, with advice.
      (void)backends::TimeZone::find_or_throw(model.time_zone);
  }

  std::string read_sql(std::string_view name) const override {
    return parse_text_sql(dialect_.column_value_sql(column(name)));
  }
  std::string parse_text_sql(const std::string& text) const override {
    return "waybill_time(" + text + ", " + zone_literal() + ")";
  }

  // Returns SQL that converts `value`, in microseconds, to the format in which the column keeps its times.
  // waybill_time_like() takes that format from the first usable one of the samples: for this column and then for those
  // like it, the row's own value (only in an UPDATE, where `value` is no parameter) and one from the table.
  //
  // The format is detected when the statement runs, since a relay may have started on an empty table. Only a few rows
  // are sampled, so that a column that is NULL everywhere costs no scan.
  std::string write_sql(std::string_view name, const std::string& value) const override {
    const bool in_row = !value.starts_with('?');
    std::string samples;
    for (const Column* one : columns_in_same_format(name)) {
      if (in_row) samples += ", " + dialect_.column_value_sql(*one);
      samples += ", (SELECT sample FROM (SELECT " + dialect_.quoted(one->name) + " AS sample FROM " +
                 quoted_table_name_ + " LIMIT 32) WHERE sample NOT IN (0, '', '0'))";
    }
    const std::string fresh = "waybill_time_like(" + value + ", " + zone_literal() +
                              (holds_epoch_numbers(column(name)) ? ", 1" : ", 0") +
                              (uses_waybill_format_ ? "" : samples) + ")";
    if (!in_row || name != "next_retry_time" || uses_waybill_format_) return fresh;
    // A due time that is unreadable or has not changed stays as the producer wrote it. Claims treat a time before 1970
    // as 1, so the comparison does too.
    return "CASE WHEN " + unreadable_condition(name) + " OR max(" + read_sql(name) + ", 1) = " + value + " THEN " +
           dialect_.column_value_sql(column(name)) + " ELSE " + fresh + " END";
  }

  // Some programs write an empty text or MySQL's zero date in place of NULL.
  std::string unreadable_condition(std::string_view name) const override {
    const std::string value = dialect_.column_value_sql(column(name));
    return "(" + value + " <> '' AND " + value + " NOT GLOB '0000-00-00*' AND " + read_sql(name) + " IS NULL)";
  }

 private:
  bool is_zoneless(const Column& column) const override { return !holds_epoch_numbers(column); }
  std::string assumed_zone() const override {
    return "times that name no zone are read as UTC; if its writers use local time, name their zone with time_zone";
  }
  std::string zone_literal() const { return zone_ ? "'" + zone_->name() + "'" : "'UTC'"; }
};

class SqliteDialect final : public backends::Dialect {
 public:
  const Traits& traits() const noexcept override {
    static constexpr Traits kTraits{
        .now_sql = "?1",
        .null_time_sql = "CAST(NULL AS TEXT)",
        .integer_type = "INTEGER",
        .invalid_row_status_sql = "1",  // The row is in progress, but has no lease.
        .primary_index = "",
        .trigger_advice = "run `waybill init`; a migration that rebuilds a table drops its triggers",
        .trigger_check_interval = std::chrono::seconds{0},  // An idle relay would not look again.
        .triggers_need_privilege = false,
        .triggers_follow_renames = true,
        .foreign_key_check_interval = std::chrono::seconds{0},
        .numbered_parameters = true,
        .qualified_assignments = false,
        .enforces_types = false,
        .exact_table_names = false,
        .index_names_per_table = false,
        .unsigned_ids = false,
        .reuses_highest_key = true,
        .seeks_row_values = true};
    return kTraits;
  }

  std::string quoted(std::string_view name) const override { return backends::enclosed(name, '`'); }
  std::string quoted_table(std::string_view name) const override { return quoted(name); }
  void check_delivery_table(const TableModel& /*model*/) const override {}
  std::string literal(const Column& /*column*/, const std::string& value, bool is_text) const override {
    return is_text ? "'" + value + "'" : value;
  }
  std::string normalized_filter_sql(const backends::TableFacts& /*facts*/, const std::string& filter) const override {
    return filter;
  }
  std::string text_from_hex(const std::string& digits) const override { return text_of("X'" + digits + "'"); }

  std::string concat_sql(const std::string& a, const std::string& b) const override { return a + " || " + b; }
  std::string text_of(const std::string& value) const override { return "CAST(" + value + " AS TEXT)"; }
  std::string hex_of(const std::string& text) const override {
    return "CASE WHEN " + text + " IS NOT NULL THEN HEX(" + text + ") END";
  }
  std::string as_comparable_text(const std::string& text) const override { return text; }
  std::string truncated_text_sql(const std::string& text) const override { return text; }
  std::string fingerprint_sql(const std::string& front, const std::vector<const Column*>& columns) const override {
    std::string text = front;
    for (const Column* column : columns) text += " || ' ' || waybill_hash(" + column_value_sql(*column) + ")";
    return text;
  }

  bool may_hold_bytes(const Column& column) const override { return column.json_value_sql.empty(); }
  bool may_exceed_delivery_length(const Column& /*column*/) const override { return false; }
  bool can_read_text_in_update(const Column& /*column*/) const override { return true; }
  std::string valid_utf8_condition(const Column& column) const override {
    const std::string value = column_value_sql(column);
    return "(typeof(" + value + ") <> 'blob' OR waybill_is_utf8(" + value + "))";
  }
  std::string is_int32_condition(const Column& column) const override {
    const std::string value = column_value_sql(column);
    return "(" + value + " = " + as_int(column) + " AND " + value + " + 0 BETWEEN -2147483648 AND 2147483647)";
  }
  std::string as_int(const Column& column) const override {
    return "CAST(" + column_value_sql(column) + " AS INTEGER)";
  }
  std::string as_text(const Column& column) const override {
    const std::string value = column_value_sql(column);
    if (!may_hold_bytes(column)) return value;
    return text_of("CASE typeof(" + value + ") WHEN 'blob' THEN COALESCE(waybill_text(" + value +
                   "), '0x' || LOWER(HEX(" + value + "))) ELSE " + value + " END");
  }
  std::string as_tagged_raw_value(const std::string& front, const Column& column) const override {
    const std::string value = column_value_sql(column);
    return front + " || CASE typeof(" + value + ") WHEN 'null' THEN " + tag_sql_literal(RawValueTag::null) +
           " WHEN 'blob' THEN " + tag_sql_literal(RawValueTag::hex_bytes) + " || HEX(" + value + ") ELSE " +
           tag_sql_literal(RawValueTag::text) + " || " + value + " END";
  }
  std::string json_text_at_path_sql(const Column& column, const detail::JsonPath& path) const override {
    const std::string text = text_of(column_value_sql(column));
    const std::string where = backends::json_path_sql_literal(path);
    return "CASE WHEN JSON_VALID(" + text + ") THEN CASE WHEN JSON_TYPE(" + text + ", " + where +
           ") IN ('text', 'null') THEN " + text + " ->> " + where + " ELSE " + text + " -> " + where + " END END";
  }
  std::string stored_integer_condition(const Column& column) const override {
    return "typeof(" + column_value_sql(column) + ") = 'integer'";
  }
  std::string as_parameter(const Column& column) const override { return column_value_sql(column); }
  // A primary key may be NULL or of any type.
  std::string valid_key_part_condition(const Column& column, bool is_id) const override {
    return "typeof(" + column_value_sql(column) + (is_id ? ") = 'integer'" : ") <> 'null'");
  }
  std::unique_ptr<const backends::TimeColumnSql> make_time_column_sql(
      backends::Statements& statements, const TableModel& model, const backends::TableFacts& facts) const override {
    return std::make_unique<SqliteTimeColumnSql>(statements, model, facts);
  }
  // Arithmetic reads the digits at the start of a text, and 0 if there are none.
  std::string time_after_delay_sql(const std::string& time, const std::string& text) const override {
    const std::string colon = "instr(" + text + ", ':')";
    return "CASE WHEN " + text + " GLOB '[0-9]*:[0-5][0-9]:[0-5][0-9]*' AND " + colon + " < 10 THEN " + time +
           " + 1000000 * (86400 * substr(" + text + ", 1, max(" + colon +
           " - 4, 0)) + strftime('%s', '1970-01-01 ' || " + "substr(" + text + ", " + colon + " - 2, 8))) END";
  }
  // Claims look from 1970 on.
  std::string clamped_due_time_sql(const std::string& due) const override { return "max(" + due + ", 1)"; }

  std::string fit_text_to_column_sql(const Column& /*column*/, const std::string& value) const override {
    return value;
  }
  std::string capped_count_sql(const Column& /*column*/, const std::string& count) const override { return count; }
  std::string placeholder(const Column& /*column*/) const override { return "?"; }
  std::string skip_duplicate_clause(const Column& column) const override {
    return " ON CONFLICT (" + quoted(column.name) + ") DO NOTHING";
  }

  std::string index_hint_clause(const std::string& name) const override {
    return name.empty() ? "" : " INDEXED BY " + quoted(name);
  }
  std::string status_condition_no_index(const std::string& condition) const override { return "+" + condition; }
  std::string key_lookup_extra_condition(const std::string& condition) const override { return condition; }
  bool is_searchable(std::string_view field, const Column& column) const override {
    return !contains(column.type, "blob") &&
           (field == "event_no" || field == "aggregate_type" || field == "event_type" || field == "trace_id");
  }
  std::string equals_parameter_sql(const Column* /*column*/) const override { return " IN (?1, CAST(?1 AS BLOB))"; }
  std::string bytes_parameter(std::string_view bytes) const override { return std::string(bytes); }

  // A column of the type TEXT keeps bytes too. One without an affinity tells 7 from '7', so its copy must.
  Column copy_column_for(const Column& column, bool calculates) const override {
    const bool has_affinity = !column.type.empty() && column.type != "any" && !contains(column.type, "blob");
    const std::string type = calculates || !has_affinity ? (column.type == "any" ? "" : column.type) : "text";
    return {.name = column.name, .type = type, .collation = {}, .definition = type};
  }
  std::string index_column_sql(const Column& copy) const override { return quoted(copy.name); }
  // A unary plus takes the value's affinity away. Otherwise SQLite would convert the copy's column for the comparison,
  // and could not use its index.
  std::string as_copy_column_value(const std::string& value, const Column& copy) const override {
    return copy.type == "text" ? "+" + value : value;
  }
  std::string matches_copy_condition(const Column& original, const Column& copy) const override {
    return column_value_sql(original) + " = c." + quoted(copy.name);
  }
  std::string drop_trigger_sql(const std::string& name) const override { return "DROP TRIGGER " + quoted(name); }
};

}  // namespace

const backends::Dialect& dialect() {
  static constexpr SqliteDialect kDialect{};
  return kDialect;
}

}  // namespace waybill::sqlite
