#pragma once
// Reads and writes a store's counters (such as the number of purged events), and names its notes, which the
// code calls notes. Each event table has its own set of both, told apart by a suffix in their names.

#include "sql/open_store.hpp"

namespace waybill::backends {

/// The time of the last drop, in microseconds. It is a counter so that it shares a database page with `dropped`, and
/// costs a full buffer no extra write.
inline constexpr std::string_view kLastDropCounter = "last_drop";
/// These two count the events that all salvages of a SQLite file have lost, and hold the time of the last one in
/// microseconds. They belong to the whole file, so they have these names for every table.
inline constexpr std::string_view kSalvageLostCounter = "salvage_lost";
inline constexpr std::string_view kLastSalvageCounter = "last_salvage";

/// Returns a counter of the table that the statements work on, or 0 if it was never raised.
[[nodiscard]] std::int64_t counter(Statements& statements, std::string_view name);
void add_to_counter(Statements& statements, std::string_view name, std::int64_t by);
/// Only the SQLite store has the statement for a counter of time.
void set_counter_to_now(Statements& statements, std::string_view name);

/// Returns the name under which a note of this table is stored.
[[nodiscard]] std::string note_name(Table& table, std::string_view name);
/// Returns the same for the table whose Traits::name is `of`.
[[nodiscard]] std::string note_name(const Statements& statements, const std::string& of, std::string_view name);

}  // namespace waybill::backends
