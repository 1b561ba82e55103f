// The second half of a Lane: it turns each delivery's outcome into a settlement, which is the change to record in the
// store, and reports the outcomes to the gate, the metrics and the log.
//
//  - `delivered`: the event has succeeded.
//  - `rejected`: the event is dead at once.
//  - `retry`, and `unavailable` if the event may be at fault: Gate::cost_of() says whether that costs an attempt. The
//    event is due again after a delay, or is dead if that was its last attempt.
//  - any other `unavailable`, such as a refused connection, and `not_attempted`: the event is released, which gives it
//    back to the store at no cost.
//
// The outcomes come from the window, whose times are those of a monotonic stopwatch. `zero` is the store's time at
// which that stopwatch showed 0, so `zero + time` converts them.

#include <algorithm>
#include <utility>

#include "base/utf8.hpp"
#include "engine/flow/failure.hpp"
#include "engine/relay/lane.hpp"
#include "core/internal/uncounted.hpp"
#include "core/internal/wording.hpp"
#include "core/internal/write_once_table.hpp"

namespace waybill {
namespace {

/// The log repeats its warning of an outage at this interval, and not at each probe.
constexpr Duration kOutageWarningInterval = std::chrono::minutes{1};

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

const char* outcome_text_for_log(Outcome::Kind kind) {
  switch (kind) {
    case Outcome::Kind::delivered:
      return "delivered";
    case Outcome::Kind::retry:
      return "failed";
    case Outcome::Kind::rejected:
      return "rejected";
    case Outcome::Kind::unavailable:
      return "destination unavailable";
    case Outcome::Kind::not_attempted:
      break;
  }
  return "not attempted";
}

std::string debug_line(const Event& event, const Outcome& outcome) {
  // The size of a shared payload is not known here.
  const std::string size = event.event_payload.empty() ? "" : ", " + counted(event.event_payload.size(), "byte");
  return shown_number(event.event_no) + " (" + event.event_type + size + ", attempt " +
         std::to_string(std::int64_t{event.retry_count} + 1) + "): " + outcome_text_for_log(outcome.kind) +
         (outcome.reason.empty() || outcome.kind == Outcome::Kind::delivered ? "" : ": " + outcome.reason);
}

/// Returns how long a released event must wait, or nullopt if it keeps its due time. It waits if the transport has
/// asked for that, or if the store has handed it out although the claim's `limits` allowed none for its endpoint. The
/// next claim would only take it again.
std::optional<Duration> delay_of_released_event(const EndpointLimits* limits, const Event& event,
                                                const Outcome& outcome) {
  constexpr Duration kAtPausedEndpoint = std::chrono::seconds{30};
  if (is_postponed(outcome)) return outcome.retry_after;
  if (limits == nullptr) return std::nullopt;
  const auto found = limits->most.find(Endpoint::of(limits->fields, event));
  return found != limits->most.end() && found->second == 0 ? std::optional{kAtPausedEndpoint} : std::nullopt;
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

void Lane::take_settlements(Timestamp now, PendingSettlements& done) {
  const std::size_t count = window_.load().ready_to_record;
  if (count == 0) return;
  const Timestamp zero = now - window_.stopwatch_time();
  done.settlements.reserve(done.settlements.size() + count);
  done.event_infos.reserve(done.event_infos.size() + count);
  for (EndedEvents& ended : window_.take_ended()) settle(ended, zero, done);
}

void Lane::settle(EndedEvents& ended, Timestamp zero, PendingSettlements& done) {
  const std::size_t first = done.settlements.size();
  for (std::size_t at = 0; at < ended.events.size(); ++at) {
    const Event& event = ended.events[at];
    Outcome& outcome = ended.outcomes[at];
    if (options_.debug) options_.debug(route_.name + " " + debug_line(event, outcome));
    context_.waste_limit += is_untried(outcome) ? -1 : 0.5;
    if (is_untried(outcome) && owed_to_oldest_ > 0) --owed_to_oldest_;
    FailureCost cost{outcome.kind};
    if (outcome.kind == Outcome::Kind::retry || outcome.kind == Outcome::Kind::unavailable)
      cost = route_.gate->cost_of(event, outcome, ended.claim_settings.condition, route_.retry);
    // Metrics and histories show what the outcome counts as.
    if (std::exchange(outcome.kind, cost.counts_as) != cost.counts_as) outcome.maybe_all = false;
    add_settlement(ended, at, cost, zero, done);
    if (const std::optional<Timestamp> due = done.settlements.back().next_retry_time) route_.gate->end_rest_by(*due);
    if (done.on_settlement) done.on_settlement(event, done.settlements.back(), zero + ended.times[at].ended_at);
  }
  for (const std::size_t at : ended.superseded_indexes) done.event_infos[first + at].is_superseded = true;
  const auto by_end = [](const auto& a, const auto& b) { return a.ended_at < b.ended_at; };
  const Timestamp now = zero + std::max_element(ended.times.begin(), ended.times.end(), by_end)->ended_at;
  log_report(route_.gate->report(*ended.claim_settings.pass, ended.outcomes, now), now);
  report_metrics(ended, zero);
  if (done.observer) notify_observer(ended, zero, done);
}

void Lane::add_settlement(const EndedEvents& ended, std::size_t at, const FailureCost& cost, Timestamp zero,
                          PendingSettlements& done) {
  const Event& event = ended.events[at];
  const Outcome& outcome = ended.outcomes[at];
  const Timestamp now = zero + ended.times[at].ended_at;
  const Duration took = delivery_duration(ended.times[at]);
  if (outcome.kind == Outcome::Kind::delivered) {
    ++done.counts.delivered;
    return done.add({token_of(event), Command::succeed, std::nullopt, outcome.reason}, &route_, event.event_type);
  }
  if (outcome.kind == Outcome::Kind::rejected || cost.attempts > 0) {
    const bool is_rejected = outcome.kind == Outcome::Kind::rejected;
    ++(is_rejected ? done.counts.rejected : done.counts.retried);
    Settlement settlement{token_of(event),
                          is_rejected ? Command::reject : Command::fail,
                          std::nullopt,
                          outcome.reason,
                          cancels_dead_event(options_, &route_, event.event_type),
                          route_.name,
                          took};
    // The event's limit of attempts may be that of the retry policy, but only in memory. The charge stores that limit
    // along with the cost of this failure.
    if (!is_rejected && event.max_retry_count == route_.retry.attempt_limit())
      settlement.charge = {cost.attempts, event.max_retry_count};
    // A failure without a next time makes the event dead.
    const bool dies = makes_event_dead(event, outcome);
    if (!dies)
      settlement.next_retry_time = route_.retry.next_time(now, event.retry_count + 1, context_.random(),
                                                          outcome.retry_after, event.max_retry_count);
    done.add(std::move(settlement), &route_, event.event_type);
    if (dies) done.event_infos.back().event_no = event.event_no;
    return;
  }
  const std::optional<Duration> delay =
      cost.delay ? cost.delay : delay_of_released_event(ended.claim_settings.pass->endpoints().get(), event, outcome);
  // An event that may be at fault is recorded as failed, at a cost of 0 attempts. Claims then treat it as a retry,
  // which the gate can hold back during an outage and release after the first delivery, without another write to its
  // row. So is an event that must wait long: a claim beside very many scheduled events looks only so far ahead for
  // pending events that hold their aggregates, but finds a failed one however late that is due.
  if (outcome.kind == Outcome::Kind::retry || is_ambiguous_failure(outcome) || delay > kHoldHorizon / 2) {
    ++(outcome.kind == Outcome::Kind::retry ? done.counts.retried : done.counts.released);
    done.add(uncharged_failure(event, outcome, route_.name, took), &route_, event.event_type);
  } else {
    done.release(event);
  }
  if (!delay) return;
  done.settlements.back().next_retry_time = now + *delay;
  // The warning is given at one value of the count only, so that it is not repeated for the same event.
  if (cost.repeated_refusals == (outcome.overloaded ? 2 : 1))
    log(LogLevel::warning, route_.name + " takes other events, but not " + utf8::for_message(event.event_no) + ": " +
                               outcome.reason + "; next try at " + format_time(now + *delay));
}

// Adjacent events with the same type and outcome are counted in one call.
void Lane::report_metrics(const EndedEvents& ended, Timestamp zero) const {
  const std::vector<Event>& events = ended.events;
  ITelemetry& telemetry = context_.telemetry;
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

void Lane::log_report(const Gate::Report& report, Timestamp now) {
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
    context_.telemetry.count("destination_unavailable_total", {route_.name}, 1);
  if (news != Gate::News::down) return;
  const DestinationState state = route_.gate->state();
  if (outage_warned_at_ >= state.down_since &&
      std::chrono::abs(now - outage_warned_at_.value_or(now)) < kOutageWarningInterval)
    return;
  outage_warned_at_ = now;
  log(LogLevel::warning, route_.name + " is unavailable: " + state.last_error +
                             (state.next_try ? "; next try at " + format_time(*state.next_try) : std::string{}));
}

}  // namespace waybill
