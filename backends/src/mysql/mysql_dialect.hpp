#pragma once
// The implementation of backends::Dialect for MySQL and MariaDB, which generates the SQL fragments that differ between
// databases.

#include "sql/dialect.hpp"
#include "sql/times/time_zone.hpp"

namespace waybill::mysql {

[[nodiscard]] const backends::Dialect& dialect();

[[nodiscard]] inline std::string quoted_name(std::string_view name) { return dialect().quoted(name); }

// These return the conversions of a TimeZone as SQL, because CONVERT_TZ() knows no names until the server's zone tables
// are loaded. If `time` is `?`, it occurs once in the result.

[[nodiscard]] std::string to_utc_sql(const backends::TimeZone& zone, const std::string& time);
/// To keep the text short, it covers only the changes between `from` and `until`.
[[nodiscard]] std::string to_local_sql(const backends::TimeZone& zone, const std::string& time,
                                       Timestamp from = backends::TimeZone::kFirstConvertibleTime,
                                       Timestamp until = backends::TimeZone::kEndOfConvertibleTimes);

}  // namespace waybill::mysql
