#pragma once
// When it is too late in a batch to try one more event.

#include <algorithm>

#include "waybill/time.hpp"

namespace waybill {

/// The least time a try of at most `limit` is begun with in a batch of `budget`: the whole limit where the batch has
/// room for two, or a moment to spare for beginning some. One that is cut short by the batch's time was made in vain.
[[nodiscard]] inline Duration shortest_try(Duration limit, Duration budget) {
  constexpr std::chrono::milliseconds kMoment{100};
  return budget - limit >= kMoment ? limit : std::min(limit, budget / 2);
}

}  // namespace waybill
