#pragma once
// Decides when a window (a worker's buffer of claimed events, window.hpp) claims more events, and when its outcomes are
// recorded in the store. Both decisions are pure functions of the window's counts and limits.
//
// Claims and commits are cheapest in large batches, but waiting for a large batch leaves slots idle and outcomes
// unrecorded. The functions here weigh one against the other.

#include <algorithm>
#include <cstddef>
#include <optional>

#include "waybill/time.hpp"

namespace waybill {

/// The limits of a window. Lane::update_limits() works them out anew before each use.
struct WindowLimits {
  std::size_t slots{1};                ///< The most deliveries that the sender can have under way.
  std::size_t events_per_delivery{1};  ///< The number of events in one delivery.
  std::size_t claim_size{1};           ///< The most events of one claim, at the current speed of delivery.
  std::size_t max_claim_size{1};       ///< The most events of one claim at any speed.
  std::size_t concurrency{SIZE_MAX};   ///< The flow control's limit on deliveries under way.
  /// The number of deliveries that the flow control's rate allows within `prefetch_horizon`.
  std::size_t rate_limited_starts{SIZE_MAX};
  std::size_t max_held_events{1};  ///< The most events that may be claimed and not yet recorded.
  Duration prefetch_horizon{0};    ///< The window claims the work for this much time in advance.
  Duration max_record_delay{0};    ///< An outcome waits this long at most for others to share its commit.
  bool store_may_have_more{true};  ///< The store may have due events that the window had no room for.
};

/// The state of a window at one moment.
struct WindowLoad {
  std::size_t waiting{0};  ///< The events that have not begun, or whose outcome waits for an earlier event's.
  std::size_t ready{0};    ///< The waiting events that are first in their aggregates.
  std::size_t under_way{0};
  std::size_t ready_to_record{0};  ///< The events whose outcomes are ready to be recorded.
  std::size_t retries{0};          ///< The events waiting or under way that have failed before.
  std::size_t bytes{0};            ///< The size of all events in the window.
  /// The size of the events whose claims are past ClaimSettings::start_deadline (kMaxWaitInWindow at most).
  std::size_t bytes_of_overdue_claims{0};
  std::size_t events_in_horizon{0};  ///< The number of events that can be delivered in WindowLimits::prefetch_horizon.
  Duration oldest_outcome_at{0};     ///< When the oldest unrecorded outcome came in.
  Duration last_start_at{0};         ///< When an event was last added or begun.
  bool unblocks_followers{false};    ///< Once the outcomes are recorded, the store may hand out followers.
  /// The outcomes must be recorded at once, because they are a whole batch's, show an outage, or free an event for
  /// other relays.
  bool must_record_now{false};
  bool has_follower_probe{false};  ///< Followers wait to be tried if the event before them fails.

  [[nodiscard]] std::size_t waiting_or_under_way() const noexcept { return waiting + under_way; }
  /// Returns how many events wait behind others of their aggregates.
  [[nodiscard]] std::size_t followers() const noexcept { return waiting - ready; }
  [[nodiscard]] std::size_t event_count() const noexcept { return waiting_or_under_way() + ready_to_record; }
};

/// Returns how many events the window should claim now. To keep claims large, it refills only when half of the events
/// claimed in advance are used up. But it always asks for enough to fill its free slots.
[[nodiscard]] inline std::size_t events_wanted(const WindowLoad& load, const WindowLimits& limits) noexcept {
  const std::size_t most = std::min(limits.max_held_events, limits.rate_limited_starts);
  const std::size_t slots = std::min({limits.slots, limits.concurrency, most});
  // `full` is the number of open events to aim for: the work of one horizon, scaled down if only some of the slots may
  // be used. Of those, `full - slots` are claimed in advance, so half of them are used up at `(full + slots) / 2`.
  const std::size_t full = std::clamp(load.events_in_horizon * slots / limits.slots, slots, most);
  const std::size_t for_slots = (slots - std::min(slots, load.under_way + load.ready)) * limits.events_per_delivery;
  return std::max(for_slots, 2 * load.waiting_or_under_way() <= full + slots ? full - load.waiting_or_under_way() : 0);
}

/// Returns whether slots are idle because the window is full of "followers", the events that wait behind others of
/// their aggregates. That is so if they take over three quarters of the window, or if there are any and it is full.
[[nodiscard]] inline bool is_filled_by_followers(const WindowLoad& load, const WindowLimits& limits) noexcept {
  const std::size_t followers = load.followers();
  return load.under_way + load.ready < limits.slots &&
         (4 * followers > 3 * limits.max_held_events ||
          (followers > 0 && load.waiting_or_under_way() >= limits.max_held_events));
}

/// Returns when the outcomes must be recorded, or nullopt if there are none. Outcomes wait a little in order to share a
/// commit, and only a tenth as long if the window needs events that a step could bring.
[[nodiscard]] inline std::optional<Duration> outcome_record_deadline(const WindowLoad& load,
                                                                     const WindowLimits& limits) noexcept {
  if (load.ready_to_record == 0) return std::nullopt;
  if (load.waiting_or_under_way() == 0 || load.must_record_now || load.ready_to_record >= limits.claim_size)
    return load.oldest_outcome_at;
  const bool is_awaited = (limits.store_may_have_more || load.unblocks_followers) && events_wanted(load, limits) > 0;
  return load.oldest_outcome_at + limits.max_record_delay / (is_awaited ? 10 : 1);
}

}  // namespace waybill
