// The part of Window that tries the "followers" of a failing event, which are the later events of its aggregate.
//
// Only another event can show whether a failure is the event's fault or the destination's, and with order there may be
// no other event than those. The flow control says when to try them, and the Lane then claims them with the failing
// event, the "head". The head is sent first. If it fails again, its outcome is held back, and the followers are sent
// one at a time until one of them does not fail:
//
//  - If that one has arrived, all before it are dead. They may not be sent again, for they would come out of order.
//  - Otherwise the head's failure is an ordinary one, and the followers go back to the store as if they were not sent.
//
// A follower that is refused for overload is never passed, since the probe's own pace may be the cause. It is sent once
// more after a pause, or each probe might meet the receiver's rate limit at the same follower.
//
// All these outcomes end together, so they are recorded in one transaction.

#include <algorithm>

#include "engine/flow/failure.hpp"
#include "engine/relay/window.hpp"

namespace waybill {
namespace {

/// Returns whether the arrival of `follower` would show that `event` has failed through its own fault. An event for
/// another address or handler does not, if the failure may be an outage of just this one.
bool is_evidence_against(const Event& event, const Outcome& outcome, const Event& follower, ConditionAtClaim at_claim) {
  return (is_failed_attempt(outcome) && !at_claim.was_failing) || FailureUnit::of(event, outcome).has(follower);
}

}  // namespace

bool Window::is_probed(const Aggregate& aggregate) noexcept {
  return aggregate.first != nullptr && aggregate.first->probe.scale != 0;
}

// The followers of a probe wait for their head however long that takes, and then have the probe's time.
Duration Window::start_deadline_of(const Entry& entry) noexcept {
  using namespace flow_constants;
  const Entry& head = *entry.aggregate->first;
  if (head.probe.scale == 0 || head.state == State::waiting) return entry.claim->settings.start_deadline;
  if (head.state == State::under_way) return Duration::max();
  const Duration silence = is_failed_attempt(head.outcome) ? Duration{0} : head.times.ended_at - head.times.started_at;
  return head.times.ended_at - std::min(silence, kLongestCountedSilence) +
         std::min<Duration>(head.probe.scale * kTimePerProbeScale, kLongestFollowerProbe);
}

// Makes the follower wait again, if it may be sent once more within the probe's time. A batch is never paced. If the
// head was refused for overload too, this may be an outage, and a longer probe would more often meet its end.
void Window::postpone_follower(Entry& follower, Duration now) {
  Outcome& outcome = follower.outcome;
  const Duration due = now + std::max(outcome.retry_after.value_or(Duration{0}), flow_constants::kProbeOverloadPause);
  const bool may_wait = follower.ticket.start.supports_pacing && !follower.aggregate->first->outcome.overloaded;
  if (may_wait && !follower.not_before && due < start_deadline_of(follower)) {
    follower.state = State::waiting;
    follower.not_before = due;
    outcome = {};
  } else if (may_be_fault_of_event(outcome)) {
    outcome = Outcome::not_attempted(std::move(outcome.reason));
  }
}

// Returns true while the probe goes on. Otherwise the outcomes are final, and the caller ends their events.
bool Window::continue_probe(Aggregate& aggregate, Duration now) {
  Entry& head = *aggregate.first;
  const auto is_throttled = [&](const Entry& one) { return &one != &head && one.outcome.overloaded; };
  std::size_t failures = 0;
  Entry* next = &head;
  for (; next != nullptr && next->state == State::awaiting_predecessor && next->probe.may_be_passed &&
         may_be_fault_of_event(next->outcome) && !is_throttled(*next);
       next = next->next_in_aggregate)
    ++failures;
  if (failures == 0) return false;
  if (next != nullptr && next->state == State::awaiting_predecessor && is_throttled(*next))
    postpone_follower(*next, now);
  if (next != nullptr && next->state == State::under_way) return true;
  if (next != nullptr && next->state == State::waiting) {
    bool goes_on = failures <= head.probe.scale * flow_constants::kFollowersPerProbeScale;
    for (const Entry* one = &head; goes_on && one != next; one = one->next_in_aggregate)
      goes_on = is_evidence_against(*one->claimed, one->outcome, *next->claimed, head.claim->settings.condition);
    if (goes_on) set_ready(*next, true);
    if (goes_on) return true;
  }
  const bool has_arrived = next != nullptr && next->outcome.kind == Outcome::Kind::delivered;
  if (has_arrived && gate_ != nullptr) gate_->note_bad_event(*head.claimed, flow_time_at_zero_ + now);
  for (Entry* one = &head; one != next; one = one->next_in_aggregate) {
    Outcome& outcome = one->outcome;
    if (outcome.kind == Outcome::Kind::rejected) continue;
    if (has_arrived) {
      outcome.kind = Outcome::Kind::rejected;
      outcome.reason += "; a later event of its aggregate has arrived";
    } else if (one != &head) {
      outcome = Outcome::not_attempted(std::move(outcome.reason));
    }
  }
  return false;
}

}  // namespace waybill
