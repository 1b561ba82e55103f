#pragma once
// How events and their outcomes appear to a window and to a Breaker.

#include "waybill/breaker.hpp"
#include "waybill/transport.hpp"

namespace waybill {

/// Returns whether a claimed event has failed before.
[[nodiscard]] inline bool is_retry(const Event& event) noexcept { return event.fail_reason && event.next_retry_time; }

[[nodiscard]] inline bool is_failed_attempt(const Outcome& outcome) noexcept {
  return outcome.kind == Outcome::Kind::retry || outcome.kind == Outcome::Kind::rejected;
}

/// Returns whether the destination has had the event, and wants it again later.
[[nodiscard]] inline bool is_postponed(const Outcome& outcome) noexcept {
  return outcome.kind == Outcome::Kind::not_attempted && outcome.retry_after;
}

[[nodiscard]] inline bool is_untried(const Outcome& outcome) noexcept {
  return outcome.kind == Outcome::Kind::not_attempted && !outcome.retry_after;
}

/// Returns whether the gate has kept the event from its endpoint after the claim.
[[nodiscard]] inline bool is_screened_out(const Outcome& outcome) noexcept {
  return is_untried(outcome) && outcome.claim_again;
}

[[nodiscard]] inline Breaker::Failure failure_of(const Event& event, const Outcome& outcome, FailureWeight weight) {
  return {event.id, weight, is_retry(event), outcome.kind == Outcome::Kind::rejected};
}

}  // namespace waybill
