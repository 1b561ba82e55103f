#include "simulation/known_failures.hpp"

#include <algorithm>
#include <array>

namespace waybill::simulation {
namespace {

constexpr std::array kKnown{KnownFailure{"followers of a slow event fill the window", "begin charge",
                                         [](const Scenario& all, const DestinationPlan& to) {
                                           return (all.traffic.has_large_aggregate && to.receiver.usual > 20ms) ||
                                                  (all.ordering == Ordering::none &&
                                                   all.traffic.aggregates_with_followers() > 0);
                                         },
                                         17}};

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
