#pragma once
// Parses dates and times in the many forms that people and programs write, for filters and for imported files.

#include <optional>
#include <string>

#include "waybill/time.hpp"

namespace waybill::input {

struct CalendarTime {
  Timestamp time;
  bool has_zone{false};  ///< A time without a zone is read as UTC.
};

/// Reads a date (`2026-11-30`, `2026/11/30`, `20261130`, `30.11.2026`, `30 Nov 2026`, `Nov 30, 2026`) with an optional
/// time and offset, the forms of HTTP and `date -u`, or a Unix time in seconds, milliseconds or microseconds. Letter
/// case is ignored. Returns nullopt for anything else, and for what is ambiguous, such as `01/02/2026` or `CST`.
[[nodiscard]] std::optional<CalendarTime> calendar_time(std::string text);

}  // namespace waybill::input
