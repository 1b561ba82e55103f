#include "simulation/known_failures.hpp"

#include <algorithm>
#include <array>

namespace waybill::simulation {
namespace {

constexpr std::string_view kFlow = "delay capacity waste";

constexpr std::array kKnown{
    KnownFailure{"bad events use up the limit of a receiver with little capacity", kFlow,
                 [](const Scenario&, const DestinationPlan& to) {
                   return to.receiver.when_bad && to.receiver.capacity.kind != Capacity::Kind::unlimited;
                 },
                 305},
    KnownFailure{"refusals at random lower the rate, though that does not help", "delay",
                 [](const Scenario&, const DestinationPlan& to) {
                   const int status = to.receiver.when_flaky.status;
                   return to.receiver.flaky != 0 && (status == 429 || status == 503);
                 },
                 77},
    KnownFailure{"without order, followers of a slow event fill the window", "begin charge",
                 [](const Scenario& all, const DestinationPlan&) {
                   return all.ordering == Ordering::none && all.traffic.aggregates_with_followers() > 0;
                 },
                 315}};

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
