#pragma once
// Predicates that classify events and outcomes for the relay. The flags of an Outcome are explained in transport.hpp.

#include "waybill/transport.hpp"

namespace waybill {

/// This reason is recorded for the attempt that a lease costs when it runs out.
inline constexpr std::string_view kLeaseExpired = "lease expired";

/// Returns whether a claimed event has failed before.
[[nodiscard]] inline bool is_retry(const Event& event) noexcept { return event.fail_reason && event.next_retry_time; }

/// Returns whether the event may be what crashes its relays, so that it must be delivered alone. One crash is no reason
/// to suspect a whole batch, unless the next would make its events dead.
[[nodiscard]] inline bool is_crash_suspect(const Event& event) noexcept {
  return event.retry_count > 0 && (event.retry_count > 1 || event.max_retry_count <= 2) &&
         event.fail_reason == kLeaseExpired;
}

[[nodiscard]] inline bool is_failed_attempt(const Outcome& outcome) noexcept {
  return outcome.kind == Outcome::Kind::retry || outcome.kind == Outcome::Kind::rejected;
}

/// Returns whether the endpoint was unavailable, but perhaps only for this event, as with HTTP 429, 502 or a timeout.
[[nodiscard]] inline bool is_ambiguous_failure(const Outcome& outcome) noexcept {
  return outcome.kind == Outcome::Kind::unavailable && (outcome.in_doubt || outcome.never_counts);
}

/// Returns whether the outcome, such as a 502 or a timeout, costs an attempt unless the endpoint turns out to be down.
/// A 429 is not among these, because it never costs one.
[[nodiscard]] inline bool costs_attempt_unless_down(const Outcome& outcome) noexcept {
  return is_ambiguous_failure(outcome) && !outcome.never_counts;
}

/// Returns whether the failure is the event's own if another event arrives right after it. It is not if the destination
/// has refused the event, or has said when to send it again.
[[nodiscard]] inline bool may_be_fault_of_event(const Outcome& outcome) noexcept {
  return (is_failed_attempt(outcome) || costs_attempt_unless_down(outcome)) && !outcome.retry_after;
}

/// Returns whether the destination has had the event, and wants it again later.
[[nodiscard]] inline bool is_postponed(const Outcome& outcome) noexcept {
  return outcome.kind == Outcome::Kind::not_attempted && outcome.retry_after;
}

/// Returns whether the event goes back to the store unsent, with its due time unchanged.
[[nodiscard]] inline bool is_untried(const Outcome& outcome) noexcept {
  return outcome.kind == Outcome::Kind::not_attempted && !outcome.retry_after;
}

}  // namespace waybill
