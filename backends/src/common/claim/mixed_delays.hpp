#pragma once
// Scheduled events are found in the order of their due times, but the events of one aggregate must be delivered in the
// order of their ids. Where the two orders differ, a scan by due time meets many events that it has to skip.

#include <cstddef>

namespace waybill::backends {

/// Returns whether a scan by due time has skipped so many events (`passed`) for those that it claimed (`taken`) that
/// reading aggregate by aggregate is cheaper.
[[nodiscard]] constexpr bool is_walk_wasteful(std::size_t passed, std::size_t taken) noexcept {
  return passed >= 64 && passed >= 8 * taken;
}

}  // namespace waybill::backends
