#pragma once
// What depends on the rows that the application has lost: its full-text indexes and foreign keys.

#include <string>

struct sqlite3;

namespace waybill::sqlite::salvage {

/// Rebuilds the full-text indexes that are damaged, which SQLite's check of a file does not notice in all versions.
/// `lacks_rows` says that the application has lost some. Returns what it did, each part after a semicolon. Call it
/// outside of a transaction. Throws StorageError.
[[nodiscard]] std::string mend_virtual_tables(sqlite3* db, bool lacks_rows);
/// Does that on a filled draft, and also names what is still broken.
[[nodiscard]] std::string mend_dependents(sqlite3* draft, bool lacks_rows);

}  // namespace waybill::sqlite::salvage
