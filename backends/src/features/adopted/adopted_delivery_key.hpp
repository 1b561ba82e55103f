#pragma once
// Keeps the delivery table's copy of an existing table's key in step with that key.
//
// The delivery table holds the delivery state of the existing table's rows. Unless the table's key serves as the event
// id, each delivery row stores that key in columns of the same types. If the application later changes the key's type,
// those columns must change too, or delivery stops at the first key that does not fit.

#include "features/adopted/adopted_table.hpp"

namespace waybill::backends {

/// Returns a warning for each stored key column whose type differs from the key's. Throws StorageError `schema` if the
/// number of columns differs, because the events' ids would then mean something else.
[[nodiscard]] std::vector<Finding> delivery_key_findings(Statements& statements, const AdoptedTable& table);
/// Gives those columns the types of the key. Throws as above.
void alter_delivery_key_types(Statements& statements, const AdoptedTable& table, const LogSink& log);

}  // namespace waybill::backends
