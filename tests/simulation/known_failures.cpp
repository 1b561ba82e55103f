#include "simulation/known_failures.hpp"

#include <algorithm>
#include <array>

namespace waybill::simulation {
namespace {

using Kind = Capacity::Kind;

/// The relay takes these for a sign that the receiver as a whole may be down.
bool may_pause_all(const Failure& failure) {
  constexpr std::array kStatuses{Failure::kHangs, 301, 401, 429, 502, 503, 504};
  return failure.retry_after || std::find(kStatuses.begin(), kStatuses.end(), failure.status) != kStatuses.end();
}

constexpr std::string_view kFlow = "delay capacity waste retry-after";

constexpr std::array kKnown{
    KnownFailure{"a relay that is refused keeps events from the others", kFlow,
                 [](const Scenario&, const DestinationPlan& to) { return to.receiver.refused_relay.has_value(); }, 108},
    KnownFailure{"a receiver's rate limit is not learnt", kFlow,
                 [](const Scenario&, const DestinationPlan& to) { return to.receiver.capacity.kind == Kind::rate; },
                 674},
    KnownFailure{"a receiver with few workers gets requests that time out in its queue", kFlow,
                 [](const Scenario&, const DestinationPlan& to) {
                   const Capacity& capacity = to.receiver.capacity;
                   const Duration longest = to.receiver.slow != 0 ? to.timeout : to.receiver.usual;
                   return capacity.kind == Kind::workers && to.slots > static_cast<std::size_t>(capacity.limit) &&
                          longest > 200ms;
                 },
                 897},
    KnownFailure{"a receiver that crashes under load is crashed again and again", kFlow,
                 [](const Scenario&, const DestinationPlan& to) { return to.receiver.capacity.kind == Kind::crash; },
                 381},
    KnownFailure{"a few events' 429, 503, 401 or timeout hold up all others", kFlow,
                 [](const Scenario&, const DestinationPlan& to) {
                   const ReceiverTraits& one = to.receiver;
                   return (one.when_bad && may_pause_all(*one.when_bad)) ||
                          (one.flaky != 0 && may_pause_all(one.when_flaky));
                 },
                 283},
    KnownFailure{
        "many bad events hold up the good ones", kFlow,
        [](const Scenario& all, const DestinationPlan& to) { return to.receiver.when_bad && all.traffic.bad >= 100; },
        213},
    KnownFailure{"followers of a slow event fill the window", "begin charge",
                 [](const Scenario& all, const DestinationPlan& to) {
                   return (all.traffic.has_large_aggregate && to.receiver.usual > 20ms) ||
                          (all.ordering == Ordering::none && all.traffic.aggregates_with_followers() > 0);
                 },
                 17},
    KnownFailure{"a destination stays down when its last events were given up", "condition",
                 [](const Scenario& all, const DestinationPlan& to) {
                   return all.relays == 1 && (to.max_age || all.has_operator);
                 },
                 352},
    KnownFailure{"a destination stays down in a relay that has not seen it recover", "condition",
                 [](const Scenario& all, const DestinationPlan&) { return all.relays > 1; }, 27},
    KnownFailure{"an outage logs a warning for each probe", "warnings",
                 [](const Scenario&, const DestinationPlan&) { return true; }, 549}};

}  // namespace

std::span<const KnownFailure> known_failures() { return kKnown; }

const KnownFailure* known_failure_for(const Scenario& scenario, const Finding& finding) {
  for (const KnownFailure& known : kKnown)
    if (known.checks.find(finding.check) != std::string_view::npos &&
        known.applies(scenario, scenario.destinations[finding.destination]))
      return &known;
  return nullptr;
}

}  // namespace waybill::simulation
