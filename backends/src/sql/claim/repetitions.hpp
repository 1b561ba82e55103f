#pragma once
// Handles a "repetition": a row of the outbox whose event number or id is already in the archive.
//
// A unique key covers only one table, so it can't keep an application's plain INSERT from reusing an archived number,
// and a trigger needs privileges that `init` may lack. So the repetition is detected when it is claimed or archived,
// and its number is changed to `NUMBER#ID`.

#include "sql/table.hpp"

namespace waybill::backends {

/// Removes repetitions from a claim, in the claim's transaction. One with the same content as the archived event is
/// cancelled as a duplicate, and one with other content becomes dead. While the archive is empty, this costs one query.
void remove_archived_duplicates(Table& table, ClaimResult& claimed);

/// Returns whether remove_archived_duplicates() would remove one of these.
[[nodiscard]] bool has_archived_duplicates(Table& table, std::span<const Event> events);

/// Marks pending repetitions in `events` as cancelled, for subscriptions that see them before a claim does.
[[nodiscard]] std::vector<Event> with_duplicates_cancelled(Table& table, std::vector<Event> events);

/// Copies a row to the archive, under a free id or number if its own is taken. `upkeep` is Table::upkeep().
void archive_apart(Statements& upkeep, std::int64_t id);

}  // namespace waybill::backends
