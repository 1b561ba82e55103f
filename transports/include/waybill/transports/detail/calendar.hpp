#pragma once
// Dates and times of day as people and other programs write them: in filters and in files of events.

#include <optional>
#include <string>

#include "waybill/time.hpp"

namespace waybill::input {

struct CalendarTime {
  Timestamp time;
  bool has_zone{false};  ///< else it was read as UTC
};

/// A date (`2026-11-30`, `2026/11/30`, `20261130`, `30.11.2026`, `30 Nov 2026`, `Nov 30, 2026`), perhaps with a time of
/// day and an offset; the forms of HTTP and `date -u`. In any letter case. nullopt for anything else, and for what
/// people read in several ways: `01/02/2026`, `CST`.
[[nodiscard]] std::optional<CalendarTime> calendar_time(std::string text);

}  // namespace waybill::input
