#pragma once
// Changes the time zone of Waybill's tables in MySQL (see mysql_zone.hpp): converts the stored times, and sets the
// columns' defaults to match.

#include "mysql/mysql_connection.hpp"
#include "mysql/mysql_zone.hpp"

namespace waybill::mysql {

/// Returns the zone of NOW() in a default session: by name if the server has one, or else as its offset.
/// Throws ConfigError if that offset does not hold all year.
[[nodiscard]] Zone zone_of_server(Statements& statements);
/// Converts the times in waybill's tables from the `noted` zone, and records the new one. Returns false if another
/// program was first.
bool move_tables(Connection& connection, const std::string& noted, const backends::TimeZone& to);
/// Returns the statement after which that column's default gives times in the zone.
[[nodiscard]] std::string time_default_sql(const std::string& table, const std::string& column,
                                           const backends::TimeZone& zone, Timestamp now);
/// Makes the defaults of waybill's tables give times in the connection's zone.
void set_time_defaults(Connection& connection, Timestamp now);

}  // namespace waybill::mysql
