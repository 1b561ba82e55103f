// Implements Gate, which stands before one destination and is shared by all workers that deliver there. It combines the
// flow control (flow_control.hpp) with the route's configured rate and with pauses, and is asked twice for each event:
// for a Pass before the claim, and again before the delivery. Limits on claims alone would act too late, since the
// events already claimed would still be sent to a receiver that has just answered 429.
//
// The flow control has a time of its own, called `time` here: the store's time `now`, plus an offset that grows
// whenever the store's clock is set back. So it never goes back, and no rule of the flow control has to allow for that.
//
// `shared_` is common to all stores that deliver to the destination. Each public method takes its mutex, and the
// private ones need it. While the destination is probed or its claims ramp up, a pass is "exclusive": other workers get
// none until it has an outcome, is given back or times out. A "probe interval" is set for a destination that has stayed
// down for `pause_after`, and admits one event in each interval.

#include "waybill/gate.hpp"

#include <algorithm>
#include <bitset>

#include "core/internal/wait.hpp"
#include "engine/flow/destination_flow.hpp"
#include "engine/flow/failure.hpp"
#include "engine/flow/outage_note.hpp"
#include "engine/flow/sender_load.hpp"
#include "engine/flow/type_filter.hpp"

namespace waybill {

/// The state of one destination. When several stores deliver there, each has a Gate of its own, and all share this.
struct Gate::Shared {
  static constexpr std::size_t kRecentAttempts = 100;

  Shared(BreakerOptions options, RateLimit limit) : breaker_options(options), rate(limit) {}

  /// Stamps something that happens at `time` of the flow control. Each stamp has a higher sequence number than the last
  /// and no earlier time, so the stamps of all workers are in one order.
  SequencedTime stamp(Timestamp time) noexcept {
    return last_sequenced_time = {std::max(last_sequenced_time.time, time), last_sequenced_time.sequence_number + 1};
  }
  [[nodiscard]] FlowSettings settings(Duration clock_offset, Duration timeout = {},
                                      const RetryPolicy* retry = nullptr) const noexcept {
    return {breaker_options, retry, timeout, clock_offset};
  }
  [[nodiscard]] FlowControl& whole() noexcept { return flow.whole_destination(); }
  [[nodiscard]] Attempts count_attempts(std::span<const Outcome> outcomes, Timestamp store_time);
  void add_to_tally(std::span<const Outcome> outcomes, Timestamp time);
  /// Ends a run of failures, although this relay has delivered nothing there. `emptied_at` is set if the reason is that
  /// no failed event is left in the store.
  void end_failure_run(const FailureUnit& unit, std::optional<Timestamp> emptied_at);

  std::mutex mutex;
  const BreakerOptions breaker_options;
  RateLimit rate;
  DestinationFlow flow;
  std::shared_ptr<TypeFilter> type_filter;
  SequencedTime last_sequenced_time{};  ///< The last result of stamp().

  /// The number of the pass that has the destination to itself. Only one pass at a time is given out while the
  /// destination is probed or ramps up, or for an event that may crash the relay. Other workers wait for that pass
  /// until `exclusive_pass_until` at most.
  std::uint64_t exclusive_pass_number{0};
  Timestamp exclusive_pass_until{};
  unsigned single_event_passes_left{0};  ///< This many further passes are for one event each. See Gate::isolate().
  /// When a batch last ended without a success, unless one has succeeded since. A probe interval counts from then.
  std::optional<Timestamp> last_unsuccessful_try;

  // What has been reported so far, so that each change is reported once. Of `reported_state`, only the last error, the
  // share of successes and `has_ceased_failing` are kept here.
  DestinationState reported_state;
  std::uint64_t attempt_count{0};  ///< Outcomes that found the destination down are not counted.
  std::bitset<kRecentAttempts> recent_failures;
  std::bitset<kRecentAttempts> recent_successes;
  Tally batch_tally;  ///< The batches that have succeeded or failed, from which OutageWatch learns of outages.
  std::uint64_t reported_outages{0};
  bool is_reported_down{false};
  bool is_reported_failing{false};
};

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

/// How long an event waits whose endpoint is unavailable, if the flow control has no room to remember that endpoint.
constexpr Duration kShortestWaitAtUnknownEndpoint = std::chrono::seconds{30};

bool is_tried(const Outcome& outcome) { return outcome.kind != Kind::not_attempted; }
bool is_whole_destination_outage(const Outcome& one) { return one.kind == Kind::unavailable && !one.endpoint.any(); }

EndpointFailureRuns lasting_runs_of(const DestinationFlow& flows, bool are_stored, Duration clock_offset) {
  EndpointFailureRuns runs;
  flows.for_each_flow_control([&](const FailureUnit& unit, const FlowControl& flow) {
    if (flow.is_failure_run_lasting() && flow.is_failure_run_stored() == are_stored &&
        runs.size() < kMaxStoredFailureRuns)
      runs.push_back({unit, shifted_in_time(*flow.failure_run(), -clock_offset)});
  });
  return runs;
}

bool has_run_of(const EndpointFailureRuns& runs, const FailureUnit& unit) {
  return std::any_of(runs.begin(), runs.end(), [&](const EndpointFailureRun& one) { return one.unit == unit; });
}

}  // namespace

Gate::Gate(BreakerOptions breaker, RateLimit rate) : shared_(std::make_shared<Shared>(breaker, rate)) {}

std::shared_ptr<Gate> Gate::with_own_pause() const {
  auto gate = std::make_shared<Gate>();
  gate->shared_ = shared_;
  return gate;
}

// If the store's clock was set back, the offset grows by that step, so that the result goes on from the latest time.
Timestamp Gate::to_flow_time(Timestamp now) noexcept {
  if (const Duration behind = shared_->last_sequenced_time.time - (now + clock_offset_);
      behind > kMaxClockSkewBetweenWorkers)
    clock_offset_ += behind;
  return shared_->stamp(now + clock_offset_).time;
}

SequencedTime Gate::flow_time(Timestamp now) {
  const std::lock_guard lock(shared_->mutex);
  return shared_->stamp(to_flow_time(now));
}

// Claims

// Unless the result is kUnlimited, one worker at a time gets a pass.
std::size_t Gate::max_events_per_pass(Timestamp time) const noexcept {
  std::size_t most = shared_->single_event_passes_left > 0 ? 1 : kUnlimited;
  if (probe_interval() > Duration{0}) most = probe_interval_end(time) ? 0 : 1;
  return std::min(most, shared_->whole().claim_limit(time));
}

// Returns nullopt if there is no probe interval, or it is over.
std::optional<Timestamp> Gate::probe_interval_end(Timestamp time) const noexcept {
  if (!shared_->last_unsuccessful_try) return std::nullopt;
  const Timestamp end = *shared_->last_unsuccessful_try + probe_interval();
  return time < end ? std::optional(end) : std::nullopt;
}

Gate::Pass Gate::admit(std::size_t most, const WindowOccupancy& use, Timestamp now) {
  Shared& shared = *shared_;
  const std::lock_guard lock(shared.mutex);
  const Timestamp time = to_flow_time(now);
  if (is_paused() || time < rest_end_) return {};
  const FlowSettings settings = shared.settings(clock_offset_);
  shared.flow.note_claim(time, settings);
  const std::size_t allowed = max_events_per_pass(time);
  if (most == 0 || (allowed != kUnlimited && time < shared.exclusive_pass_until)) return {};
  // After a refused batch, this store sends a single event first. Another store's probe may have ended the outage, and
  // if a bad event of this store caused it, that event would spoil a whole batch again and again.
  if (was_last_batch_refused_) most = 1;
  // No failure raises what is `allowed`, so a follower probe that kept to it might never reach a good event.
  const bool is_follower_probe = use.needs_followers && allowed > 0 && shared.single_event_passes_left == 0;
  Pass pass;
  pass.events_ = std::min({most, is_follower_probe ? most : allowed, shared.rate.available(time)});
  if (pass.events_ == 0) return {};
  pass.endpoints_ = shared.flow.endpoint_limits_for_claim(pass.events_, use, time);
  if (shared.type_filter)
    pass.endpoints_ = shared.type_filter->limits_for_claim(pass.endpoints_.get(), time - clock_offset_);
  pass.retries_ = shared.flow.retry_limits_for_claim(use, time, settings);
  pass.doubts_oldest_ = shared.flow.doubts_oldest_events(time);
  pass.has_probes_ = use.needs_followers || shared.flow.has_round_of_retries(time, settings);
  pass.gate_ = this;
  pass.was_alone_ = open_pass_count_++ == 0;
  pass.number_ = shared.stamp(time).sequence_number;
  shared.rate.take(pass.events_);
  if (allowed != kUnlimited) {
    const bool is_probe = shared.whole().is_unreachable() || probe_interval() > Duration{0};
    shared.exclusive_pass_number = pass.number_;
    shared.exclusive_pass_until = time + (is_probe ? kMaxProbeDuration : kMaxRampStepDuration);
  }
  pass.single_ = shared.single_event_passes_left > 0;
  if (pass.single_) --shared.single_event_passes_left;
  return pass;
}

Gate::Pass& Gate::Pass::operator=(Pass&& other) noexcept {
  std::swap(gate_, other.gate_);
  std::swap(events_, other.events_);
  std::swap(number_, other.number_);
  std::swap(single_, other.single_);
  std::swap(doubts_oldest_, other.doubts_oldest_);
  std::swap(has_probes_, other.has_probes_);
  std::swap(was_alone_, other.was_alone_);
  std::swap(is_nothing_left_, other.is_nothing_left_);
  std::swap(has_begun_rest_, other.has_begun_rest_);
  std::swap(endpoints_, other.endpoints_);
  std::swap(retries_, other.retries_);
  return *this;
}

void Gate::Pass::reduce(std::size_t events) noexcept {
  if (gate_ == nullptr) return;
  Shared& shared = *gate_->shared_;
  const std::lock_guard lock(shared.mutex);
  shared.rate.give_back(events_ - std::min(events, events_));
  if (has_begun_rest_ && events < events_) gate_->rest_end_ = {};
  events_ = std::min(events, events_);
  if (events != 0) return;
  --gate_->open_pass_count_;
  if (shared.exclusive_pass_number == number_) shared.exclusive_pass_until = {};
  gate_ = nullptr;
}

bool Gate::isolate(Pass& pass, Timestamp now) {
  Shared& shared = *shared_;
  const std::lock_guard lock(shared.mutex);
  const Timestamp time = to_flow_time(now);
  shared.single_event_passes_left = kSingleEventClaimsAfterCrash;
  if (pass.events_ == 0 || (shared.exclusive_pass_number != pass.number_ &&
                            (shared.whole().is_probing() || time < shared.exclusive_pass_until)))
    return false;
  shared.exclusive_pass_number = pass.number_;
  shared.exclusive_pass_until = time + kMaxProbeDuration;
  return true;
}

unsigned Gate::due_follower_probe_scale(Timestamp now) {
  const std::lock_guard lock(shared_->mutex);
  return shared_->flow.due_follower_probe_scale(to_flow_time(now), shared_->settings(clock_offset_));
}

// Each of these three concerns both the event's endpoint and the whole destination, since a failure may name either.

unsigned Gate::follower_probe_scale(const Event& event, const RetryPolicy& retry) const {
  const std::lock_guard lock(shared_->mutex);
  const FlowSettings settings = shared_->settings(clock_offset_, {}, &retry);
  const FlowControl* const own = shared_->flow.find(event);
  if (own != nullptr && own->condition() != DestinationCondition::up) return own->follower_probe_scale(event, settings);
  return shared_->whole().follower_probe_scale(event, settings);
}

void Gate::note_follower_probe(const Event& event, Timestamp now) {
  const std::lock_guard lock(shared_->mutex);
  const Timestamp time = to_flow_time(now);
  shared_->whole().note_follower_probe(time);
  if (FlowControl* const own = shared_->flow.find(event)) own->note_follower_probe(time);
}

void Gate::note_bad_event(const Event& event, Timestamp time) {
  const std::lock_guard lock(shared_->mutex);
  shared_->whole().note_bad_event(time);
  if (FlowControl* const own = shared_->flow.find(event)) own->note_bad_event(time);
}

Gate::Limits Gate::limits(Duration horizon) const {
  Shared& shared = *shared_;
  const std::lock_guard lock(shared.mutex);
  return {shared.whole().concurrency_limit(), shared.whole().starts_allowed_within(horizon),
          shared.single_event_passes_left > 0, shared.flow.endpoint_fields(), shared.flow.has_unhealthy_endpoints()};
}

void Gate::set_endpoint_fields(EndpointFields fields) {
  const std::lock_guard lock(shared_->mutex);
  shared_->flow.set_endpoint_fields(fields);
}

Timestamp Gate::next_admission_time(Timestamp time) {
  if (is_paused()) return time;
  if (const Timestamp end =
          std::max({shared_->whole().pause_end(), probe_interval_end(time).value_or(time), rest_end_});
      end > time)
    return end;
  const std::size_t allowed = max_events_per_pass(time);
  if (allowed == 0 || (allowed != kUnlimited && time < shared_->exclusive_pass_until))
    return time + kExclusivePassPollInterval;
  return shared_->rate.next_time(time);
}

Timestamp Gate::next_time(Timestamp now) {
  const std::lock_guard lock(shared_->mutex);
  const Timestamp time = to_flow_time(now);
  const Timestamp next = next_admission_time(time);
  return next > time ? next - clock_offset_ : now;
}

std::optional<Timestamp> Gate::next_probe(Timestamp now) {
  const std::lock_guard lock(shared_->mutex);
  const Timestamp time = to_flow_time(now);
  const std::optional<Timestamp> probe = shared_->flow.next_useful_claim_time(time, shared_->settings(clock_offset_));
  const std::optional<Timestamp> look = shared_->type_filter ? shared_->type_filter->next_check(now) : std::nullopt;
  return probe ? std::min(*probe - clock_offset_, look.value_or(Timestamp::max())) : look;
}

// Only a probe under way counts as a reason. If any exclusive pass did, the answer would change with each claim, and so
// would the relay's partitions.
bool Gate::may_deliver(Timestamp now) {
  if (stands_by()) return false;
  const std::lock_guard lock(shared_->mutex);
  const Timestamp time = to_flow_time(now);
  const bool is_probing = shared_->whole().is_probing() || probe_interval() > Duration{0};
  return is_paused() || (!shared_->flow.yields_to_other_relays(time, shared_->settings(clock_offset_)) &&
                         (!is_probing || next_admission_time(time) <= time));
}

// Deliveries

Gate::Decision Gate::begin(const Event& event, SenderLoad& sender, std::size_t batch, Timestamp time,
                           DeliveryTicket& ticket) {
  constexpr std::size_t kMostCounted = 1000;
  const std::lock_guard lock(shared_->mutex);
  const SequencedTime moment = shared_->stamp(time);
  FlowControl& whole = shared_->whole();
  FlowControl* const own = shared_->flow.find(event);
  if (whole.claim_limit(moment.time) == 0 || (own != nullptr && own->claim_limit(moment.time) == 0))
    return Decision::give_back;
  if (const Timestamp due = (own != nullptr ? *own : whole).take_retry_after(event); due > moment.time) {
    ticket.retry_after = due - moment.time;
    return Decision::give_back;
  }

  const auto is_at_limit = [&](const FlowControl& flow, std::size_t under_way) {
    if (under_way >= flow.concurrency_limit()) return true;
    const Duration wait = flow.next_send_time(under_way) - moment.time;
    if (batch != 0 || wait <= Duration{0}) return false;
    sender.wait_until(time + wait);
    return true;
  };
  if (is_at_limit(whole, sender.in_flight)) return Decision::destination_at_limit;
  if (sender.in_flight_by_endpoint.size() > kMostCounted + sender.in_flight)
    std::erase_if(sender.in_flight_by_endpoint, [](const auto& one) { return one.second == 0; });
  const EndpointFields fields = shared_->flow.endpoint_fields();
  std::size_t* const count = fields.any() ? &sender.in_flight_by_endpoint[Endpoint::of(fields, event)] : nullptr;
  if (own != nullptr && count != nullptr && is_at_limit(*own, *count)) return Decision::wait;

  const FlowSettings settings = shared_->settings(clock_offset_, sender.timeout, sender.retry);
  whole.note_delivery_start(event, sender.in_flight == 0, moment.time,
                            shared_->flow.settings_for_whole_destination(settings));
  if (own != nullptr) own->note_delivery_start(event, count == nullptr || *count == 0, moment.time, settings);
  const std::size_t load = std::max(++sender.in_flight, std::min(batch, whole.concurrency_limit()));
  const std::size_t slots = batch != 0 ? sender.largest_batch : sender.slots;
  ticket = {{moment, load, slots, batch == 0}, count != nullptr ? ++*count : load, count};
  return Decision::begun;
}

void Gate::end(const Event& event, const Outcome& outcome, SenderLoad& sender, const DeliveryTicket& ticket,
               Timestamp time) {
  --sender.in_flight;
  if (ticket.endpoint_in_flight_counter != nullptr) --*ticket.endpoint_in_flight_counter;
  const std::lock_guard lock(shared_->mutex);
  FlowSettings settings = shared_->settings(clock_offset_, sender.timeout, sender.retry);
  settings.probes_followers = sender.probes_followers;
  shared_->flow.record_outcome(event, outcome, ticket.start, ticket.in_flight_at_endpoint, shared_->stamp(time),
                               settings);
}

// Settlements

FailureCost Gate::cost_of(const Event& event, const Outcome& outcome, ConditionAtClaim at_claim,
                          const RetryPolicy& retry) const {
  const std::lock_guard lock(shared_->mutex);
  const FlowControl& flow = shared_->flow.flow_control_for(event, outcome);
  at_claim.was_failing = at_claim.was_failing && (flow.is_failing() || shared_->whole().is_failing());
  FailureCost cost = flow.cost_of(event, outcome, at_claim, shared_->settings(clock_offset_, {}, &retry));
  // Without a flow control of its endpoint, nothing would keep the next claim from taking the event again.
  if (cost.counts_as == Kind::unavailable && !cost.delay && outcome.endpoint.any() && &flow == &shared_->whole())
    cost.delay = std::clamp(outcome.retry_after.value_or(Duration{0}), kShortestWaitAtUnknownEndpoint,
                            flow_constants::kMaxHonoredRetryAfter);
  return cost;
}

// Each failed probe raises outage_count(), and so is reported as `down` again.
Gate::Report Gate::report(Pass& pass, std::span<const Outcome> outcomes, Timestamp now) {
  Shared& shared = *shared_;
  const std::lock_guard lock(shared.mutex);
  const Timestamp time = shared.stamp(now + clock_offset_).time;
  const FlowControl& whole = shared.whole();
  Report report;
  const auto tried = static_cast<std::size_t>(std::count_if(outcomes.begin(), outcomes.end(), is_tried));
  pass.events_ -= std::min(pass.events_, tried);
  const bool is_down = whole.down_since().has_value();
  if (std::exchange(shared.reported_outages, whole.outage_count()) != whole.outage_count() && is_down)
    report.destination = News::down;
  if (std::exchange(shared.is_reported_down, is_down) && !is_down) report.destination = News::back;
  if (report.destination == News::down || (tried > 0 && shared.exclusive_pass_number == pass.number_))
    shared.exclusive_pass_until = {};
  if (tried > 0)
    was_last_batch_refused_ =
        whole.is_probing() && std::any_of(outcomes.begin(), outcomes.end(), is_whole_destination_outage);
  shared.flow.report_changes(report.endpoints, shared.settings(clock_offset_));
  report.attempts = shared.count_attempts(outcomes, time - clock_offset_);
  shared.add_to_tally(outcomes, time);
  return report;
}

// Updates the last error and the share of successes. The two rings have one bit for each of the last 100 attempts. A
// refusal for overload, such as HTTP 429, is neither a success nor a failure: it lowers the share, but is no news.
Gate::Attempts Gate::Shared::count_attempts(std::span<const Outcome> outcomes, Timestamp store_time) {
  auto& recent = recent_failures;
  const bool had_no_failures = recent.none();
  bool has_failed = false;
  for (const Outcome& outcome : outcomes) {
    if (is_tried(outcome) && outcome.kind != Kind::delivered) {
      reported_state.last_error = outcome.reason;
      reported_state.last_error_time = store_time;
    }
    if (!is_failed_attempt(outcome) && outcome.kind != Kind::delivered && !outcome.overloaded) continue;
    const auto place = static_cast<std::size_t>(attempt_count++ % recent.size());
    recent[place] = is_failed_attempt(outcome);
    recent_successes[place] = outcome.kind == Kind::delivered;
    has_failed = has_failed || is_failed_attempt(outcome);
  }
  if (const auto attempts = static_cast<std::size_t>(std::min<std::uint64_t>(attempt_count, recent.size())))
    reported_state.success_percent = static_cast<unsigned>(100 * recent_successes.count() / attempts);
  if (std::exchange(is_reported_failing, whole().is_failing()) != whole().is_failing())
    return whole().is_failing() ? Attempts::failing : Attempts::recovered;
  return has_failed && had_no_failures ? Attempts::first_failure : Attempts::as_before;
}

// The tally tells OutageWatch whether the destination as a whole works. An error response is no proof of that, since a
// proxy without a receiver behind it answers 500 or 503 to everything. An answer by one endpoint itself does count as a
// success, even a refusal, because pausing the destination would also hold up its other endpoints.
void Gate::Shared::add_to_tally(std::span<const Outcome> outcomes, Timestamp time) {
  Tally& tally = batch_tally;
  bool has_failed_as_whole = false;
  for (const Outcome& outcome : outcomes) {
    if (!is_tried(outcome)) continue;
    if (outcome.kind == Kind::delivered || (outcome.endpoint.any() && !outcome.maybe_all)) {
      tally = {tally.successes + 1, tally.failures, false};
      return last_unsuccessful_try.reset();
    }
    has_failed_as_whole = has_failed_as_whole || !outcome.endpoint.any();
  }
  if (std::none_of(outcomes.begin(), outcomes.end(), is_tried)) return;
  last_unsuccessful_try = time;
  if (whole().down_since() || (has_failed_as_whole && whole().is_failing()))
    tally = {tally.successes, tally.failures + 1, true};
}

std::optional<Duration> Gate::pause_at_endpoint(const Event& event, Timestamp now) const {
  const std::lock_guard lock(shared_->mutex);
  const FlowControl* const own = shared_->flow.find(event);
  const FlowControl& flow = own != nullptr ? *own : shared_->whole();
  if (flow.condition() == DestinationCondition::up) return std::nullopt;
  return flow.next_pause_length(now + clock_offset_, shared_->settings(clock_offset_));
}

// Commands and views

void Gate::take_only(std::set<std::string> event_types, std::function<void(const PausedEndpoint&)> on_other) {
  const std::lock_guard lock(shared_->mutex);
  shared_->type_filter = std::make_shared<TypeFilter>(std::move(event_types), std::move(on_other));
}

void Gate::try_now(Timestamp now) {
  const std::lock_guard lock(shared_->mutex);
  shared_->flow.try_now(to_flow_time(now));
  rest_end_ = {};
  shared_->last_unsuccessful_try.reset();
  if (shared_->single_event_passes_left == 0) shared_->exclusive_pass_until = {};
}

void Gate::add_hanging_delivery(const std::shared_ptr<const PausedEndpoint>& delivery) {
  const std::lock_guard lock(shared_->mutex);
  std::erase_if(hanging_deliveries_, [](const auto& one) { return one.expired(); });
  hanging_deliveries_.emplace_back(delivery);
}

std::vector<PausedEndpoint> Gate::hanging_deliveries() const {
  const std::lock_guard lock(shared_->mutex);
  std::vector<PausedEndpoint> all;
  for (const auto& one : hanging_deliveries_)
    if (const auto delivery = one.lock()) all.push_back(*delivery);
  return all;
}

bool Gate::is_down() const {
  const std::lock_guard lock(shared_->mutex);
  return shared_->whole().down_since() || probe_interval() > Duration{0};
}

Gate::Tally Gate::tally() const {
  const std::lock_guard lock(shared_->mutex);
  return shared_->batch_tally;
}

DestinationState Gate::state() const {
  std::vector<PausedEndpoint> hanging = hanging_deliveries();
  const std::lock_guard lock(shared_->mutex);
  DestinationState state = shared_->reported_state;
  shared_->flow.describe(state, shared_->settings(clock_offset_));
  if (shared_->type_filter) shared_->type_filter->describe(state);
  state.endpoints_paused += hanging.size();
  std::move(hanging.begin(), hanging.end(), std::back_inserter(state.endpoints));
  if (const std::optional<Timestamp> held = probe_interval_end(shared_->last_sequenced_time.time))
    state.next_try = std::max(state.next_try, std::optional(*held - clock_offset_));
  return state;
}

// ---------------------------------------------------------------------------------------------------------------------
// Through this part an OutageWatch exchanges runs of failures with the store. A "run" is the series of
// failures since the last delivery to a destination or to one of its endpoints. The flow control's time is ahead of the
// store's by `clock_offset_`, so a run is shifted by that whenever it passes between the two.

void Gate::Shared::end_failure_run(const FailureUnit& unit, std::optional<Timestamp> emptied_at) {
  FlowControl* const own = flow.find_or_add(unit);
  if (own == nullptr) return;
  if (own->is_failing()) reported_state.has_ceased_failing = true;
  own->end_failure_run(emptied_at);
  is_reported_failing = is_reported_failing && whole().is_failing();
}

Gate::Runs Gate::lasting_runs(bool are_stored) const {
  const std::lock_guard lock(shared_->mutex);
  return lasting_runs_of(shared_->flow, are_stored, clock_offset_);
}

std::optional<Duration> Gate::shortest_pause_of_runs(Timestamp now) const {
  const std::lock_guard lock(shared_->mutex);
  std::optional<Duration> shortest;
  shared_->flow.for_each_flow_control([&](const FailureUnit&, const FlowControl& flow) {
    if (!flow.failure_run()) return;
    const Duration pause = flow.next_pause_length(now + clock_offset_, shared_->settings(clock_offset_));
    shortest = std::min(shortest.value_or(pause), pause);
  });
  return shortest;
}

// A stored run is over once any relay has delivered since it began. A relay adds its own run only once, so another
// relay can end the run by removing it.
Gate::Runs Gate::runs_to_store(Runs stored, Timestamp now) {
  const std::lock_guard lock(shared_->mutex);
  std::erase_if(stored, [&](EndpointFailureRun& one) {
    // A run that lies in the future was recorded before the clock was set back.
    if (is_ahead(one.run.joined, now)) one.run = shifted_in_time(one.run, now - one.run.joined);
    const FlowControl* const own = shared_->flow.find_or_add(one.unit);
    if (own == nullptr || own->is_failure_run_over(shifted_in_time(one.run, clock_offset_))) return true;
    if (own->failure_run()) one.run.merge(shifted_in_time(*own->failure_run(), -clock_offset_));
    return false;
  });
  for (EndpointFailureRun& one : lasting_runs_of(shared_->flow, false, clock_offset_))
    if (stored.size() < kMaxStoredFailureRuns && !has_run_of(stored, one.unit)) stored.push_back(std::move(one));
  return stored;
}

bool Gate::adopt_runs(const Runs& stored) {
  const std::lock_guard lock(shared_->mutex);
  bool has_changed = false;
  for (const EndpointFailureRun& own : lasting_runs_of(shared_->flow, true, clock_offset_)) {
    if (has_run_of(stored, own.unit)) continue;
    shared_->end_failure_run(own.unit, std::nullopt);
    has_changed = true;
  }
  for (const EndpointFailureRun& one : stored) {
    const FailureRun run = shifted_in_time(one.run, clock_offset_);
    FlowControl* const own = shared_->flow.find_or_add(one.unit);
    if (own == nullptr || own->is_failure_run_over(run)) continue;
    has_changed = has_changed || own->failure_run() != run;
    own->merge_stored_failure_run(run);
  }
  return has_changed;
}

bool Gate::end_idle_runs(Timestamp now, const std::function<bool(const FailureUnit&, bool)>& has_failed_events) {
  constexpr std::size_t kMostAsked = 20;
  std::vector<std::pair<FailureUnit, bool>> idle;
  std::unique_lock lock(shared_->mutex);
  const Timestamp asked_at = to_flow_time(now);
  shared_->flow.for_each_flow_control([&](const FailureUnit& unit, const FlowControl& flow) {
    if (flow.is_probe_overdue(asked_at) && idle.size() < kMostAsked) idle.emplace_back(unit, flow.is_failing());
  });
  lock.unlock();  // The function asks the store.
  bool has_ended = false;
  for (const auto& [unit, is_failing] : idle) {
    if (has_failed_events(unit, is_failing)) continue;
    const std::lock_guard again(shared_->mutex);
    shared_->end_failure_run(unit, asked_at);
    has_ended = true;
  }
  return has_ended;
}

// ---------------------------------------------------------------------------------------------------------------------
// This part makes a destination with the setting `every` rest between its rounds, so that events gather in
// the store and share their requests. During a rest nothing is claimed, so no event is leased and a stop loses nothing.
//
// A rest begins with the claim of a round's last events, and not with a later claim that finds nothing: while new
// events come faster than requests end, there would be no such claim.

// A claim that is not full proves little if something has kept due events from it. That may be an earlier event of
// their aggregate under another pass, a limit on retries or on an endpoint, or the pause after a failure.
void Gate::rest_after(Pass& pass, std::span<const Event> events, Timestamp now) {
  if (rest_length_ == Duration{0}) return;
  const std::lock_guard lock(shared_->mutex);
  const Timestamp time = to_flow_time(now);
  if (!events.empty()) {
    has_sent_since_rest_ = true;
    rest_end_ = {};  // Another worker may have begun a rest while this claim was made.
  }
  const bool may_be_limited =
      !events.empty() && (pass.endpoints_ != nullptr || std::any_of(events.begin(), events.end(), is_retry));
  const bool is_alone = pass.was_alone_ && open_pass_count_ == (events.empty() ? 0 : 1);
  if (!pass.is_nothing_left_ || !is_alone || may_be_limited || !has_sent_since_rest_ ||
      shared_->whole().has_last_attempt_failed())
    return;
  rest_end_ = next_retry_due_ > time ? std::min(next_retry_due_, time + rest_length_) : time + rest_length_;
  has_sent_since_rest_ = false;
  pass.has_begun_rest_ = true;
}

bool Gate::is_resting(Timestamp now) {
  const std::lock_guard lock(shared_->mutex);
  return to_flow_time(now) < rest_end_;
}

void Gate::end_rest_by(Timestamp due) {
  if (rest_length_ == Duration{0}) return;
  const std::lock_guard lock(shared_->mutex);
  const Timestamp time = due + clock_offset_;
  rest_end_ = std::min(rest_end_, time);
  if (next_retry_due_ <= shared_->last_sequenced_time.time || time < next_retry_due_) next_retry_due_ = time;
}

}  // namespace waybill
