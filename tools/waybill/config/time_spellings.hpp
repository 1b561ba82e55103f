#pragma once
// Points in time as people and other programs write them.

#include <optional>
#include <string>

#include "waybill/time.hpp"

namespace waybill::cli {

/// Reads what input::calendar_time() reads, `now`, `today`, `yesterday`, or a duration, which means so long ago.
/// Returns nullopt for anything else.
[[nodiscard]] std::optional<Timestamp> read_time(const std::string& text, Timestamp now);

}  // namespace waybill::cli
