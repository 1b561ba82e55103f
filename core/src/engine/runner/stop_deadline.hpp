#pragma once
// The deadline by which a runner must have ended after it was told to stop.

#include <atomic>
#include <chrono>

#include "waybill/time.hpp"

namespace waybill {

using SteadyTime = std::chrono::steady_clock::time_point;

/// The deadline of stop_now(). It lets the deliveries that do not hang record their outcome.
inline constexpr Duration kImmediateStopDeadline = std::chrono::milliseconds{200};
/// The time that an interrupted delivery gets to end, and its worker to record it.
inline constexpr Duration kSettleTimeAfterInterrupt = std::chrono::seconds{1};

/// Says whether a runner was told to stop, and until when the deliveries under way may go on. Thread-safe. It wakes
/// nobody: whoever sets it must then notify the threads that sleep.
class StopDeadline {
 public:
  /// Of several deadlines, the earliest counts.
  void stop_within(Duration time) noexcept {
    const SteadyTime wanted = std::chrono::steady_clock::now() + time;
    for (SteadyTime known = deadline_; wanted < known && !deadline_.compare_exchange_weak(known, wanted);) {
    }
  }
  /// Starts the deadline again from now, for a stop that came before any delivery could begin. It does nothing if there
  /// was no stop.
  void restart(Duration time) noexcept {
    if (is_stopping()) deadline_ = std::chrono::steady_clock::now() + time;
  }

  [[nodiscard]] bool is_stopping() const noexcept { return at() != SteadyTime::max(); }
  [[nodiscard]] bool has_passed() const noexcept { return std::chrono::steady_clock::now() >= at(); }
  [[nodiscard]] SteadyTime at() const noexcept { return deadline_; }

 private:
  std::atomic<SteadyTime> deadline_{SteadyTime::max()};
};

}  // namespace waybill
