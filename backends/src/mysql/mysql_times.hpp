#pragma once
// Changes the time zone of Waybill's tables in MySQL (see mysql_zone.hpp): converts the stored times, and sets the
// columns' defaults to match.

#include "mysql/mysql_connection.hpp"
#include "mysql/mysql_zone.hpp"

namespace waybill::mysql {

/// Throws backends::ZoneNeeded if the server is not in UTC, and nothing says in which zone the times of the outbox and
/// the job queue are. Tables that are in use without a zone stay in UTC. `is_new` is set for the first `init`.
void require_zone_of_event_tables(Statements& statements, bool is_new);
/// Converts the times in waybill's tables from the `noted` zone, and records the new one. Returns false if another
/// program was first.
bool move_tables(Connection& connection, const std::string& noted, const backends::TimeZone& to);
/// Returns the statement after which that column's default gives times in the zone.
[[nodiscard]] std::string time_default_sql(const std::string& table, const std::string& column,
                                           const backends::TimeZone& zone, Timestamp now);
/// Makes the defaults of waybill's tables give times in the connection's zone.
void set_time_defaults(Connection& connection, Timestamp now);

}  // namespace waybill::mysql
