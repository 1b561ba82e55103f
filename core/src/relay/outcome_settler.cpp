// Decides what each delivery's outcome means for its event: success, a retry, a dead event, or a return to the store at
// no cost ("release"). The result is a settlement, the change to record in the store. Outcomes are also reported to the
// route's gate (its flow control and rate limit), to metrics and to the log.
//
// The outcomes come from a window, the buffer of claimed events, whose times are those of a monotonic stopwatch. `zero`
// is the store's time at which that stopwatch showed 0, so `zero + time` converts them.

#include "relay/outcome_settler.hpp"

#include <algorithm>
#include <utility>

#include "base/utf8.hpp"
#include "flow/failure.hpp"
#include "flow/gate_state.hpp"
#include "waybill/detail/uncounted.hpp"
#include "waybill/detail/write_once_table.hpp"

namespace waybill {
namespace {

/// The log repeats its warning of an outage at this interval, and not at each probe.
constexpr Duration kOutageWarningInterval = std::chrono::minutes{1};

bool any_glob_matches(const std::vector<std::string>& globs, std::string_view text) {
  return std::any_of(globs.begin(), globs.end(), [&](const std::string& glob) { return glob_match(glob, text); });
}

/// Returns nullptr for an event that was neither delivered nor refused, which is not counted.
const char* metric_name_of(Outcome::Kind kind) {
  switch (kind) {
    case Outcome::Kind::delivered:
      return "events_delivered_total";
    case Outcome::Kind::retry:
      return "events_failed_total";
    case Outcome::Kind::rejected:
      return "events_rejected_total";
    case Outcome::Kind::unavailable:
    case Outcome::Kind::not_attempted:
      break;
  }
  return nullptr;
}

/// Returns how long a released event must wait, or nullopt if it keeps its due time. It waits if the transport has
/// asked for that. It also waits if its endpoint is unavailable and the next claim would only take it again, which
/// happens in two cases: the flow control had no room to remember the endpoint, or the store has handed the event out
/// although the claim's `limits` allowed none for that endpoint.
std::optional<Duration> delay_of_released_event(const Gate& gate, const EndpointLimits* limits, const Event& event,
                                                const Outcome& outcome) {
  constexpr Duration kShortest = std::chrono::seconds{30};
  if (is_postponed(outcome)) return outcome.retry_after;
  if (outcome.kind == Outcome::Kind::unavailable && outcome.endpoint.any() &&
      LockedGate(gate).flow().find(event) == nullptr)
    return std::clamp<Duration>(outcome.retry_after.value_or(kShortest), kShortest, std::chrono::hours{24});
  if (limits == nullptr) return std::nullopt;
  const auto found = limits->most.find(Endpoint::of(limits->fields, event));
  return found != limits->most.end() && found->second == 0 ? std::optional{kShortest} : std::nullopt;
}

/// Returns a failure that costs no attempt, and still lacks its due time. An event whose limit is used up, as 0 is from
/// the start, keeps the one attempt that every event has.
Settlement uncharged_failure(const Event& event, const Outcome& outcome, const std::string& route, Duration took) {
  Settlement settlement{token_of(event), Command::fail, {}, outcome.reason, false, route, took};
  if (outcome.of_handler && event.retry_count == 0) settlement.reason += detail::kUncounted;
  settlement.charge = {0, std::max(event.max_retry_count, std::min(event.retry_count, INT32_MAX - 1) + 1)};
  return settlement;
}

Duration delivery_duration(const EndedEvents::Times& times) {
  return std::max(Duration{0}, times.ended_at - times.started_at);
}

/// Calls the observer once for each group of adjacent events whose deliveries took about equally long.
void notify_observer(const EndedEvents& ended, Timestamp zero, const PendingSettlements& done) {
  constexpr Duration kAlike = std::chrono::milliseconds{20};
  for (std::size_t first = 0, end = 0; first < ended.events.size(); first = end) {
    const Duration took = delivery_duration(ended.times[first]);
    while (end < ended.events.size() &&
           std::chrono::abs(delivery_duration(ended.times[end]) - took) <= kAlike + took / 10)
      ++end;
    done.observer(std::span(ended.events).subspan(first, end - first),
                  std::span(ended.outcomes).subspan(first, end - first), zero + ended.times[first].ended_at, took);
  }
}

}  // namespace

void PendingSettlements::add(Settlement settlement, std::size_t route, const std::string& event_type) {
  settlements.push_back(std::move(settlement));
  event_infos.push_back({route, event_type});
}

// The due time stays, so that a scheduled or retried event keeps its place in the order.
void PendingSettlements::release(const Event& event) {
  add(Settlement{token_of(event), Command::release, event.next_retry_time, {}, false}, SIZE_MAX, event.event_type);
  ++counts.released;
}

bool is_critical(const RelayOptions& options, std::string_view event_type) {
  return any_glob_matches(options.critical, event_type);
}

bool cancels_dead_event(const RelayOptions& options, const Route* route, std::string_view event_type) {
  return ((route != nullptr && route->cancel_dead) || any_glob_matches(options.cancel_dead, event_type)) &&
         !is_critical(options, event_type);
}

void OutcomeSettler::settle_outcomes(EndedEvents& ended, Timestamp zero, PendingSettlements& done) {
  const auto by_end = [](const auto& a, const auto& b) { return a.ended_at < b.ended_at; };
  const Timestamp now = zero + std::max_element(ended.times.begin(), ended.times.end(), by_end)->ended_at;
  log_report(report_to_gate(ended, now), now);
  report_metrics(ended, zero);
  if (done.observer) notify_observer(ended, zero, done);
  const std::size_t first = done.settlements.size();
  const EndpointLimits* const limits = ended.claim_settings.pass->endpoints().get();
  for (std::size_t at = 0; at < ended.events.size(); ++at)
    add_settlement({zero + ended.times[at].ended_at, delivery_duration(ended.times[at]), limits,
                    ended.claim_settings.was_failing_at_claim},
                   ended.events[at], ended.outcomes[at], done);
  for (const std::size_t at : ended.superseded_indexes) done.event_infos[first + at].is_superseded = true;
}

// A 502 or a timeout can mean that the receiver is down, or that this one event upsets it. If the endpoint is not down
// by now, the outcome becomes `retry`, and so may cost an attempt. A probe of a destination that was down at the claim
// is spared, unless the event has failed before while others were delivered.
Gate::Report OutcomeSettler::report_to_gate(EndedEvents& ended, Timestamp now) const {
  LockedGate gate(*route_.gate);
  for (std::size_t at = 0; at < ended.events.size(); ++at) {
    Outcome& outcome = ended.outcomes[at];
    if (!costs_attempt_unless_down(outcome)) continue;
    const FlowControl& flow = gate.flow().flow_control_for(ended.events[at], outcome);
    if (flow.down_since() || (ended.claim_settings.is_probe && flow.repeated_refusals_of(ended.events[at]) == 0))
      continue;
    outcome.kind = Outcome::Kind::retry;
    outcome.maybe_all = false;
  }
  return gate.account_outcomes(*ended.claim_settings.pass, ended.outcomes,
                               gate.next_sequenced_time(now + gate.settings().clock_offset).time);
}

// Adjacent events with the same type and outcome are counted in one call.
void OutcomeSettler::report_metrics(const EndedEvents& ended, Timestamp zero) const {
  const std::vector<Event>& events = ended.events;
  ITelemetry& telemetry = dependencies_.telemetry;
  std::vector<Duration> lengths;
  for (const EndedEvents::Times& times : ended.times)
    if (times.has_begun && !times.is_batched_with_previous) lengths.push_back(delivery_duration(times));
  if (!lengths.empty()) telemetry.observe("delivery_seconds", {route_.name}, lengths);
  std::vector<Duration> ages;
  for (std::size_t first = 0, at = 0; first < events.size(); first = at) {
    const Outcome::Kind kind = ended.outcomes[first].kind;
    const std::string& type = events[first].event_type;
    for (; at < events.size() && ended.outcomes[at].kind == kind && events[at].event_type == type; ++at)
      if (kind == Outcome::Kind::delivered) ages.push_back(zero + ended.times[at].ended_at - events[at].create_time);
    if (const char* counter = metric_name_of(kind)) telemetry.count(counter, {route_.name, type}, at - first);
  }
  if (!ages.empty()) telemetry.observe("event_age_at_delivery_seconds", {route_.name}, ages);
}

void OutcomeSettler::log_report(const Gate::Report& report, Timestamp now) {
  const Gate::News news = report.destination;
  if (report.attempts == Gate::Attempts::recovered)
    log(LogLevel::info, route_.name + " takes events again");
  else if (report.attempts != Gate::Attempts::as_before)
    log(LogLevel::warning,
        route_.name + (report.attempts == Gate::Attempts::failing ? " is failing: " : " did not take an event: ") +
            route_.gate->state().last_error);
  if (report.attempts != Gate::Attempts::failing)
    for (const PausedEndpoint& one : report.endpoints.failing)
      log(LogLevel::warning, route_.name + " is failing for " + one.name + ": " + one.error);
  if (report.attempts != Gate::Attempts::recovered)
    for (const std::string& name : report.endpoints.recovered)
      log(LogLevel::info, route_.name + " takes events again for " + name);
  // Any answer ends the condition `down`, but only a delivery ends the pause of an outage, which is then logged.
  if (news == Gate::News::back && route_.gate->probe_interval() == Duration{0})
    log(LogLevel::info, route_.name + " is available again");
  for (const std::string& name : report.endpoints.back)
    log(LogLevel::info, route_.name + " is available again for " + name);
  for (const PausedEndpoint& one : report.endpoints.paused)
    log(LogLevel::warning, route_.name + " is unavailable for " + one.name + ": " + one.error + "; next try at " +
                               format_time(one.next_try));
  if (news == Gate::News::down || !report.endpoints.paused.empty())
    dependencies_.telemetry.count("destination_unavailable_total", {route_.name}, 1);
  if (news != Gate::News::down) return;
  const DestinationState state = route_.gate->state();
  if (outage_warned_at_ >= state.down_since &&
      std::chrono::abs(now - outage_warned_at_.value_or(now)) < kOutageWarningInterval)
    return;
  outage_warned_at_ = now;
  log(LogLevel::warning, route_.name + " is unavailable: " + state.last_error +
                             (state.next_try ? "; next try at " + format_time(*state.next_try) : std::string{}));
}

void OutcomeSettler::add_settlement(const AttemptContext& attempted, const Event& event, const Outcome& outcome,
                                    PendingSettlements& done) {
  Settlement settlement{token_of(event), Command::succeed, std::nullopt, outcome.reason,
                        cancels_dead_event(dependencies_.options, &route_, event.event_type)};
  switch (outcome.kind) {
    case Outcome::Kind::delivered:
      ++done.counts.delivered;
      consecutive_dead_.delivered(event);
      break;
    case Outcome::Kind::retry: {
      ++done.counts.retried;
      const std::int32_t attempts = attempts_to_charge(attempted, event, outcome);
      if (attempts == 0) return settle_without_attempt(attempted, event, outcome, done);
      settlement.command = Command::fail;
      // The dispatcher may have set the event's limit of attempts to that of the retry policy, but only in memory.
      // The charge stores that limit along with the cost of this failure.
      if (event.max_retry_count == route_.retry.attempt_limit()) settlement.charge = {attempts, event.max_retry_count};
      // A failure without a next time makes the event dead. More than one attempt means all that it had left.
      if (attempts == 1 && !makes_event_dead(event, outcome))
        settlement.next_retry_time = route_.retry.next_time(
            attempted.now, event.retry_count + 1, dependencies_.random(), outcome.retry_after, event.max_retry_count);
      break;
    }
    case Outcome::Kind::rejected:
      settlement.command = Command::reject;
      ++done.counts.rejected;
      break;
    case Outcome::Kind::unavailable:
    case Outcome::Kind::not_attempted:
      return settle_unsent_or_refused(attempted, event, outcome, done);
  }
  const bool dies = is_failure(settlement.command) && !settlement.next_retry_time;
  if (dies)
    if (const std::string run = consecutive_dead_.died(event, outcome); !run.empty())
      log(LogLevel::warning, route_.name + ": " + run + (route_.advice.empty() ? "" : "; " + route_.advice));
  if (is_failure(settlement.command)) {
    settlement.route = route_.name;
    settlement.took = attempted.duration;
  }
  done.add(std::move(settlement), route_index_, event.event_type);
  if (dies) done.event_infos.back().event_no = event.event_no;
}

// Returns how many attempts the outcome `retry` costs: none, one, or all that are left.
std::int32_t OutcomeSettler::attempts_to_charge(const AttemptContext& attempted, const Event& event,
                                                const Outcome& outcome) const {
  const LockedGate gate(*route_.gate, &route_.retry);
  const FlowControl& flow = gate.flow().flow_control_for(event, outcome);
  const bool is_failing = flow.is_failing() || gate.whole_destination().is_failing();
  return flow.attempts_to_charge(event, outcome, attempted.was_failing_at_claim && is_failing, gate.settings());
}

// Settles the outcomes `unavailable` and `not_attempted`, neither of which costs an attempt. An "ambiguous" failure,
// such as a 429, may be the fault of this one event, so it gets a delay from the flow control. Any other event is
// released.
void OutcomeSettler::settle_unsent_or_refused(const AttemptContext& attempted, const Event& event,
                                              const Outcome& outcome, PendingSettlements& done) {
  if (is_ambiguous_failure(outcome)) {
    ++done.counts.released;
    return settle_without_attempt(attempted, event, outcome, done);
  }
  const std::optional<Duration> pause =
      delay_of_released_event(*route_.gate, attempted.endpoint_limits, event, outcome);
  done.release(event);
  if (!pause) return;
  // A claim beside very many scheduled events looks only so far ahead for pending events that hold their aggregates. It
  // finds a failed one however late that is due.
  if (*pause > kHoldHorizon / 2) {
    done.settlements.back() = uncharged_failure(event, outcome, route_.name, attempted.duration);
    done.event_infos.back().route_index = route_index_;
  }
  done.settlements.back().next_retry_time = attempted.now + *pause;
}

// The event gets a new due time, which puts it behind the other events, so that the next probe is a different one. It
// is recorded as failed at a cost of 0 attempts. Claims then treat it as a retry, which the gate can hold back during
// an outage and release after the first delivery, without another write to its row.
void OutcomeSettler::settle_without_attempt(const AttemptContext& attempted, const Event& event, const Outcome& outcome,
                                            PendingSettlements& done) {
  Settlement settlement = uncharged_failure(event, outcome, route_.name, attempted.duration);
  unsigned repeats = 0;
  {
    const LockedGate gate(*route_.gate, &route_.retry);
    const FlowControl& flow = gate.flow().flow_control_for(event, outcome);
    settlement.next_retry_time = attempted.now + flow.uncharged_retry_delay(event, outcome, gate.settings());
    repeats = outcome.never_counts ? flow.repeated_refusals_of(event) : 0;
  }
  // `repeats` counts how often the event was refused again while others were delivered. The warning is given at one
  // value of that count only, so that it is not repeated for the same event.
  if (repeats == (outcome.overloaded ? 2 : 1))
    log(LogLevel::warning, route_.name + " takes other events, but not " + utf8::for_message(event.event_no) + ": " +
                               outcome.reason + "; next try at " +
                               format_time(settlement.next_retry_time.value_or(attempted.now)));
  done.add(std::move(settlement), route_index_, event.event_type);
}

void OutcomeSettler::log(LogLevel level, const std::string& line) const {
  if (dependencies_.log) dependencies_.log(level, line);
}

}  // namespace waybill
