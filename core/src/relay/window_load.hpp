#pragma once
// When a window takes more events, and when its outcomes are recorded. These rules need only its counts.

#include <algorithm>
#include <cstddef>
#include <optional>

#include "waybill/time.hpp"

namespace waybill {

/// What a window may hold, and what its last claim has shown.
struct WindowLimits {
  std::size_t slots{1};
  std::size_t per_slot{1};  ///< So many events are one delivery.
  std::size_t batch{1};
  std::size_t largest_batch{1};
  std::size_t concurrency{SIZE_MAX};  ///< The flow control lets so many be under way, and so many begin in `ahead`.
  std::size_t begins{SIZE_MAX};
  std::size_t most{1};  ///< Events from their claim to their record.
  Duration ahead{0};    ///< It takes the work of so long.
  Duration record_within{0};
  bool expects_more{true};  ///< The store may have due events that the window had no room for.
};

/// The state of a window at one moment.
struct WindowLoad {
  std::size_t waiting{0};
  std::size_t ready{0};  ///< Of those that wait, so many only wait for a slot.
  std::size_t under_way{0};
  std::size_t ended{0};
  std::size_t retries{0};        ///< Of those that wait or are under way, so many have failed before.
  std::size_t bytes{0};          ///< Of all its events.
  std::size_t bytes_of_late{0};  ///< Of those whose claim is older than kLongestWait.
  std::size_t work_ahead{0};     ///< So many events are the work of WindowLimits::ahead.
  Duration first_end{0};         ///< When the first of those that have ended did so.
  Duration last_begin{0};        ///< When an event was last added or begun.
  bool frees_aggregate{false};   ///< Once the outcomes are recorded, the store may hand out followers.
  bool must_record{false};  ///< An outcome is a whole batch's, shows an outage, or frees an event for other relays.

  [[nodiscard]] std::size_t open() const noexcept { return waiting + under_way; }
  [[nodiscard]] std::size_t held() const noexcept { return open() + ended; }
};

/// Returns how many events the window lacks. It asks for none until half of what it has taken ahead is used up, so that
/// claims stay large, but always for as many as it has free slots.
[[nodiscard]] inline std::size_t events_wanted(const WindowLoad& load, const WindowLimits& limits) noexcept {
  const std::size_t most = std::min(limits.most, limits.begins);
  const std::size_t slots = std::min({limits.slots, limits.concurrency, most});
  const std::size_t full = std::clamp(load.work_ahead * slots / limits.slots, slots, most);
  const std::size_t for_slots = (slots - std::min(slots, load.under_way + load.ready)) * limits.per_slot;
  return std::max(for_slots, 2 * load.open() <= full + slots ? full - load.open() : 0);
}

/// Returns whether followers keep other aggregates from the free slots, by filling the window.
[[nodiscard]] inline bool is_filled_by_followers(const WindowLoad& load, const WindowLimits& limits) noexcept {
  const std::size_t followers = load.waiting - load.ready;
  return load.under_way + load.ready < limits.slots &&
         (4 * followers > 3 * limits.most || (followers > 0 && load.open() >= limits.most));
}

/// Returns when the outcomes must be recorded, or nullopt if there are none.
[[nodiscard]] inline std::optional<Duration> time_to_record(const WindowLoad& load,
                                                            const WindowLimits& limits) noexcept {
  if (load.ended == 0) return std::nullopt;
  if (load.open() == 0 || load.must_record || load.ended >= limits.batch) return load.first_end;
  const bool is_awaited = (limits.expects_more || load.frees_aggregate) && events_wanted(load, limits) > 0;
  return load.first_end + limits.record_within / (is_awaited ? 10 : 1);
}

}  // namespace waybill
