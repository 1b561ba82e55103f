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
                 431},
    KnownFailure{"a low rate limit is lost, and found again only after a third of the tries are refused", "delay waste",
                 [](const Scenario&, const DestinationPlan& to) {
                   return to.receiver.capacity.is_rate() && to.receiver.capacity.limit <= 20;
                 },
                 512},
    KnownFailure{"without order, followers of a slow event fill the window", "begin charge",
                 [](const Scenario& all, const DestinationPlan&) {
                   return all.ordering == Ordering::none && all.traffic.aggregates_with_followers() > 0;
                 },
                 31}};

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
