#pragma once
// A timeline derives the activity of each minute from the store's counts, without reading any event.

#include <array>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <vector>

#include "waybill/event_repository.hpp"

namespace waybill::server {

/// Returns how many events were ever accepted, wherever they are now.
[[nodiscard]] std::uint64_t total_accepted(const Stats& stats);

/// Says what has happened in one period.
struct Activity {
  Timestamp begin{};
  std::uint64_t accepted{0};
  std::uint64_t delivered{0};
  std::uint64_t failed{0};  ///< The number of failed events, dead or not, grew by this much.
};

/// Keeps the counts at the beginning of each minute, for two days. What happens between two counts, which are far
/// apart in a large store, is assigned to the minute of the later one. Thread-compatible.
class ActivityTimeline {
 public:
  static constexpr std::chrono::hours kHistoryLength{48};

  void add(Timestamp time, const Stats& stats);
  /// Returns the periods up to that of the last count, earliest first. Those before the first count are left out.
  [[nodiscard]] std::vector<Activity> last_periods(std::chrono::minutes step, std::size_t count) const;

  /// A row is a sample in the form in which it is saved.
  using Row = std::array<std::int64_t, 6>;
  /// Returns what last_periods() needs: the minutes of the last two hours, the hours before, and the last count.
  [[nodiscard]] std::vector<Row> rows() const;
  void restore(const std::vector<Row>& rows);

 private:
  struct Sample {
    Timestamp time{};
    std::int64_t accepted{0};
    std::int64_t finished{0};   ///< The number counts all events that were ever delivered or cancelled.
    std::int64_t cancelled{0};  ///< The number counts only those that are still in the table.
    std::int64_t delivered{0};  ///< The number counts from the first sample on.
    std::int64_t failed{0};     ///< The number counts the events that are failed at this time.
  };
  [[nodiscard]] const Sample& at(Timestamp time) const;

  std::deque<Sample> samples_by_minute_;  ///< The queue holds the first sample of each minute.
  Sample latest_{};
};

}  // namespace waybill::server
