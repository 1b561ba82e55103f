#pragma once
// Handles rows that repeat a number or an id of the archive. No key can keep plain SQL from inserting them, and a
// trigger needs privileges that `init` may lack. Such a row is renumbered to `NUMBER#ID`.

#include "common/table.hpp"

namespace waybill::backends {

/// Removes such rows from a claim, in its transaction, and treats them as append() would: a duplicate is cancelled, and
/// a conflict becomes dead. While the archive is empty, this costs one query.
void set_repetitions_aside(Table& table, ClaimResult& claimed);

/// Returns whether set_repetitions_aside() would remove one of these.
[[nodiscard]] bool has_repetitions(Table& table, std::span<const Event> events);

/// Marks pending repetitions in `events` as cancelled, for subscriptions that see them before a claim does.
[[nodiscard]] std::vector<Event> with_repetitions_withdrawn(Table& table, std::vector<Event> events);

/// Copies a row to the archive, under a free id or number if its own is taken. `upkeep` is Table::upkeep().
void archive_apart(Statements& upkeep, std::int64_t id);

}  // namespace waybill::backends
