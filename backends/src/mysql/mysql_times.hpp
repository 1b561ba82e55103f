#pragma once
// Changes the time zone of Waybill's tables in MySQL (see mysql_zone.hpp): converts the stored times, and sets the
// columns' defaults to match.

#include "mysql/mysql_connection.hpp"
#include "mysql/mysql_zone.hpp"

namespace waybill::mysql {

/// Writers queue up behind an ALTER TABLE that waits for somebody's transaction, so it must give up soon.
inline constexpr const char* kShortenTableWait = "SET @waybill_table_wait = @@lock_wait_timeout, lock_wait_timeout = 2";
inline constexpr const char* kRestoreTableWait = "SET lock_wait_timeout = @waybill_table_wait";

/// Throws backends::ZoneNeeded if the server is not in UTC, and nothing says in which zone the times of the outbox and
/// the job queue are. Tables that are in use without a zone stay in UTC. `is_new` is set for the first `init`.
void require_zone_of_event_tables(Statements& statements, bool is_new);
/// Converts the times in waybill's tables from the `noted` zone, and records the new one. Returns false if another
/// program was first.
bool move_tables(Connection& connection, const std::string& noted, const backends::TimeZone& to);
/// Runs the statements of that conversion, in the caller's transaction. `statements` must not convert times.
void convert_times(Statements& statements, const std::string& noted, const backends::TimeZone& to, Timestamp now);
/// Returns the default of a column that gives the current time in the zone.
[[nodiscard]] std::string time_default_sql(const backends::TimeZone& zone, Timestamp now);
/// Returns the statements after which the defaults of waybill's tables give times in the zone. With `renews`, that
/// includes defaults which are right today, but know daylight saving time for fewer years than new ones.
[[nodiscard]] std::vector<std::string> time_default_changes(Statements& statements, const backends::TimeZone& zone,
                                                            Timestamp now, bool renews);
/// Makes the defaults of waybill's tables give times in the connection's zone.
void set_time_defaults(Connection& connection, Timestamp now);

}  // namespace waybill::mysql
