// Describes the state of a route or a subscription as a whole: whether it is failing, down, paused or limited by a
// rate.

#include <algorithm>
#include <cmath>

#include "core/internal/quoting.hpp"
#include "core/internal/saved_routes.hpp"
#include "core/internal/wording.hpp"
#include "features/health/holdups.hpp"
#include "waybill/admin.hpp"

namespace waybill::admin {

std::string destination_title(const DestinationHealth& one) {
  return (one.is_subscription ? "subscription " : "") + one.name;
}

DestinationHealth with_derived_status(DestinationHealth one) {
  if (one.state.failing_since) one.status = DestinationHealth::Status::failing;
  if (one.state.down_since) one.status = DestinationHealth::Status::down;
  if (one.paused) one.status = DestinationHealth::Status::paused;
  return one;
}

DestinationHealth destination_health_of(RouteState route, std::uint64_t backlog) {
  if (route.paused && !route.paused->down_since) route.destination.next_try.reset();
  DestinationHealth one{
      false,       route.name, route.pattern.to_string(), DestinationHealth::Status::up, backlog, route.destination,
      route.paused};
  if (route.target().find(':') == std::string::npos) one.label = route.target();
  one.rate = route.rate;
  one.every = route.every;
  one.expired = route.expired;
  return with_derived_status(std::move(one));
}

// The branches are, in order: failing, paused by Waybill for `pause_after`, paused by an operator, and down at some
// endpoints only. Waybill's own pause counts as down, so that `pause_after` silences no check.
std::optional<Problem> outage_problem_of(const DestinationHealth& one, Timestamp now) {
  const DestinationState& state = one.state;
  const bool is_reached = !one.paused && !state.down_since && state.endpoints.empty();
  if (is_reached && !state.failing_since) return std::nullopt;
  Problem problem{Problem::Kind::down, one.name, one, state.down_since};
  (one.is_subscription ? problem.deliveries : problem.events) = one.backlog;
  problem.reason = state.last_error;
  problem.until = state.next_try;
  if (is_reached) {
    problem.kind = Problem::Kind::failing;
    problem.since = state.failing_since;
    if (!state.failing_endpoint.empty()) problem.name += " (" + state.failing_endpoint + ")";
  } else if (one.paused && one.paused->down_since) {
    problem.since = one.paused->down_since;
  } else if (one.paused) {
    problem.kind = Problem::Kind::paused;
    problem.since = one.paused->since;
    problem.reason = one.paused->reason;
  } else if (!state.down_since) {
    const PausedEndpoint& first =
        *std::min_element(state.endpoints.begin(), state.endpoints.end(),
                          [](const PausedEndpoint& a, const PausedEndpoint& b) { return a.since < b.since; });
    const std::size_t more = state.endpoints_paused - 1;
    problem.name += " (" + first.name + (more > 0 ? " and " + std::to_string(more) + " more)" : ")");
    problem.since = first.since;
    problem.reason = first.error;
    problem.until = first.next_try;
  }
  problem.detail = (one.is_subscription ? "subscription " : "") + problem.name + " is " +
                   (one.paused ? pause_text(*one.paused)
                               : std::string{to_string(problem.kind)} + " for " +
                                     format_age(age_of(problem.since.value_or(now), now)) + ": " + problem.reason);
  return problem;
}

std::optional<Problem> explain_rate_limit(const DestinationHealth& one, bool is_for_event) try {
  if (one.rate.empty()) return std::nullopt;
  const double seconds = static_cast<double>(one.backlog) / RateLimit::parse(one.rate).per_second();
  if (!is_for_event && seconds <= 1) return std::nullopt;
  Problem rate{Problem::Kind::rate, one.name, one};
  (one.is_subscription ? rate.deliveries : rate.events) = one.backlog;
  rate.reason = one.rate;
  rate.detail = destination_title(one) + " takes at most " + one.rate;
  if (!is_for_event)
    rate.detail += ", so its backlog needs " + format_age(std::chrono::seconds{std::llround(seconds)}) + " or more";
  return rate;
} catch (const ConfigError&) {
  return std::nullopt;  // A later release has recorded the rate in a syntax that this one can't read.
}

std::optional<Problem> explain_rest(const DestinationHealth& one) {
  if (one.every == Duration{0} || one.status != DestinationHealth::Status::up) return std::nullopt;
  Problem rest{Problem::Kind::resting, one.name, one};
  (one.is_subscription ? rest.deliveries : rest.events) = one.backlog;
  rest.reason = format_duration(one.every);
  rest.detail = destination_title(one) + " sends in rounds, every " + rest.reason;
  return rest;
}

}  // namespace waybill::admin
