#pragma once
// A fake clock for an application's unit tests. waybill/backends/testing.hpp has the rest of the test kit.

#include <atomic>
#include <chrono>

#include "waybill/time.hpp"

namespace waybill::testing {

/// 2026-05-28T20:26:40Z. A fixed start makes every run of a test the same.
inline constexpr Timestamp kStartTime{std::chrono::seconds{1'780'000'000}};

/// A clock that stands still until a test moves it. Thread-safe.
class ManualClock final : public IClock {
 public:
  explicit ManualClock(Timestamp start = kStartTime) : micros_(start.time_since_epoch().count()) {}

  [[nodiscard]] Timestamp now() const override { return Timestamp{Duration{micros_.load()}}; }
  void set(Timestamp time) { micros_.store(time.time_since_epoch().count()); }
  void advance(Duration by) { micros_.fetch_add(by.count()); }

 private:
  std::atomic<Duration::rep> micros_;
};

}  // namespace waybill::testing
