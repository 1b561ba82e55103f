#pragma once
// What the runners of routes and of subscriptions have in common.

#include <chrono>
#include <functional>
#include <random>

#include "waybill/detail/periodic_task.hpp"
#include "waybill/relay.hpp"

namespace waybill {

inline constexpr Duration kLastMoment = std::chrono::milliseconds{200};  ///< for those that don't hang to settle
/// What an interrupted delivery gets to end, and its worker to record it.
inline constexpr Duration kTimeToSettle = std::chrono::seconds{1};
/// The longest time between two tries at a row that another transaction has locked. A store leaves the holder of a
/// lease several times as long before it lets others recover the event.
inline constexpr Duration kLongestLockedPause = std::chrono::milliseconds{500};

[[nodiscard]] inline std::function<double()> random_source() {
  return [engine = std::mt19937_64(std::random_device{}())]() mutable {
    return std::uniform_real_distribution<double>(0.0, 1.0)(engine);
  };
}

inline void add(StepResult& sum, const StepResult& step) {
  sum.claimed += step.claimed;
  sum.delivered += step.delivered;
  sum.retried += step.retried;
  sum.rejected += step.rejected;
  sum.released += step.released;
  sum.settled += step.settled;
  sum.dead += step.dead;
  sum.fenced += step.fenced;
  sum.recovered += step.recovered;
  sum.next_due = step.next_due;
}

}  // namespace waybill
