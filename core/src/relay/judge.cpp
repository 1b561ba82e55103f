#include "relay/judge.hpp"

#include <algorithm>
#include <utility>

#include "utf8.hpp"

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
  if (outcome.kind == Outcome::Kind::not_attempted && outcome.retry_after) return outcome.retry_after;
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
  const auto stepping_back = doubts_.judge(events, ended.outcomes, longest);
  Gate::Pass& pass = *ended.terms.pass;
  log_report(route_.gate->report(pass, events, ended.outcomes, now));
  const std::optional<Timestamp> failing_since =
      ended.terms.may_wait ? route_.gate->state().failing_since : std::nullopt;
  measure(ended, zero, is_batch);
  if (done.observer) tell_observer(ended, zero, done);
  const std::size_t first = done.settlements.size();
  for (std::size_t at = 0; at < events.size(); ++at)
    keep({zero + ended.times[at].ended, length_of(ended.times[at]), pass.endpoints().get(), failing_since}, events[at],
         ended.outcomes[at], done);
  for (const auto& [event, wait] : stepping_back) {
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
  if (outcome.kind == Outcome::Kind::retry && attempted.failing_since) return put_off(attempted, event, outcome, done);
  Settlement settlement{token_of(event), Command::succeed, std::nullopt, outcome.reason,
                        cancels_dead(setting_.options, &route_, event.event_type)};
  switch (outcome.kind) {
    case Outcome::Kind::delivered:
      ++done.counts.delivered;
      deaths_.delivered(event);
      break;
    case Outcome::Kind::retry:
      settlement.command = Command::fail;
      if (!is_fatal(event, outcome))
        settlement.next_retry_time =
            route_.retry.next_time(attempted.now, event.retry_count + 1, setting_.random(), outcome.retry_after);
      ++done.counts.retried;
      break;
    case Outcome::Kind::rejected:
      settlement.command = Command::reject;
      ++done.counts.rejected;
      break;
    case Outcome::Kind::unavailable:
    case Outcome::Kind::not_attempted:
      done.release(event);
      if (const auto pause = pause_in_store(*route_.gate, attempted.limits, event, outcome))
        done.settlements.back().next_retry_time = attempted.now + *pause;
      return;
  }
  if (is_fatal(event, outcome))
    if (const std::string run = deaths_.died(event, outcome); !run.empty())
      log(LogLevel::warning, route_.name + ": " + run + (route_.advice.empty() ? "" : "; " + route_.advice));
  if (is_failure(settlement.command)) {
    settlement.route = route_.name;
    settlement.took = attempted.took;
  }
  done.add(std::move(settlement), place_, event.event_type);
}

// The breaker stays closed, so that new events are tried at once, and a few bad ones hold up no other. The wait grows
// with the outage: a short one ends soon after its cure, and a long one costs few requests.
void Judge::put_off(const Attempted& attempted, const Event& event, const Outcome& outcome, Outcomes& done) {
  const Duration wait = std::clamp<Duration>((attempted.now - attempted.failing_since.value_or(attempted.now)) / 4,
                                             std::chrono::seconds{5}, std::chrono::minutes{15});
  const Timestamp due = RetryPolicy::fixed({wait}).next_time(attempted.now, 1, setting_.random(), outcome.retry_after);
  done.add(Settlement{token_of(event), Command::release, due, {}, false}, place_, event.event_type);
  ++done.counts.retried;
}

void Judge::log(LogLevel level, const std::string& line) const {
  if (setting_.log) setting_.log(level, line);
}

}  // namespace waybill
