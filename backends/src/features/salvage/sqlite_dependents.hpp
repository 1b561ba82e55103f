#pragma once
// After a salvage, deals with what depended on the application's lost rows: its full-text indexes and foreign keys.

#include "sqlite/schema/sqlite_own_tables.hpp"

namespace waybill::sqlite::salvage {

/// Rebuilds the draft's full-text indexes that have lost rows, if they need nothing of the application's. Returns text
/// for the salvage's report, in which each part begins with a semicolon and names something that was rebuilt or may be
/// broken. Call it outside of a transaction. Throws StorageError.
[[nodiscard]] std::string repair_dependent_objects(sqlite3* draft, const TableNames& tables_lacking_rows,
                                                   bool may_lack_definitions);

}  // namespace waybill::sqlite::salvage
