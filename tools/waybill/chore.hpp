#pragma once
// When a relay does a piece of work on the side.

#include <algorithm>
#include <chrono>
#include <condition_variable>
#include <functional>
#include <memory>
#include <mutex>
#include <optional>
#include <thread>

#include "waybill/time.hpp"

namespace waybill::cli {

/// nullopt is never.
[[nodiscard]] inline std::optional<Duration> sooner(std::optional<Duration> a, std::optional<Duration> b) {
  return a && (!b || *a < *b) ? a : b;
}

/// Work that is done only when it is wanted, as it is at first, and then rests. So it needs no timer while nothing
/// happens. Thread-compatible.
class Chore {
 public:
  /// It rests for `least`, or `factor` times as long as it took: work that burdens a store gets a small share of it.
  explicit Chore(Duration least, int factor = 0) : least_(least), factor_(factor) {}

  void want() noexcept { wanted_ = true; }
  void want_in(Duration time) {
    wanted_ = true;
    rested_ = std::chrono::steady_clock::now() + time;
  }
  /// Until it is due; nullopt: it is not wanted.
  [[nodiscard]] std::optional<Duration> wait() const {
    if (!wanted_) return std::nullopt;
    return std::max(Duration{0}, std::chrono::ceil<Duration>(rested_ - std::chrono::steady_clock::now()));
  }
  /// Work that throws stays wanted.
  template <class Work>
  void run_if_due(const Work& work) {
    const auto begun = std::chrono::steady_clock::now();
    if (!wanted_ || begun < rested_) return;
    rested_ = begun + std::max<Duration>(least_, std::chrono::seconds{2});
    work();
    wanted_ = false;
    const auto ended = std::chrono::steady_clock::now();
    rested_ = ended + std::max(least_, std::chrono::ceil<Duration>(ended - begun) * factor_);
  }

 private:
  Duration least_;
  int factor_;
  bool wanted_{true};
  std::chrono::steady_clock::time_point rested_{};
};

/// Does chores where a long one holds up neither a delivery nor a lease, and sleeps while none is wanted.
class ChoreThread {
 public:
  /// Called at the start, within a second after stir(), and after the time that it returns. Must not throw.
  using Chores = std::function<std::optional<Duration>(bool stirred)>;
  /// Its end ends the thread, after the chore that is being done.
  using Running = std::unique_ptr<ChoreThread, void (*)(ChoreThread*)>;

  [[nodiscard]] Running start(Chores chores);
  /// Something has happened. Thread-safe, and harmless while the thread does not run.
  void stir();

 private:
  void run(const Chores& chores);
  void end();

  std::mutex mutex_;
  std::condition_variable changed_;
  bool stirred_{false};
  bool ended_{false};
  std::thread thread_;
};

}  // namespace waybill::cli
