#pragma once
// When to try again. A value: no clock, no randomness of its own.

#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "waybill/event.hpp"
#include "waybill/time.hpp"

namespace waybill {

/// Delay before attempt n+1, by the number of failed attempts so far. Copyable, thread-safe to read.
class RetryPolicy {
 public:
  /// `exponential:500ms,1.5,6h;attempts=40`, which spans more than three days; 10 % jitter.
  RetryPolicy() = default;
  /// One delay per failure, the last one repeats. `delays` is not empty. Throws ConfigError otherwise.
  [[nodiscard]] static RetryPolicy fixed(std::vector<Duration> delays, double jitter = 0.1);
  /// base * factor^(failures-1), at most `cap`. factor >= 1.
  [[nodiscard]] static RetryPolicy exponential(Duration base, double factor, Duration cap, double jitter = 0.1);
  /// `1m,5m,30m,2h` or `exponential:1s,2,1h` (base, factor, cap); either may be followed by `;jitter=0.2` and by
  /// `;attempts=40`. Throws ConfigError.
  [[nodiscard]] static RetryPolicy parse(std::string_view text);

  /// failures >= 1: failed attempts including the one just made. random in [0, 1) moves the delay upward only, by at
  /// most the jitter's share of it. `limit` is the event's `max_retry_count`. If an exponential policy names more
  /// attempts, the delays grow so much faster that the event's last one is the cap.
  [[nodiscard]] Duration delay(int failures, double random, std::int32_t limit = 0) const;
  /// When to try again: the later of the policy's and the destination's wish (`retry_after`), never more than a day
  /// after `now` on the destination's account.
  [[nodiscard]] Timestamp next_time(Timestamp now, int failures, double random, std::optional<Duration> retry_after,
                                    std::int32_t limit = 0) const;

  /// Returns the number that follows `attempts=`, or 0 if the policy names none.
  [[nodiscard]] std::int32_t attempts() const noexcept { return attempts_; }
  /// Returns how many attempts an event gets whose `max_retry_count` is kDefaultAttempts.
  [[nodiscard]] std::int32_t attempt_limit() const noexcept { return attempts_ != 0 ? attempts_ : kDefaultAttempts; }
  /// Returns the sum of the delays after the first so many failures, without jitter.
  [[nodiscard]] Duration total_delay(int failures) const;

  [[nodiscard]] std::string to_string() const;

 private:
  std::vector<Duration> delays_;  ///< fixed list; empty: exponential
  Duration base_{std::chrono::milliseconds{500}};
  double factor_{1.5};
  Duration cap_{std::chrono::hours{6}};
  double jitter_{0.1};
  std::int32_t attempts_{kDefaultAttempts};
};

}  // namespace waybill
