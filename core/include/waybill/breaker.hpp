#pragma once
// The pauses of a destination in trouble, and what its flow control holds back: see docs/concepts/retries.md.

#include <cstdint>
#include <string_view>

#include "waybill/time.hpp"

namespace waybill {

struct BreakerOptions {
  Duration first_pause{std::chrono::seconds{1}};  ///< after the first failure
  Duration max_pause{std::chrono::seconds{30}};

  /// `1s,30s`: first and longest pause. Throws ConfigError.
  [[nodiscard]] static BreakerOptions parse(std::string_view text);
};

/// Says how much a failure speaks against the destination.
enum class FailureWeight : std::uint8_t {
  none,   ///< The event keeps failing while others arrive.
  light,  ///< It has failed before while others arrived, so it makes the destination suspect, but never failing.
  full,
};

/// Describes the failures since a destination's last delivery. Relays share it through the store.
struct FailureRun {
  Timestamp since{};
  /// Pauses grow from this time. Then the destination went down, or an event joined the run before it was failing.
  Timestamp joined{};
  bool is_failing{false};
  /// Events have failed in so many periods of two minutes, which says when later events of their aggregates are tried.
  /// Periods are counted one by one, so that a step of the clock or a stop of all relays adds one at most.
  std::uint32_t periods{0};
  Timestamp period_began{};

  /// Adds what another relay knows of the same run.
  void merge(const FailureRun& other) noexcept;
  bool operator==(const FailureRun&) const = default;
};

}  // namespace waybill
