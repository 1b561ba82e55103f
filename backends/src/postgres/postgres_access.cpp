// Makes sure that a PostgreSQL role reaches the right tables and sees all of their rows. A wrong search_path or
// row-level security raises no error, and would leave events undelivered.

#include "postgres/postgres_access.hpp"

#include "sql/remote/remote_rights.hpp"
#include "waybill_sql_postgres.hpp"

namespace waybill::postgres {
namespace {

constexpr const char* kFindingName = "row-security";

/// Returns an error if row-level security may hide rows of these tables from the role's SELECT, or with `is_for_writes`
/// from its UPDATE or DELETE. The query returns a list of those tables (NULL if there are none), one of them, and the
/// role.
std::optional<Finding> hidden_rows_finding(Statements& statements, const std::vector<std::string>& tables,
                                           bool is_for_writes) {
  std::string names;
  for (const std::string& table : tables) names += (names.empty() ? "" : "\n") + dialect().quoted_table(table);
  const Query row(statements.get(sql::postgres::hidden_rows).add(names, is_for_writes));
  if (!row->next() || row->is_null(0)) return std::nullopt;
  const std::string role(row->text(2));
  return Finding{Finding::Level::error, kFindingName,
                 "row-level security may hide rows of " + std::string(row->text(0)) + " from " + role,
                 "give the role BYPASSRLS, or give each table a policy that admits all rows and no restrictive one: "
                 "CREATE POLICY waybill ON " +
                     std::string(row->text(1)) + " TO " + role + " USING (true)"};
}

}  // namespace

// Returns the statement that puts the store's schema on the search_path. A connection that changes rows sets off the
// application's triggers, so it keeps the role's own path behind that schema. Any other gets the schema alone, since it
// looks up tables by name and must not find those of another store.
std::string search_path_sql(const PostgresOptions& options, bool is_local) {
  const std::string schema = dialect().quoted(options.schema);
  if (options.mode != OpenMode::read_write)
    return (is_local ? "SET LOCAL search_path = " : "SET search_path = ") + schema;
  // A name may have braces, so it is put in last.
  const std::string text =
      render_sql(sql::postgres::set_search_path, {{"schema", "?"}, {"local", is_local ? "true" : "false"}});
  return backends::replaced_everywhere(text, "?", sql_literal(schema));
}

std::vector<std::string> tables_in_use(backends::Table& table) {
  std::vector<std::string> tables{unquoted(table.upkeep().texts().table)};
  for (const remote::RequiredPrivileges& one : remote::privileges_on_own_tables(table))
    tables.push_back(unquoted(one.table));
  return tables;
}

void require_no_hidden_rows(Statements& statements, const std::vector<std::string>& tables, OpenMode mode) {
  if (const std::optional<Finding> hidden = hidden_rows_finding(statements, tables, mode != OpenMode::read_only))
    throw StorageError(ErrorCode::denied, hidden->detail + "; " + hidden->advice);
}

void require_schema_version_visible(Statements& statements) {
  if (schema_version(statements) == 0) require_no_hidden_rows(statements, {"waybill_schema"}, OpenMode::read_only);
}

// A monitor may have privileges that it does not use, so rows that are hidden from changes alone are a warning.
Finding row_security_finding(Statements& statements, const std::vector<std::string>& tables) {
  if (std::optional<Finding> hidden = hidden_rows_finding(statements, tables, false)) return std::move(*hidden);
  std::optional<Finding> hidden = hidden_rows_finding(statements, tables, true);
  if (!hidden) return {Finding::Level::ok, kFindingName, "no row is hidden from this role", {}};
  hidden->level = Finding::Level::warning;
  hidden->detail += " when it changes them, so it can't run a relay";
  return std::move(*hidden);
}

}  // namespace waybill::postgres
