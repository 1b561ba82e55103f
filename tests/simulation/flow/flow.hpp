#pragma once
// Histories that are judged by time: no event waits beside a free slot, and no outcome for another's.

#include "simulation/flow/setting.hpp"
#include "simulation/simulation.hpp"

namespace waybill::simulation::flow {

/// Runs it to its end or to the first broken promise.
[[nodiscard]] Verdict simulate(const Setting& setting, const StoreKind& kind, History::Reader reader = {});
/// Returns the last lines of a history that has failed, and the command that repeats it.
[[nodiscard]] std::string report(const Setting& setting, const StoreKind& kind, const Verdict& verdict);

}  // namespace waybill::simulation::flow
