#pragma once
// What has happened minute by minute, from the store's books alone: no event is looked at.

#include <array>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <vector>

#include "waybill/event_repository.hpp"

namespace waybill::server {

/// All events ever accepted, wherever they are now.
[[nodiscard]] std::uint64_t accepted(const Stats& stats);

/// A stretch of time.
struct Activity {
  Timestamp begin{};
  std::uint64_t accepted{0};
  std::uint64_t delivered{0};
  std::uint64_t failed{0};  ///< by so many the failed events, dead or not, became more
};

/// Keeps the counts at the beginning of each minute, for two days. What happens while nobody counts (of a large store
/// that takes long) belongs to the minute of the next count. Thread-compatible.
class Timeline {
 public:
  static constexpr std::chrono::hours kReach{48};

  void add(Timestamp time, const Stats& stats);
  /// Up to the last count, its minute or hour included; earliest first. None from before the first count.
  [[nodiscard]] std::vector<Activity> last(std::chrono::minutes step, std::size_t count) const;

  /// A sample as numbers, to be kept elsewhere.
  using Row = std::array<std::int64_t, 6>;
  /// The minutes of the last two hours, the hours before, and the last count: what last() needs.
  [[nodiscard]] std::vector<Row> rows() const;
  void restore(const std::vector<Row>& rows);

 private:
  struct Sample {
    Timestamp time{};
    std::int64_t accepted{0};
    std::int64_t finished{0};   ///< delivered or cancelled, ever
    std::int64_t cancelled{0};  ///< of those in the table
    std::int64_t delivered{0};  ///< since the first sample
    std::int64_t failed{0};     ///< now
  };
  [[nodiscard]] const Sample& at(Timestamp time) const;

  std::deque<Sample> minutes_;  ///< the first of each
  Sample latest_{};
};

}  // namespace waybill::server
