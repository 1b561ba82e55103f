// The findings of `doctor` about a server's setup: its settings, the user's privileges and the payload's type.

#include "features/health/mysql_setup.hpp"

#include "mysql/mysql_digits.hpp"
#include "mysql/mysql_store.hpp"
#include "sql/findings.hpp"
#include "sql/remote/remote_rights.hpp"
#include "waybill_sql_mysql.hpp"

namespace waybill::mysql {
namespace {

namespace queries = sql::mysql;
using Level = Finding::Level;
using remote::RequiredPrivileges;

/// The database and the account, quoted for a GRANT.
struct GrantTarget {
  explicit GrantTarget(Statements& plain) {
    const Query names(plain.get(queries::grant_names));
    (void)names->next();
    database = names->text(0);
    account = names->text(1);
  }

  std::string database;
  std::string account;
};

/// Returns those of the needed privileges that the account lacks, separated by commas. The catalogue does not reflect
/// roles and wildcards. So each privilege is tested by preparing a statement that needs it, without running it. The
/// statement's first word is the privilege's name.
std::string missing_privileges(Statements& plain, const RequiredPrivileges& needed) {
  std::string lacking;
  constexpr std::string_view kMayCreate = "CREATE TABLE `{table}` (id INT)";
  for (const std::string_view text :
       {queries::may_select, queries::may_insert, queries::may_update, queries::may_delete, kMayCreate}) {
    const std::string_view right = text.substr(0, text.find(' '));
    if (needed.privileges.find(right) == std::string_view::npos) continue;
    try {
      (void)plain.prepare(text, {{"table", needed.table}, {"column", needed.column}});
    } catch (const ServerError& error) {
      if (error.traits().leaves_outcome_open) throw;
      // A missing table and a read-only server have findings of their own.
      if (error.code() == ErrorCode::denied) lacking.append(lacking.empty() ? "" : ", ").append(right);
    }
  }
  return lacking;
}

Finding engine_finding(Statements& plain, const std::string& table) {
  const Query row(plain.get(queries::table_engine).add(std::string_view(table)));
  if (!row->next() || row->text(1) == "YES") return {Level::ok, "engine", "has transactions", {}};
  return {Level::error, "engine",
          table + " is " + std::string(row->text(0)) + ": events of transactions that roll back are delivered",
          "ALTER TABLE `" + table + "` ENGINE=InnoDB"};
}

}  // namespace

// The query `write_settings` returns whether sessions are read-only, and whether a commit waits for the disk.
Finding writability_finding(Connection& connection) {
  if (connection.refusal_under_statement_log() != 0)
    return {Level::error, "writes", "binlog_format is STATEMENT", advice_of(kStatementLog)};
  const Query row(connection.statements().get(queries::write_settings));
  if (row->next() && row->integer(0) != 0)  // A replica gets no warning, as monitors query replicas.
    return {Level::ok, "writes", "the server is read-only: a replica, or a failover is under way",
            "for a relay, name the primary in the URL; it waits until it may write"};
  return {Level::ok,
          "writes",
          row->integer(1) != 0 ? "allowed; a commit waits for the disk"
                               : "allowed; a power cut can lose the last commits (innodb_flush_log_at_trx_commit)",
          {}};
}

Finding check_init_privileges(Statements& plain, const std::string& table, const std::string& status) {
  const auto [database, account] = GrantTarget(plain);
  std::string lacking = missing_privileges(plain, {"waybill_note", "value", "SELECT, INSERT, UPDATE, DELETE, CREATE"});
  if (lacking.empty())
    lacking = missing_privileges(plain, {table, status, status.empty() ? "SELECT" : "SELECT, UPDATE"});
  if (lacking.empty())
    return {Level::ok,
            "rights",
            account + " may create the tables, and deliver" +
                (status.empty() ? "; whether it may create a trigger shows at `init`" : ""),
            {}};
  return {Level::warning, "rights", account + " lacks " + lacking + " on " + database,
          std::string("GRANT SELECT, INSERT, UPDATE, DELETE, CREATE, ALTER, INDEX") +
              (status.empty() ? ", TRIGGER" : "") + " ON " + database + ".* TO " + account};
}

std::string grant_sql(Statements& plain, const std::string& rights, const std::string& table) {
  const GrantTarget names(plain);
  return "GRANT " + rights + " ON " + names.database + ".`" + table + "` TO " + names.account;
}

std::vector<Finding> setup_findings(Connection& connection, backends::Table& table) {
  using backends::checked;
  Statements& plain = connection.statements();
  const auto account = [&] { return GrantTarget(plain).account; };
  const auto lacking_of = [&](const RequiredPrivileges& needed) {
    const std::string rights = missing_privileges(plain, needed);
    return remote::MissingPrivileges{rights, rights.empty() ? "" : grant_sql(plain, rights, needed.table)};
  };
  std::vector<Finding> findings = remote::privilege_findings(table, account, lacking_of);
  findings.insert(findings.begin(), checked("writes", [&] { return writability_finding(connection); }));
  findings.push_back(checked("engine", [&] { return engine_finding(plain, table.upkeep().texts().table); }));
  findings.push_back(checked("payload", [&] {
    return Finding{Level::ok, "payload", json_rounding_warning(table.upkeep()).value_or("kept as written"), {}};
  }));
  return findings;
}

}  // namespace waybill::mysql
