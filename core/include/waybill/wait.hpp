#pragma once
// A stored lease or retry time, and what is left of it when the clock was set back (docs/clocks.md).

#include <optional>

#include "waybill/event.hpp"

namespace waybill {

/// Two readings of one clock may be so far out of order; beyond it the clock was set.
inline constexpr Duration kClockTolerance = std::chrono::seconds{1};

/// A clock that says less was never set: machines without a battery start in 1970, 1980 or 2000.
inline constexpr Timestamp kEarliestSetClock{std::chrono::sys_days{std::chrono::year{2010} / 1 / 1}};

/// A step of the clock up to this size changes no age enough to matter.
inline constexpr Duration kHarmlessClockStep = std::chrono::minutes{1};

/// Whether a clock that says `now` can't be believed, because it was never set or `known` has come already.
[[nodiscard]] constexpr bool is_behind(Timestamp now, Timestamp known) noexcept {
  return now + kHarmlessClockStep < (known < kEarliestSetClock ? kEarliestSetClock : known);
}

/// What an unfinished event waits for, and when that was written.
struct Wait {
  Status status{Status::pending};
  Timestamp end{};                   ///< in progress: `lock_until`, else `next_retry_time`
  std::optional<Timestamp> changed;  ///< `update_time`; empty: not to be believed
  std::optional<Timestamp> claimed;  ///< `last_publish_time`
  bool has_failed{false};            ///< there is a `fail_reason`
};

[[nodiscard]] constexpr bool is_ahead(std::optional<Timestamp> time, Timestamp now) noexcept {
  return time && *time > now + kClockTolerance;
}

/// The length of a wait that began later than `now`. Empty: its end stands, as a producer's schedule always does.
[[nodiscard]] std::optional<Duration> length_if_ahead(const Wait& wait, Timestamp now) noexcept;
/// The same of an event, from any store: an `update_time` that may be local time is not believed.
[[nodiscard]] std::optional<Duration> length_if_ahead(const Event& event, Timestamp now) noexcept;

/// MySQL stamps a row that another program changes with that program's local time. True when that would explain why
/// `changed` lies ahead, and nothing else in the row says that waybill wrote it.
[[nodiscard]] bool may_be_local_time(const Wait& wait, Timestamp now) noexcept;

}  // namespace waybill
