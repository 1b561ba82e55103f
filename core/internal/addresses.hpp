#pragma once
// Detects at startup that a destination's URL has a placeholder, such as {topic}, which no row of the table can fill.
// Without this check, every event would fail on it one by one.

#include <functional>
#include <string>

#include "waybill/event.hpp"
#include "waybill/store_traits.hpp"

namespace waybill::detail {

/// Calls `check` with an event that has every field which the table's events can have, unless that is all fields. Turns
/// its InvalidEvent into a ConfigError about `destination`.
void require_address(const std::string& destination, const FixedFields& fixed,
                     const std::function<void(const Event&)>& check);

}  // namespace waybill::detail
