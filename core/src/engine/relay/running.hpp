#pragma once
// Constants and helpers that routes, subscriptions and write-once delivery share.

#include <algorithm>
#include <chrono>
#include <functional>
#include <random>

#include "waybill/relay.hpp"

namespace waybill {

/// The longest time between two tries at a row that another transaction has locked. A store leaves the holder of a
/// lease several times as long before it lets others recover the event.
inline constexpr Duration kMaxLockedRowRetryDelay = std::chrono::milliseconds{500};

/// Nothing announces that RelayOptions::may_deliver has become true, so it is asked again after this time.
inline constexpr Duration kMayDeliverPollInterval = std::chrono::milliseconds{100};

/// An event that has not begun so long after its claim goes back to the store.
inline constexpr Duration kMaxWaitInWindow = std::chrono::seconds{2};

/// Returns when to claim again, if the next event falls due at `next_due`. That may be a retry which a gate holds back,
/// and a claim at each such time would find nothing. So while any are held, due times wake the relay less often.
[[nodiscard]] inline std::optional<Timestamp> next_claim_time(std::optional<Timestamp> next_due,
                                                              const ClaimRequest& request, Timestamp now) {
  constexpr Duration kMinWaitWhileRetriesAreHeld = std::chrono::milliseconds{50};
  const bool holds_retries = std::any_of(request.routes.begin(), request.routes.end(), [](const RouteRule& route) {
    return route.retries && (route.retries->all == 0 || !route.retries->most.empty());
  });
  return next_due && holds_retries ? std::max(*next_due, now + kMinWaitWhileRetriesAreHeld) : next_due;
}

[[nodiscard]] inline std::function<double()> random_source() {
  return [engine = std::mt19937_64(std::random_device{}())]() mutable {
    return std::uniform_real_distribution<double>(0.0, 1.0)(engine);
  };
}

/// Returns the store's time, or `last_known` while the store does not answer. It is for a step that has claimed or
/// delivered, and would lose that work if it threw. The next call of the store reports the error.
[[nodiscard]] inline Timestamp store_time_or(IEventRepository& store, Timestamp last_known) {
  try {
    return store.now();
  } catch (const StorageError&) {
    return last_known;
  }
}

/// Adds the counts of one step to `sum`.
inline void add_step_counts(StepResult& sum, const StepResult& step) {
  sum.claimed += step.claimed;
  sum.delivered += step.delivered;
  sum.retried += step.retried;
  sum.rejected += step.rejected;
  sum.released += step.released;
  sum.settled += step.settled;
  sum.dead += step.dead;
  sum.fenced += step.fenced;
  sum.recovered += step.recovered;
  sum.expired += step.expired;
  sum.next_due = step.next_due;
}

}  // namespace waybill
