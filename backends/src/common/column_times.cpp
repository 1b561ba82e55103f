#include "common/column_times.hpp"

#include "common/adopted_columns.hpp"
#include "waybill/error.hpp"

namespace waybill::backends {

ColumnTimes::ColumnTimes(Statements& statements, const TableModel& model, const TableFacts& facts)
    : dialect_(statements.driver().dialect), zone_(model.time_zone) {
  for (const auto& [ours, theirs] : model.columns) {
    const TableFacts::Column* one = facts.column(theirs);
    if (!is_time(ours) || one == nullptr) continue;
    // In SQLite any type holds a time.
    if (dialect_ == Dialect::mysql && !one->type.starts_with("datetime") && !one->type.starts_with("timestamp"))
      throw StorageError(ErrorCode::schema, "table '" + model.table + "': its column '" + one->name + "' is of type " +
                                                one->type + "; a " + ours + " must be DATETIME or TIMESTAMP");
    columns_.emplace(ours, *one);
  }
}

std::string ColumnTimes::is_unreadable(std::string_view /*name*/) const { return {}; }

// SQLite has texts, and whole numbers of seconds, milliseconds, microseconds or nanoseconds.
std::string ColumnTimes::read(std::string_view name) const {
  const std::string value = "t." + quoted_name(column(name).name);
  if (dialect_ == Dialect::mysql) {
    const std::string precise = "CAST(CASE WHEN TO_DAYS(" + value + ") > 0 THEN " + value + " END AS DATETIME(6))";
    return is_zoned(name) ? precise : "CONVERT_TZ(" + precise + ", " + zone() + ", '+00:00')";
  }
  const auto below = [&](const std::string& bound, const char* scale) {
    return " WHEN " + value + " BETWEEN -" + bound + " AND " + bound + " THEN " + value + scale;
  };
  return "CASE WHEN typeof(" + value + ") <> 'integer' THEN CAST(round((julianday(" + value +
         ") - 2440587.5) * 86400000.0) AS INTEGER) * 1000" + below("99999999999", " * 1000000") +
         below("99999999999999", " * 1000") + below("253402300799999999", "") +  // the year 9999
         " ELSE " + value + " / 1000 END";
}

std::string ColumnTimes::written(std::string_view name, const std::string& value) const {
  if (dialect_ == Dialect::mysql) return is_zoned(name) ? value : "CONVERT_TZ(" + value + ", '+00:00', " + zone() + ")";
  const bool number = contains(column(name).type, "int");
  if (!number) return "strftime('%Y-%m-%d %H:%M:%f', " + value + " / 1000000.0, 'unixepoch')";
  // read() tells the unit by the size: microseconds around 1970, from an unset clock, would pass for another.
  const auto readable = [](const std::string& time) {
    const std::string seconds = "(" + time + " + 100000000000000) / 1000000 - 100000000";  // rounded down
    return "iif(abs(" + time + ") > 99999999999999, " + time + ", " + seconds + ")";
  };
  return value == "?" ? "(SELECT " + readable("given") + " FROM (SELECT ? AS given))" : readable(value);
}

/// MySQL: a TIMESTAMP is a point in time, a DATETIME what a clock showed.
bool ColumnTimes::is_zoned(std::string_view name) const {
  return column(name).type.starts_with("timestamp") || zone_ == "+00:00";
}

std::string ColumnTimes::zone() const { return zone_.empty() ? "@@global.time_zone" : "'" + zone_ + "'"; }

std::string ColumnTimes::finished_time() const {
  // Another program's UPDATE may have set update_time in a time zone that is behind.
  if (dialect_ == Dialect::mysql && has("update_time") && has("published_time"))
    return "IF(TIMESTAMPDIFF(SECOND, " + read("update_time") + ", " + read("published_time") +
           ") BETWEEN 1 AND 50400, " + read("published_time") + ", " + read("update_time") + ")";
  for (const char* time : {"update_time", "published_time", "last_publish_time", "create_time"})
    if (has(time)) return read(time);
  return {};
}

}  // namespace waybill::backends
