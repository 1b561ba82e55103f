#pragma once
// Notices when the keys of an existing table, which decide the order of its events, do not follow the order of writing.

#include "features/adopted/adopted_table.hpp"

namespace waybill::backends {

/// Returns whether the database counts the table's keys up. It does not if the key's column has no counter, or if the
/// highest keys show that the writers bring their own, such as Snowflake ids.
[[nodiscard]] bool are_keys_generated(Statements& statements, const TableFacts& facts,
                                      const std::vector<std::string>& key);

/// Warns of a mapping that leaves the order of an aggregate's events to an integer key which the writers give.
[[nodiscard]] std::optional<Finding> writers_keys_finding(Statements& statements, const AdoptedTable& table);
/// Warns if such a key has reversed two events of the last day, among the rows with the highest keys.
[[nodiscard]] std::optional<Finding> reversed_keys_finding(Statements& statements, const AdoptedTable& table);
/// Throws StorageError `schema` if rows that wait would be reversed by such a key, and the mapping has no `order`. Call
/// it at the table's first `init`, since a later change of the order needs a new delivery table.
void require_order_of_waiting_rows(Statements& statements, const AdoptedTable& table);

}  // namespace waybill::backends
