#pragma once
// Keeps the runs of failures of one gate in agreement with those that the store has.

#include "relay/outage_note.hpp"

namespace waybill {

/// Returns the runs of the gate that other relays should know of. The whole destination's comes first.
[[nodiscard]] UnitRuns lasting_runs(const Gate& gate);
/// Returns what the store should have, given what it has and what this relay has. `known` is what both had after the
/// last merge: whatever one side has lost since then has ended.
[[nodiscard]] UnitRuns merge_runs(const UnitRuns& noted, const UnitRuns& own, const UnitRuns& known);
/// Tells the gate, which had `own`, the result of merge_runs(). Returns whether that has changed anything.
bool follow_runs(Gate& gate, const UnitRuns& own, const UnitRuns& merged);

/// Serves as OutageWatch::Destination::has_failed_events for a route. In doubt it says yes.
[[nodiscard]] bool has_failed_events(IEventQueries& store, const RoutePattern& route, const FailureUnit& unit,
                                     bool counts_dead);

}  // namespace waybill
