// `waybill doctor` for MySQL and MariaDB.

#include <limits>

#include "common/text_lists.hpp"
#include "core/internal/notes.hpp"
#include "features/backup/backups.hpp"
#include "features/health/mysql_setup.hpp"
#include "mysql/mysql_application_table.hpp"
#include "mysql/mysql_schema.hpp"
#include "mysql/mysql_shape.hpp"
#include "mysql/mysql_store.hpp"
#include "sql/findings.hpp"
#include "sql/schema/table_facts.hpp"
#include "waybill/rules.hpp"
#include "waybill_sql_mysql.hpp"

namespace waybill::mysql {
namespace {

namespace texts = sql::mysql;
using Level = Finding::Level;
using backends::checked;
using backends::index_finding;

/// Returns the statement that gives a key of the outbox these columns. The application may rely on its old key, which
/// therefore stays under another name unless the new one does all that it did.
std::string key_change_sql(const std::optional<backends::TableShape>& theirs, const std::string& name,
                           const std::string& columns) {
  const backends::KeyShape* old = theirs ? theirs->key(name) : nullptr;
  const bool stays = old != nullptr && (old->unique || !columns.starts_with(backends::list_of(old->columns) + ","));
  return "ALTER TABLE biz_outbox_event " +
         (stays ? "RENAME KEY " + name + " TO " + name + "_old" : "DROP KEY " + name) + ", ADD KEY " + name + " (" +
         columns + ")";
}

/// Without the status in this index, each ordered claim reads the whole history of its aggregates.
Finding order_finding(Statements& statements) {
  const auto indexes = indexes_of(statements, "biz_outbox_event");
  const auto found = indexes.find("idx_aggregate");
  if (found == indexes.end() || found->second.find("publish_status") != std::string::npos)
    return {Level::ok, "order-index", found == indexes.end() ? "see indexes" : "there", {}};
  const auto theirs = applications_table(statements, backends::kOutboxName);
  const auto rules = backends::if_visible([&] { return notes::kRules.read(statements); });
  const bool keeps_order = rules.value("order") != "none";
  return {theirs && !keeps_order ? Level::ok : Level::warning, "order-index",
          "idx_aggregate has no publish_status: a relay that keeps order reads all finished events of an aggregate for "
          "each new one",
          key_change_sql(theirs, "idx_aggregate", "aggregate_type, aggregate_id, publish_status")};
}

Finding replay_finding(Statements& statements) {
  const auto indexes = indexes_of(statements, "biz_outbox_event");
  if (indexes.find("idx_published") != indexes.end()) return {Level::ok, "replay-index", "there", {}};
  return {Level::ok,
          "replay-index",
          "not there; a zmq+pub: route makes it, if its user may: " + std::string(kPublishedIndexSql),
          {}};
}

/// Earlier releases gave the table this generated column. MariaDB's mysqldump writes its values, which MySQL refuses.
/// The finding is no warning, so that `doctor` ends on such a store as it did before.
std::optional<Finding> room_finding(Statements& statements) {
  if (read_facts(statements, "biz_outbox_event").column("waybill_room") == nullptr) return std::nullopt;
  return Finding{Level::ok,
                 "room",
                 "the hidden column waybill_room is not needed, and MySQL can't restore a dump of it that MariaDB's "
                 "mysqldump has made; to rebuild the table without it: ALTER TABLE biz_outbox_event DROP waybill_room",
                 {}};
}

Finding session_finding(Statements& statements) {
  const Query row(statements.get(texts::session_facts));
  (void)row->next();
  const std::string mode(row->text(3));
  const std::string seen = "isolation " + std::string(row->text(0)) + ", time zone " + std::string(row->text(1)) +
                           "; the server's own: time zone " + std::string(row->text(2)) + ", sql_mode " + mode;
  if (mode.find("STRICT_TRANS_TABLES") != std::string::npos || mode.find("STRICT_ALL_TABLES") != std::string::npos)
    return {Level::ok, "session", seen, {}};
  return {Level::warning, "session", seen + ": plain SQL of other programs is cut to fit, silently",
          "SET GLOBAL sql_mode = CONCAT(@@global.sql_mode, ',STRICT_TRANS_TABLES')"};
}

// A snapshot that stays open keeps what was settled since from being purged, and every scan walks it.
Finding transaction_finding(Statements& statements) {
  try {
    const Query row(statements.get(texts::old_transactions));
    if (!row->next()) return {Level::ok, "transactions", "none is older than a minute", {}};
    return {Level::warning, "transactions",
            std::to_string(row->integer(0)) + " older than a minute, the oldest " + std::to_string(row->integer(1)) +
                " s: they hold back purge, and claims become slow",
            "see in information_schema.innodb_trx whose they are, and have those programs end them; the oldest is of "
            "connection " +
                std::to_string(row->integer(2))};
  } catch (const ServerError& error) {
    // MySQL lists the statements of all transactions as utf8mb3, and fails while one that runs has an emoji in it.
    if (error.number() == kCannotConvertString)
      return {Level::ok, "transactions", "not visible just now: the server can't list a running statement", {}};
    if (error.code() != ErrorCode::denied) throw;
    return {Level::ok, "transactions", "not visible to this user (PROCESS)", {}};
  }
}

// A plain CONVERT TO would make Waybill's exact columns ignore letter case, and fail at the numbers E1 and e1.
std::string charset_advice(Connection& connection, const std::string& table) {
  const std::string convert = "ALTER TABLE " + table + " CONVERT TO CHARACTER SET utf8mb4";
  if (applications_table(connection.statements(), table)) return convert;
  // `init` repairs the columns of the outbox, but of a delivery table only the key.
  return (table == backends::kOutboxName
              ? "ALTER TABLE " + table + " DEFAULT CHARACTER SET utf8mb4"
              : convert + without_comments(render(" COLLATE {exact}", {}), is_mariadb(connection.handle()))) +
         "; then run `waybill init`";
}

Finding charset_finding(Connection& connection, const std::string& table) {
  Statements& statements = connection.statements();
  const Query row(statements.get(texts::table_collation).add(table));
  const std::string collation = row->next() ? std::string(row->text(0)) : std::string{};
  if (collation.rfind("utf8mb4", 0) == 0) return {Level::ok, "charset", collation, {}};
  return {Level::error, "charset", collation + " can't hold every character", charset_advice(connection, table)};
}

/// Sets `lack_status` if the finding is about rows with an unknown status, which is a fault of the writers.
Finding row_finding(Statements& statements, bool& lack_status) {
  const Query row(statements.get(texts::odd_rows));
  (void)row->next();
  lack_status = row->integer(1) != 0;
  if (lack_status)
    return {Level::warning, "rows",
            "never delivered, because their publish_status is none of 0 to 4: " + std::to_string(row->integer(1)),
            "UPDATE biz_outbox_event SET publish_status = 0 WHERE publish_status NOT BETWEEN 0 AND 4 AND deleted = 0"};
  if (row->integer(0) >= 0) return {Level::ok, "rows", "ids are below 2^63, each status is known", {}};
  return {Level::warning, "rows",
          "ids have reached " + std::to_string(static_cast<std::uint64_t>(row->integer(0))) +
              ", which is 2^63 or more: they are delivered, but a signed 64-bit number can't hold them, and they end "
              "at 2^64",
          "find the writer that gives such ids, and let it leave them to the server; the table's AUTO_INCREMENT can be "
          "lowered once those rows are delivered and purged"};
}

// The claim must walk its index in order: a sort would lock every candidate, a scan would read every finished row.
Finding plan_finding(Statements& statements, const std::string& table, bool seed_index) {
  const auto plan =
      statements.prepare("EXPLAIN FORMAT=TRADITIONAL " + std::string(texts::look_new),
                         {{"lean", "id"}, {"kept", ""}, {"fresh", seed_index ? "AND retry_count = 0" : ""}});
  const Query row(plan->add(0, std::numeric_limits<std::int64_t>::max(), 100));
  if (!row->next()) return {Level::error, "claim-plan", "the server gave no plan", "run CHECK TABLE " + table};
  constexpr int kColumns = 12;  // of EXPLAIN; MariaDB has two fewer
  const int columns = row->columns();
  const std::string key(row->text(columns == kColumns ? 6 : 5));
  const std::string extra(row->text(columns - 1));
  // A number from the one server, a text from the other.
  const int rows_column = columns == kColumns ? 9 : 8;
  const std::string rows = row->type(rows_column) == Statement::Type::text ? std::string(row->text(rows_column))
                                                                           : std::to_string(row->integer(rows_column));
  const std::string seen = "key " + key + ", rows " + rows + (extra.empty() ? "" : ", " + extra);
  if (key == "idx_status_retry_time" && extra.find("filesort") == std::string::npos)
    return {Level::ok, "claim-plan", seen, {}};
  const auto theirs = applications_table(statements, table);
  if (!theirs) return {Level::error, "claim-plan", seen, "run `waybill init`, then ANALYZE TABLE " + table};
  // The finding `keys` says what the application's table lacks.
  if (!theirs->key("idx_status_retry_time")) return {Level::ok, "claim-plan", seen + "; see keys", {}};
  return {Level::error, "claim-plan", seen,
          key_change_sql(theirs, "idx_status_retry_time", "publish_status, next_retry_time")};
}

/// An account without the privilege TRIGGER can't tell a hidden trigger from a missing one, so both get the GRANT.
void add_trigger_grant(Store& store, std::vector<Finding>& findings) {
  Statements& plain = store.connection().statements();
  const auto existing = store.table().existing();
  if (!existing || !existing->is_copied) return;
  for (const Finding& one : backends::if_visible([&] { return store.table().writer_findings(); }))
    if (one.advice == plain.driver().dialect->traits().trigger_advice)
      findings.push_back(
          {Finding::Level::ok,
           "trigger-rights",
           "if the trigger exists, the account needs this to see it: " + grant_sql(plain, "TRIGGER", existing->name),
           {}});
}

}  // namespace

Finding server_finding(Connection& connection) {
  return {Level::ok,
          "server",
          std::string(mysql_get_server_info(connection.handle())) + ", client library " + mysql_get_client_info() +
              (kMariadbConnector ? " (MariaDB Connector/C)" : ""),
          {}};
}

std::vector<Finding> Connection::outbox_findings() {
  Statements& statements = statements_;
  std::vector<Finding> findings = drift_findings(statements, shape_rules({}), backends::kJobsName);
  // Rows of an unknown status are among the findings about writers.
  bool lack_status = false;
  if (Finding rows = checked("rows", [&] { return row_finding(statements, lack_status); }); !lack_status)
    findings.push_back(std::move(rows));
  findings.push_back(checked("mixed-ids", [&] { return mixed_ids_finding(statements); }));
  findings.push_back(checked("order-index", [&] { return order_finding(statements); }));
  findings.push_back(checked("replay-index", [&] { return replay_finding(statements); }));
  if (std::optional<Finding> room = room_finding(statements)) findings.push_back(std::move(*room));
  if (applications_table(statements, backends::kOutboxName))
    findings.push_back({Level::ok, "table", "biz_outbox_event is the application's, and waybill never alters it", {}});
  return findings;
}

std::vector<Finding> Connection::writer_findings(Statements& statements) {
  std::vector<Finding> findings = own_writer_findings(statements, shape_rules({}));
  if (!statements.texts().is_outbox()) return findings;
  // A table that this can't be asked of has a finding above.
  bool lack_status = false;
  if (Finding rows = checked("rows", [&] { return row_finding(statements, lack_status); }); lack_status)
    findings.push_back(std::move(rows));
  return findings;
}

std::vector<Finding> findings_of(Store& store) {
  Statements& all = store.rows();
  const std::string& table = all.texts().table;
  const bool seed_index = store.connection().claim_index_has_tries(all);
  std::vector<Finding> findings{
      server_finding(store.connection()),
      schema_finding(all),
      checked("indexes", [&] { return index_finding(missing_parts(store.table())); }),
      checked("claim-plan", [&] { return plan_finding(all, table, seed_index); }),
      checked("charset", [&] { return charset_finding(store.connection(), table); }),
      checked("session", [&] { return session_finding(all); }),
      checked("clock", [&] { return backends::server_clock_finding(store.connection().now()); }),
      checked("transactions", [&] { return transaction_finding(all); }),
      checked("leases", [&] { return lease_finding(all, all.get(texts::count_expired)); })};
  for (Finding& finding : store.table().findings()) findings.push_back(std::move(finding));
  add_trigger_grant(store, findings);
  for (Finding& finding : setup_findings(store.connection(), store.table())) findings.push_back(std::move(finding));
  for (Finding& finding : cluster_findings(store.connection())) findings.push_back(std::move(finding));
  add_restore_finding(all, store.now(), findings);
  return findings;
}

}  // namespace waybill::mysql
