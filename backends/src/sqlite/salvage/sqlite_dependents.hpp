#pragma once
// What depends on the rows that the application has lost: its full-text indexes and foreign keys.

#include "sqlite/schema/sqlite_own_tables.hpp"

namespace waybill::sqlite::salvage {

/// Rebuilds those full-text indexes of a filled draft that have lost rows of their own and that need nothing of the
/// application's, and names what else may be broken. Returns words, each part after a semicolon. Call it outside of a
/// transaction. Throws StorageError.
[[nodiscard]] std::string mend_dependents(sqlite3* draft, const TableNames& lacking_rows, bool may_lack_definitions);

}  // namespace waybill::sqlite::salvage
