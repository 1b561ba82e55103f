#pragma once
// How many events a second a destination takes. A value driven by the caller's clock.

#include <cstddef>
#include <string>
#include <string_view>

#include "waybill/time.hpp"

namespace waybill {

/// A token bucket that holds one second's events, at least one. It gives them out a twentieth of that at a time, so
/// that a fast route claims few batches and not many single events. Thread-compatible.
class RateLimit {
 public:
  /// No limit.
  RateLimit() = default;
  /// `100/s`, `600/m`, `5/h`: a whole number from 1 to 1,000,000 and a unit. Throws ConfigError.
  [[nodiscard]] static RateLimit parse(std::string_view text);

  /// Returns 0 if there is no limit.
  [[nodiscard]] double per_second() const noexcept { return per_second_; }
  /// How many events may go now; without a limit more than anybody asks for.
  [[nodiscard]] std::size_t available(Timestamp now);
  /// They go.
  void take(std::size_t events) noexcept;
  /// They did not go after all.
  void give_back(std::size_t events) noexcept;
  /// When events may go again: `now` when they may at once.
  [[nodiscard]] Timestamp next_time(Timestamp now);

 private:
  [[nodiscard]] double bucket() const noexcept;
  [[nodiscard]] double portion() const noexcept;

  double per_second_{0};  ///< 0: no limit
  double tokens_{0};
  Timestamp filled_{};  ///< up to when the bucket was filled
};

}  // namespace waybill
