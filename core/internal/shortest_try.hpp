#pragma once
// Decides how much of a batch's time budget must be left for one more delivery attempt to be worth starting.

#include <algorithm>

#include "waybill/time.hpp"

namespace waybill {

/// Returns the least remaining time with which an attempt is started. `limit` is the attempt's timeout and `budget` the
/// time for the whole batch. An attempt that the batch's deadline cuts short is wasted, so the result is the whole
/// `limit` if the budget exceeds it by 100 ms or more. Otherwise it is at most half the budget, so that some attempts
/// can start at all.
[[nodiscard]] inline Duration shortest_try(Duration limit, Duration budget) {
  constexpr std::chrono::milliseconds kMoment{100};
  return budget - limit >= kMoment ? limit : std::min(limit, budget / 2);
}

}  // namespace waybill
