#pragma once
// How a relay on a server slows down while nothing comes. docs/operating/relays.md states these times.

#include <algorithm>
#include <cstddef>

#include "waybill/time.hpp"

namespace waybill {

/// The pauses of a relay that has had no news for `quiet`. They grow with that time, so that the delay of the next
/// event stays a small part of it.
struct IdlePace {
  static constexpr Duration kSlowsAfter = std::chrono::seconds{2};

  Duration longest_look{0};  ///< The rule `idle-poll`; with 0 the relay never slows down.
  Duration quiet{0};

  [[nodiscard]] constexpr bool is_slow() const noexcept { return longest_look > Duration{0} && quiet >= kSlowsAfter; }

  /// The pause between two looks for news.
  [[nodiscard]] constexpr Duration look() const noexcept { return std::min(quiet / 40, longest_look); }

  /// The pause between two claims of a worker, which are for what no look shows. Many workers cost as much as one.
  [[nodiscard]] constexpr Duration step(std::size_t workers) const noexcept {
    const Duration of_one = std::min<Duration>(quiet / 2, std::chrono::seconds{30});
    return std::min<Duration>(of_one * static_cast<Duration::rep>(workers), std::chrono::minutes{5});
  }

  /// The pause between two counts for the metrics.
  [[nodiscard]] constexpr Duration count() const noexcept {
    return std::min<Duration>(quiet / 2, std::chrono::minutes{1});
  }
};

}  // namespace waybill
