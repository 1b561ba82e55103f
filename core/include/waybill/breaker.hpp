#pragma once
// Circuit breaker of one destination. A value driven by the caller's clock.

#include <cstddef>
#include <limits>
#include <string_view>

#include "waybill/time.hpp"

namespace waybill {

struct BreakerOptions {
  Duration first_pause{std::chrono::seconds{1}};  ///< after the first failure; doubles with each failed probe
  Duration max_pause{std::chrono::seconds{30}};

  /// `1s,30s`: first and longest pause. Throws ConfigError.
  [[nodiscard]] static BreakerOptions parse(std::string_view text);
};

/// Closed: deliver. Open: leave the route's events alone until the pause is over. Then one probe decides, and after it
/// twice as many events go each time, so that a destination that has just come back is not run over.
/// Thread-compatible.
class Breaker {
 public:
  enum class State { closed, open, probing };
  static constexpr std::size_t kAll = std::numeric_limits<std::size_t>::max();

  explicit Breaker(BreakerOptions options = {}) : options_(options) {}

  /// Open turns into probing when the pause is over.
  [[nodiscard]] State state(Timestamp now) const noexcept;
  /// How many events may go at once: none while open, one to probe, more and more after an outage, else kAll.
  [[nodiscard]] std::size_t allowance(Timestamp now) const noexcept;
  /// When the next probe may run; only meaningful while open.
  [[nodiscard]] Timestamp probe_time() const noexcept { return open_until_; }

  void succeeded() noexcept;
  /// `wish`: the destination's own idea of the pause (Retry-After); the longer one counts, at most a day.
  void unavailable(Timestamp now, Duration wish = Duration{0}) noexcept;
  /// A further wish in the same outage: the pause lasts at least so long from now, and does not double.
  void prolong(Timestamp now, Duration wish) noexcept;
  /// The next probe may run now, whatever the destination has wished.
  void end_pause(Timestamp now) noexcept;

 private:
  BreakerOptions options_;
  bool tripped_{false};
  std::size_t ramp_{kAll};  ///< how many may go at once while it is not tripped
  Duration pause_{0};
  Timestamp open_until_{};
};

}  // namespace waybill
