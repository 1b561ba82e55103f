#pragma once
// The polling intervals of an idle relay, which grow so that it puts little load on a database server.
// docs/operating/relays.md states these times.

#include <algorithm>
#include <cstddef>

#include "waybill/time.hpp"

namespace waybill {

/// Computes the intervals for a relay that has seen no new work for the time `quiet`. They are proportional to that
/// time, so the extra delay of the next event stays a small fraction of it.
struct IdlePace {
  static constexpr Duration kSlowsAfter = std::chrono::seconds{2};

  Duration longest_look{0};  ///< The rule `idle-poll`; with 0 the relay never slows down.
  Duration quiet{0};

  [[nodiscard]] constexpr bool is_slow() const noexcept { return longest_look > Duration{0} && quiet >= kSlowsAfter; }

  /// Returns the interval between two checks for new work.
  [[nodiscard]] constexpr Duration look() const noexcept { return std::min(quiet / 40, longest_look); }

  /// Returns the interval between two claims of a worker, which find the work that those checks miss. It grows with the
  /// number of workers, so that many cost no more than one.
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
