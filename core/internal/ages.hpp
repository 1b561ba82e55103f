#pragma once
// Keeps the ages of events right when the clock has been wrong (docs/concepts/clocks.md). All stores use it.

#include <functional>
#include <optional>
#include <vector>

#include "waybill/event_repository.hpp"

namespace waybill {

/// A range of readings from a clock that was behind a time that the store had already seen.
struct WrongTimes {
  Timestamp from{};
  Timestamp until{};         ///< The range does not include it.
  Timestamp trusted_from{};  ///< The clock is trusted again from this time on.

  /// Gives the event this time of its last change, if it was finished within the range. Returns whether it was.
  bool redate(Event& event, Timestamp time) const {
    const bool is_meant = is_final(event.publish_status) && event.update_time >= from && event.update_time < until;
    if (is_meant) event.update_time = time;
    return is_meant;
  }
  bool operator==(const WrongTimes&) const = default;
};

/// Remembers the periods in which the clock was behind, so that retention does not remove events too early.
///
/// A device that starts with its clock in 1970 stamps its finished events with that time. Once the clock is set, they
/// would all look decades old and be purged at once. So whenever the clock is behind a time that the store has already
/// seen, its readings are recorded in a note. Before the next purge, the events that were finished in those
/// ranges get the current time.
///
/// A correct clock costs one read, and a wrong one costs one write a day. Thread-confined; no transaction may be open.
class WrongTimesLog {
 public:
  /// Sets the last change of all events that were finished within the range to the given time.
  using FinishTimeCorrector = std::function<void(const WrongTimes&, Timestamp)>;

  explicit WrongTimesLog(IEventRepository& store) : store_(store) {}

  /// Records a time that must have passed, because the store contains it.
  void learn(std::optional<Timestamp> time);
  /// Adds `now` to the note if the clock is behind. Call it before events are finished.
  void note(Timestamp now);
  /// Returns the ranges that the clock has left behind, sorted and without overlap.
  [[nodiscard]] std::vector<WrongTimes> ended_ranges(Timestamp now);
  /// Redates the events of those ranges. Their real age is unknown, so they begin to age now.
  void start_ages(Timestamp now, const FinishTimeCorrector& redate);
  /// Returns the time that start_ages() assigns. It is slightly before `now`, so that "older than 0s" matches all.
  [[nodiscard]] static Timestamp age_start_time(Timestamp now) { return now - std::chrono::seconds{1}; }

 private:
  IEventRepository& store_;
  Timestamp latest_known_time_{};
  Timestamp recorded_until_{Timestamp::min()};  ///< A clock that runs forward needs no new note before this.
};

/// Returns the time at which an event with this create_time was really created.
using CreateTimeCorrector = std::function<std::optional<Timestamp>(std::optional<Timestamp> created)>;

/// Corrects the oldest time, so that an event dated in the future hides neither its own wait nor that of the events
/// after it. Without `corrected_create_time`, each create_time is taken as it is.
[[nodiscard]] Backlog with_true_oldest(Backlog backlog, IEventRepository& store,
                                       const CreateTimeCorrector& corrected_create_time = {});
[[nodiscard]] Stats with_true_oldest(Stats stats, const StatsRequest& request, IEventRepository& store,
                                     const CreateTimeCorrector& corrected_create_time = {});

}  // namespace waybill
