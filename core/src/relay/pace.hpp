#pragma once
// Measures how long a destination's deliveries take, so that a window can claim about a second's work.

#include <algorithm>
#include <cmath>
#include <cstddef>

#include "waybill/time.hpp"

namespace waybill {

/// A moving average of the time that one delivery takes. Thread-compatible.
///
/// An average over finished deliveries would not notice a delivery that hangs until it ends. So this class divides the
/// time for which slots were in use by the number of finished deliveries. Measurements fade after about a second of
/// work, or a few rounds of the slots. Idle time changes nothing.
class Pace {
 public:
  /// Accounts for the time up to `now`, during which `in_use` slots were busy. Call it before that number changes.
  void pass(std::size_t in_use, std::size_t slots, Duration now) noexcept {
    const double seconds = std::chrono::duration<double>(now - at_).count();
    at_ = std::max(at_, now);  // Two threads read the time, and the later reading may get here first.
    if (in_use == 0 || seconds <= 0) return;
    const double most = std::max(16.0, 4 * static_cast<double>(slots));
    const double kept = std::exp(-seconds) * (ended_ > most ? most / ended_ : 1);
    busy_ = busy_ * kept + static_cast<double>(in_use) * seconds;
    ended_ *= kept;
  }
  void note_end() noexcept { ++ended_; }

  /// Returns how many events the slots finish in that time; 0 before the first has ended.
  [[nodiscard]] std::size_t events_in(Duration time, std::size_t slots) const noexcept {
    constexpr double kMost = 1e6;
    const double work = ended_ * static_cast<double>(slots) * std::chrono::duration<double>(time).count();
    return static_cast<std::size_t>(work > busy_ * kMost ? kMost : work > 0 ? work / busy_ : 0);
  }
  /// Returns whether a delivery takes longer than that on average, even if all those in the slots ended now.
  [[nodiscard]] bool is_slower_than(Duration time, std::size_t in_use) const noexcept {
    return busy_ > (ended_ + static_cast<double>(in_use)) * std::chrono::duration<double>(time).count();
  }

 private:
  Duration at_{0};
  double busy_{0};   ///< The decaying sum of the time for which slots were in use, in seconds.
  double ended_{0};  ///< The decaying count of finished deliveries.
};

}  // namespace waybill
