// The checks that `waybill doctor` runs on a PostgreSQL store, such as those of its SQL functions, its role, and the
// notifications that wake a relay.

#include "features/health/postgres_diagnose.hpp"

#include "features/backup/backups.hpp"
#include "postgres/postgres_access.hpp"
#include "postgres/postgres_shape.hpp"
#include "postgres/postgres_store.hpp"
#include "sql/findings.hpp"
#include "sql/remote/remote_rights.hpp"
#include "waybill_sql_postgres.hpp"

namespace waybill::postgres {
namespace {

// An outdated function is not reported as a warning, so that `doctor` still succeeds on a store of an earlier release.
Finding append_function_finding(Statements& statements) {
  Finding finding = run_server_side_check(statements, "function");
  if (finding.level != Finding::Level::warning) return finding;
  return {Finding::Level::ok, finding.name, finding.detail + "; " + finding.advice, {}};
}

Finding wakeup_finding(Store& store) {
  const std::string& table = store.table().upkeep().texts().table;
  const bool notifies = first_integer(store.rows().get(sql::postgres::wake_trigger).add(table)).has_value();
  return {Finding::Level::ok,
          "wakeup",
          store.connection().is_pooled() ? "relays poll, because a pooler passes on no notifications"
          : notifies                     ? "a commit wakes a sleeping relay"
                     : "relays poll: writers to this table do not notify, or the server allows two-phase commits",
          {}};
}

std::vector<Finding> role_findings(Store& store) {
  Statements& plain = store.connection().statements();
  const auto role = [&] { return first_text(plain.get(sql::postgres::role_name)).value_or(""); };
  const auto lacking_of = [&](const remote::RequiredPrivileges& needed) -> remote::MissingPrivileges {
    const std::string table = plain.driver().dialect->quoted_table(unquoted(needed.table));
    const Query row(plain.get(sql::postgres::lacking_rights).add(table, needed.privileges));
    if (!row->next()) return {};
    return {std::string(row->text(0)), std::string(row->text(1))};
  };
  return remote::privilege_findings(store.table(), role, lacking_of);
}

}  // namespace

// Runs the query `check_NAME` of sql/postgres/queries. Its row says whether to warn, what was seen, and what to do.
Finding run_server_side_check(Statements& statements, const char* name, const std::string& table) {
  return backends::checked(name, [&]() -> Finding {
    const Query row(statements.named(std::string("check_") + name).add(table));
    if (!row->next()) return {Finding::Level::ok, name, "there is none", {}};
    if (row->integer(0) == 0) return {Finding::Level::ok, name, std::string(row->text(1)), {}};
    return {Finding::Level::warning, name, std::string(row->text(1)), std::string(row->text(2))};
  });
}

std::vector<Finding> Connection::outbox_findings() {
  std::vector<Finding> findings = drift_findings(statements_, shape_rules(), backends::kJobsName);
  findings.push_back(backends::checked("mixed-ids", [&] { return backends::mixed_ids_finding(statements_); }));
  return findings;
}

std::vector<Finding> Connection::writer_findings(Statements& table) {
  std::vector<Finding> findings = own_writer_findings(table, shape_rules());
  Finding sequence = run_server_side_check(statements_, "sequence", table.texts().table);
  if (sequence.level == Finding::Level::warning) findings.push_back(std::move(sequence));
  return findings;
}

std::vector<Finding> findings_of(Store& store) {
  using backends::checked;
  Statements& rows = store.rows();
  Statements& plain = store.connection().statements();
  std::vector<Finding> findings{
      run_server_side_check(plain, "server"),
      schema_finding(rows),
      checked("indexes", [&] { return index_finding(missing_parts(store.table())); }),
      append_function_finding(plain),
      checked("clock", [&] { return backends::server_clock_finding(store.connection().now()); }),
      checked("leases", [&] { return lease_finding(rows, rows.get(sql::postgres::count_expired)); }),
      run_server_side_check(plain, "snapshot"),
      run_server_side_check(plain, "slots"),
      run_server_side_check(plain, "bloat", rows.texts().table),
      run_server_side_check(plain, "writes"),
      checked("row-security", [&] { return row_security_finding(plain, tables_in_use(store.table())); }),
      checked("wakeup", [&] { return wakeup_finding(store); })};
  for (Finding& finding : role_findings(store)) findings.push_back(std::move(finding));
  for (Finding& finding : store.table().findings()) findings.push_back(std::move(finding));
  add_sequence_findings(plain, findings);
  add_restore_finding(rows, store.now(), findings);
  return findings;
}

}  // namespace waybill::postgres
