#pragma once
// How many unfinished events a buffer keeps that drops its oldest ones.

#include <algorithm>
#include <cstdint>

namespace waybill::backends {

/// Events in progress can't be dropped, and after a power cut they may hold every place until their leases end. They
/// must not push out the events of the call that is appending, so the buffer may be above its limit by that many.
[[nodiscard]] constexpr std::uint64_t buffer_places(std::uint64_t max_events, std::uint64_t in_progress,
                                                    std::uint64_t appended) noexcept {
  return std::max(max_events, in_progress + std::min(appended, max_events));
}

}  // namespace waybill::backends
