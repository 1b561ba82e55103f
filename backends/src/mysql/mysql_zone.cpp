// Lets Waybill's tables in MySQL keep their times in a zone other than UTC. The queries are written for UTC, and this
// file rewrites them for the table's zone when they are prepared.
//
// The zone's name is recorded in a "note", a row of the metadata table waybill_note. To "move" the tables is to convert
// their times to another zone, which mysql_times.cpp does.

#include "mysql/mysql_zone.hpp"

#include <algorithm>

#include "core/internal/notes.hpp"
#include "mysql/mysql_errors.hpp"
#include "waybill_sql_mysql.hpp"

namespace waybill::mysql {
namespace {

using backends::TimeZone;
using ZoneRewrites = std::vector<std::pair<std::string_view, std::string>>;

std::string datetime_literal(Timestamp time) {
  std::string text = format_time(time);
  text[10] = ' ';
  text.back() = '\'';
  return "TIMESTAMP '" + text;
}

/// Returns SQL that converts a UTC `time` as TimeZone::to_steady() does: to a local time that never runs backwards, so
/// that the ends of leases can be compared with it. Where clocks are set back and show an hour twice, it passes through
/// that hour once, at half speed. The SQL covers the next ten years, which no connection outlives.
std::string to_monotonic_local_time_sql(const TimeZone& zone, const std::string& time, Timestamp now) {
  const auto moved = [&](Duration offset) {
    return time + " + INTERVAL " + std::to_string(offset / std::chrono::seconds{1}) + " SECOND";
  };
  const Timestamp until = now + std::chrono::years{10};
  std::string branches;
  const auto before = [&](Timestamp end, const std::string& result) {
    branches += " WHEN " + time + " < " + datetime_literal(end) + " THEN " + result;
  };
  for (const auto& [at, earlier, later] : zone.changes()) {
    if (at < now - std::chrono::years{1} || at > until) continue;
    const Duration repeated = std::max(earlier - later, Duration{0});
    before(at - repeated, moved(earlier));
    if (repeated == Duration{0}) continue;
    before(at + repeated, datetime_literal(at + later) + " + INTERVAL TIMESTAMPDIFF(MICROSECOND, " +
                              datetime_literal(at - repeated) + ", " + time + ") DIV 2 MICROSECOND");
  }
  const std::string last = moved(zone.offset_at(until));
  return "(" + (branches.empty() ? last : "CASE" + branches + " ELSE " + last + " END") + ")";
}

/// The queries are written for UTC. This returns replacements for the phrases that read the server's clock or compute
/// with a time; all other times pass through Statement. Of phrases that begin alike, the longer comes first.
/// The replacements spell utc_timestamp in lower case, so that a later phrase does not match them again.
ZoneRewrites rewrites_for_zone(const TimeZone& zone, Timestamp now) {
  return {{"UTC_TIMESTAMP(6) + INTERVAL ? MICROSECOND",
           "(SELECT " + to_monotonic_local_time_sql(zone, "ahead", now) +
               " FROM (SELECT utc_timestamp(6) + INTERVAL ? MICROSECOND AS ahead) AS bound)"},
          {"UTC_TIMESTAMP(6)", to_monotonic_local_time_sql(zone, "utc_timestamp(6)", now)},
          {"TO_DAYS(create_time)", "TO_DAYS(" + to_utc_sql(zone, "create_time") + ")"},
          {"'1970-01-01', last_publish_time", "'1970-01-01', " + to_utc_sql(zone, "last_publish_time")}};
}

std::string with_rewrites(std::string sql, const ZoneRewrites& phrases) {
  for (const auto& [phrase, replacement] : phrases)
    sql = backends::replaced_everywhere(std::move(sql), phrase, replacement);
  return sql;
}

/// A user who has rights on the events alone still sees their columns, whose defaults tell whether they are in UTC.
void require_utc_defaults(Statements& statements) {
  for (const WaybillTimeColumn& time : read_time_columns(statements))
    if (!time.default_text.empty() && utc_offset_of_default(statements, time) != Duration{0})
      throw StorageError(ErrorCode::denied,
                         "the events of this database are not in UTC, and this user may not read their zone; GRANT "
                         "SELECT on waybill_note, or give the store's time_zone");
}

}  // namespace

std::optional<std::string> noted_zone(Statements& statements) {
  constexpr unsigned kNoDatabaseChosen = 1046;
  try {
    return notes::kTimeZone.read(statements);
  } catch (const ServerError& error) {
    if (error.number() == kNoSuchTable || error.number() == kNoDatabaseChosen) return "";
    if (error.code() != ErrorCode::denied) throw;
    return std::nullopt;
  }
}

backends::Driver driver_in_zone(MYSQL* mysql, const std::string& asked, Timestamp now, SessionWitness* witness) {
  backends::Driver driver = driver_of(mysql, witness);
  Statements in_utc(driver);
  driver.writers_zone = TimeZone::find_or_throw(asked);
  const std::optional<std::string> noted = noted_zone(in_utc);
  if (!noted && asked.empty()) require_utc_defaults(in_utc);
  driver.event_tables_zone = noted.value_or("").empty() ? driver.writers_zone : TimeZone::find_or_throw(*noted);
  if (!driver.event_tables_zone || driver.event_tables_zone->is_utc()) return driver;
  const auto phrases = std::make_shared<const ZoneRewrites>(rewrites_for_zone(*driver.event_tables_zone, now));
  driver.prepare_in_zone = [mysql, witness, phrases, zone = driver.event_tables_zone](std::string sql) {
    return prepare_in(mysql, with_rewrites(std::move(sql), *phrases), zone, witness);
  };
  return driver;
}

bool is_move(const Zone& asked, const std::string& noted, Timestamp now) {
  if (!asked) return false;
  const Zone kept = TimeZone::find_or_throw(noted.empty() ? "UTC" : noted);
  const auto differs_at = [&](Timestamp time) { return asked->offset_at(time) != kept->offset_at(time); };
  const auto differs = [&](const TimeZone::OffsetChange& change) { return change.at > now && differs_at(change.at); };
  return differs_at(now) || std::any_of(asked->changes().begin(), asked->changes().end(), differs) ||
         std::any_of(kept->changes().begin(), kept->changes().end(), differs);
}

std::string move_in_words(const std::string& noted, const TimeZone& to) {
  return "the times of waybill's tables of events, and their defaults, from " + (noted.empty() ? "UTC" : noted) +
         " to " + to.name();
}

// Lists the DATETIME columns of Waybill's event tables. A column's default is kept only if it looks like Waybill's own:
// it uses utc_timestamp(6), and has only plain characters. utc_offset_of_default() runs that text as SQL.
std::vector<WaybillTimeColumn> read_time_columns(Statements& statements) {
  return rows_of(statements.get(sql::mysql::own_times), [](const Statement& row) {
    const std::string_view text = row.text(2);
    const bool is_ours =
        text.find("utc_timestamp(6)") != std::string_view::npos &&
        text.find_first_not_of("abcdefghijklmnopqrstuvwxyz0123456789_ (),+-") == std::string_view::npos;
    return WaybillTimeColumn{std::string(row.text(0)), std::string(row.text(1)), std::string(is_ours ? text : "")};
  });
}

Duration utc_offset_of_default(Statements& statements, const WaybillTimeColumn& time) {
  const auto ask = statements.prepare(sql::mysql::default_offset, {{"default", time.default_text}});
  return std::chrono::seconds{first_integer(*ask).value_or(0)};
}

}  // namespace waybill::mysql
