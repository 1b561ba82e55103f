#pragma once
// Decides which claimed events are older than their route's max_age (docs/concepts/retries.md).
//
// Expiry can't be undone, so every doubt about an age goes in favour of the event. A row says when the event was
// created and when it is due, and its age counts from the later of the two. A failed attempt overwrites the due time,
// and the row no longer tells whether the event was scheduled. So the start of the age is remembered for events that go
// back to the store. That is a hint: without it, an event expires later than it might, and never sooner.

#include <unordered_map>

#include "engine/relay/pending_settlements.hpp"

namespace waybill {

/// This reason is recorded for an event that has expired.
inline constexpr std::string_view kOlderThanMaxAge = "expired: it waited longer than max_age";
/// A time that was written in an unknown time zone may seem earlier than it is, by this much at most.
inline constexpr Duration kLocalTimeMargin = std::chrono::hours{14};

/// Computes a lower bound of each event's age, as described at the top of this file. Thread-compatible.
class AgeLimit {
 public:
  explicit AgeLimit(const StoreTraits& store)
      : time_zone_margin_(store.may_have_local_times ? kLocalTimeMargin : Duration{0}) {}

  /// Compares the store's clock with a stopwatch to detect steps forward, which must not make events older.
  void observe_clock(Timestamp now, Duration stopwatch);
  /// Returns how old the claimed event is at least.
  [[nodiscard]] Duration age_of(const Event& event, Timestamp now) const;
  /// Takes out the events that are older than the route's max_age, and cancels them.
  void cancel_too_old(std::vector<Event>& events, const Route& route, const RelayOptions& options, Timestamp now,
                      PendingSettlements& done);
  /// Call it with each settlement of an event that has a limit.
  void record_settlement(const Event& event, const Settlement& settlement, Timestamp now);

 private:
  struct RememberedAgeStart {
    Timestamp start;
    // These tell another event with the same id, and one that an operator has retried or sent again.
    Timestamp event_create_time;
    std::optional<Timestamp> event_published_time;
    std::int32_t failed_attempts;
  };

  [[nodiscard]] Timestamp age_start_of(const Event& event, Timestamp now) const;

  Duration time_zone_margin_;                         ///< The margin for times in an unknown zone, or 0.
  std::optional<Timestamp> clock_at_stopwatch_zero_;  ///< The clock showed this when the stopwatch showed 0.
  Duration total_clock_jump_{0};                      ///< The sum of the clock's steps forward.
  Timestamp last_clock_jump_to_{};                    ///< The clock's time after its last step forward.
  std::unordered_map<std::int64_t, RememberedAgeStart> age_starts_by_id_;
};

}  // namespace waybill
