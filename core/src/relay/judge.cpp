#include "relay/judge.hpp"

#include <algorithm>
#include <utility>

#include "relay/failure.hpp"
#include "utf8.hpp"
#include "waybill/detail/uncounted.hpp"

namespace waybill {
namespace {

constexpr Duration kLongestStepBack = std::chrono::seconds{30};

bool any_glob_matches(const std::vector<std::string>& globs, std::string_view text) {
  return std::any_of(globs.begin(), globs.end(), [&](const std::string& glob) { return glob_match(glob, text); });
}

/// Returns nullptr for an event that was neither delivered nor refused, which is not counted.
const char* counter_of(Outcome::Kind kind) {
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

/// Returns how long the store must delay a released event: as the transport says, or because its endpoint is paused and
/// claims would not skip it, since there was no room to remember the endpoint or the store ignores EndpointLimits.
std::optional<Duration> pause_in_store(const Gate& gate, const EndpointLimits* limits, const Event& event,
                                       const Outcome& outcome) {
  constexpr Duration kShortest = std::chrono::seconds{30};
  if (is_postponed(outcome)) return outcome.retry_after;
  if (outcome.kind == Outcome::Kind::unavailable && outcome.endpoint.any() && !gate.remembers(event))
    return std::clamp<Duration>(outcome.retry_after.value_or(kShortest), kShortest, std::chrono::hours{24});
  if (limits == nullptr) return std::nullopt;
  const auto found = limits->most.find(Endpoint::of(limits->fields, event));
  return found != limits->most.end() && found->second == 0 ? std::optional{kShortest} : std::nullopt;
}

Duration length_of(const EndedEvents::Times& times) { return std::max(Duration{0}, times.ended - times.begun); }

/// Returns from when to when the events were under way, all together.
EndedEvents::Times span_of(std::span<const EndedEvents::Times> all) {
  EndedEvents::Times span = all.back();
  for (const EndedEvents::Times& one : all)
    if (one.has_begun)
      span = span.has_begun ? EndedEvents::Times{std::min(span.begun, one.begun), std::max(span.ended, one.ended), true}
                            : one;
  return span;
}

void tell_observer(const EndedEvents& ended, Timestamp zero, const Outcomes& done) {
  constexpr Duration kAlike = std::chrono::milliseconds{20};
  for (std::size_t first = 0, end = 0; first < ended.events.size(); first = end) {
    const Duration took = length_of(ended.times[first]);
    while (end < ended.events.size() && std::chrono::abs(length_of(ended.times[end]) - took) <= kAlike + took / 10)
      ++end;
    done.observer(std::span(ended.events).subspan(first, end - first),
                  std::span(ended.outcomes).subspan(first, end - first), zero + ended.times[first].ended, took);
  }
}

}  // namespace

void Outcomes::add(Settlement settlement, std::size_t route, const std::string& event_type) {
  settlements.push_back(std::move(settlement));
  origins.push_back({route, event_type});
}

// The due time stays, so that a scheduled or retried event keeps its place in the order.
void Outcomes::release(const Event& event) {
  add(Settlement{token_of(event), Command::release, event.next_retry_time, {}, false}, SIZE_MAX, event.event_type);
  ++counts.released;
}

bool cancels_dead(const RelayOptions& options, const Route* route, std::string_view event_type) {
  return ((route != nullptr && route->cancel_dead) || any_glob_matches(options.cancel_dead, event_type)) &&
         !any_glob_matches(options.critical, event_type);
}

Duration Judge::judge(EndedEvents& ended, Timestamp zero, bool is_batch, Outcomes& done) {
  const std::vector<Event>& events = ended.events;
  const EndedEvents::Times all = span_of(ended.times);
  if (is_batch) std::fill(ended.times.begin(), ended.times.end(), all);
  Duration longest{0};
  for (const EndedEvents::Times& times : ended.times) longest = std::max(longest, length_of(times));
  const Timestamp now = zero + all.ended;
  const auto stepping_back = route_.gate->doubts().judge(events, ended.outcomes, longest);
  Gate::Pass& pass = *ended.terms.pass;
  const std::vector<FailureWeight> weights = weigh(ended);
  log_report(route_.gate->report(pass, events, ended.outcomes, weights, now));
  measure(ended, zero, is_batch);
  if (done.observer) tell_observer(ended, zero, done);
  const std::size_t first = done.settlements.size();
  for (std::size_t at = 0; at < events.size(); ++at)
    keep({zero + ended.times[at].ended, length_of(ended.times[at]), pass.endpoints().get(), ended.terms.may_wait},
         events[at], ended.outcomes[at], done);
  for (const auto& [event, wait] : stepping_back) {
    if (done.settlements[first + event].command != Command::release) continue;  // It waits behind the other probes.
    // The event is due again when the next probe has had the time to find another.
    const Timestamp probe = route_.gate->next_time_for(events[event], now);
    std::optional<Timestamp>& due = done.settlements[first + event].next_retry_time;
    due = wait ? now + *wait : std::max(due.value_or(now), probe + std::min(probe - now, kLongestStepBack));
    if (wait)
      log(LogLevel::warning, route_.name + " takes other events, but not " + utf8::for_message(events[event].event_no) +
                                 ": " + ended.outcomes[event].reason + "; next try at " + format_time(*due));
  }
  return longest;
}

// A doubt about an event that is known to be bad goes against the event.
std::vector<FailureWeight> Judge::weigh(EndedEvents& ended) const {
  std::vector weights(ended.events.size(), FailureWeight::full);
  for (std::size_t at = 0; probing_.while_suspect && at < weights.size(); ++at) {
    const Event& event = ended.events[at];
    Outcome& outcome = ended.outcomes[at];
    if (outcome.kind != Outcome::Kind::retry && outcome.kind != Outcome::Kind::unavailable) continue;
    const Breaker breaker = route_.gate->breaker_for(event, outcome);
    if (outcome.in_doubt && !outcome.never_counts && !outcome.retry_after && charges_.is_proven_bad(event) &&
        breaker.condition() == DestinationCondition::up) {
      outcome.kind = Outcome::Kind::retry;
      outcome.maybe_all = false;
    }
    weights[at] = charges_.weight(event, outcome, breaker);
  }
  return weights;
}

// Adjacent events with the same type and outcome are counted in one call.
void Judge::measure(const EndedEvents& ended, Timestamp zero, bool is_batch) const {
  const std::vector<Event>& events = ended.events;
  ITelemetry& telemetry = setting_.telemetry;
  std::vector<Duration> lengths;
  for (const EndedEvents::Times& times : std::span(ended.times).first(is_batch ? 1 : events.size()))
    if (times.has_begun) lengths.push_back(length_of(times));
  if (!lengths.empty()) telemetry.observe("delivery_seconds", {route_.name}, lengths);
  std::vector<Duration> ages;
  for (std::size_t first = 0, at = 0; first < events.size(); first = at) {
    const Outcome::Kind kind = ended.outcomes[first].kind;
    const std::string& type = events[first].event_type;
    for (; at < events.size() && ended.outcomes[at].kind == kind && events[at].event_type == type; ++at)
      if (kind == Outcome::Kind::delivered) ages.push_back(zero + ended.times[at].ended - events[at].create_time);
    if (const char* counter = counter_of(kind)) telemetry.count(counter, {route_.name, type}, at - first);
  }
  if (!ages.empty()) telemetry.observe("event_age_at_delivery_seconds", {route_.name}, ages);
}

void Judge::log_report(const Gate::Report& report) const {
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
  // Any answer closes the breaker, but only a delivery ends the pause of an outage, which is then logged.
  if (news == Gate::News::back && route_.gate->probe_interval() == Duration{0})
    log(LogLevel::info, route_.name + " is available again");
  for (const std::string& name : report.endpoints.back)
    log(LogLevel::info, route_.name + " is available again for " + name);
  for (const PausedEndpoint& one : report.endpoints.paused)
    log(LogLevel::warning, route_.name + " is unavailable for " + one.name + ": " + one.error + "; next try at " +
                               format_time(one.next_try));
  if (news == Gate::News::down || !report.endpoints.paused.empty())
    setting_.telemetry.count("destination_unavailable_total", {route_.name}, 1);
  if (news != Gate::News::down) return;
  const DestinationState state = route_.gate->state();
  log(LogLevel::warning, route_.name + " is unavailable: " + state.last_error +
                             (state.next_try ? "; next try at " + format_time(*state.next_try) : std::string{}));
}

void Judge::keep(const Attempted& attempted, const Event& event, const Outcome& outcome, Outcomes& done) {
  Settlement settlement{token_of(event), Command::succeed, std::nullopt, outcome.reason,
                        cancels_dead(setting_.options, &route_, event.event_type)};
  switch (outcome.kind) {
    case Outcome::Kind::delivered:
      ++done.counts.delivered;
      deaths_.delivered(event);
      break;
    case Outcome::Kind::retry: {
      ++done.counts.retried;
      const std::int32_t attempts = attempts_for(attempted, event, outcome);
      if (attempts == 0) return keep_uncharged(attempted, event, outcome, done);
      settlement.command = Command::fail;
      if (setting_.holds_retries && event.max_retry_count > 0 && event.max_retry_count == route_.retry.attempts())
        settlement.charge = {attempts, event.max_retry_count};
      if (attempts == 1 && !is_fatal(event, outcome))
        settlement.next_retry_time =
            route_.retry.next_time(attempted.now, event.retry_count + 1, setting_.random(), outcome.retry_after);
      break;
    }
    case Outcome::Kind::rejected:
      settlement.command = Command::reject;
      ++done.counts.rejected;
      break;
    case Outcome::Kind::unavailable:
    case Outcome::Kind::not_attempted:
      return give_back(attempted, event, outcome, done);
  }
  if (is_failure(settlement.command) && !settlement.next_retry_time)
    if (const std::string run = deaths_.died(event, outcome); !run.empty())
      log(LogLevel::warning, route_.name + ": " + run + (route_.advice.empty() ? "" : "; " + route_.advice));
  if (is_failure(settlement.command)) {
    settlement.route = route_.name;
    settlement.took = attempted.took;
  }
  done.add(std::move(settlement), place_, event.event_type);
}

std::int32_t Judge::attempts_for(const Attempted& attempted, const Event& event, const Outcome& outcome) const {
  if (!setting_.options.waits_while_failing) return 1;
  const Breaker breaker = route_.gate->breaker_for(event, outcome);
  const bool is_failing = breaker.condition() == DestinationCondition::failing || route_.gate->is_failing();
  return charges_.attempts(event, outcome, breaker, attempted.may_wait && is_failing);
}

void Judge::give_back(const Attempted& attempted, const Event& event, const Outcome& outcome, Outcomes& done) {
  if (outcome.kind == Outcome::Kind::unavailable && outcome.in_doubt && probing_.in_proportion &&
      route_.gate->breaker_for(event, outcome).is_in_doubt()) {
    ++done.counts.released;
    return keep_uncharged(attempted, event, outcome, done);
  }
  done.release(event);
  if (const auto pause = pause_in_store(*route_.gate, attempted.limits, event, outcome))
    done.settlements.back().next_retry_time = attempted.now + *pause;
}

// The event is soon due again, and the gate holds it until the next round of probes or the next delivery.
void Judge::keep_uncharged(const Attempted& attempted, const Event& event, const Outcome& outcome, Outcomes& done) {
  Settlement settlement{token_of(event), Command::fail, {}, outcome.reason, false, route_.name, attempted.took};
  if (outcome.of_handler && event.retry_count == 0) settlement.reason += detail::kUncounted;
  Duration delay = charges_.free_delay(event);
  if (setting_.holds_retries && event.retry_count < event.max_retry_count) {
    settlement.charge = {0, event.max_retry_count};
  } else {
    // As a failed event it would be charged, or be dead. So its due time must do the work of the gate.
    settlement.command = Command::release;
    delay = std::max(delay, route_.gate->breaker_for(event, outcome).proportional_pause(attempted.now));
  }
  // The wish of a destination that is down is the gate's to keep, and `waybill try` may overrule it there.
  const auto wish = outcome.kind == Outcome::Kind::retry ? outcome.retry_after : std::nullopt;
  settlement.next_retry_time = RetryPolicy::fixed({delay}).next_time(attempted.now, 1, 1, wish);
  done.add(std::move(settlement), place_, event.event_type);
}

void Judge::log(LogLevel level, const std::string& line) const {
  if (setting_.log) setting_.log(level, line);
}

}  // namespace waybill
