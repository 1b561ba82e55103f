#pragma once
// Regular expressions, as SQL literals, for the texts that a server can convert to a time without an error. They have
// no braces and no question marks, which are special in waybill's SQL texts.

#include <string>

namespace waybill::backends {

/// Matches an offset at the end of a time.
inline constexpr const char* kOffsetPattern = "'(Z|[-+]..:..)$'";
/// Matches a count from 1970, which may have a fraction.
inline constexpr const char* kEpochNumberPattern = "'^[0-9]+([.][0-9]+|)$'";

/// Matches a time of ISO 8601 on a day that exists. Seconds and the offset may be missing.
[[nodiscard]] inline std::string iso_time_pattern() {
  const std::string day = "(0[1-9]|1[0-2])-(0[1-9]|1[0-9]|2[0-8])|(0[13-9]|1[0-2])-(29|30)|(0[13578]|1[02])-31";
  const std::string leap_year = "[12][0-9](0[48]|[2468][048]|[13579][26])|2000";
  return "'^([12][0-9][0-9][0-9]-(" + day + ")|(" + leap_year +
         ")-02-29)[T ]([01][0-9]|2[0-3]):[0-5][0-9](:[0-5][0-9]([.][0-9]+|)|)(Z|[-+](0[0-9]|1[0-4]):[0-5][0-9]|)$'";
}

}  // namespace waybill::backends
