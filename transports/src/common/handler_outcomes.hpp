#pragma once
// Maps a handler's results (success, failure, "retry later", "dependency down") to delivery outcomes. Handlers in C++
// and those of the client packages share these rules.

#include <algorithm>
#include <chrono>
#include <optional>
#include <string>
#include <utility>

#include "waybill/transport.hpp"

namespace waybill::transports {

/// A wait as a handler has asked for it. It may be negative, infinite or NaN.
using RequestedDelay = std::chrono::duration<double>;

/// Returns nullopt unless the wait is above 0. The bounds keep a slip in a handler's arithmetic from becoming a busy
/// loop or an overflow.
[[nodiscard]] inline std::optional<Duration> clamped_retry_delay(RequestedDelay asked, RequestedDelay longest) {
  constexpr RequestedDelay kShortest = std::chrono::milliseconds{100};
  if (asked.count() > 0) return std::chrono::round<Duration>(std::clamp(asked, kShortest, longest));
  return std::nullopt;
}

/// The success is attributed to the event's type. So the relay can tell a dependency that is really down from a single
/// event whose handler always says so.
[[nodiscard]] inline Outcome handled_outcome() {
  Outcome outcome = Outcome::delivered();
  outcome.endpoint.event_type = true;
  return outcome;
}

[[nodiscard]] inline Outcome failed_outcome(std::string reason) {
  Outcome outcome = Outcome::retry(std::move(reason));
  outcome.of_handler = true;
  return outcome;
}

[[nodiscard]] inline Outcome retry_later_outcome(std::string reason, RequestedDelay after) {
  Outcome outcome = Outcome::not_attempted(std::move(reason));
  outcome.retry_after = clamped_retry_delay(after, std::chrono::days{30}).value_or(std::chrono::seconds{1});
  outcome.claim_again = true;
  return outcome;
}

[[nodiscard]] inline Outcome dependency_down_outcome(std::string reason, RequestedDelay after = {}) {
  Outcome outcome = Outcome::unavailable(std::move(reason), clamped_retry_delay(after, std::chrono::days{1}));
  outcome.endpoint.event_type = true;
  outcome.never_counts = true;
  return outcome;
}

}  // namespace waybill::transports
