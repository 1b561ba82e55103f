#pragma once
// Unless the key of an adopted table is the events' id, the delivery table has it too, in columns of the same types.
// A migration that changes the key leaves those behind.

#include "common/adopted/adopted_table.hpp"

namespace waybill::backends {

/// Returns a warning for each such column whose type differs. Throws StorageError `schema` if the columns themselves
/// are others, so that the events' ids would mean something else.
[[nodiscard]] std::vector<Finding> delivery_key_findings(Statements& statements, const AdoptedTable& table);
/// Gives those columns the types of the key. Throws as above.
void fit_delivery_key(Statements& statements, const AdoptedTable& table, const LogSink& log);

}  // namespace waybill::backends
