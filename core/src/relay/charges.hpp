#pragma once
// What a failure costs its event. docs/contributing/delivery.md gives the reasons.

#include "waybill/breaker.hpp"
#include "waybill/lifecycle.hpp"
#include "waybill/relay.hpp"

namespace waybill {

/// Where no limit of attempts can be raised, these four waits have to span three days.
inline constexpr std::string_view kRetryOfFiveAttempts = "10s,10m,6h,3d";

/// Returns what a route's gate holds back under these options. `holds_retries` is the store's trait.
[[nodiscard]] Probing probing_of(const RelayOptions& options, const RetryPolicy& policy, bool holds_retries);

/// Weighs the failures of one route. It has no state of its own, and the policy must outlive it.
class Charges {
 public:
  Charges(const RetryPolicy& policy, Probing probing) : policy_(policy), probing_(probing) {}

  /// Returns whether the event has failed beside so many deliveries that the fault must be its own.
  [[nodiscard]] bool is_proven_bad(const Event& event) const noexcept;
  /// Here and below, the breaker is the one that judges the outcome.
  [[nodiscard]] FailureWeight weight(const Event& event, const Outcome& outcome, const Breaker& breaker) const;
  /// Returns how many attempts the outcome `retry` costs: none, one, or all that are left. `was_failing` says that the
  /// event was sent to a destination that was known to be failing.
  [[nodiscard]] std::int32_t attempts(const Event& event, const Outcome& outcome, const Breaker& breaker,
                                      bool was_failing) const;
  /// Returns after how long an event that was not charged is due again. From then on it waits for the gate.
  [[nodiscard]] Duration free_delay(const Event& event) const;

 private:
  /// Returns whether the policy sets the event's limit of attempts, so that they count only with a witness.
  [[nodiscard]] bool needs_witness(const Event& event) const noexcept;
  /// Returns whether another event has arrived since this one failed last.
  [[nodiscard]] bool has_witness(const Event& event, const Outcome& outcome, const Breaker& breaker) const;

  const RetryPolicy& policy_;
  Probing probing_;
};

}  // namespace waybill
