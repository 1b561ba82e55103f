#pragma once
// Points in time as people and other programs write them.

#include <optional>
#include <string>

#include "waybill/time.hpp"

namespace waybill::cli {

/// What input::calendar_time() reads; Unix time in seconds or milliseconds; `now`, `today`, `yesterday`; a duration,
/// for so long ago. nullopt for anything else.
[[nodiscard]] std::optional<Timestamp> read_time(const std::string& text, Timestamp now);

}  // namespace waybill::cli
