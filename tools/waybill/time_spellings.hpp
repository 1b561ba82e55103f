#pragma once
// Points in time as people and other programs write them.

#include <optional>
#include <string>

#include "waybill/time.hpp"

namespace waybill::cli {

/// A date (`2026-11-30`, `2026/11/30`, `20261130`, `30.11.2026`, `30 Nov 2026`, `Nov 30, 2026`), perhaps with a time of
/// day and an offset, else in UTC; the forms of HTTP and `date -u`; Unix time in seconds or milliseconds; `now`,
/// `today`, `yesterday`; a duration, for so long ago. nullopt for anything else, and for what people read in several
/// ways: `01/02/2026`, `CST`.
[[nodiscard]] std::optional<Timestamp> read_time(const std::string& text, Timestamp now);

}  // namespace waybill::cli
