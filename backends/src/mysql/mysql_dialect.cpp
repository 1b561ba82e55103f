// Generates the SQL fragments with which Waybill reads and writes an application's existing table in MySQL or MariaDB.
// sql/dialect.hpp says what each method must return. No expression may fail on any value, since that would fail the
// statement for all rows.
//
// The table's alias is `t`, and column_value_sql() gives a column's value in it. Column::collation is a whole COLLATE
// clause, and is empty for a column that is no text. A "copy" is a column of a table of Waybill's, with the alias `c`,
// into which a trigger copies the application's rows. sql_by_time_unit() picks one of four expressions by the magnitude
// of a count since 1970: for seconds, milliseconds, microseconds or nanoseconds.

#include "mysql/mysql_dialect.hpp"

#include "features/adopted/adopted_columns.hpp"
#include "features/adopted/column_times.hpp"
#include "sql/raw_value.hpp"
#include "sql/times/time_patterns.hpp"

namespace waybill::mysql {
namespace {

using backends::contains;
using backends::RawValueTag;
using backends::tag_sql_literal;
using backends::TimeZone;

/// Returns the value bits of an integer type, not counting the sign, or 0 for any other type.
int value_bits(const std::string& type) {
  constexpr std::array<std::pair<std::string_view, int>, 5> kBits{
      {{"tinyint", 7}, {"smallint", 15}, {"mediumint", 23}, {"int", 31}, {"bigint", 63}}};
  for (const auto& [name, bits] : kBits)
    if (type.starts_with(name)) return bits + (contains(type, "unsigned") ? 1 : 0);
  return 0;
}

/// Returns SQL that adds the zone's offset to `time`. With a `sign` of -1 it converts from local time, like to_utc().
///
/// The zone's changes between `from` and `until` are spelled out, so the server needs no time zone tables. INTERVAL(n,
/// bounds…) counts the bounds that the time has reached, and ELT() picks the offset with that index. The result uses
/// `time` twice, so a `?` is first bound in a derived table.
std::string shifted_by_zone_sql(const TimeZone& zone, const std::string& time, int sign, Timestamp from,
                                Timestamp until) {
  if (zone.is_utc()) return time;
  if (time == "?")
    return "(SELECT " + shifted_by_zone_sql(zone, "given", sign, from, until) +
           " FROM (SELECT CAST(? AS DATETIME(6)) AS given) AS bound)";
  constexpr std::int64_t kSecondsTo1970 = 62167219200;  // TO_SECONDS() counts from the year 0.
  std::string bounds;
  std::string offsets;
  const auto add = [&](Timestamp at, Duration offset) {
    bounds += "," + std::to_string(at.time_since_epoch() / std::chrono::seconds{1} + kSecondsTo1970);
    offsets += "," + std::to_string(sign * offset / std::chrono::seconds{1});
  };
  add(TimeZone::kFirstConvertibleTime, zone.offset_at(from));
  for (const TimeZone::OffsetChange& change : zone.changes())
    if (change.at > from && change.at < until)
      add(sign < 0 ? change.at + change.offset_after : change.at, change.offset_after);
  add(TimeZone::kEndOfConvertibleTimes, Duration{0});
  return "(" + time + " + INTERVAL ELT(INTERVAL(TO_SECONDS(" + time + ")" + bounds + ") + 1,0" + offsets + ") SECOND)";
}

/// Returns SQL for a text that may have braces and backslashes.
std::string hex_text_literal_sql(std::string_view text) {
  return "CONVERT(X'" + backends::hex_digits_of(text) + "' USING utf8mb4)";
}

/// Returns the condition that the text is nested more than 100 levels deep. MySQL's JSON functions fail on such a text,
/// and so does JSON_VALID, but its XML parser does not. So the text is reduced to the brackets outside its strings,
/// these become <a> and </a>, and an XPath looks for an element at depth 101.
///
/// A text with at most 100 opening brackets needs no such check. One of over 256 KiB is not checked either, because
/// exceeding regexp_time_limit would be an error as well.
std::string json_too_deep_sql(const std::string& text) {
  const auto with = [](const std::string& in, std::initializer_list<std::string_view> parts, const std::string& other) {
    std::string sql = in;
    for (const std::string_view part : parts)
      sql = "REPLACE(" + sql + ", " + hex_text_literal_sql(part) + ", '" + other + "')";
    return sql;
  };
  const std::string brackets = "REGEXP_REPLACE(" + with(text, {R"(\\)", R"(\")"}, "") + ", " +
                               hex_text_literal_sql(R"("[^"]*"|[^\[\]\{\}"]+)") + ", '')";
  const std::string xml = with(with(brackets, {"[", "{"}, "<a>"), {"]", "}"}, "</a>");
  return "CASE WHEN LENGTH(" + text + ") > 262144 OR LENGTH(" + text + ") - LENGTH(" + with(text, {"[", "{"}, "") +
         ") <= 100 THEN FALSE ELSE NOT (ExtractValue(" + xml +
         ", CONCAT('count(', REPEAT('/a', 101), ')')) <=> '0') END";
}

class MysqlTimeColumnSql final : public backends::ServerTimeColumnSql {
 public:
  MysqlTimeColumnSql(backends::Statements& statements, const TableModel& model, const backends::TableFacts& facts)
      : ServerTimeColumnSql(statements, model, facts, {.zoneless = "DATETIME", .zoned = "TIMESTAMP"}) {}

  // Returns the column's time in UTC. The test with TO_DAYS() turns a zero date into NULL.
  std::string read_sql(std::string_view name) const override {
    const Column& theirs = column(name);
    const std::string value = dialect_.column_value_sql(theirs);
    if (holds_epoch_numbers(theirs)) {
      const std::string count = "GREATEST(" + value + ", 0)";
      return "(TIMESTAMP '1970-01-01 00:00:00.000000' + INTERVAL " +
             sql_by_time_unit(value, {count + " * 1000000", count + " * 1000", count, count + " DIV 1000"}) +
             " MICROSECOND)";
    }
    const std::string precise = "CAST(CASE WHEN TO_DAYS(" + value + ") > 0 THEN " + value + " END AS DATETIME(6))";
    if (!is_zoneless(theirs)) return precise;  // A TIMESTAMP is a point in time.
    return local_to_utc_sql(precise);
  }

  // Parses a text as a time, or gives NULL. The text may be a count since 1970, an ISO time with an offset, or an ISO
  // time without one, which is read in the table's zone.
  std::string parse_text_sql(const std::string& text) const override {
    const std::string count = "CAST(" + text + " AS DECIMAL(49, 9))";
    const std::string counted =
        "TIMESTAMP '1970-01-01 00:00:00.000000' + INTERVAL ROUND(" +
        sql_by_time_unit(count, {count + " * 1000000", count + " * 1000", count, count + " / 1000"}) + ") MICROSECOND";
    const std::string clock =
        "CAST(LEFT(REGEXP_REPLACE(" + text + ", " + backends::kOffsetPattern + ", ''), 26) AS DATETIME(6))";
    const std::string offset =
        "IF(" + text + " LIKE '%Z', 0, TIME_TO_SEC(CONCAT(REPLACE(RIGHT(" + text + ", 6), '+', ''), ':00')))";
    return "CASE WHEN LENGTH(" + text + ") > 40 THEN NULL WHEN " + text + " REGEXP " + backends::kEpochNumberPattern +
           " THEN CASE WHEN " + count + " < 9223372036854775807 THEN " + counted + " END WHEN " + text + " REGEXP " +
           backends::iso_time_pattern() + " THEN IF(" + text + " REGEXP " + backends::kOffsetPattern + ", " + clock +
           " - INTERVAL " + offset + " SECOND, " + local_to_utc_sql(clock) + ") END";
  }

  std::string write_sql(std::string_view name, const std::string& value) const override {
    if (holds_epoch_numbers(column(name))) return as_epoch_count_sql(name, value);
    if (!is_zoneless(column(name))) return value;
    return zone_ ? to_local_sql(*zone_, value) : "CONVERT_TZ(" + value + ", '+00:00', " + zone_literal() + ")";
  }

  // Another program's UPDATE may have set update_time in a time zone that is behind. So published_time is used if it is
  // later by up to 14 hours, the largest offset of a zone.
  std::string finished_time_sql() const override {
    if (!has_column("update_time") || !has_column("published_time")) return ServerTimeColumnSql::finished_time_sql();
    return "IF(TIMESTAMPDIFF(SECOND, " + read_sql("update_time") + ", " + read_sql("published_time") +
           ") BETWEEN 1 AND 50400, " + read_sql("published_time") + ", " + read_sql("update_time") + ")";
  }

 private:
  /// Converts a time to a count since 1970. A BIGINT column gets the unit of a sample of the table's times. A smaller
  /// integer column gets seconds, capped at 32 bits.
  std::string as_epoch_count_sql(std::string_view name, const std::string& value) const {
    const bool in_row = value != "?";
    const std::string micros = "TIMESTAMPDIFF(MICROSECOND, '1970-01-01', " + (in_row ? value : "given") + ")";
    const std::string seconds = "GREATEST(" + micros + " DIV 1000000, 0)";
    std::string count =
        "LEAST(" + seconds + (contains(column(name).type, "unsigned") ? ", 4294967295)" : ", 2147483647)");
    if (column(name).type.starts_with("bigint")) {
      const std::string nanos = "LEAST(" + micros + ", 9223372036854775) * 1000";
      // Before 1973, only seconds can be recognised by their magnitude.
      count = "IF(" + micros + " < 100000000000000, " + seconds + ", " +
              sql_by_time_unit(unit_sample_sql(name, in_row), {seconds, micros + " DIV 1000", micros, nanos}) + ")";
    }
    return in_row ? count : "(SELECT " + count + " FROM (SELECT CAST(? AS DATETIME(6)) AS given) AS bound)";
  }

  std::string local_to_utc_sql(const std::string& time) const {
    return zone_ ? to_utc_sql(*zone_, time) : "CONVERT_TZ(" + time + ", " + zone_literal() + ", '+00:00')";
  }

  std::string zone_literal() const { return server_zone_.empty() ? "@@global.time_zone" : "'" + server_zone_ + "'"; }
};

class MysqlDialect final : public backends::Dialect {
 public:
  const Traits& traits() const noexcept override {
    static constexpr Traits kTraits{
        .now_sql = "UTC_TIMESTAMP(6)",
        .null_time_sql = "CAST(NULL AS DATETIME(6))",
        .integer_type = "SIGNED",
        .invalid_row_status_sql = "5",
        .primary_index = "PRIMARY",
        .trigger_advice =
            "run `waybill init` with the TRIGGER privilege, and with a binary log also with SUPER or "
            "log_bin_trust_function_creators. MySQL shows a trigger only to users with that privilege",
        .trigger_check_interval = std::chrono::seconds{2},  // Listing triggers is slow.
        .triggers_need_privilege = true,
        .triggers_follow_renames = false,
        .foreign_key_check_interval = std::chrono::seconds{60},  // MariaDB opens every table to list the keys.
        .numbered_parameters = false,
        .qualified_assignments = true,
        .enforces_types = true,
        .exact_table_names = true,
        .index_names_per_table = true,
        .unsigned_ids = true,
        .reuses_highest_key = false,
        .seeks_row_values = false};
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
  std::string text_from_hex(const std::string& digits) const override {
    return "CONVERT(X'" + digits + "' USING utf8mb4)";
  }

  std::string concat_sql(const std::string& a, const std::string& b) const override {
    return "CONCAT(" + a + ", " + b + ")";
  }
  std::string text_of(const std::string& value) const override {
    return "CAST(" + value + " AS CHAR) COLLATE utf8mb4_bin";
  }
  std::string hex_of(const std::string& text) const override {
    return as_comparable_text("HEX(" + as_comparable_text(text) + ")");
  }
  std::string as_comparable_text(const std::string& text) const override {
    return "CONVERT(" + text + " USING utf8mb4) COLLATE utf8mb4_bin";
  }
  std::string truncated_text_sql(const std::string& text) const override {
    return "LEFT(" + text + ", " + std::to_string(backends::kMaxDeliveryTextChars) + ")";
  }
  std::string fingerprint_sql(const std::string& front, const std::vector<const Column*>& columns) const override {
    std::string text = front;
    for (const Column* column : columns) text += ", CRC32(" + column_value_sql(*column) + ")";
    return as_comparable_text("CONCAT_WS(' ', " + text + ")");
  }

  bool may_hold_bytes(const Column& column) const override {
    return column.collation.empty() && (contains(column.type, "binary") || contains(column.type, "blob"));
  }
  bool may_exceed_delivery_length(const Column& column) const override { return column.type == "json"; }
  // Converting invalid bytes gives a warning, which is an error in an UPDATE.
  bool can_read_text_in_update(const Column& column) const override { return !may_hold_bytes(column); }
  // Invalid bytes become NULL in MySQL, and `?` in MariaDB.
  std::string valid_utf8_condition(const Column& column) const override {
    const std::string value = column_value_sql(column);
    return "(CAST(" + as_comparable_text(value) + " AS BINARY) <=> " + value + ")";
  }
  std::string is_int32_condition(const Column& column) const override {
    const std::string value = column_value_sql(column);
    const std::string in_range = " + 0 BETWEEN -2147483648 AND 2147483647)";
    const int bits = value_bits(column.type);
    if (bits > 31 || column.type.starts_with("bit")) return "(" + value + in_range;
    if (bits != 0) return {};
    return "(" + as_comparable_text(value) + " REGEXP '^ *[-+]?[0-9]+([.]0*)? *$' AND " + as_comparable_text(value) +
           in_range;
  }
  // An ENUM is converted to text first, since its number would be its position.
  std::string as_int(const Column& column) const override {
    return "CAST(" +
           (column.collation.empty() ? column_value_sql(column) : as_comparable_text(column_value_sql(column))) +
           " AS SIGNED)";
  }
  // Sixteen bytes are shown as a UUID if they are not UTF-8, or have a byte below 0x20. Other bytes are decoded as
  // UTF-8, or else shown in hexadecimal.
  std::string as_text(const Column& column) const override {
    const std::string value = column_value_sql(column);
    if (!may_hold_bytes(column)) return as_comparable_text(value);
    const std::string hex = "LOWER(HEX(" + value + "))";
    const std::string is_uuid = "(LENGTH(" + value + ") = 16 AND (NOT " + valid_utf8_condition(column) + " OR HEX(" +
                                value + ") REGEXP '^(..)*[01]'))";
    const std::string uuid =
        "INSERT(INSERT(INSERT(INSERT(" + hex + ", 21, 0, '-'), 17, 0, '-'), 13, 0, '-'), 9, 0, '-')";
    return "CASE WHEN " + is_uuid + " THEN " + as_comparable_text(uuid) + " WHEN " + valid_utf8_condition(column) +
           " THEN " + as_comparable_text(value) + " ELSE " + as_comparable_text(concat_sql("'0x'", hex)) + " END";
  }
  // Returns `front`, a tag that says whether the value is NULL, a text or bytes, and the value. Bytes are not converted
  // to hexadecimal, which would double them, since no function returns more than max_allowed_packet.
  std::string as_tagged_raw_value(const std::string& front, const Column& column) const override {
    const bool is_binary = may_hold_bytes(column);
    const std::string value = column_value_sql(column);
    const std::string kind = "IF(" + value + " IS NULL, " + tag_sql_literal(RawValueTag::null) + ", " +
                             tag_sql_literal(is_binary ? RawValueTag::bytes : RawValueTag::text) + ")";
    if (is_binary) return concat_sql("CAST(" + concat_sql(front, kind) + " AS BINARY)", "COALESCE(" + value + ", '')");
    std::string text =
        concat_sql(as_comparable_text(concat_sql(front, kind)), "COALESCE(" + as_comparable_text(value) + ", '')");
    if (column.collation.empty() && column.type != "json") return text;
    // A migration may make the column binary beside a running relay.
    return "IF(" + value + " IS NOT NULL AND CHARSET(" + value + ") = 'binary', " +
           as_comparable_text(
               concat_sql(front, concat_sql(tag_sql_literal(RawValueTag::hex_bytes), "HEX(" + value + ")"))) +
           ", " + text + ")";
  }
  // MySQL rounds a JSON number that is no 64-bit integer. So if the member is a DOUBLE, a regular expression puts its
  // digits in quotes, and it is read again as a string. MariaDB keeps the digits anyway. There the replacement yields
  // no JSON, and COALESCE falls back to the plain value.
  std::string json_text_at_path_sql(const Column& column, const detail::JsonPath& path) const override {
    const auto at_path = [&](const std::string& json) {
      return "JSON_EXTRACT(" + json + ", " + backends::json_path_sql_literal(path) + ")";
    };
    const auto unquoted = [&](const std::string& json) {
      return as_comparable_text("JSON_UNQUOTE(" + at_path(json) + ")");
    };
    const std::string text = as_comparable_text(column_value_sql(column));
    const std::string member = R"(("\Q)" + path.back().name + R"(\E"\s*:\s*)([-0-9][-+.0-9eE]*))";
    const std::string quoted_numbers =
        "REGEXP_REPLACE(" + text + ", " + hex_text_literal_sql(member) + R"(, '$1"$2"'))";
    // Most rows lack an optional member, and this search is much cheaper than the rest.
    const std::string lacks_name =
        path.back().is_index ? "" : "LOCATE('\"" + path.back().name + "\"', " + text + ") = 0 OR ";
    return "CASE WHEN " + lacks_name + json_too_deep_sql(text) + " THEN NULL WHEN JSON_VALID(" + text +
           ") THEN CASE JSON_TYPE(" + at_path(text) + ") WHEN 'NULL' THEN NULL WHEN 'DOUBLE' THEN COALESCE(" +
           unquoted(quoted_numbers) + ", " + unquoted(text) + ") ELSE " + unquoted(text) + " END END";
  }
  std::string stored_integer_condition(const Column& column) const override {
    return value_bits(column.type) == 0 ? "" : column_value_sql(column) + " IS NOT NULL";
  }
  std::string as_parameter(const Column& column) const override {
    return may_hold_bytes(column) ? column_value_sql(column) : "CAST(" + column_value_sql(column) + " AS CHAR)";
  }
  std::string valid_key_part_condition(const Column& /*column*/, bool /*is_id*/) const override { return {}; }
  std::unique_ptr<const backends::TimeColumnSql> make_time_column_sql(
      backends::Statements& statements, const TableModel& model, const backends::TableFacts& facts) const override {
    return std::make_unique<MysqlTimeColumnSql>(statements, model, facts);
  }
  std::string time_after_delay_sql(const std::string& time, const std::string& text) const override {
    const std::string colon = "LOCATE(':', " + text + ")";
    return "CASE WHEN " + text + " REGEXP " + backends::kDelayPatternSql + " AND " + colon + " < 10 THEN " + time +
           " + INTERVAL (86400 * CONCAT('0', LEFT(" + text + ", " + colon + " - 4)) + TIME_TO_SEC(SUBSTR(" + text +
           ", " + colon + " - 2, 8))) SECOND END";
  }
  std::string clamped_due_time_sql(const std::string& due) const override { return due; }

  // Cuts the text to the column's length, and replaces the characters that its character set may lack with `?`. Such a
  // character would be an error, and the relay would never get past that event. MariaDB fails even in CONVERT, so a
  // regular expression does the replacing.
  std::string fit_text_to_column_sql(const Column& column, const std::string& value) const override {
    const auto is_in = [&](const std::string& charset) { return column.collation.starts_with(" COLLATE " + charset); };
    const std::string foreign = is_in("utf8mb4")  ? ""
                                : is_in("utf8")   ? "[\U00010000-\U0010FFFF]"
                                : is_in("latin1") ? "[^ -~\u00A0-\u00FF]"
                                                  : "[^ -~]";
    const bool whole = foreign.empty() || column.collation.empty();
    const std::string text =
        whole ? value : "REGEXP_REPLACE(" + value + " COLLATE utf8mb4_bin, '" + foreign + "', '?')";
    const std::string most = std::to_string(column.max_chars);
    if (column.type != "tinytext" && !may_hold_bytes(column)) return "LEFT(" + text + ", " + most + ")";
    // These count bytes, of which a character has up to four.
    return "LEFT(" + text + ", IF(LENGTH(LEFT(" + text + ", " + most + ")) > " + most + ", " + most + " DIV 4, " +
           most + "))";
  }
  std::string capped_count_sql(const Column& column, const std::string& count) const override {
    const int bits = value_bits(column.type);
    return bits == 0 || bits >= 31 ? count : "LEAST(" + count + ", " + std::to_string((1 << bits) - 1) + ")";
  }
  std::string placeholder(const Column& /*column*/) const override { return "?"; }
  std::string skip_duplicate_clause(const Column& /*column*/) const override { return {}; }

  std::string index_hint_clause(const std::string& name) const override {
    return name.empty() ? "" : " FORCE INDEX (" + quoted(name) + ")";
  }
  std::string status_condition_no_index(const std::string& condition) const override { return condition; }
  std::string key_lookup_extra_condition(const std::string& condition) const override { return condition; }
  bool is_searchable(std::string_view field, const Column& column) const override {
    return field == "event_no" && !may_hold_bytes(column);
  }
  std::string equals_parameter_sql(const Column* /*column*/) const override { return " = ?"; }
  std::string bytes_parameter(std::string_view bytes) const override { return std::string(bytes); }

  Column copy_column_for(const Column& column, bool calculates) const override {
    const auto of_type = [&](const std::string& type, const std::string& collation = {}) {
      return Column{
          .name = column.name, .type = type, .collation = collation, .definition = type + collation + " NULL"};
    };
    const bool is_text = !column.collation.empty();
    if (may_hold_bytes(column)) return of_type("longblob");
    if (!is_text && (backends::holds_times(column) || column.type.starts_with("bit"))) return of_type(column.type);
    if (!is_text && calculates) return of_type(value_bits(column.type) != 0 ? "bigint" : column.type);
    return of_type("longtext", " COLLATE utf8mb4_bin");
  }
  // An index takes 3,072 bytes, which is enough for seven such prefixes.
  std::string index_column_sql(const Column& copy) const override {
    return quoted(copy.name) + (copy.type.starts_with("long") ? "(100)" : "");
  }
  std::string as_copy_column_value(const std::string& value, const Column& copy) const override {
    if (copy.type == "longblob") return "CAST(" + value + " AS BINARY)";
    return copy.type == "longtext" ? "CONVERT(" + value + " USING utf8mb4)" + copy.collation : value;
  }
  // A text and an integer would be compared as doubles, which keep only 15 digits.
  std::string matches_copy_condition(const Column& original, const Column& copy) const override {
    std::string value = "c." + quoted(copy.name);
    if (copy.type.starts_with("long") && value_bits(original.type) != 0) {
      value =
          "CASE WHEN " + as_comparable_text(value) + " REGEXP '^-?[0-9]+$' THEN CAST(" + value + " AS DECIMAL(65)) END";
    } else if (copy.type.starts_with("long") && !original.collation.empty()) {
      const std::string name = original.collation.substr(original.collation.rfind(' ') + 1);
      value = "CONVERT(" + value + " USING " + name.substr(0, name.find('_')) + ")" + original.collation;
    }
    return column_value_sql(original) + " = " + value;
  }
  std::string drop_trigger_sql(const std::string& name) const override { return "DROP TRIGGER " + quoted(name); }
};

}  // namespace

const backends::Dialect& dialect() {
  static constexpr MysqlDialect kDialect{};
  return kDialect;
}

std::string to_utc_sql(const TimeZone& zone, const std::string& time) {
  return shifted_by_zone_sql(zone, time, -1, TimeZone::kFirstConvertibleTime, TimeZone::kEndOfConvertibleTimes);
}

std::string to_local_sql(const TimeZone& zone, const std::string& time, Timestamp from, Timestamp until) {
  return shifted_by_zone_sql(zone, time, 1, from, until);
}

}  // namespace waybill::mysql
