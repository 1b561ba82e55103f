#pragma once
// Copies tables and their indexes, page by page, from a damaged SQLite file to the new file (the "draft") that will
// replace it. No row is interpreted and no CREATE statement is run, so the copy needs none of the application's
// functions or collations, and its data and index order stay exactly as they are.

#include "features/salvage/sqlite_plan.hpp"

namespace waybill::sqlite::salvage {

// The draft must have the page size, the reserved bytes, the encoding and the auto-vacuum of the damaged file. It must
// not be in a transaction or in WAL mode. Both throw StorageError.

/// Gives the draft the definitions of these tables and their indexes, each with an empty tree that is not to be used.
void create_empty_trees_for_copy(sqlite3* draft, const SchemaEntries& definitions, const TableNames& tables);
/// Fills those trees. What is broken in the damaged file is broken in the draft too.
void copy_trees(const RawFile& damaged, sqlite3* draft, const SchemaEntries& definitions, const TableNames& tables);

}  // namespace waybill::sqlite::salvage
