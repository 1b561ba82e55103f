#include "common/column_times.hpp"

#include <algorithm>
#include <array>

#include "common/adopted_columns.hpp"
#include "waybill/error.hpp"

namespace waybill::backends {
namespace {

bool holds_counts(const TableFacts::Column& column) { return contains(column.type, "int"); }

bool shows_a_clock(const TableFacts::Column& column) { return column.type.starts_with("datetime"); }

std::string value_in_row(const TableFacts::Column& column) { return "t." + quoted_name(column.name); }

/// A message table that the user created in a SQLite file may have times of any format.
bool is_our_table(Dialect dialect, const TableModel& model, const TableFacts& facts) {
  const TableFacts::Column* created = facts.column("create_time");
  return is_message_table(model) && (dialect == Dialect::mysql || (created != nullptr && created->type == "integer"));
}

/// Returns MySQL SQL that picks an expression by the magnitude of `count`: seconds, milli-, micro- or nanoseconds. A
/// boundary is 1973 in one unit and the year 5138 in the unit before; microseconds end with the year 9999.
std::string by_unit(const std::string& count, const std::array<std::string, 4>& in_unit) {
  return "CASE WHEN " + count + " < 100000000000 THEN " + in_unit[0] + " WHEN " + count + " < 100000000000000 THEN " +
         in_unit[1] + " WHEN " + count + " < 253402300800000000 THEN " + in_unit[2] + " ELSE " + in_unit[3] + " END";
}

}  // namespace

std::shared_ptr<const TimeZone> configured_zone(const Driver& driver, const TableModel& model) {
  if (is_message_table(model)) return driver.own_zone ? driver.own_zone : TimeZone::find("UTC");
  std::string said = model.time_zone;
  // A model that only names its product has not been given one of its layouts yet.
  if (said.empty() && !driver.writers_zone)
    for (const TableModel& layout : product_layouts(model.layout)) said = std::max(said, layout.time_zone);
  return said.empty() ? driver.writers_zone : TimeZone::find(said);
}

std::optional<Duration> server_offset(Statements& statements, const std::string& zone) {
  if (statements.driver().dialect != Dialect::mysql) return std::nullopt;
  const std::optional<std::int64_t> seconds = first_integer(statements.named("zone_offset").add(zone));
  return seconds ? std::optional<Duration>(std::chrono::seconds{*seconds}) : std::nullopt;
}

ColumnTimes::ColumnTimes(Statements& statements, const TableModel& model, const TableFacts& facts)
    : dialect_(statements.driver().dialect),
      table_(model.table),
      source_(quoted_name(facts.name)),
      is_ours_(is_our_table(dialect_, model, facts)),
      zone_(configured_zone(statements.driver(), model)) {
  for (const auto& [ours, theirs] : model.columns) {
    const Column* one = facts.column(theirs);
    if (!is_time(ours) || one == nullptr) continue;
    columns_.emplace(ours, *one);
    // In SQLite any type holds a time.
    if (dialect_ == Dialect::sqlite || shows_a_clock(*one) || one->type.starts_with("timestamp")) continue;
    if (is_ours_ || !(one->type.starts_with("bigint") || one->type.starts_with("int")))
      throw StorageError(ErrorCode::schema, "table '" + table_ + "': its column '" + one->name + "' is of type " +
                                                one->type + "; a " + ours + " must be DATETIME or TIMESTAMP" +
                                                (is_ours_ ? "" : ", or an INT or BIGINT that counts from 1970"));
    const auto sample =
        statements.prepare(statements.text("time_sample"), {{"column", quoted_name(one->name)}, {"source", source_}});
    samples_[one->name] = first_integer(*sample).value_or(0);
  }
  if (zone_ || !needs_zone()) return;
  server_zone_ = model.time_zone;
  const std::optional<Duration> offset = server_offset(statements, server_zone_);
  if (!offset) (void)TimeZone::named(server_zone_);  // This throws for a name, with advice.
  server_offset_ = offset.value_or(Duration{0});
}

// Some programs write an empty text or MySQL's zero date in place of NULL.
std::string ColumnTimes::is_unreadable(std::string_view name) const {
  if (dialect_ == Dialect::mysql) return {};
  const std::string value = value_in_row(column(name));
  return "(" + value + " <> '' AND " + value + " NOT GLOB '0000-00-00*' AND " + read(name) + " IS NULL)";
}

std::string ColumnTimes::read(std::string_view name) const {
  const Column& theirs = column(name);
  const std::string value = value_in_row(theirs);
  if (dialect_ == Dialect::sqlite) return "waybill_time(" + value + ", " + zone_literal() + ")";
  if (holds_counts(theirs)) {
    const std::string count = "GREATEST(" + value + ", 0)";
    return "(TIMESTAMP '1970-01-01 00:00:00.000000' + INTERVAL " +
           by_unit(value, {count + " * 1000000", count + " * 1000", count, count + " DIV 1000"}) + " MICROSECOND)";
  }
  const std::string precise = "CAST(CASE WHEN TO_DAYS(" + value + ") > 0 THEN " + value + " END AS DATETIME(6))";
  if (!shows_a_clock(theirs)) return precise;  // A TIMESTAMP is a point in time.
  return zone_ ? to_utc_sql(*zone_, precise) : "CONVERT_TZ(" + precise + ", " + zone_literal() + ", '+00:00')";
}

std::string ColumnTimes::written(std::string_view name, const std::string& value) const {
  if (dialect_ == Dialect::sqlite) return written_in_file(name, value);
  if (holds_counts(column(name))) return written_as_count(name, value);
  if (!shows_a_clock(column(name))) return value;
  return zone_ ? to_local_sql(*zone_, value) : "CONVERT_TZ(" + value + ", '+00:00', " + zone_literal() + ")";
}

std::vector<const TableFacts::Column*> ColumnTimes::alike(std::string_view name) const {
  const Column& first = column(name);
  std::vector<const Column*> all{&first};
  for (const auto& [ours, other] : columns_)
    if (ours != name &&
        (other.type == first.type || (dialect_ == Dialect::sqlite && holds_counts(first) && holds_counts(other))))
      all.push_back(&other);
  return all;
}

// The format is detected when the statement runs, since a relay may have started on an empty table. Only a few rows are
// sampled, so that a column that is NULL everywhere costs no scan.
std::string ColumnTimes::written_in_file(std::string_view name, const std::string& value) const {
  const bool in_row = !value.starts_with('?');
  std::string samples;
  for (const Column* one : alike(name)) {
    if (in_row) samples += ", " + value_in_row(*one);
    samples += ", (SELECT sample FROM (SELECT " + quoted_name(one->name) + " AS sample FROM " + source_ +
               " LIMIT 32) WHERE sample NOT IN (0, '', '0'))";
  }
  const std::string fresh = "waybill_time_like(" + value + ", " + zone_literal() +
                            (holds_counts(column(name)) ? ", 1" : ", 0") + (is_ours_ ? "" : samples) + ")";
  if (!in_row || name != "next_retry_time" || is_ours_) return fresh;
  // The producer's due time keeps its spelling. Claims treat a time before 1970 as 1.
  return "CASE WHEN " + is_unreadable(name) + " OR max(" + read(name) + ", 1) = " + value + " THEN " +
         value_in_row(column(name)) + " ELSE " + fresh + " END";
}

// MySQL does not let a statement read the table that it changes, so the samples were taken at the opening.
std::string ColumnTimes::written_as_count(std::string_view name, const std::string& value) const {
  const bool in_row = value != "?";
  const std::string micros = "TIMESTAMPDIFF(MICROSECOND, '1970-01-01', " + (in_row ? value : "given") + ")";
  const std::string seconds = "GREATEST(" + micros + " DIV 1000000, 0)";
  std::string count =
      "LEAST(" + seconds + (contains(column(name).type, "unsigned") ? ", 4294967295)" : ", 2147483647)");
  if (column(name).type.starts_with("bigint")) {
    std::string sample = "COALESCE(";
    for (const Column* one : alike(name)) {
      if (in_row) sample += "NULLIF(GREATEST(" + value_in_row(*one) + ", 0), 0), ";
      if (const std::int64_t known = samples_.at(one->name); known > 0) sample += std::to_string(known) + ", ";
    }
    sample += "100000000000)";  // Java and JavaScript count milliseconds.
    const std::string nanos = "LEAST(" + micros + ", 9223372036854775) * 1000";
    // Before 1973, only seconds can be recognised by their magnitude.
    count = "IF(" + micros + " < 100000000000000, " + seconds + ", " +
            by_unit(sample, {seconds, micros + " DIV 1000", micros, nanos}) + ")";
  }
  return in_row ? count : "(SELECT " + count + " FROM (SELECT CAST(? AS DATETIME(6)) AS given) AS bound)";
}

bool ColumnTimes::needs_zone() const {
  return std::any_of(columns_.begin(), columns_.end(), [&](const auto& one) {
    return dialect_ == Dialect::mysql ? shows_a_clock(one.second) : !holds_counts(one.second);
  });
}

std::string ColumnTimes::zone_literal() const {
  if (zone_) return "'" + zone_->name() + "'";
  if (dialect_ == Dialect::sqlite) return "'UTC'";
  return server_zone_.empty() ? "@@global.time_zone" : "'" + server_zone_ + "'";
}

std::string ColumnTimes::finished_time() const {
  // Another program's UPDATE may have set update_time in a time zone that is behind.
  if (dialect_ == Dialect::mysql && has("update_time") && has("published_time"))
    return "IF(TIMESTAMPDIFF(SECOND, " + read("update_time") + ", " + read("published_time") +
           ") BETWEEN 1 AND 50400, " + read("published_time") + ", " + read("update_time") + ")";
  for (const char* time : {"update_time", "published_time", "last_publish_time", "create_time"})
    if (has(time)) return read(time);
  return {};
}

std::string ColumnTimes::assumption() const {
  if (zone_ || !server_zone_.empty() || !needs_zone()) return {};
  const std::string table = "table '" + table_ + "': ";
  if (dialect_ == Dialect::sqlite)
    return table +
           "times that name no zone are read as UTC; if its writers use local time, name their zone with time_zone";
  return table + "its DATETIME columns are read in the server's zone, now " + format_offset(server_offset_) +
         "; if its writers use another one, name it with time_zone (Django and Hibernate's Instant write UTC)";
}

std::vector<Finding> ColumnTimes::findings() const {
  if (is_ours_ || !needs_zone()) return {};
  const std::string assumed = assumption();
  const std::string told = "times that name no zone are read in " + (zone_ ? zone_->name() : server_zone_);
  return {{Finding::Level::ok, "times", assumed.empty() ? told : assumed, {}}};
}

}  // namespace waybill::backends
