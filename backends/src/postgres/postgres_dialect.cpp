// Generates the SQL fragments with which Waybill reads and writes an application's existing table in PostgreSQL.
// sql/dialect.hpp says what each method must return.
//
// Much of this SQL is long for one reason: a failed cast of one row's value would fail the statement for all rows. So
// casts are guarded by a CASE that first tests the value. `(SELECT … FROM (SELECT value AS name OFFSET 0))` gives a
// value a name, and OFFSET 0 keeps the planner from inlining it at each use.
//
// waybill_utf8() and waybill_json() are defined in sql/postgres/queries/adopted.sql, and return NULL for input that is
// not UTF-8 or not JSON. Column::type has the names that the query `table_columns` reports.
//
// The table's alias is `t`, and column_value_sql() gives a column's value in it. A "copy" is a column of a table of
// Waybill's, with the alias `c`, into which a trigger copies the application's rows. sql_by_time_unit() picks one of
// four expressions by the magnitude of a count since 1970: for seconds, milliseconds, microseconds or nanoseconds.

#include "postgres/postgres_dialect.hpp"

#include "features/adopted/adopted_columns.hpp"
#include "features/adopted/column_times.hpp"
#include "sql/raw_value.hpp"
#include "sql/times/time_patterns.hpp"

namespace waybill::postgres {
namespace {

using backends::RawValueTag;
using backends::TableFacts;
using backends::tag_sql_literal;

class PostgresTimeColumnSql final : public backends::ServerTimeColumnSql {
 public:
  PostgresTimeColumnSql(backends::Statements& statements, const TableModel& model, const TableFacts& facts)
      : ServerTimeColumnSql(statements, model, facts, {.zoneless = "TIMESTAMP", .zoned = "TIMESTAMPTZ"}) {
    if (!needs_zone()) return;
    const std::string name = zone_ ? zone_->name() : server_zone_;
    // PostgreSQL reads an offset in a text by the POSIX rule, where + is west of UTC. An INTERVAL has the usual sign.
    if (name.starts_with('+') || name.starts_with('-'))
      at_time_zone_clause_ = " AT TIME ZONE INTERVAL '" + name + "'";
    else
      at_time_zone_clause_ =
          " AT TIME ZONE " +
          backends::enclosed(name.empty() ? first_text(statements.named("server_zone")).value_or("UTC") : name, '\'');
  }

  // Times beyond the years 1 to 9999, such as `infinity`, become the nearest time within them.
  std::string read_sql(std::string_view name) const override {
    const std::string value = dialect_.column_value_sql(column(name));
    if (holds_epoch_numbers(column(name))) {
      const std::string count = "CAST(" + value + " AS bigint)";
      return "(TIMESTAMPTZ 'epoch' + INTERVAL '1 microsecond' * CASE WHEN " + value + " < 0 THEN 0 ELSE " +
             sql_by_time_unit(value, {count + " * 1000000", count + " * 1000", count, count + " / 1000"}) + " END)";
    }
    const bool needs_zone_clause = is_zoneless(column(name));
    const std::string last = "'9999-12-31 23:59:59.999999Z'";
    return "CASE WHEN " + value + " < '0001-01-0" + (needs_zone_clause ? "2" : "1") + "' THEN '0001-01-01Z' WHEN " +
           value + " > " + (needs_zone_clause ? "'9999-12-31'" : last) + " THEN " + last + " ELSE " + value +
           (needs_zone_clause ? at_time_zone_clause_ : "") + " END";
  }

  // Parses a text as a time, or gives NULL. The text may be a count since 1970, whose unit follows from its magnitude,
  // an ISO time with an offset, or an ISO time without one, which is read in the table's zone.
  std::string parse_text_sql(const std::string& text) const override {
    const std::string count = "CAST(waybill_text AS numeric)";
    const std::string counted =
        "TIMESTAMPTZ 'epoch' + INTERVAL '1 microsecond' * round(" +
        sql_by_time_unit(count, {count + " * 1000000", count + " * 1000", count, count + " / 1000"}) + ")";
    return "(SELECT CASE WHEN length(waybill_text) > 40 THEN NULL WHEN waybill_text ~ " +
           std::string(backends::kEpochNumberPattern) + " THEN CASE WHEN " + count + " < 9223372036854775807 THEN " +
           counted + " END WHEN waybill_text !~ " + backends::iso_time_pattern() + " THEN NULL WHEN waybill_text ~ " +
           backends::kOffsetPattern + " THEN CAST(waybill_text AS timestamptz) ELSE CAST(waybill_text AS timestamp)" +
           at_time_zone_clause_ + " END FROM (SELECT " + text + " AS waybill_text OFFSET 0) AS waybill_given)";
  }

  // Converts a time to what the column stores. A bigint column gets a count since 1970 in the unit of a sample of the
  // table's times, and a smaller integer column gets seconds.
  std::string write_sql(std::string_view name, const std::string& value) const override {
    const std::string time = "CAST(" + value + " AS timestamptz)";
    if (!holds_epoch_numbers(column(name))) return is_zoneless(column(name)) ? time + at_time_zone_clause_ : time;
    const std::string seconds = "GREATEST(waybill_micros / 1000000, 0)";
    std::string count = "LEAST(" + seconds + ", 2147483647)";
    // Before 1973, only seconds can be recognised by their magnitude.
    if (column(name).type == "bigint")
      count =
          "CASE WHEN waybill_micros < 100000000000000 THEN " + seconds + " ELSE " +
          sql_by_time_unit(unit_sample_sql(name, value != "?"), {seconds, "waybill_micros / 1000", "waybill_micros",
                                                                 "LEAST(waybill_micros, 9223372036854775) * 1000"}) +
          " END";
    return "(SELECT " + count + " FROM CAST(EXTRACT(epoch FROM " + time +
           ") * 1000000 AS bigint) AS waybill_micros WHERE waybill_micros IS NOT NULL)";
  }

 private:
  std::string at_time_zone_clause_;
};

class PostgresDialect final : public backends::Dialect {
 public:
  const Traits& traits() const noexcept override {
    static constexpr Traits kTraits{
        .now_sql = "$now",
        .null_time_sql = "CAST(NULL AS timestamptz)",
        .integer_type = "bigint",
        .invalid_row_status_sql = "5",
        .primary_index = "",
        .trigger_advice =
            "run `waybill init` as a role that has the TRIGGER privilege on the table, or as its owner if a "
            "subscription fills it",
        .trigger_check_interval = std::chrono::seconds{2},
        .triggers_need_privilege = true,
        .triggers_follow_renames = false,
        .foreign_key_check_interval = std::chrono::seconds{60},
        .numbered_parameters = false,
        .qualified_assignments = false,
        .enforces_types = true,
        .exact_table_names = true,
        .index_names_per_table = false,
        .unsigned_ids = false,
        .reuses_highest_key = false,
        .seeks_row_values = true};
    return kTraits;
  }

  std::string quoted(std::string_view name) const override { return backends::enclosed(name, '"'); }
  std::string quoted_table(std::string_view name) const override {
    return backends::replaced_everywhere(quoted(name), ".", "\".\"");
  }
  // The server folds names without quotes to lower case, and cuts them at 63 bytes. A trigger's name adds 14.
  void check_delivery_table(const TableModel& model) const override {
    const std::string& name = model.delivery_table;
    if (name.size() > 49 || name.find_first_of("ABCDEFGHIJKLMNOPQRSTUVWXYZ$") != std::string::npos)
      throw StorageError(ErrorCode::schema,
                         "delivery_table '" + name +
                             "': on PostgreSQL it may have up to 49 lower-case letters, digits and underscores");
  }
  // A CASE of plain literals would be a text, which neither a boolean nor an enum takes.
  std::string literal(const Column& column, const std::string& value, bool is_text) const override {
    if (column.type == "bool" || column.type.starts_with("enum("))
      return "CAST('" + value + "' AS " + column.definition + ")";
    return is_text ? "'" + value + "'" : value;
  }
  // Copies the filter word by word, keeping quoted parts whole, and quotes each column name that follows `t.`.
  std::string normalized_filter_sql(const TableFacts& facts, const std::string& filter) const override {
    const auto is_in_name = [](unsigned char c) { return c >= 0x80 || c == '_' || std::isalnum(c) != 0; };
    std::string result;
    for (auto at = filter.begin(); at != filter.end();) {
      auto end = std::max(std::find_if_not(at, filter.end(), is_in_name), at + 1);
      if (*at == '\'' || *at == '"') end = std::min(std::find(at + 1, filter.end(), *at), filter.end() - 1) + 1;
      const bool follows_alias =
          result.ends_with("t.") && (result.size() == 2 || !is_in_name(static_cast<unsigned char>(result.rbegin()[2])));
      const Column* column = follows_alias ? facts.column(std::string(at, end)) : nullptr;
      result += column != nullptr ? quoted(column->name) : std::string(at, end);
      at = end;
    }
    return result;
  }
  std::string text_from_hex(const std::string& digits) const override {
    return "convert_from(decode('" + digits + "', 'hex'), 'UTF8')";
  }

  std::string concat_sql(const std::string& a, const std::string& b) const override { return a + " || " + b; }
  std::string text_of(const std::string& value) const override { return "CAST(" + value + " AS text) COLLATE \"C\""; }
  std::string hex_of(const std::string& text) const override {
    return "encode(convert_to(" + text + ", 'UTF8'), 'hex')";
  }
  std::string as_comparable_text(const std::string& text) const override { return text_of(text); }
  std::string truncated_text_sql(const std::string& text) const override {
    return "left(" + text + ", " + std::to_string(backends::kMaxDeliveryTextChars) + ")";
  }
  std::string fingerprint_sql(const std::string& front, const std::vector<const Column*>& columns) const override {
    std::string text = "concat_ws(' ', " + front;
    for (const Column* column : columns) text += ", hashtext(" + text_of(column_value_sql(*column)) + ")";
    return text + ")";
  }

  bool may_hold_bytes(const Column& column) const override { return column.type == "bytea"; }
  bool may_exceed_delivery_length(const Column& column) const override {
    return column.max_chars == 0 && column.type != "uuid" && !is_integer(column) && !column.type.starts_with("enum(");
  }
  bool can_read_text_in_update(const Column& /*column*/) const override { return true; }
  std::string valid_utf8_condition(const Column& column) const override {
    return "(" + column_value_sql(column) + " IS NULL OR " + as_utf8_or_null_sql(column) + " IS NOT NULL)";
  }
  // The text must look like a whole number before it is cast, and its range is then checked as a numeric.
  std::string is_int32_condition(const Column& column) const override {
    if (column.type == "integer" || column.type == "smallint") return {};
    if (column.type == "bool") return "(" + as_int(column) + " IN (0, 1))";
    const std::string text = text_of(column_value_sql(column));
    return "CASE WHEN " + text + " ~ '^ *[-+]?[0-9]+([.]0*)? *$' AND length(" + text + ") < 100 THEN CAST(" + text +
           " AS numeric) BETWEEN -2147483648 AND 2147483647 WHEN " + text + " IS NOT NULL THEN false END";
  }
  std::string as_int(const Column& column) const override {
    return "CAST(" +
           (column.type == "bool" ? column_value_sql(column)
                                  : "CAST(" + text_of(column_value_sql(column)) + " AS numeric)") +
           " AS integer)";
  }
  // Sixteen bytes are shown as a UUID if they are not UTF-8, or have a byte below 0x20. Other bytes are decoded as
  // UTF-8, or else shown in hexadecimal.
  std::string as_text(const Column& column) const override {
    if (!may_hold_bytes(column)) return text_of(column_value_sql(column));
    const std::string hex = "encode(" + column_value_sql(column) + ", 'hex')";
    return text_of("CASE WHEN length(" + column_value_sql(column) + ") = 16 AND (NOT " + valid_utf8_condition(column) +
                   " OR " + hex + " ~ '^(..)*[01]') THEN CAST(CAST(" + hex + " AS uuid) AS text) ELSE COALESCE(" +
                   as_utf8_or_null_sql(column) + ", '0x' || " + hex + ") END");
  }
  std::string as_tagged_raw_value(const std::string& front, const Column& column) const override {
    const auto in_hex = [](const std::string& bytes) {
      return tag_sql_literal(RawValueTag::hex_bytes) + " || encode(" + bytes + ", 'hex')";
    };
    // A migration may make the column binary while a relay is running.
    const std::string value = may_hold_bytes(column)
                                  ? in_hex(column_value_sql(column))
                                  : in_hex(bytea_or_null_sql(column_value_sql(column))) + ", " +
                                        tag_sql_literal(RawValueTag::text) + " || " + text_of(column_value_sql(column));
    return front + " || COALESCE(" + value + ", " + tag_sql_literal(RawValueTag::null) + ")";
  }
  // Returns the string at the path without its quotes, or the JSON of any other value, or NULL for `null`.
  // waybill_json() splits its path at each dot, so a name with dots is replaced in the document before the call, and
  // restored after it. `#>>` with an empty path decodes a string's escapes. But a text can't hold a NUL or half of a
  // surrogate pair, so a string with such an escape (`has_odd_escape`) only loses its quotes.
  std::string json_text_at_path_sql(const Column& column, const detail::JsonPath& path) const override {
    const auto renamed = [](const std::string& json, const std::string& from, const std::string& to) {
      return from == to ? json : "replace(" + json + ", '\"" + from + "\"', '\"" + to + "\"')";
    };
    const auto without_dots = [](const std::string& name) {
      return backends::replaced_everywhere(name, ".", " waybill dot ");
    };
    std::string json = as_utf8_or_null_sql(column);
    std::string steps = "$";
    for (const detail::JsonStep& step : path) {
      json = renamed(json, step.name, without_dots(step.name));
      steps += "." + without_dots(step.name);
    }
    json = "waybill_json(" + json + ", '" + steps + "')";
    for (const detail::JsonStep& step : path) json = renamed(json, without_dots(step.name), step.name);
    const std::string has_odd_escape = R"(regexp_replace(replace(waybill_part, E'\\\\', '-'), )"
                                       R"(E'\\\\ud[89ab]..\\\\ud[c-f]..', '', 'gi') ~* E'\\\\u(0000|d[89a-f])')";
    return "(SELECT CASE WHEN left(waybill_part, 1) <> '\"' THEN NULLIF(waybill_part, 'null') WHEN " + has_odd_escape +
           " THEN substr(left(waybill_part, -1), 2) ELSE CAST(waybill_part AS json) #>> CAST(ARRAY[] AS text[]) END "
           "FROM (SELECT " +
           json + " AS waybill_part OFFSET 0) AS waybill_found)";
  }
  std::string stored_integer_condition(const Column& column) const override {
    return is_integer(column) ? column_value_sql(column) + " IS NOT NULL" : "";
  }
  std::string as_parameter(const Column& column) const override { return text_of(column_value_sql(column)); }
  std::string valid_key_part_condition(const Column& /*column*/, bool /*is_id*/) const override { return {}; }
  std::unique_ptr<const backends::TimeColumnSql> make_time_column_sql(backends::Statements& statements,
                                                                      const TableModel& model,
                                                                      const TableFacts& facts) const override {
    return std::make_unique<PostgresTimeColumnSql>(statements, model, facts);
  }
  std::string time_after_delay_sql(const std::string& time, const std::string& text) const override {
    const std::string colon = "strpos(" + text + ", ':')";
    return "CASE WHEN " + text + " ~ " + backends::kDelayPatternSql + " AND " + colon + " < 10 THEN " + time +
           " + CAST(replace(left(" + text + ", " + colon + " + 5), '.', ' days ') AS interval) END";
  }
  std::string clamped_due_time_sql(const std::string& due) const override { return due; }

  std::string fit_text_to_column_sql(const Column& column, const std::string& value) const override {
    return "left(" + value + ", " + std::to_string(column.max_chars) + ")";
  }
  std::string capped_count_sql(const Column& column, const std::string& count) const override {
    return column.type == "smallint" ? "LEAST(" + count + ", 32767)" : count;
  }
  std::string placeholder(const Column& column) const override {
    return may_hold_bytes(column) ? "convert_to(?, 'UTF8')" : "?";
  }
  std::string skip_duplicate_clause(const Column& /*column*/) const override { return {}; }

  std::string index_hint_clause(const std::string& /*name*/) const override { return {}; }
  std::string status_condition_no_index(const std::string& condition) const override {
    return "COALESCE(" + condition + ", false)";
  }
  // With statistics that show few pending rows, the planner would walk the status index once for each key.
  std::string key_lookup_extra_condition(const std::string& condition) const override {
    return status_condition_no_index(condition);
  }
  bool is_searchable(std::string_view field, const Column& column) const override {
    return field == "event_no" && is_text(column);
  }
  // A text that is no value of the column's type must find nothing, and not fail.
  std::string equals_parameter_sql(const Column* column) const override {
    if (column == nullptr || is_text(*column) || may_hold_bytes(*column)) return " = ?";
    const std::string asked = " FROM CAST(? AS text) AS asked WHERE ";
    if (column->type == "uuid")
      return " = (SELECT CAST(asked AS uuid)" + asked +
             "asked ~* '^([0-9a-f][0-9a-f][0-9a-f][0-9a-f]-?)+$' AND asked !~ '-$' AND length(replace(asked, '-', '')) "
             "= 32)";
    if (is_integer(*column))
      return " = (SELECT CAST(asked AS bigint)" + asked +
             "CASE WHEN asked ~ '^-?[0-9]+$' AND length(asked) < 21 THEN abs(CAST(asked AS numeric) + 0.5) < "
             "9223372036854775808 END)";
    return "::text = ?";
  }
  std::string bytes_parameter(std::string_view bytes) const override { return "\\x" + backends::hex_digits_of(bytes); }

  // No copy has a type or a collation that the application has made, and may want to drop.
  Column copy_column_for(const Column& column, bool calculates) const override {
    const bool is_enum = column.type.starts_with("enum(");
    const bool is_number = column.type == "bool" || column.type == "numeric" || column.type == "double precision";
    std::string type = "text";
    if (may_hold_bytes(column) || (!is_enum && backends::holds_times(column)) || (calculates && is_number))
      type = column.type;
    else if (calculates && is_integer(column))
      type = "bigint";
    return {.name = column.name, .type = type, .collation = {}, .definition = type};
  }
  std::string index_column_sql(const Column& copy) const override { return quoted(copy.name); }
  // This SQL is stored in the trigger, and must still work after a migration has changed the value's type to or from
  // bytea. So it tests the type when it runs.
  std::string as_copy_column_value(const std::string& value, const Column& copy) const override {
    const std::string text = "CAST(" + value + " AS text)";
    if (may_hold_bytes(copy)) return "COALESCE(" + bytea_or_null_sql(value) + ", convert_to(" + text + ", 'UTF8'))";
    if (copy.type != "text") return value;
    return "COALESCE(convert_from(" + bytea_or_null_sql(value) + ", 'UTF8'), " + text + ") COLLATE \"default\"";
  }
  // Where the types differ, the copy's value is converted to the original's type, never the other way round.
  std::string matches_copy_condition(const Column& original, const Column& copy) const override {
    const std::string value = "c." + quoted(copy.name);
    if (copy.type == original.type || (is_integer(copy) && is_integer(original)))
      return column_value_sql(original) + " = " + value;
    const std::string text = may_hold_bytes(copy) ? "waybill_utf8(" + value + ")" : "CAST(" + value + " AS text)";
    if (may_hold_bytes(original)) return column_value_sql(original) + " = convert_to(" + text + ", 'UTF8')";
    // The operator of the column's own type compares it, since only that can use its index.
    if (original.type == "bpchar" || original.type == "citext")
      return column_value_sql(original) + " = CAST(" + text + " AS " + original.definition + ")";
    const std::string comparison = equals_parameter_sql(&original);
    const std::size_t place = comparison.find('?');
    return column_value_sql(original) + comparison.substr(0, place) + text + comparison.substr(place + 1);
  }
  std::string drop_trigger_sql(const std::string& name) const override {
    return "DROP FUNCTION " + quoted(name) + "() CASCADE";
  }

 private:
  /// Returns the value if it is a bytea when the statement runs. COALESCE makes a domain its base type. The last cast
  /// stands outside the CASE, since the planner evaluates every branch for a known value, and text may fail there.
  static std::string bytea_or_null_sql(const std::string& value) {
    return "CAST(CASE WHEN pg_typeof(COALESCE(" + value + ", NULL)) = 'bytea'::regtype THEN CAST(" + value +
           " AS text) END AS bytea)";
  }
  static bool is_text(const Column& column) { return column.type == "text" || column.type == "varchar"; }
  static bool is_integer(const Column& column) {
    return column.type == "bigint" || column.type == "integer" || column.type == "smallint";
  }
  /// Returns the value as a text, which is NULL for bytes that are not UTF-8.
  std::string as_utf8_or_null_sql(const Column& column) const {
    return may_hold_bytes(column) ? "waybill_utf8(" + column_value_sql(column) + ")"
                                  : text_of(column_value_sql(column));
  }
};

}  // namespace

const backends::Dialect& dialect() {
  static constexpr PostgresDialect kDialect{};
  return kDialect;
}

}  // namespace waybill::postgres
