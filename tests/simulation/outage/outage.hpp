#pragma once
// Histories with an outage: when the receiver is well again, its events arrive at once.

#include "simulation/outage/setting.hpp"
#include "simulation/simulation.hpp"

namespace waybill::simulation::outage {

/// Runs it to its end or to the first broken promise.
[[nodiscard]] Verdict simulate(const Setting& setting, const StoreKind& kind, History::Reader reader = {});
/// Returns the last lines of a history that has failed, and the command that repeats it.
[[nodiscard]] std::string report(const Setting& setting, const StoreKind& kind, const Verdict& verdict);

}  // namespace waybill::simulation::outage
