#pragma once
// Makes sure that a PostgreSQL role reaches the right tables and sees all of their rows.
//
// Neither failure is an error in PostgreSQL. A wrong search_path finds another store's tables, and row-level security
// hides rows silently, so that events would stay undelivered.

#include "postgres/postgres_statement.hpp"
#include "sql/table.hpp"
#include "waybill/backends/postgres.hpp"

namespace waybill::postgres {

/// Returns the statement that gives a session, or with `is_local` a transaction, the path for `options.schema`.
[[nodiscard]] std::string search_path_sql(const PostgresOptions& options, bool is_local);

/// Returns the tables that delivery, counts and upkeep of this table read.
[[nodiscard]] std::vector<std::string> tables_in_use(backends::Table& table);
/// Throws StorageError `denied` if row-level security may hide rows of these tables from the role's queries, or, unless
/// the mode is read_only, from its changes. The setting row_security = off would also refuse a policy that admits all
/// rows, and break the application's triggers.
void require_no_hidden_rows(Statements& statements, const std::vector<std::string>& tables, OpenMode mode);
/// Throws the same if the store only seems to have no tables, because the rows of waybill_schema are hidden.
void require_schema_version_visible(Statements& statements);
[[nodiscard]] Finding row_security_finding(Statements& statements, const std::vector<std::string>& tables);

}  // namespace waybill::postgres
