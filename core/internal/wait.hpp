#pragma once
// Detects that the system clock was set back, and works out how long a lease or a retry delay should then last
// (docs/concepts/clocks.md). This header is not meant for users.

#include <optional>

#include "waybill/event.hpp"

namespace waybill {

/// Two readings of one clock may be this far out of order. A larger difference means that the clock was set.
inline constexpr Duration kClockTolerance = std::chrono::seconds{1};

/// A clock that shows an earlier time was never set: machines without a battery start in 1970, 1980 or 2000.
inline constexpr Timestamp kEarliestSetClock{std::chrono::sys_days{std::chrono::year{2010} / 1 / 1}};

/// A step of the clock up to this size changes no age enough to matter.
inline constexpr Duration kHarmlessClockStep = std::chrono::minutes{1};

/// Returns whether a clock that shows `now` is wrong, because it was never set or the later time `known` has passed.
[[nodiscard]] constexpr bool is_behind(Timestamp now, Timestamp known) noexcept {
  return now + kHarmlessClockStep < (known < kEarliestSetClock ? kEarliestSetClock : known);
}

/// Describes until when an unfinished event waits, and when that was written.
struct Wait {
  Status status{Status::pending};
  Timestamp end{};                   ///< The end is `lock_until` for an event in progress, else `next_retry_time`.
  std::optional<Timestamp> changed;  ///< The time is `update_time`, or empty if that can't be trusted.
  std::optional<Timestamp> claimed;  ///< The time is `last_publish_time`.
  bool has_failed{false};            ///< The event has a `fail_reason`.
};

/// Returns nullopt for an event that is finished, dead, or new.
[[nodiscard]] std::optional<Wait> wait_of(const Event& event) noexcept;
/// Replaces the times of the event's lease or retry delay, as after the clock was set back.
void set_wait(Event& event, const Wait& wait) noexcept;

[[nodiscard]] constexpr bool is_ahead(std::optional<Timestamp> time, Timestamp now) noexcept {
  return time && *time > now + kClockTolerance;
}

/// Returns the length of a wait that began after `now`, or nullopt if its end stands, as a producer's schedule does.
[[nodiscard]] std::optional<Duration> length_if_ahead(const Wait& wait, Timestamp now) noexcept;
/// Does the same for an event of any store, and ignores an `update_time` that may be local time.
[[nodiscard]] std::optional<Duration> length_if_ahead(const Event& event, Timestamp now) noexcept;

/// MySQL stamps a row that another program changes with that program's local time. Returns true if that would explain
/// why `changed` lies ahead, and nothing else in the row shows that Waybill wrote it.
[[nodiscard]] bool may_be_local_time(const Wait& wait, Timestamp now) noexcept;

}  // namespace waybill
