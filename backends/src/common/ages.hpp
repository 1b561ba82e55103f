#pragma once
// How old events are when the clock has been wrong (docs/clocks.md). For every store.

#include <functional>
#include <optional>
#include <vector>

#include "waybill/event_repository.hpp"

namespace waybill::backends {

/// Readings of a clock that was behind a time which the store had already seen.
struct WrongTimes {
  Timestamp from{};
  Timestamp until{};  ///< exclusive
  Timestamp known{};  ///< the clock is believed again from here on

  bool operator==(const WrongTimes&) const = default;
};

/// One repository's part in the note of the wrong times at which events were finished. A right clock costs one read;
/// a wrong one a write a day. Thread-confined; no transaction may be open.
class WrongTimesLog {
 public:
  /// Finished events last changed within the times are to say the other time.
  using Redate = std::function<void(const WrongTimes&, Timestamp)>;

  explicit WrongTimesLog(IEventQueries& store) : store_(store) {}

  /// A time that has come, by what the store holds.
  void learn(std::optional<Timestamp> time);
  /// Before events are finished.
  void note(Timestamp now);
  /// The wrong times that the clock has left behind, in order and without overlap.
  [[nodiscard]] std::vector<WrongTimes> past(Timestamp now);
  /// Nobody knows how old their events are: they begin to age now.
  void start_ages(Timestamp now, const Redate& redate);
  /// The time that start_ages() gives them. A little earlier, so that "older than 0s" still means all.
  [[nodiscard]] static Timestamp start_at(Timestamp now) { return now - std::chrono::seconds{1}; }

 private:
  void edit(const std::function<void(std::vector<WrongTimes>&)>& change);

  IEventQueries& store_;
  Timestamp known_{};
  Timestamp noted_until_{Timestamp::min()};  ///< a clock that only runs on needs no new note before
};

/// When an event with this create_time was really created.
using TrueTime = std::function<std::optional<Timestamp>(std::optional<Timestamp> created)>;

/// An event from the future must not hide how long it has waited, nor how long those behind it have. Without
/// `true_time`, events are believed.
[[nodiscard]] Backlog with_true_oldest(Backlog backlog, IEventRepository& store, const TrueTime& true_time = {});
[[nodiscard]] Stats with_true_oldest(Stats stats, const StatsRequest& request, IEventRepository& store,
                                     const TrueTime& true_time = {});

}  // namespace waybill::backends
