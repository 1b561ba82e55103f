#pragma once
// Delayed events are found by their due times, but those of one aggregate must go by their ids.

#include <cstddef>

namespace waybill::backends {

/// Returns whether a walk by due time has passed over so many events that it is cheaper to go by aggregate.
[[nodiscard]] constexpr bool is_walk_wasteful(std::size_t passed, std::size_t taken) noexcept {
  return passed >= 64 && passed >= 8 * taken;
}

}  // namespace waybill::backends
