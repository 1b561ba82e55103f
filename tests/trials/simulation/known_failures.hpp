#pragma once
// Bounds that the engine is known to miss. They fail no test, but are counted, and each must keep occurring for as long
// as it is listed.

#include <span>

#include "simulation/world.hpp"

namespace waybill::simulation {

struct KnownFailure {
  std::string_view name;
  std::string_view checks;  ///< The names of the checks that it fails, between blanks.
  /// Returns whether the destination is of the kind that has it.
  bool (*applies)(const Scenario&, const DestinationPlan&);
  std::uint64_t seed;  ///< A history that shows it.
};

[[nodiscard]] std::span<const KnownFailure> known_failures();
/// Returns the first one that explains the finding, or nullptr.
[[nodiscard]] const KnownFailure* known_failure_for(const Scenario& scenario, const Finding& finding);

}  // namespace waybill::simulation
