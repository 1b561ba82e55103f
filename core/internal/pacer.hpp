#pragma once
// Throttles repeated background work, such as scans and counts. After each run the work pauses for a multiple of the
// time that it took. So it uses a small share of the store's time, whereas at a fixed interval a slow query would use
// most of it.

#include <algorithm>
#include <array>
#include <functional>
#include <utility>

#include "waybill/time.hpp"

namespace waybill {

/// Work pauses for `factor` times as long as it took. `longest` bounds how late the work finds what it looks for.
struct Pacing {
  int factor;
  Duration shortest;
  Duration longest;

  [[nodiscard]] constexpr Duration pause_after(Duration took) const noexcept {
    return std::min(std::max(factor * took, shortest), longest);
  }
};

/// Estimates what repeated work usually costs. One run that was slow because it waited for a lock or for a server must
/// not cause a long pause, so single outliers are ignored.
class TypicalCost {
 public:
  /// Returns the shortest of the last three durations, this one included.
  [[nodiscard]] Duration add(Duration took) noexcept {
    last_durations_ = {last_durations_[1], last_durations_[2], took};
    return *std::min_element(last_durations_.begin(), last_durations_.end());
  }

 private:
  std::array<Duration, 3> last_durations_{Duration::max(), Duration::max(), Duration::max()};
};

/// Reads the time since some moment, which never goes back.
using Stopwatch = std::function<Duration()>;

/// Without a clock, the result reads the machine's. A clock must outlive the result.
[[nodiscard]] inline Stopwatch stopwatch_of(const IClock* clock) {
  return [clock] { return clock != nullptr ? clock->steady_time() : steady_time(); };
}

/// Says when work that follows a Pacing is due again. Work is due at first. Thread-compatible.
class Pacer {
 public:
  Pacer(Pacing pacing, Stopwatch stopwatch) : pacing_(pacing), stopwatch_(std::move(stopwatch)) {}

  [[nodiscard]] Duration left() const {
    const Duration time = stopwatch_();
    return time < next_due_at_ ? next_due_at_ - time : Duration{0};
  }
  [[nodiscard]] bool is_due() const { return left() == Duration{0}; }
  /// Returns whether the longest pause has passed, after which work that yields to other work should wait no more.
  [[nodiscard]] bool is_overdue() const { return stopwatch_() - work_began_at_ >= pacing_.longest && is_due(); }

  void begin() { work_began_at_ = stopwatch_(); }
  /// Starts the pause for the work since begin().
  void end() { end(pacing_); }
  void end(const Pacing& pacing) {
    const Duration ended = stopwatch_();
    next_due_at_ = ended + pacing.pause_after(ended - work_began_at_);
  }
  void pause_for(Duration length) { next_due_at_ = stopwatch_() + length; }
  void make_due() noexcept { next_due_at_ = Duration::min(); }
  [[nodiscard]] const Pacing& pacing() const noexcept { return pacing_; }

 private:
  Pacing pacing_;
  Stopwatch stopwatch_;
  Duration work_began_at_{stopwatch_()};
  Duration next_due_at_{Duration::min()};
};

}  // namespace waybill
