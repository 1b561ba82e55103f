// Implements Window, the buffer that holds a destination's events from their claim until their outcomes are recorded.
// It hands events to the sender as slots become free, and keeps each aggregate in order. A "follower" is an event
// behind an earlier one of its aggregate, and to "give back" an event is to return it to the store unsent.
//
// Each event has an Entry, which belongs to its Claim and is linked into the list of its Aggregate. Its states are:
//
//     waiting --begin()--> under_way --finish()--> awaiting_predecessor --remove()--> ended --take_ended()--> taken
//
// An entry stays in `awaiting_predecessor` until all earlier ones of its aggregate have ended, since their failure may
// void its outcome. One that is given back goes straight from `waiting` to `ended`. A waiting entry is "ready" if it is
// the first of an aggregate with nothing under way. The Gate applies the flow control to each delivery.

#include "engine/relay/window.hpp"

#include <algorithm>
#include <utility>

#include "base/invariant.hpp"
#include "core/internal/hash.hpp"
#include "core/internal/long_texts.hpp"
#include "core/internal/masked_answer.hpp"
#include "engine/event/aggregate_hash.hpp"
#include "engine/flow/failure.hpp"
#include "waybill/detail/byte_budget.hpp"

namespace waybill {
namespace {

constexpr Duration kSlowAggregateHeadThreshold = std::chrono::seconds{1};
constexpr const char* kBehindFailureReason = "an earlier event of its aggregate was not delivered";

bool stops_aggregate(const ClaimSettings& terms, const Event& event, const Outcome& outcome) {
  // At a failing destination an event may be spared its last attempt, so only a rejection is sure to make it dead.
  const bool dies =
      terms.condition.was_failing ? outcome.kind == Outcome::Kind::rejected : makes_event_dead(event, outcome);
  return outcome.kind != Outcome::Kind::delivered && terms.ordering == Ordering::aggregate &&
         !(terms.dead_head == DeadHead::skip && dies);
}

/// Returns whether the arrival of `follower` would show that `event` has failed through its own fault. An event for
/// another address or handler does not, if the failure may be an outage of just this one.
bool is_evidence_against(const Event& event, const Outcome& outcome, const Event& follower, ConditionAtClaim at_claim) {
  return (is_failed_attempt(outcome) && !at_claim.was_failing) || FailureUnit::of(event, outcome).has(follower);
}

}  // namespace

bool Window::add(std::vector<Event> events, ClaimSettings terms, SharedPayloads* payloads) {
  std::optional<std::vector<Event>> whole = detail::with_long_texts(events);
  std::vector<std::shared_ptr<const Event>> shared;
  if (payloads != nullptr && !whole)
    for (Event& event : events) shared.push_back(payloads->share(event));
  const Duration now = stopwatch_time();
  const std::lock_guard lock(mutex_);
  Claim& claim = claims_.emplace_back(Claim{std::move(terms), std::move(events), std::move(whole)});
  insert(claim, claim.events_with_long_texts ? *claim.events_with_long_texts : claim.owned_events, shared);
  flow_time_at_zero_ = claim.settings.flow_time_at_zero;
  sender_load_.probes_followers = claim.settings.condition.probes_followers;
  load_.last_start_at = now;
  events_added_.notify_one();
  check_invariants();
  return !std::exchange(is_delivering_, true);
}

void Window::add_borrowed(std::span<const Event> events, ClaimSettings terms) {
  const std::lock_guard lock(mutex_);
  insert(claims_.emplace_back(Claim{std::move(terms)}), events);
}

void Window::insert(Claim& claim, std::span<const Event> events, std::span<std::shared_ptr<const Event>> shared) {
  claim.entries.resize(events.size());
  claim.open_event_count = events.size();
  // A salt that differs for each claim gives its aggregates lists of their own, apart from those of other claims.
  const std::uint64_t salt = claim.settings.ignores_other_claims ? last_entry_number_ * detail::kFnvPrime : 0;
  for (std::size_t at = 0; at < events.size(); ++at) {
    const std::uint64_t hash = aggregate_hash(events[at].aggregate_type, events[at].aggregate_id) ^ salt;
    Aggregate& aggregate = aggregates_.try_emplace(hash, Aggregate{hash}).first->second;
    Entry& entry = claim.entries[at];
    if (!shared.empty()) entry.shared = std::move(shared[at]);
    entry.claimed = &events[at];
    entry.event = entry.shared ? entry.shared.get() : entry.claimed;
    entry.budget = claim.settings.budget_per_delivery;
    if (!claim.settings.probe_roles.empty()) entry.probe = claim.settings.probe_roles[at];
    entry.claim = &claim;
    entry.aggregate = &aggregate;
    entry.sequence_number = ++last_entry_number_;
    entry.previous_in_aggregate = std::exchange(aggregate.last, &entry);
    (entry.previous_in_aggregate != nullptr ? entry.previous_in_aggregate->next_in_aggregate : aggregate.first) =
        &entry;
    if (entry.previous_in_aggregate == nullptr) set_ready(entry, true);
    claim.bytes += content_bytes(*entry.event);
    load_.retries += is_retry(events[at]) ? 1 : 0;
  }
  load_.waiting += events.size();
  load_.bytes += claim.bytes;
}

void Window::set_limits(const WindowLimits& limits) {
  const std::lock_guard lock(mutex_);
  const std::size_t slots = limits_.slots;
  limits_ = limits;
  limits_.slots = slots;
  sender_load_.largest_batch = limits.max_claim_size;
}

void Window::set_sender(std::size_t slots, Duration timeout) {
  const std::lock_guard lock(mutex_);
  sender_load_.slots = limits_.slots = slots;
  sender_load_.timeout = timeout;
}

WindowLoad Window::load() {
  const std::lock_guard lock(mutex_);
  WindowLoad load = current_load();
  for (const Claim& claim : claims_) {
    load.bytes_of_overdue_claims += claim.is_past_start_deadline ? claim.bytes : 0;
    load.has_follower_probe = load.has_follower_probe || !claim.settings.probe_roles.empty();
  }
  return load;
}

std::optional<Duration> Window::announce_record_time() {
  const std::lock_guard lock(mutex_);
  return announced_record_time_ = outcome_record_deadline(current_load(), limits_);
}

WindowLoad Window::current_load() {
  if (slots_in_use() > 0)
    delivery_time_average_.advance_to(slots_in_use(), limits_.slots * limits_.events_per_delivery, stopwatch_time());
  WindowLoad load = load_;
  load.ready = ready_entries_.size();
  load.events_in_horizon = delivery_time_average_.events_deliverable_in(limits_.prefetch_horizon, limits_.slots);
  return load;
}

bool Window::is_slower_than(Duration time) {
  const std::lock_guard lock(mutex_);
  return delivery_time_average_.is_slower_than(time, slots_in_use());
}

bool Window::is_delivering() const {
  const std::lock_guard lock(mutex_);
  return is_delivering_;
}

void Window::give_back() {
  const std::lock_guard lock(mutex_);
  for (Claim& claim : claims_) release_waiting_events(claim, stopwatch_time());
}

bool Window::release_overdue_events() {
  const Duration now = stopwatch_time();
  const std::lock_guard lock(mutex_);
  bool has_slow_events = false;
  for (Claim& claim : claims_) {
    if (claim.is_past_start_deadline || now < claim.settings.start_deadline) continue;
    claim.is_past_start_deadline = true;
    for (Entry& entry : claim.entries) give_back_late(entry, now);
    has_slow_events = has_slow_events || claim.open_event_count > 0;
  }
  return has_slow_events;
}

std::optional<Duration> Window::next_overdue_release_time() const {
  const std::lock_guard lock(mutex_);
  for (const Claim& claim : claims_)
    if (!claim.is_past_start_deadline && claim.open_event_count > 0) return claim.settings.start_deadline;
  return std::nullopt;
}

void Window::mark_superseded(std::span<const Event> claimed) {
  const std::lock_guard lock(mutex_);
  for (Claim& claim : claims_)
    for (Entry& entry : claim.entries)
      for (const Event& event : claimed)
        if (entry.state != State::taken && entry.claimed->id == event.id && token_of(*entry.claimed) == token_of(event))
          entry.is_superseded = true;
}

void Window::for_each_unfinished(const std::function<void(const Event&, Duration)>& visit) const {
  const Duration now = stopwatch_time();
  const std::lock_guard lock(mutex_);
  for (const Claim& claim : claims_)
    for (const Entry& entry : claim.entries)
      if (entry.state < State::ended)
        visit(*entry.claimed, entry.state == State::under_way ? now - entry.times.started_at : Duration{0});
}

std::vector<EndedEvents> Window::take_ended() {
  std::vector<EndedEvents> all;
  std::list<Claim> finished;  // They are freed after the lock, which the other side may be waiting for.
  const std::lock_guard lock(mutex_);
  check_invariants();
  for (auto next = claims_.begin(); next != claims_.end();) {
    const auto claim = next++;
    if (claim->ended_indexes.empty()) continue;
    all.push_back(take_ended_of_claim(*claim));
    if (claim->open_event_count == 0) finished.splice(finished.end(), claims_, claim);
  }
  load_.unblocks_followers = load_.must_record_now = false;
  announced_record_time_.reset();
  return all;
}

// If all of the claim's events have ended together, their vector is moved as a whole. A claim from add_borrowed() owns
// no events, so only its outcomes and times are returned.
EndedEvents Window::take_ended_of_claim(Claim& claim) {
  EndedEvents taken{claim.settings};
  std::sort(claim.ended_indexes.begin(), claim.ended_indexes.end());
  const bool is_whole = claim.ended_indexes.size() == claim.entries.size();
  taken.outcomes.reserve(claim.ended_indexes.size());
  taken.times.reserve(claim.ended_indexes.size());
  if (!is_whole) taken.events.reserve(claim.ended_indexes.size());
  for (const std::size_t at : claim.ended_indexes) {
    Entry& entry = claim.entries[at];
    const std::size_t bytes = content_bytes(*entry.event);
    entry.shared.reset();
    claim.bytes -= bytes;
    load_.bytes -= bytes;
    entry.state = State::taken;
    taken.outcomes.push_back(std::move(entry.outcome));
    taken.times.push_back(entry.times);
    if (claim.owned_events.empty()) continue;
    if (entry.is_superseded) taken.superseded_indexes.push_back(taken.outcomes.size() - 1);
    if (!is_whole) taken.events.push_back(std::move(claim.owned_events[at]));
    if (claim.events_with_long_texts) (*claim.events_with_long_texts)[at] = {};
  }
  if (is_whole) taken.events = std::move(claim.owned_events);
  load_.ready_to_record -= claim.ended_indexes.size();
  claim.ended_indexes.clear();
  return taken;
}

BegunEvent* Window::begin_next() {
  const Duration now = stopwatch_time();
  const std::lock_guard lock(mutex_);
  for (std::size_t at = 0; at < ready_entries_.size();) {
    Entry& entry = *ready_entries_[at];
    const Gate::Decision answer = try_to_begin(entry, 0, now);
    if (answer == Gate::Decision::begun) return &entry;
    if (answer == Gate::Decision::destination_at_limit) break;
    // An entry that was given back has left the queue, so `at` is already the next one.
    if (answer == Gate::Decision::wait) ++at;
  }
  return nullptr;
}

BegunEvent* Window::begin_follower(BegunEvent& last) {
  const Duration now = stopwatch_time();
  const std::lock_guard lock(mutex_);
  Entry* const entry = static_cast<Entry&>(last).next_in_aggregate;
  if (entry == nullptr || entry->state != State::waiting || is_probed(*entry->aggregate) ||
      try_to_begin(*entry, 0, now) != Gate::Decision::begun)
    return nullptr;
  entry->is_follower = true;
  return entry;
}

void Window::end(BegunEvent& delivery, Outcome outcome) {
  const Duration now = stopwatch_time();
  const std::lock_guard lock(mutex_);
  finish(static_cast<Entry&>(delivery), std::move(outcome), now);
}

void Window::put_back(BegunEvent& delivery) {
  const Duration now = stopwatch_time();
  const std::lock_guard lock(mutex_);
  return_to_waiting(static_cast<Entry&>(delivery), now);
}

// Ends all deliveries under way, after the sender has thrown. An `unavailable` outcome applies to all of them. Any
// other is blamed on the delivery that began last, and the rest count as not attempted.
void Window::end_all(const Outcome& outcome) {
  const Duration now = stopwatch_time();
  const std::lock_guard lock(mutex_);
  std::vector<Entry*> lost;
  for (Claim& claim : claims_)
    for (Entry& entry : claim.entries)
      if (entry.state == State::under_way) lost.push_back(&entry);
  // A sender that fails before it begins anything would otherwise be called for ever.
  if (lost.empty() && !ready_entries_.empty())
    if (Entry& first = *ready_entries_.front(); try_to_begin(first, 1, now) == Gate::Decision::begun)
      lost.push_back(&first);
  const auto last = std::max_element(lost.rbegin(), lost.rend(), [](const Entry* a, const Entry* b) {
    return a->times.started_at < b->times.started_at;
  });
  for (Entry* entry : lost) {
    const bool is_meant = outcome.kind == Outcome::Kind::unavailable || entry == *last;
    finish(*entry, is_meant ? outcome : Outcome::not_attempted(outcome.reason), now);
  }
}

// The thread that uses the store sleeps until `announced_record_time_`. It must be woken if outcomes are now due
// earlier than that, or if all events have ended.
Window::SendRoundResult Window::end_send_round() {
  const std::lock_guard lock(mutex_);
  const std::optional<Duration> due = outcome_record_deadline(current_load(), limits_);
  is_delivering_ = load_.waiting_or_under_way() > 0;
  const bool must_wake_worker = due && (!announced_record_time_ || *due < *announced_record_time_);
  if (must_wake_worker) announced_record_time_ = due;
  return {is_delivering_, must_wake_worker || !is_delivering_};
}

// Returns how long the sender may block without missing the time at which the rate lets the next event begin. With
// nothing under way the sender has nothing to block on, so this sleeps in its place and returns 0.
Duration Window::await_paced_start(Duration longest) {
  const Duration now = stopwatch_time();
  std::unique_lock lock(mutex_);
  const std::optional<Timestamp> opening = std::exchange(sender_load_.next_paced_start, std::nullopt);
  if (!opening) return longest;
  const Duration wait = std::clamp(*opening - flow_time_at_zero_ - now, Duration{0}, longest);
  if (load_.under_way > 0) return wait;
  if (wait > Duration{0} && load_.waiting > 0) events_added_.wait_for(lock, wait);
  return Duration{0};
}

std::optional<Duration> Window::time_to_paced_start() {
  const Duration now = stopwatch_time();
  const std::lock_guard lock(mutex_);
  const std::optional<Timestamp> opening = std::exchange(sender_load_.next_paced_start, std::nullopt);
  return opening ? std::optional(*opening - flow_time_at_zero_ - now) : std::nullopt;
}

// The methods below change the entries' states. Their callers hold the lock.

/// Begins the entry, gives it back or leaves it waiting, and returns which. `together` is the size of the batch in
/// which it would begin, or 0 if it begins by itself.
Gate::Decision Window::try_to_begin(Entry& entry, std::size_t together, Duration now) {
  if (now >= start_deadline_of(entry)) {
    entry.outcome.reason = "the batch's time is up";
    give_back_late(entry, now);
    return Gate::Decision::give_back;
  }
  Gate::Decision answer = Gate::Decision::give_back;
  if (is_delivery_paused()) {
    entry.outcome.reason = "the relay stops, or its destination was paused";
  } else if (entry.not_before > now) {
    sender_load_.wait_until(flow_time_at_zero_ + *entry.not_before);
    answer = Gate::Decision::wait;
  } else {
    answer = gate_ != nullptr
                 ? gate_->begin(*entry.claimed, sender_load_, together, flow_time_at_zero_ + now, entry.ticket)
                 : Gate::Decision::begun;
    if (answer == Gate::Decision::give_back) entry.outcome.reason = "the destination takes nothing now";
    if (entry.ticket.retry_after) entry.outcome.retry_after = entry.ticket.retry_after;
  }
  if (answer == Gate::Decision::begun) begin(entry, now);
  if (answer == Gate::Decision::give_back) give_back(entry, now);
  return answer;
}

void Window::begin(Entry& entry, Duration now) {
  invariant(entry.state == State::waiting, "only an event that waits begins");
  delivery_time_average_.advance_to(slots_in_use(), limits_.slots * limits_.events_per_delivery, now);
  set_ready(entry, false);
  entry.state = State::under_way;
  entry.times = {now, now, true};
  entry.is_follower = false;
  ++entry.aggregate->in_flight_count;
  --load_.waiting;
  ++load_.under_way;
  load_.last_start_at = now;
}

void Window::leave_slot(Entry& entry, const Outcome& outcome, State state, Duration now) {
  invariant(entry.state == State::under_way, "only an event under way gets an outcome or is put back");
  delivery_time_average_.advance_to(slots_in_use(), limits_.slots * limits_.events_per_delivery, now);
  if (gate_ != nullptr) gate_->end(*entry.claimed, outcome, sender_load_, entry.ticket, flow_time_at_zero_ + now);
  entry.state = state;
  entry.times.ended_at = now;
  --entry.aggregate->in_flight_count;
  --load_.under_way;
  ++load_.waiting;  // WindowLoad::waiting includes finished events, until remove() ends them.
}

void Window::finish(Entry& entry, Outcome outcome, Duration now) {
  // Every failure of every transport passes here before flow control, the store, the log or a trace sees its reason.
  if (outcome.kind != Outcome::Kind::not_attempted && outcome.kind != Outcome::Kind::delivered)
    outcome.reason = detail::without_payload(outcome.reason, entry.event->event_payload);
  if (outcome.is_unreadable && entry.claim->settings.rejects_unreadable) outcome.kind = Outcome::Kind::rejected;
  leave_slot(entry, outcome, State::awaiting_predecessor, now);
  if (!is_untried(outcome)) delivery_time_average_.count_finished_delivery();
  entry.outcome = std::move(outcome);
  advance_aggregate(*entry.aggregate, now);
}

void Window::return_to_waiting(Entry& entry, Duration now) {
  leave_slot(entry, Outcome{}, State::waiting, now);
  if (entry.is_behind_failure)
    give_back(entry, now);
  else
    advance_aggregate(*entry.aggregate, now);
}

void Window::give_back(Entry& entry, Duration now) {
  if (entry.state != State::waiting) return;
  Aggregate& aggregate = *entry.aggregate;
  if (entry.claim->settings.ordering == Ordering::aggregate) hold_back_followers(entry, now);
  remove(entry, now);
  advance_aggregate(aggregate, now);
}

// An event that has waited too long takes its waiting followers along. Without order, those may be of later claims. If
// they stayed, they would overtake it although nothing has failed, and would then go back claim by claim.
void Window::give_back_late(Entry& entry, Duration now) {
  if (entry.state != State::waiting || now < start_deadline_of(entry)) return;
  // Without order, the store would hand out the followers of a slow event again at once, and they would fill the window
  // for as long as that takes. With a due time, they stand behind the new events.
  const bool steps_back = entry.claim->settings.ordering == Ordering::none && entry.aggregate->in_flight_count > 0 &&
                          now - entry.aggregate->first->times.started_at >= kSlowAggregateHeadThreshold;
  for (Entry* next = &entry; next != nullptr;) {
    Entry& one = *std::exchange(next, next->next_in_aggregate);
    if (steps_back && one.state == State::waiting) one.outcome.retry_after = Duration{0};
    give_back(one, now);
  }
}

void Window::release_waiting_events(Claim& claim, Duration now) {
  if (claim.open_event_count == 0) return;
  for (Entry& entry : claim.entries) give_back(entry, now);
}

// Called when `entry` was not delivered. Its waiting followers end unsent. Those that have begun are only flagged, and
// are dealt with when they leave their slots or reach the head of the aggregate.
void Window::hold_back_followers(const Entry& entry, Duration now) {
  for (Entry* next = entry.next_in_aggregate; next != nullptr && !next->is_behind_failure;) {
    Entry& follower = *std::exchange(next, next->next_in_aggregate);
    follower.is_behind_failure = true;
    if (follower.state != State::waiting) continue;
    if (follower.outcome.reason.empty()) follower.outcome.reason = kBehindFailureReason;
    remove(follower, now);
  }
}

// Ends the finished events at the head of the aggregate, in their order, and makes its next event ready.
void Window::advance_aggregate(Aggregate& aggregate, Duration now) {
  if (is_probed(aggregate) && continue_probe(aggregate, now)) return;
  while (aggregate.first != nullptr && aggregate.first->state == State::awaiting_predecessor) {
    Entry& entry = *aggregate.first;
    // This event was sent before an earlier one failed. To keep the order, it must be sent again after that one.
    if (entry.is_behind_failure && entry.is_follower) entry.outcome = Outcome::not_attempted(kBehindFailureReason);
    if (stops_aggregate(entry.claim->settings, *entry.claimed, entry.outcome)) hold_back_followers(entry, now);
    const bool is_last = entry.next_in_aggregate == nullptr && entry.claim->settings.ordering == Ordering::aggregate;
    load_.unblocks_followers = load_.unblocks_followers || is_last;
    remove(entry, now);
  }
  if (aggregate.first == nullptr)
    aggregates_.erase(std::uint64_t{aggregate.hash});
  else if (aggregate.in_flight_count == 0)
    set_ready(*aggregate.first, true);
}

// Ends the entry: unlinks it from its aggregate, and lists it for take_ended(). An entry that was still waiting keeps
// the default outcome, `not_attempted`.
void Window::remove(Entry& entry, Duration now) {
  set_ready(entry, false);
  (entry.previous_in_aggregate != nullptr ? entry.previous_in_aggregate->next_in_aggregate : entry.aggregate->first) =
      entry.next_in_aggregate;
  (entry.next_in_aggregate != nullptr ? entry.next_in_aggregate->previous_in_aggregate : entry.aggregate->last) =
      entry.previous_in_aggregate;
  if (entry.state == State::waiting) entry.times = {now, now, false};
  entry.state = State::ended;
  Claim& claim = *entry.claim;
  claim.ended_indexes.push_back(static_cast<std::size_t>(&entry - claim.entries.data()));
  --claim.open_event_count;
  load_.retries -= is_retry(*entry.claimed) ? 1 : 0;
  --load_.waiting;
  if (load_.ready_to_record++ == 0) load_.oldest_outcome_at = now;
  const bool is_outage = entry.outcome.kind == Outcome::Kind::unavailable && !entry.outcome.in_doubt;
  load_.must_record_now = load_.must_record_now || is_outage || is_untried(entry.outcome);
}

void Window::set_ready(Entry& entry, bool is_ready) {
  if (std::exchange(entry.is_ready, is_ready) == is_ready) return;
  if (is_ready && (ready_entries_.empty() || ready_entries_.back()->sequence_number < entry.sequence_number))
    return ready_entries_.push_back(&entry);
  if (!is_ready && ready_entries_.front() == &entry) return ready_entries_.pop_front();
  const auto place = std::partition_point(ready_entries_.begin(), ready_entries_.end(), [&](const Entry* one) {
    return one->sequence_number < entry.sequence_number;
  });
  is_ready ? ready_entries_.insert(place, &entry) : ready_entries_.erase(place);
}

// ---------------------------------------------------------------------------------------------------------------------
// This part tries the "followers" of a failing event, which are the later events of its aggregate.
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

// ---------------------------------------------------------------------------------------------------------------------
// Checks the invariants of a Window (the buffer of claimed events) by recounting its events. All decisions to claim and
// to record rest on counts and links that are updated incrementally, and a wrong one would otherwise show much later,
// as a relay that stands still.

void Window::check_invariants() const {
  if (!are_invariant_checks_enabled()) return;
  WindowLoad counted;
  for (const Claim& claim : claims_) {
    const WindowLoad before = counted;
    for (const Entry& entry : claim.entries) {
      counted.waiting += entry.state == State::waiting || entry.state == State::awaiting_predecessor ? 1 : 0;
      counted.under_way += entry.state == State::under_way ? 1 : 0;
      counted.ready_to_record += entry.state == State::ended ? 1 : 0;
      counted.retries += entry.state < State::ended && is_retry(*entry.claimed) ? 1 : 0;
      counted.ready += entry.is_ready ? 1 : 0;
      invariant(!entry.is_ready || entry.state == State::waiting, "only an event that waits is ready");
    }
    invariant(claim.open_event_count == counted.waiting_or_under_way() - before.waiting_or_under_way(),
              "a claim counts its open events");
    invariant(claim.ended_indexes.size() == counted.ready_to_record - before.ready_to_record,
              "a claim lists its ended events");
    counted.bytes += claim.bytes;
  }
  invariant(load_.waiting == counted.waiting && load_.under_way == counted.under_way &&
                load_.ready_to_record == counted.ready_to_record,
            "a window counts its events by their states");
  invariant(load_.retries == counted.retries, "a window counts its retries");
  invariant(load_.bytes == counted.bytes, "a window's bytes are those of its claims");
  invariant(ready_entries_.size() == counted.ready, "each ready event is in the queue");
  invariant(std::is_sorted(ready_entries_.begin(), ready_entries_.end(),
                           [](auto* a, auto* b) { return a->sequence_number < b->sequence_number; }),
            "ready events are queued in the order of their claims");
  std::size_t linked = 0;
  for (const auto& [hash, aggregate] : aggregates_) linked += check_and_count_entries(aggregate);
  invariant(linked == counted.waiting_or_under_way(), "each open event is in the list of its aggregate");
}

std::size_t Window::check_and_count_entries(const Aggregate& aggregate) {
  std::size_t count = 0;
  std::size_t under_way = 0;
  std::size_t ready = 0;
  const Entry* before = nullptr;
  for (const Entry* entry = aggregate.first; entry != nullptr;
       before = entry, entry = entry->next_in_aggregate, ++count) {
    invariant(entry->previous_in_aggregate == before &&
                  (before == nullptr || before->sequence_number < entry->sequence_number),
              "an aggregate's events are linked in their order");
    invariant(entry->state < State::ended, "an event that has ended has left its aggregate");
    invariant(
        !entry->is_ready || before == nullptr || (is_probed(aggregate) && before->state == State::awaiting_predecessor),
        "only the first event of an aggregate is ready, or the next one of a probe");
    ready += entry->is_ready ? 1 : 0;
    under_way += entry->state == State::under_way ? 1 : 0;
  }
  invariant(before != nullptr && before == aggregate.last, "an aggregate has events, and knows its last one");
  invariant(under_way == aggregate.in_flight_count, "an aggregate counts its events under way");
  invariant(under_way > 0 || ready == 1, "an aggregate with nothing under way has an event that is ready");
  return count;
}

// ---------------------------------------------------------------------------------------------------------------------
// Only a BatchSender calls these two.

std::vector<BegunEvent*> Window::begin_batch() {
  const Duration now = stopwatch_time();
  const std::lock_guard lock(mutex_);
  std::vector<BegunEvent*> batch;
  const auto claim =
      std::find_if(claims_.begin(), claims_.end(), [](const Claim& one) { return one.open_event_count > 0; });
  if (claim == claims_.end()) return batch;
  // All batches of a claim share one time budget. Once a tenth of it is used, the remaining events are given back: a
  // batch with much less than the budget could fail for want of time, and that would cost attempts.
  if (!claim->settings.probe_roles.empty()) claim->first_batch_began_at = now;  // A probe has its own limit of time.
  const Duration used =
      std::max(Duration{0}, now - claim->first_batch_began_at.emplace(claim->first_batch_began_at.value_or(now)));
  if (used > claim->settings.budget_per_delivery / 10) release_waiting_events(*claim, now);
  const std::size_t most = std::min(claim->next_batch_limit, claim->open_event_count);
  batch.reserve(most);
  for (auto entry = claim->entries.begin(); entry != claim->entries.end() && batch.size() < most; ++entry) {
    if (entry->state != State::waiting || (is_probed(*entry->aggregate) && !entry->is_ready)) continue;
    const Gate::Decision answer = try_to_begin(*entry, most, now);
    if (answer == Gate::Decision::give_back) continue;
    if (answer != Gate::Decision::begun) break;
    entry->budget = claim->settings.budget_per_delivery - used;
    entry->times.is_batched_with_previous = !batch.empty();
    batch.push_back(&*entry);
  }
  return batch;
}

// Ends a batch in three passes. Events that were not attempted wait again, for a next batch of at most `next` events.
// Then come the successes, and the rest last, so that the flow control sees the batch's failures next to a success.
void Window::end_batch(std::span<BegunEvent* const> batch, std::vector<Outcome> outcomes, std::size_t next) {
  const Duration now = stopwatch_time();
  const std::lock_guard lock(mutex_);
  const auto for_each = [&](const auto& is_meant, const auto& end) {
    for (std::size_t at = 0; at < batch.size(); ++at)
      if (Entry& entry = static_cast<Entry&>(*batch[at]); entry.state == State::under_way && is_meant(outcomes[at]))
        end(entry, outcomes[at]);
  };
  const auto ends = [&](Entry& entry, Outcome& outcome) { finish(entry, std::move(outcome), now); };
  for_each([](const Outcome& one) { return one.kind == Outcome::Kind::not_attempted && !one.claim_again; },
           [&](Entry& entry, Outcome& outcome) {
             entry.outcome = std::move(outcome);
             return_to_waiting(entry, now);
           });
  for_each([](const Outcome& one) { return one.kind == Outcome::Kind::delivered; }, ends);
  for_each([](const Outcome&) { return true; }, ends);
  Claim& claim = *static_cast<Entry*>(batch.front())->claim;
  // Only a probe leaves an event of the batch open, and that needs a further batch.
  const auto is_open = [](BegunEvent* one) { return static_cast<Entry*>(one)->state == State::awaiting_predecessor; };
  if (next == 0 && std::any_of(batch.begin(), batch.end(), is_open)) next = 1;
  claim.next_batch_limit = next;
  if (next == 0) release_waiting_events(claim, now);
  // A whole batch is worth a commit of its own.
  load_.must_record_now = true;
}

}  // namespace waybill
