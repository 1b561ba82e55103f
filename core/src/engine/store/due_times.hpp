#pragma once
// The time from which an unfinished event's age runs, which for a scheduled one is its due time.
//
// A row has one column for the due time and the time of a retry, and no other that Waybill could use in a table of the
// user's. So a relay notes the due time before it overwrites that. The note has the last thousand such events. That is
// enough for views: where more have failed, they report the failures anyway.

#include <span>
#include <string>

#include "waybill/event_repository.hpp"

namespace waybill {

/// Returns the event's due time while its row still has it: before its first attempt has ended, and after it was given
/// back unsent.
[[nodiscard]] inline std::optional<Timestamp> stored_due_time(const Event& event) {
  const bool is_kept = event.last_publish_time ? !event.fail_reason && event.next_retry_time <= event.last_publish_time
                                               : event.publish_status == Status::pending;
  return is_kept && event.retry_count == 0 && event.next_retry_time > event.create_time ? event.next_retry_time
                                                                                        : std::nullopt;
}

/// The due times that rows have lost.
class DueTimes {
 public:
  DueTimes() = default;
  /// Reads the note, if any of these events may be in it.
  DueTimes(IEventRepository& store, std::span<const Event> events);

  /// Adds a claimed event's due time, unless it is its writer's "now".
  void add(const Event& event);
  /// Adds those times to the note, and forgets them. A failure is ignored, since it only makes events seem older.
  void save(IEventRepository& store);

  /// Returns the time for which the event was scheduled, if it was.
  [[nodiscard]] std::optional<Timestamp> of(const Event& event) const;
  [[nodiscard]] Timestamp waiting_since(const Event& event) const { return of(event).value_or(event.create_time); }

 private:
  std::string text_;  ///< ` HASH:MICROSECONDS` for each event, with the hash of its number, the oldest first.
};

}  // namespace waybill
