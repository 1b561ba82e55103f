// Implements Gate, which decides how many events a worker may claim for a destination, from its flow control, its rate
// limit and its pauses. A worker gets that number as a Gate::Pass, and reports the outcomes afterwards. gate_state.hpp
// has the state and explains LockedGate.
//
// A LockedGate holds the gate's mutex, and works in the flow control's own time, which never goes back.
// whole_destination() is the flow control of the whole destination. `shared_` is common to all stores that deliver
// there, and `own_` is this store's. While the destination is probed or its claims ramp up, a pass is "exclusive":
// other workers get none until it has an outcome, is given back or times out. A "probe interval" is set for a
// destination that has stayed down for `pause_after`, and admits one event in each interval.

#include <algorithm>

#include "flow/failure.hpp"
#include "flow/gate_state.hpp"

namespace waybill {
namespace {

using flow_constants::kMaxProbeDuration;
using Kind = Outcome::Kind;

/// While claims ramp up after a pause, one pass keeps other workers out for this long at most, in case a delivery
/// hangs.
constexpr Duration kMaxRampStepDuration = std::chrono::seconds{1};
/// A worker that waits for another worker's probe asks again after this time.
constexpr Duration kExclusivePassPollInterval = std::chrono::milliseconds{100};
/// Workers read the clock before they take the lock, so their times arrive slightly out of order. Only a larger step
/// back means that the clock was set.
constexpr Duration kMaxClockSkewBetweenWorkers = std::chrono::seconds{1};
/// After an event that may crash the relay, this many claims take one event each. Such claims take turns among new,
/// scheduled and failed events, so one of them reaches the next event of that kind.
constexpr unsigned kSingleEventClaimsAfterCrash = 4;

bool is_tried(const Outcome& outcome) { return outcome.kind != Kind::not_attempted; }
bool is_whole_destination_outage(const Outcome& one) { return one.kind == Kind::unavailable && !one.endpoint.any(); }

}  // namespace

// If the store's clock was set back, the offset grows by that step, so that the result goes on from the latest time.
Timestamp LockedGate::flow_time_from_store_time(Timestamp now) noexcept {
  if (const Duration behind = shared_.last_sequenced_time.time - (now + settings_.clock_offset);
      behind > kMaxClockSkewBetweenWorkers)
    gate_.own_->clock_offset = settings_.clock_offset += behind;
  return next_sequenced_time(now + settings_.clock_offset).time;
}

std::size_t LockedGate::max_events_per_pass(Timestamp now) const noexcept {
  std::size_t most = is_isolating() ? 1 : kUnlimited;
  if (gate_.probe_interval() > Duration{0}) most = probe_interval_end(now) ? 0 : 1;
  return std::min(most, whole_destination().claim_limit(now));
}

std::optional<Timestamp> LockedGate::probe_interval_end(Timestamp now) const noexcept {
  if (!shared_.last_unsuccessful_try) return std::nullopt;
  const Timestamp end = *shared_.last_unsuccessful_try + gate_.probe_interval();
  return now < end ? std::optional(end) : std::nullopt;
}

Gate::Pass LockedGate::admit(std::size_t most, const WindowOccupancy& use, Timestamp now) {
  const std::size_t allowed = max_events_per_pass(now);
  if (gate_.is_paused() || (allowed != kUnlimited && now < shared_.exclusive_pass_until)) return {};
  // After a refused batch, this store sends a single event first. Another store's probe may have ended the outage, and
  // if a bad event of this store caused it, that event would spoil a whole batch again and again.
  if (gate_.own_->was_last_batch_refused) most = std::min<std::size_t>(most, 1);
  Gate::Pass pass;
  pass.events_ = std::min({most, allowed, shared_.rate.available(now)});
  if (pass.events_ == 0) return {};
  pass.endpoints_ = flow().endpoint_limits_for_claim(pass.events_, use, now);
  if (shared_.type_filter)
    pass.endpoints_ = shared_.type_filter->limits_for_claim(pass.endpoints_.get(), to_store_time(now));
  pass.retries_ = flow().retry_limits_for_claim(use, now, settings_);
  pass.gate_ = &gate_;
  pass.number_ = next_sequenced_time(now).sequence_number;
  shared_.rate.take(pass.events_);
  if (allowed != kUnlimited) {
    const bool is_probe = whole_destination().is_unreachable() || gate_.probe_interval() > Duration{0};
    shared_.exclusive_pass_number = pass.number_;
    shared_.exclusive_pass_until = now + (is_probe ? kMaxProbeDuration : kMaxRampStepDuration);
  }
  pass.single_ = is_isolating();
  if (pass.single_) --shared_.single_event_passes_left;
  return pass;
}

// Tries to make the pass exclusive, for an event that may crash the relay, and returns whether it is. In either case
// the next few passes are for one event each.
bool LockedGate::isolate(Gate::Pass& pass, Timestamp now) {
  shared_.single_event_passes_left = kSingleEventClaimsAfterCrash;
  if (pass.events_ == 0 || (shared_.exclusive_pass_number != pass.number_ &&
                            (whole_destination().is_probing() || now < shared_.exclusive_pass_until)))
    return false;
  shared_.exclusive_pass_number = pass.number_;
  shared_.exclusive_pass_until = now + kMaxProbeDuration;
  return true;
}

Timestamp LockedGate::next_admission_time(Timestamp now) {
  if (gate_.is_paused()) return now;
  if (const Timestamp end = std::max(whole_destination().pause_end(), probe_interval_end(now).value_or(now)); end > now)
    return end;
  const std::size_t allowed = max_events_per_pass(now);
  if (allowed == 0 || (allowed != kUnlimited && now < shared_.exclusive_pass_until))
    return now + kExclusivePassPollInterval;
  return shared_.rate.next_time(now);
}

// Charges the tried events to the pass, and returns what has changed since the last report. The flow control must have
// recorded the outcomes already. Each failed probe raises outage_count(), and so is reported as `down` again.
Gate::Report LockedGate::account_outcomes(Gate::Pass& pass, std::span<const Outcome> outcomes, Timestamp now) {
  Gate::Report report;
  const auto tried = static_cast<std::size_t>(std::count_if(outcomes.begin(), outcomes.end(), is_tried));
  pass.events_ -= std::min(pass.events_, tried);
  const bool is_down = whole_destination().down_since().has_value();
  if (std::exchange(shared_.reported_outages, whole_destination().outage_count()) !=
          whole_destination().outage_count() &&
      is_down)
    report.destination = Gate::News::down;
  if (std::exchange(shared_.is_reported_down, is_down) && !is_down) report.destination = Gate::News::back;
  if (report.destination == Gate::News::down || (tried > 0 && shared_.exclusive_pass_number == pass.number_))
    shared_.exclusive_pass_until = {};
  if (tried > 0)
    gate_.own_->was_last_batch_refused =
        whole_destination().is_probing() && std::any_of(outcomes.begin(), outcomes.end(), is_whole_destination_outage);
  flow().report_changes(report.endpoints, settings_);
  report.attempts = count_attempts(outcomes, now);
  add_to_tally(outcomes, now);
  return report;
}

// Updates the last error and the share of successes. `recent_failures` is a ring with one bit for each of the last 100
// attempts, which is set for a failure.
Gate::Attempts LockedGate::count_attempts(std::span<const Outcome> outcomes, Timestamp now) {
  auto& recent = shared_.recent_failures;
  const bool had_no_failures = recent.none();
  bool has_failed = false;
  for (const Outcome& outcome : outcomes) {
    if (is_tried(outcome) && outcome.kind != Kind::delivered) {
      shared_.reported_state.last_error = outcome.reason;
      shared_.reported_state.last_error_time = to_store_time(now);
    }
    if (!is_failed_attempt(outcome) && outcome.kind != Kind::delivered) continue;
    recent[static_cast<std::size_t>(shared_.attempt_count++ % recent.size())] = is_failed_attempt(outcome);
    has_failed = has_failed || is_failed_attempt(outcome);
  }
  if (const auto attempts = static_cast<std::size_t>(std::min<std::uint64_t>(shared_.attempt_count, recent.size())))
    shared_.reported_state.success_percent = static_cast<unsigned>(100 * (attempts - recent.count()) / attempts);
  if (std::exchange(shared_.is_reported_failing, whole_destination().is_failing()) != whole_destination().is_failing())
    return whole_destination().is_failing() ? Gate::Attempts::failing : Gate::Attempts::recovered;
  return has_failed && had_no_failures ? Gate::Attempts::first_failure : Gate::Attempts::as_before;
}

// The tally tells OutageWatch whether the destination as a whole works. An error response is no proof of that, since a
// proxy without a receiver behind it answers 500 or 503 to everything. An answer by one endpoint itself does count as a
// success, even a refusal, because pausing the destination would also hold up its other endpoints.
void LockedGate::add_to_tally(std::span<const Outcome> outcomes, Timestamp now) {
  Gate::Tally& tally = shared_.batch_tally;
  bool has_failed_as_whole = false;
  for (const Outcome& outcome : outcomes) {
    if (!is_tried(outcome)) continue;
    if (outcome.kind == Kind::delivered || (outcome.endpoint.any() && !outcome.maybe_all)) {
      tally = {tally.successes + 1, tally.failures, false};
      return shared_.last_unsuccessful_try.reset();
    }
    has_failed_as_whole = has_failed_as_whole || !outcome.endpoint.any();
  }
  if (std::none_of(outcomes.begin(), outcomes.end(), is_tried)) return;
  shared_.last_unsuccessful_try = now;
  if (whole_destination().down_since() || (has_failed_as_whole && whole_destination().is_failing()))
    tally = {tally.successes, tally.failures + 1, true};
}

void LockedGate::end_failure_run(const FailureUnit& unit, std::optional<Timestamp> emptied_at) {
  FlowControl* const flow = shared_.flow.find_or_add(unit);
  if (flow == nullptr) return;
  if (flow->is_failing()) shared_.reported_state.has_ceased_failing = true;
  flow->end_failure_run(emptied_at);
  shared_.is_reported_failing = shared_.is_reported_failing && whole_destination().is_failing();
}

void LockedGate::add_hanging_delivery(const std::shared_ptr<const PausedEndpoint>& delivery) const {
  std::erase_if(gate_.own_->hanging_deliveries, [](const auto& one) { return one.expired(); });
  gate_.own_->hanging_deliveries.emplace_back(delivery);
}

std::vector<PausedEndpoint> LockedGate::hanging_deliveries() const {
  std::vector<PausedEndpoint> all;
  for (const auto& one : gate_.own_->hanging_deliveries)
    if (const auto delivery = one.lock()) all.push_back(*delivery);
  return all;
}

// The public class

Gate::Gate(BreakerOptions breaker, RateLimit rate)
    : shared_(std::make_shared<Shared>(breaker, rate)), own_(std::make_shared<Own>()) {}

std::shared_ptr<Gate> Gate::with_own_pause() const {
  auto gate = std::make_shared<Gate>();
  gate->shared_ = shared_;
  return gate;
}

Gate::Pass& Gate::Pass::operator=(Pass&& other) noexcept {
  std::swap(gate_, other.gate_);
  std::swap(events_, other.events_);
  std::swap(number_, other.number_);
  std::swap(single_, other.single_);
  std::swap(endpoints_, other.endpoints_);
  std::swap(retries_, other.retries_);
  return *this;
}

void Gate::Pass::reduce(std::size_t events) noexcept {
  if (gate_ == nullptr) return;
  Shared& shared = *gate_->shared_;
  const std::lock_guard lock(shared.mutex);
  shared.rate.give_back(events_ - std::min(events, events_));
  events_ = std::min(events, events_);
  if (events != 0) return;
  if (shared.exclusive_pass_number == number_) shared.exclusive_pass_until = {};
  gate_ = nullptr;
}

bool Gate::isolate(Pass& pass, Timestamp now) {
  LockedGate gate(*this);
  return gate.isolate(pass, gate.flow_time_from_store_time(now));
}

void Gate::set_paused(bool paused) { paused_ = paused; }

bool Gate::is_paused() const { return paused_; }

void Gate::take_only(std::set<std::string> event_types, std::function<void(const PausedEndpoint&)> on_other) {
  const LockedGate gate(*this);
  shared_->type_filter = std::make_shared<TypeFilter>(std::move(event_types), std::move(on_other));
}

void Gate::try_now(Timestamp now) {
  LockedGate gate(*this);
  gate.flow().try_now(gate.flow_time_from_store_time(now));
  shared_->last_unsuccessful_try.reset();
  if (!gate.is_isolating()) shared_->exclusive_pass_until = {};
}

Timestamp Gate::next_time(Timestamp now) {
  LockedGate gate(*this);
  const Timestamp own = gate.flow_time_from_store_time(now);
  const Timestamp next = gate.next_admission_time(own);
  return next > own ? gate.to_store_time(next) : now;
}

std::optional<Timestamp> Gate::next_probe(Timestamp now) const {
  LockedGate gate(*this);
  const std::optional<Timestamp> probe =
      gate.flow().next_useful_claim_time(gate.flow_time_from_store_time(now), gate.settings());
  const std::optional<Timestamp> look = shared_->type_filter ? shared_->type_filter->next_check(now) : std::nullopt;
  return probe ? std::min(gate.to_store_time(*probe), look.value_or(Timestamp::max())) : look;
}

// Only a probe under way counts as a reason. If any exclusive pass did, the answer would change with each claim, and so
// would the relay's partitions.
bool Gate::may_deliver(Timestamp now) {
  LockedGate gate(*this);
  now = gate.flow_time_from_store_time(now);
  const bool is_probing = gate.whole_destination().is_probing() || probe_interval() > Duration{0};
  return is_paused() || (!gate.flow().yields_to_other_relays(now, gate.settings()) &&
                         (!is_probing || gate.next_admission_time(now) <= now));
}

bool Gate::is_down() const {
  return LockedGate(*this).whole_destination().down_since() || probe_interval() > Duration{0};
}

bool Gate::is_failing() const { return LockedGate(*this).whole_destination().is_failing(); }

Gate::Tally Gate::tally() const {
  const LockedGate gate(*this);
  return shared_->batch_tally;
}

DestinationState Gate::state() const {
  const LockedGate gate(*this);
  DestinationState state = shared_->reported_state;
  gate.flow().describe(state, gate.settings());
  if (shared_->type_filter) shared_->type_filter->describe(state);
  for (PausedEndpoint& one : gate.hanging_deliveries()) {
    state.endpoints.push_back(std::move(one));
    ++state.endpoints_paused;
  }
  if (const std::optional<Timestamp> held = gate.probe_interval_end(shared_->last_sequenced_time.time))
    state.next_try = std::max(state.next_try, std::optional(gate.to_store_time(*held)));
  return state;
}

}  // namespace waybill
