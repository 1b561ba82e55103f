#pragma once
// Tells Waybill's tables in a SQLite file from the application's. The name alone does not decide it, because an
// application's table may have a name like one of Waybill's.

#include <set>

#include "sqlite/sqlite_statement.hpp"

namespace waybill::sqlite {

using TableNames = std::set<std::string, std::less<>>;

/// Returns the tables that Waybill creates under the same name in every store.
[[nodiscard]] const TableNames& standard_tables();
/// Returns the tables that the store has on record as Waybill's, whether they still exist or not: those of its
/// migrations, except where `init` has found a table of the application's, and the delivery tables and tables of copies
/// that its notes name. A file without Waybill's migrations has none.
[[nodiscard]] TableNames own_tables(const backends::Driver& driver);

/// Returns the standard tables that are there before the first migration, and so are the application's. Throws
/// StorageError `schema` for one that Waybill would write to.
[[nodiscard]] TableNames find_application_made_tables(Statements& statements);
/// Records the result of find_application_made_tables(). Call it after the migrations have created the table
/// waybill_note.
void record_application_made_tables(Statements& statements, const TableNames& tables);

}  // namespace waybill::sqlite
