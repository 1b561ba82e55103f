#pragma once
// Rows that repeat a number or an id of the archive. No key of the table can keep plain SQL from inserting them, and a
// trigger would need rights that `init` may lack. Such a row is kept under a number of its own, `NUMBER#ID`.

#include "common/table.hpp"

namespace waybill::backends {

/// Takes the repetitions out of a claim, within its transaction, as append() would have answered them: a duplicate is
/// cancelled, and a conflict is dead. It costs one look at the archive while that is empty.
void set_repetitions_aside(Table& table, ClaimResult& claimed);

/// Shows the pending repetitions among these as cancelled, for subscriptions that see them before a claim does.
[[nodiscard]] std::vector<Event> with_repetitions_withdrawn(Table& table, std::vector<Event> events);

/// Copies a row to the archive whose id or number may be taken there; it gets a free one then. `upkeep`:
/// Table::upkeep().
void archive_apart(Statements& upkeep, std::int64_t id);

}  // namespace waybill::backends
