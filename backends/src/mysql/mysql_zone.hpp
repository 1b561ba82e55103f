#pragma once
// Lets Waybill's event tables in MySQL keep their times in a zone other than UTC.
//
// A DATETIME has no zone. All time columns hold times of one zone, whoever writes them, so that other programs can
// write NOW() and compare with it. Waybill's queries are written for UTC, and are converted in one place: where a
// statement is prepared.

#include <string>
#include <vector>

#include "mysql/mysql_statement.hpp"
#include "sql/times/time_zone.hpp"

namespace waybill::mysql {

using Zone = std::shared_ptr<const backends::TimeZone>;

/// Like driver_of(), for the zone that the database records, or else the `asked` one. Throws ConfigError for an unknown
/// zone, and StorageError `denied` if the tables have a zone that this user may not read.
[[nodiscard]] backends::Driver driver_in_zone(MYSQL* mysql, const std::string& asked, Timestamp now,
                                              SessionWitness* witness = nullptr);

/// Returns the recorded zone's name, an empty one if there is none, or nullopt if this user may not read it.
[[nodiscard]] std::optional<std::string> noted_zone(Statements& statements);

/// Returns whether the tables must be converted from the `noted` zone. They need not if both zones agree from now on,
/// as +08:00 and Asia/Shanghai do.
[[nodiscard]] bool is_move(const Zone& asked, const std::string& noted, Timestamp now);
/// Describes the conversion for the log and for the plan of `init`.
[[nodiscard]] std::string move_in_words(const std::string& noted, const backends::TimeZone& to);

/// A DATETIME column of waybill's tables of events.
struct WaybillTimeColumn {
  std::string table;
  std::string column;
  std::string default_text;  ///< Empty unless it is waybill's default, which ignores the writer's session.
};
[[nodiscard]] std::vector<WaybillTimeColumn> read_time_columns(Statements& statements);
/// Returns the UTC offset of the times that the column's default produces now.
[[nodiscard]] Duration utc_offset_of_default(Statements& statements, const WaybillTimeColumn& time);

}  // namespace waybill::mysql
