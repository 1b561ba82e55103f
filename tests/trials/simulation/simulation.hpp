#pragma once
// One seed, one history.

#include <map>
#include <optional>
#include <string>
#include <string_view>

#include "simulation/stores.hpp"
#include "simulation/world.hpp"

namespace waybill::simulation {

struct Verdict {
  /// The promise that was broken, or else the first missed bound that is no known failure.
  std::optional<Violation> failure;
  std::map<std::string_view, std::string> known_failures;  ///< By their names, what was found.
  std::map<std::string_view, std::size_t> happened;        ///< By name, how often.
};

/// Runs it to its end or to the first broken promise.
[[nodiscard]] Verdict simulate(const Scenario& scenario, const StoreKind& kind, History::Reader reader = {});

/// What a person needs who sees it fail: the last lines of the history, told by running it once more, and how to repeat
/// it.
[[nodiscard]] std::string report(const Scenario& scenario, const StoreKind& kind, const Violation& failure);

}  // namespace waybill::simulation
