#pragma once
// The time zone of waybill's tables of events. They hold one zone's times in all columns, whoever writes them, so that
// other programs can write NOW() and compare with it. Waybill converts in one place, where a statement is prepared.

#include <string>
#include <vector>

#include "common/time_zone.hpp"
#include "mysql/mysql_statement.hpp"

namespace waybill::mysql {

using Zone = std::shared_ptr<const backends::TimeZone>;

inline constexpr std::string_view kZoneNote = "time zone";

/// driver_of() for the zone that the database remembers, or else the one that is `asked` for. Throws ConfigError for a
/// zone that is not known here, and StorageError `denied` when the tables have a zone that this user can't learn.
[[nodiscard]] backends::Driver driver_in_zone(MYSQL* mysql, const std::string& asked, Timestamp now);

/// The name that the database remembers. Empty: none. nullopt: this user may not read it.
[[nodiscard]] std::optional<std::string> noted_zone(Statements& statements);

/// Whether the tables have to be moved from the `noted` zone. They stay for one that makes no difference from now on,
/// as +08:00 does beside Asia/Shanghai.
[[nodiscard]] bool is_move(const Zone& asked, const std::string& noted, Timestamp now);
/// What is moved, for the log and for the plan of `init`.
[[nodiscard]] std::string move_in_words(const std::string& noted, const backends::TimeZone& to);

/// A DATETIME column of waybill's tables of events.
struct OwnTime {
  std::string table;
  std::string column;
  std::string default_text;  ///< empty unless it is one of waybill's, which do not depend on the writer's session
};
[[nodiscard]] std::vector<OwnTime> own_times(Statements& statements);
/// The offset of the times that a column's default of waybill's gives now.
[[nodiscard]] Duration offset_of_default(Statements& statements, const OwnTime& time);

}  // namespace waybill::mysql
