#include "relay/charges.hpp"

#include <algorithm>

#include "relay/failure.hpp"

namespace waybill {
namespace {

/// Of the good events for a receiver that fails one request in five, one in 3,000 fails so often.
constexpr std::int32_t kAttemptsAsProof = 5;
constexpr Duration kLongestFreeDelay = std::chrono::seconds{5};

}  // namespace

Probing probing_of(const RelayOptions& options, const RetryPolicy& policy, bool holds_retries) {
  const bool waits = options.waits_while_failing && holds_retries;
  const bool in_proportion = options.probes_in_proportion && holds_retries;
  return {.while_failing = waits,
          .while_suspect = waits && policy.attempts() > kAttemptsAsProof,
          .trickles = waits && in_proportion && !options.drains,
          .in_proportion = in_proportion};
}

bool Charges::needs_witness(const Event& event) const noexcept {
  return probing_.while_suspect && event.max_retry_count == policy_.attempts();
}

bool Charges::is_proven_bad(const Event& event) const noexcept {
  return needs_witness(event) && event.retry_count >= kAttemptsAsProof;
}

// A claim overwrites the time of the last try, but keeps the due time that followed from it.
bool Charges::has_witness(const Event& event, const Outcome& outcome, const Breaker& breaker) const {
  if (!event.fail_reason || !event.next_retry_time) return false;
  const Duration delay = std::max(policy_.delay(event.retry_count, 1), outcome.retry_after.value_or(Duration{0}));
  return breaker.delivered_at() >= *event.next_retry_time - delay;
}

FailureWeight Charges::weight(const Event& event, const Outcome& outcome, const Breaker& breaker) const {
  if (!needs_witness(event)) return FailureWeight::full;
  if (is_proven_bad(event)) return FailureWeight::none;
  return event.retry_count > 1 || has_witness(event, outcome, breaker) ? FailureWeight::light : FailureWeight::full;
}

std::int32_t Charges::attempts(const Event& event, const Outcome& outcome, const Breaker& breaker,
                               bool was_failing) const {
  if (!needs_witness(event) || is_proven_bad(event)) return was_failing ? 0 : 1;
  if (has_witness(event, outcome, breaker)) return 1;
  if (was_failing) return 0;
  if (event.retry_count == 0) return 1;
  // No witness may ever come, as for the first event of the only aggregate. It must not block that for ever.
  const std::optional<FailureRun>& run = breaker.run();
  const bool has_had_its_time = run && !run->is_failing && std::chrono::hours{run->hours} > policy_.total_delay();
  return has_had_its_time ? event.max_retry_count - event.retry_count : 0;
}

Duration Charges::free_delay(const Event& event) const {
  if (!needs_witness(event)) return std::min(policy_.delay(1, 0), kLongestFreeDelay);
  return policy_.delay(std::min(event.retry_count, kAttemptsAsProof - 1), 0);
}

}  // namespace waybill
