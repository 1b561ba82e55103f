#pragma once
// Measures how long a destination's deliveries take, so that a worker can claim about a second's work at a time. A
// "slot" is room for one delivery in flight.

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
class DeliveryTimeAverage {
 public:
  /// Accounts for the time up to `now`, during which `in_use` slots were busy. Call it before that number changes.
  void advance_to(std::size_t in_use, std::size_t slots, Duration now) noexcept {
    const double seconds = std::chrono::duration<double>(now - accounted_until_).count();
    accounted_until_ =
        std::max(accounted_until_, now);  // Two threads read the time, and the later reading may get here first.
    if (in_use == 0 || seconds <= 0) return;
    const double most = std::max(16.0, 4 * static_cast<double>(slots));
    const double kept = std::exp(-seconds) * (finished_deliveries_ > most ? most / finished_deliveries_ : 1);
    busy_slot_seconds_ = busy_slot_seconds_ * kept + static_cast<double>(in_use) * seconds;
    finished_deliveries_ *= kept;
  }
  void count_finished_delivery() noexcept { ++finished_deliveries_; }

  /// Returns how many events the slots finish in that time; 0 before the first has ended.
  [[nodiscard]] std::size_t events_deliverable_in(Duration time, std::size_t slots) const noexcept {
    constexpr double kMost = 1e6;
    const double work = finished_deliveries_ * static_cast<double>(slots) * std::chrono::duration<double>(time).count();
    return static_cast<std::size_t>(work > busy_slot_seconds_ * kMost ? kMost
                                    : work > 0                        ? work / busy_slot_seconds_
                                                                      : 0);
  }
  /// Returns whether a delivery takes longer than that on average, even if all those in the slots ended now.
  [[nodiscard]] bool is_slower_than(Duration time, std::size_t in_use) const noexcept {
    return busy_slot_seconds_ >
           (finished_deliveries_ + static_cast<double>(in_use)) * std::chrono::duration<double>(time).count();
  }

 private:
  Duration accounted_until_{0};
  double busy_slot_seconds_{0};    ///< The decaying sum of the time for which slots were in use, in seconds.
  double finished_deliveries_{0};  ///< The decaying count of finished deliveries.
};

}  // namespace waybill
