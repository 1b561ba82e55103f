#pragma once
// The times of a history. All its threads run in virtual time (support/virtual_time.hpp).

#include <cstdint>
#include <string>

#include "support/virtual_time.hpp"
#include "waybill/time.hpp"

namespace waybill::simulation {

using namespace std::chrono_literals;

inline constexpr std::chrono::sys_seconds kStart{1'780'000'000s};
inline constexpr Duration kNever = std::chrono::hours{24 * 365 * 100};

/// Returns the time since the history began. Nothing sets this clock.
[[nodiscard]] inline Duration elapsed() { return std::chrono::floor<Duration>(test::VirtualTime::elapsed()); }

[[nodiscard]] inline std::string in_seconds(Duration length) {
  return std::to_string(length / 1s) + '.' + std::to_string(1000 + length % 1s / 1ms).substr(1) + " s";
}

/// Who asks the store. A restarted process is another life.
struct Caller {
  std::string name;
  int life{0};            ///< from 1
  std::string program{};  ///< With write-once, it is the name under which the caller holds partitions.
};

/// One life of a relay, a producer or the operator, with all its threads.
struct Process : test::VirtualTime::Group {
  static constexpr int kNoRelay = -1;

  Caller caller;
  int relay{kNoRelay};  ///< Relays are numbered from 0.
  Duration skew{0};     ///< Its clock is wrong by so much.
  bool is_killed{false};
  bool has_ended{false};
  Duration hindered_until{-kNever};  ///< Until then it was frozen, was stopping, or had trouble with the store.
  Duration counts_steps_since{0};
  int steps{0};

  /// Returns the process of the calling thread, or nullptr for the threads that direct the history.
  [[nodiscard]] static Process* current() { return static_cast<Process*>(test::VirtualTime::group()); }
};

/// Thrown within a transaction whose caller dies. No std::exception, so that no store can catch it.
struct Crash {};

/// The store's clock. It may step, go apart from one caller to the next, and see a caller die while it is asked, which
/// is in the middle of a transaction.
class StoreClock final : public IClock {
 public:
  [[nodiscard]] Timestamp now() const override {
    if (dies_at_ != 0 && --dies_at_ == 0) throw Crash{};
    const Process* const caller = Process::current();
    return kStart + elapsed() + step_ + (caller != nullptr ? caller->skew : Duration{0});
  }
  void step(Duration by) {
    step_ += by;
    ++disturbances_;
  }
  void disturb() { ++disturbances_; }
  /// Changes whenever times read before and after can't be compared.
  [[nodiscard]] std::uint64_t disturbances() const noexcept { return disturbances_; }
  /// The reading with this number, counted from now, throws Crash. With 0 none does.
  void crash_at_reading(int number) { dies_at_ = number; }

 private:
  Duration step_{0};
  mutable int dies_at_{0};
  std::uint64_t disturbances_{0};
};

}  // namespace waybill::simulation
