#pragma once
// Building blocks for background work: exponential backoff, an interruptible sleep, and tasks that repeat.

#include <algorithm>
#include <chrono>
#include <condition_variable>
#include <functional>
#include <mutex>
#include <optional>
#include <thread>
#include <utility>

#include "core/internal/pacer.hpp"

namespace waybill {

/// Returns the shorter of two waits, where nullopt means for ever.
[[nodiscard]] inline std::optional<Duration> sooner(std::optional<Duration> a, std::optional<Duration> b) {
  return a && (!b || *a < *b) ? a : b;
}

/// Exponential backoff for retrying a store or a broker that is unavailable. Each wait doubles, up to 5 seconds.
class Backoff {
 public:
  static constexpr Duration kFirst = std::chrono::milliseconds{100};
  static constexpr Duration kLongest = std::chrono::seconds{5};

  [[nodiscard]] Duration next() noexcept { return std::exchange(next_wait_, std::min(2 * next_wait_, kLongest)); }
  void reset() noexcept { next_wait_ = kFirst; }

 private:
  Duration next_wait_{kFirst};
};

/// A flag that can be set once. Setting it wakes all threads in sleep(), and makes later calls return at once.
class StopFlag {
 public:
  void stop() noexcept;
  /// Returns false, without sleeping on, once stop() has been called.
  [[nodiscard]] bool sleep(Duration time) const;
  [[nodiscard]] bool is_stopped() const { return !sleep(Duration{0}); }

 private:
  mutable std::mutex mutex_;
  mutable std::condition_variable changed_;
  bool stopped_{false};
};

/// Calls a function again and again on a thread of its own.
class PeriodicTask {
 public:
  /// Returns the time until its next call, or nullopt to wait for wake(). It must not throw.
  using Task = std::function<std::optional<Duration>(bool woken)>;

  PeriodicTask() = default;
  ~PeriodicTask() { end(); }
  PeriodicTask(const PeriodicTask&) = delete;
  PeriodicTask& operator=(const PeriodicTask&) = delete;

  void start(Task task, Duration first_wait = Duration{0});
  /// Has the task called within a second. It is thread-safe, and harmless while the task does not run.
  void wake();
  /// Waits for the call under way, after which no other begins.
  void end();

 private:
  void run(const Task& task, Duration wait);

  std::mutex mutex_;
  std::condition_variable changed_;
  bool woken_{false};
  bool ended_{false};
  std::thread thread_;
};

/// Work that runs only after want() has requested it, with a pause between two runs. So it needs no timer while nothing
/// happens. The first run counts as requested. Thread-compatible.
class ThrottledTask {
 public:
  explicit ThrottledTask(Pacing pacing) : pacer_(pacing, steady_time) {}
  explicit ThrottledTask(Duration pause) : ThrottledTask(Pacing{0, pause, pause}) {}

  void want() noexcept { is_requested_ = true; }
  void want_in(Duration time);
  /// Returns the time until it is due, or nullopt when it is not wanted.
  [[nodiscard]] std::optional<Duration> wait() const {
    return is_requested_ ? std::optional(pacer_.left()) : std::nullopt;
  }
  /// Work that throws stays wanted.
  void run_if_due(const std::function<void()>& work);

 private:
  Pacer pacer_;
  TypicalCost typical_run_time_;
  bool is_requested_{true};
};

}  // namespace waybill
