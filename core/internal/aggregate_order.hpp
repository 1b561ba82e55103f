#pragma once
// The order of one aggregate's events. This header is internal.
//
// Events go by their ids, except that a scheduled one goes as if it had been written at its due time. So a relay that
// comes late sends them as one would have that was there all along.

#include <algorithm>
#include <cstdint>
#include <optional>
#include <span>
#include <vector>

#include "waybill/claim.hpp"
#include "waybill/lifecycle.hpp"

namespace waybill {

/// What decides the place of an event that holds its aggregate (holds_aggregate()).
struct OrderKey {
  std::int64_t id{0};
  Timestamp time{};  ///< The due time of a scheduled event, and the `create_time` of any other.
  bool is_scheduled{false};
};

/// Under DeadHead::skip a bad event must not silence its aggregate, so the relay tries its followers after some minutes
/// (window.cpp). A scheduled event with a lower id can't be claimed as such a follower. So it stops waiting for an
/// event that has failed, once that has been claimed so many times.
inline constexpr std::int32_t kClaimsOfBadEvent = 16;

[[nodiscard]] inline OrderKey order_key_of(const Event& event, DeadHead dead_head) noexcept {
  if (is_scheduled(event)) return {event.id, event.next_retry_time.value_or(event.create_time), true};
  const bool is_passed = dead_head == DeadHead::skip && event.retry_count > 0 && event.version >= kClaimsOfBadEvent;
  return {event.id, is_passed ? Timestamp::max() : event.create_time};
}

/// Returns the time of a scheduled event, also if a route has claimed it once since, and that attempt has not failed.
[[nodiscard]] inline std::optional<Timestamp> scheduled_time_of(const Event& event) noexcept {
  const bool is_first_claim =
      event.version == 1 && event.retry_count == 0 && event.publish_status != Status::cancelled &&
      event.next_retry_time > event.create_time + kShortestSchedule && event.next_retry_time <= event.last_publish_time;
  return is_scheduled(event) || is_first_claim ? event.next_retry_time : std::nullopt;
}

/// Returns the ids in the order in which the events go. `events` must be in the order of their ids.
///
/// Scheduled events go by their due times, and then by their ids. Each goes behind the other events that have a lower
/// id or were created before its time. Writers' clocks differ, so one that was created later may stand before those. It
/// then goes first too, or the three would wait for each other in a circle.
///
/// If the first event is not scheduled, it is the first to go, and the caller need not read the others.
[[nodiscard]] std::vector<std::int64_t> ids_in_order(std::span<const OrderKey> events);

/// Keeps the first of these ids for as long as they rise. One claim takes no more than those: an attempt overwrites the
/// due time, so events that go back to the store go by their ids from then on, and so does a replay.
template <class IsBefore>
void keep_rising(std::vector<std::int64_t>& ids, IsBefore is_before) {
  std::size_t count = std::min<std::size_t>(ids.size(), 1);
  while (count < ids.size() && is_before(ids[count - 1], ids[count])) ++count;
  ids.resize(count);
}

}  // namespace waybill
