#pragma once
// SQLite has no type for times, so each driver has chosen its own numbers or texts. These SQL functions read and write
// them all, for adopted tables. Only our statements call them; nothing in the file names them.
//
//   waybill_time(VALUE, ZONE)   Microseconds since 1970, or NULL for what is no time. ZONE is that of texts which name
//                               none, as TimeZone::find() takes it.
//   waybill_time_like(MICROSECONDS, ZONE, IS_NUMBER, SAMPLE...)
//                               The time in the unit and form of the first sample that shows one. Without such a
//                               sample: microseconds if IS_NUMBER, else SQLite's own text.

#include <string_view>

#include "sql/statements.hpp"

struct sqlite3;

namespace waybill::sqlite {

void add_time_functions(sqlite3* db);
/// Sets the driver's zones from SqliteOptions::time_zone. Throws ConfigError for an unknown zone.
[[nodiscard]] backends::Driver with_writers_zone(backends::Driver driver, std::string_view zone);

}  // namespace waybill::sqlite
