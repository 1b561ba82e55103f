#pragma once
// Combines what a relay has seen of a destination's failures with the time that is already stored ("noted") for it.

#include "waybill/endpoint_breakers.hpp"

namespace waybill {

/// Returns since when a destination has been failing, given what a relay has seen and the time that the store had
/// before. The stored time stands until the relay has evidence against it, which a relay that has just started or has
/// delivered nothing lacks.
[[nodiscard]] inline std::optional<Timestamp> failing_since(const DestinationState& seen,
                                                            std::optional<Timestamp> noted) {
  return noted && seen.success_percent.value_or(0) == 0 && !seen.has_ceased_failing ? noted : seen.failing_since;
}

}  // namespace waybill
