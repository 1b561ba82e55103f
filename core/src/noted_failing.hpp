#pragma once

#include "waybill/endpoint_breakers.hpp"

namespace waybill {

/// Returns since when a destination is failing, given what a relay has seen and what the store had noted before. A
/// relay that has just started, or has delivered nothing, knows nothing against that note.
[[nodiscard]] inline std::optional<Timestamp> failing_since(const DestinationState& seen,
                                                            std::optional<Timestamp> noted) {
  return noted && seen.success_percent.value_or(0) == 0 && !seen.has_ceased_failing ? noted : seen.failing_since;
}

}  // namespace waybill
