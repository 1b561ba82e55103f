#pragma once
// The answers to an application that cancels or reschedules one of its delayed events in its own transaction
// (docs/concepts/events.md). The calls themselves are members of each outbox.

#include <cstdint>
#include <optional>
#include <string_view>

#include "waybill/event.hpp"

namespace waybill {

enum class ChangeAnswer : std::uint8_t {
  done,      ///< Once the transaction commits, no route and no subscription gets the event at its old time.
  too_late,  ///< Nothing was changed: the event is due, has been tried, or was cancelled before a reschedule.
  unknown,   ///< No event has this number, or it has been purged.
};

[[nodiscard]] constexpr std::string_view to_string(ChangeAnswer result) noexcept {
  return result == ChangeAnswer::done ? "done" : result == ChangeAnswer::too_late ? "too late" : "unknown";
}

namespace detail {

inline constexpr std::string_view kCancelledByApplication = "cancelled by the application";

/// Returns whether the event has a due time, and no route has ever taken it.
[[nodiscard]] constexpr bool has_first_due_time(const DeliveryState& state) noexcept {
  return state.next_retry_time && state.retry_count == 0 && !state.last_publish_time;
}

/// Decides a reschedule to `due`, or without one a cancel. The caller writes the change if the answer is `done` and the
/// event is pending.
///
/// A subscription leaves no trace in the row, so the time is all that tells whether one has taken the event. It does so
/// only from the due time on, and only while nobody has locked the row. So `now` must be read after the row was locked.
[[nodiscard]] constexpr ChangeAnswer answer_to_change(const Event& event, std::optional<Timestamp> due,
                                                      Timestamp now) noexcept {
  if (!has_first_due_time(event)) return ChangeAnswer::too_late;
  const bool waits = event.publish_status == Status::pending && *event.next_retry_time > now;
  const bool was_cancelled_in_time =
      event.publish_status == Status::cancelled && *event.next_retry_time > event.update_time;
  return waits || (was_cancelled_in_time && !due) ? ChangeAnswer::done : ChangeAnswer::too_late;
}

/// Throws InvalidEvent for a due time that no store can keep.
void require_storable_due_time(std::optional<Timestamp> due);

}  // namespace detail
}  // namespace waybill
