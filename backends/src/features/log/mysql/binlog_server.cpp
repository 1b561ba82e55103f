// Implements BinlogServer, the queries that a reader of the binary log sends to a MySQL or MariaDB server: its
// settings, log files, GTIDs and locks, and whether it meets the reader's requirements.
//
// MySQL has no replication slots. Here "slot" is only the name that identifies a log source (the URL option `slot`),
// and the slot's lock is a pair of GET_LOCK() locks that keeps a second reader of that source out.

#include "features/log/mysql/binlog_server.hpp"

#include <thread>

#include "common/text_lists.hpp"
#include "core/internal/hash.hpp"

namespace waybill::mysql {
namespace {

using logs::requirement_finding;

constexpr const char* kBinlogVariablesSql = R"(SHOW GLOBAL VARIABLES WHERE Variable_name IN ('log_bin', 'binlog_format',
    'binlog_row_image', 'binlog_row_metadata', 'binlog_expire_logs_seconds', 'gtid_mode', 'server_uuid',
    'wsrep_on', 'log_slave_updates', 'log_replica_updates', 'lower_case_table_names', 'server_id', 'hostname', 'port',
    'group_replication_group_name', 'group_replication_single_primary_mode'))";
constexpr const char* kGroupMemberStateSql =
    "SELECT member_state FROM performance_schema.replication_group_members WHERE member_id = @@server_uuid";
// Takes the two lock_names(). Returns the id of the connection that holds the first lock but not the second, or 0.
constexpr std::string_view kForeignLockHolderSql = "SELECT COALESCE(NULLIF(IS_USED_LOCK(?), IS_USED_LOCK(?)), 0)";
constexpr std::string_view kTakeSlotLockSql = "SELECT GET_LOCK(?, 1)";

bool comma_list_contains(const std::string& list, const std::string& word) {
  return ("," + list + ",").find("," + word + ",") != std::string::npos;
}

}  // namespace

BinlogServer::BinlogServer(Connection& connection, const logs::LogOptions& options)
    : connection_(connection),
      slot_name_(options.slot),
      database_(options.database),
      is_mariadb_(is_mariadb(connection.handle())) {
  for (const std::vector<std::string>& row : query_unprepared(kBinlogVariablesSql)) variables_[row.at(0)] = row.at(1);
}

BinlogServer::Rows BinlogServer::query_unprepared(const std::string& sql, std::vector<std::string>* names) {
  connection_.execute(sql);
  const std::unique_ptr<MYSQL_RES, decltype(&mysql_free_result)> result(mysql_store_result(connection_.handle()),
                                                                        mysql_free_result);
  if (!result) throw_last_error(connection_.handle(), "");
  while (const MYSQL_FIELD* field = names != nullptr ? mysql_fetch_field(result.get()) : nullptr)
    names->emplace_back(field->name);
  Rows rows;
  while (MYSQL_ROW row = mysql_fetch_row(result.get())) {
    rows.emplace_back();
    for (unsigned at = 0; at < mysql_num_fields(result.get()); ++at)
      rows.back().emplace_back(row[at] == nullptr ? "" : row[at], mysql_fetch_lengths(result.get())[at]);
  }
  return rows;
}

std::string BinlogServer::variable(const std::string& name) const {
  const auto found = variables_.find(name);
  return found == variables_.end() ? "" : found->second;
}

std::string BinlogServer::node() const {
  return is_mariadb_ ? variable("server_id") + ' ' + variable("hostname") + ':' + variable("port") : "";
}

bool BinlogServer::has_other_primaries() const {
  return variable("wsrep_on") == "ON" || (!variable("group_replication_group_name").empty() &&
                                          variable("group_replication_single_primary_mode") == "OFF");
}

bool BinlogServer::logs_replicated_writes() const {
  return variable("log_slave_updates") == "ON" || variable("log_replica_updates") == "ON";
}

// Returns `running` if some replication channel has both its I/O thread and its SQL thread running. MariaDB requires a
// further privilege for the replica status. Without it, only the number of running replicas is visible.
BinlogServer::ReplicationState BinlogServer::replication_state() try {
  constexpr unsigned long kRenamedIn = 80022;
  std::vector<std::string> names;
  const bool has_old_name = mysql_get_server_version(connection_.handle()) < kRenamedIn;
  const Rows channels = query_unprepared(is_mariadb_    ? "SHOW ALL SLAVES STATUS"
                                         : has_old_name ? "SHOW SLAVE STATUS"
                                                        : "SHOW REPLICA STATUS",
                                         &names);
  for (const std::vector<std::string>& channel : channels) {
    int threads = 0;
    for (std::size_t at = 0; at < names.size(); ++at)
      if (names[at].ends_with("_Running") && channel[at] == "Yes") ++threads;
    if (threads == 2) return ReplicationState::running;
  }
  return channels.empty() ? ReplicationState::none : ReplicationState::stopped;
} catch (const ServerError& error) {
  if (!error.traits().lacks_right) throw;
  const Rows status = query_unprepared("SHOW GLOBAL STATUS LIKE 'Slaves_running'");
  return status.empty()           ? ReplicationState::unknown
         : status[0].at(1) == "0" ? ReplicationState::none
                                  : ReplicationState::running;
}

BinlogServer::ReplicationState BinlogServer::group_membership_state() try {
  if (variable("wsrep_on") == "ON") return ReplicationState::unknown;  // A node that is cut off refuses all statements.
  if (variable("group_replication_group_name").empty()) return ReplicationState::none;
  const Rows state = query_unprepared(kGroupMemberStateSql);
  return state.empty()                ? ReplicationState::unknown
         : state[0].at(0) == "ONLINE" ? ReplicationState::running
                                      : ReplicationState::stopped;
} catch (const ServerError& error) {
  if (!error.traits().lacks_right) throw;
  return ReplicationState::unknown;
}

// Returns why the application's commits do not reach this server's log, or nothing. `transaction` names the last one
// that had events, as SOURCE:NUMBER or, without a GTID, as FILE:OFFSET@TIME. A promoted replica may keep its stopped
// channel. That is no problem if that transaction was written on this server.
std::optional<Finding> BinlogServer::replication_problem(const std::string& transaction) {
  const auto finding = [](const char* seen, const char* advice) {
    return requirement_finding(false, "log-replica", seen, advice);
  };
  const ReplicationState state = replication_state();
  if (state == ReplicationState::running && !logs_replicated_writes())
    return finding("the server is a replica, and its log lacks what it gets", "follow the primary");
  if (state == ReplicationState::running || state == ReplicationState::unknown) return {};
  if (is_read_only()) {
    const ReplicationState member = group_membership_state();
    if (member == ReplicationState::running || member == ReplicationState::unknown) return {};
    return finding("the server is read-only and does not replicate, so new commits do not reach its log",
                   "follow the primary, or list all hosts in the URL");
  }
  const std::string source = transaction.substr(0, transaction.find(':'));
  const bool is_own = is_mariadb_ ? source.ends_with('-' + variable("server_id")) : source == uuid();
  const bool is_gtid = !transaction.empty() && transaction.find('@') == std::string::npos;
  if (state == ReplicationState::none || is_own || !is_gtid || has_other_primaries()) return {};
  return finding("the server's replication has stopped, so new commits do not reach its log",
                 "START REPLICA, or if it was promoted, RESET REPLICA ALL");
}

// Returns one row with the columns 0: the current file, 1: its end, 2: binlog_do_db, 3: binlog_ignore_db, and on MySQL
// 4: the executed GTIDs.
BinlogServer::Rows BinlogServer::log_status() {
  constexpr unsigned long kRenamedIn = 80200;
  const bool has_old_name = is_mariadb_ || mysql_get_server_version(connection_.handle()) < kRenamedIn;
  return query_unprepared(has_old_name ? "SHOW MASTER STATUS" : "SHOW BINARY LOG STATUS");
}

std::string BinlogServer::setting_advice(const std::string& assignment) const {
  return is_mariadb_ ? "SET GLOBAL " + assignment + ", and in the server's configuration" : "SET PERSIST " + assignment;
}

Finding BinlogServer::rights_finding() {
  std::string global;
  for (const std::vector<std::string>& grant : query_unprepared("SHOW GRANTS"))
    if (const std::size_t end = grant.at(0).find(" ON *.* "); end != std::string::npos)
      global += grant[0].substr(0, end);
  const auto has = [&](const char* right) { return global.find(right) != std::string::npos; };
  const bool may_read = has("ALL PRIVILEGES") || ((has("REPLICATION SLAVE") || has("REPLICATION REPLICA")) &&
                                                  (has("REPLICATION CLIENT") || has("BINLOG MONITOR") || has("SUPER")));
  std::string account = "'" + query_unprepared("SELECT CURRENT_USER()").at(0).at(0) + "'";
  account.replace(account.rfind('@'), 1, "'@'");
  return requirement_finding(may_read, "log-rights",
                             account + (may_read ? " may" : " may not") + " read the binary log",
                             "GRANT REPLICATION SLAVE, REPLICATION CLIENT ON *.* TO " + account);
}

std::vector<Finding> BinlogServer::check_requirements() {
  const std::string reconnect = "; sessions that are open keep the old value";
  const auto setting = [&](const char* finding, const std::string& name, const std::string& value, std::string advice) {
    return requirement_finding(variable(name) == value, finding, name + " is " + variable(name), std::move(advice));
  };
  std::vector<Finding> findings{
      setting("log-enabled", "log_bin", "ON", "put log_bin into the server's configuration, and restart it"),
      setting("log-format", "binlog_format", "ROW", setting_advice("binlog_format = 'ROW'") + reconnect),
      setting("log-image", "binlog_row_image", variable("binlog_row_image") == "FULL_NODUP" ? "FULL_NODUP" : "FULL",
              setting_advice("binlog_row_image = 'FULL'") + reconnect),
      rights_finding()};
  if (!logs_replicated_writes() && (is_read_only() || variable("wsrep_on") == "ON"))
    findings.push_back(
        requirement_finding(false, "log-replica", "the server's log lacks what it gets from other servers",
                            "put log_slave_updates into its configuration and restart it, or follow the primary"));
  // log_status() needs both the log and the rights, which are the first and the fourth finding.
  if (findings.front().level != Finding::Level::ok || findings[3].level != Finding::Level::ok) return findings;
  const std::string database = query_unprepared("SELECT DATABASE()").at(0).at(0);
  const std::vector<std::string> status = log_status().at(0);
  if ((!status.at(2).empty() && !comma_list_contains(status[2], database)) ||
      comma_list_contains(status.at(3), database))
    findings.push_back(
        requirement_finding(false, "log-database", "the log leaves out the database " + database,
                            "change binlog_do_db or binlog_ignore_db in the server's configuration, and restart it"));
  return findings;
}

std::vector<Finding> BinlogServer::advisory_findings() {
  std::vector<Finding> findings;
  if (const std::optional<Finding> seen = replication_problem({})) findings.push_back(*seen);
  if (variable("binlog_row_metadata") != "FULL")
    findings.push_back(
        {Finding::Level::warning, "log-metadata",
         "the log does not name columns, so a source that is several ALTERs behind may have to be told them",
         setting_advice("binlog_row_metadata = 'FULL'")});
  if (!has_gtids())
    findings.push_back({Finding::Level::warning, "log-gtids",
                        "gtid_mode is " + variable("gtid_mode") + ", so the position holds for this server only",
                        "see MySQL's manual, 'Enabling GTID Transactions Online', for what to check at each step; "
                        "then, while the source runs: SET PERSIST enforce_gtid_consistency = ON; "
                        "SET PERSIST gtid_mode = OFF_PERMISSIVE; SET PERSIST gtid_mode = ON_PERMISSIVE; "
                        "SET PERSIST gtid_mode = ON"});
  std::uint64_t bytes = 0;
  for (const File& file : files()) bytes += file.size;
  const std::chrono::seconds kept{
      detail::parse_number<std::int64_t>(variable("binlog_expire_logs_seconds")).value_or(0)};
  const bool is_short = kept.count() != 0 && kept < std::chrono::days{1};
  findings.push_back({is_short ? Finding::Level::warning : Finding::Level::ok, "log-retention",
                      "the server has " + std::to_string(bytes / 1'000'000) + " MB of log, and keeps it " +
                          (kept.count() == 0 ? "until it is purged" : "for " + format_duration(kept) + ", read or not"),
                      is_short ? setting_advice("binlog_expire_logs_seconds = 604800") : ""});
  return findings;
}

std::vector<BinlogServer::File> BinlogServer::files() {
  std::vector<File> all;
  for (const std::vector<std::string>& file : query_unprepared("SHOW BINARY LOGS"))
    all.push_back({file.at(0), detail::parse_number<std::uint64_t>(file.at(1)).value_or(0)});
  if (all.empty()) throw StorageError(ErrorCode::unavailable, "the server lists no binary log");
  return all;
}

// SHOW BINARY LOGS makes the server open every file, so it is avoided when the reader is in the last file.
std::vector<BinlogServer::File> BinlogServer::files_from(std::string_view name) {
  const std::vector<std::string> status = log_status().at(0);
  std::vector<File> later;
  if (status.at(0) != name)
    for (File& file : files()) {
      if (file.name == status[0]) break;
      if (file.name == name || !later.empty()) later.push_back(std::move(file));
    }
  later.push_back({status[0], detail::parse_number<std::uint64_t>(status.at(1)).value_or(0)});
  return later;
}

Timestamp BinlogServer::now() {
  // Unlike UNIX_TIMESTAMP(NOW()), this does not pass through the session's zone.
  const Rows micros = query_unprepared("SELECT TIMESTAMPDIFF(MICROSECOND, '1970-01-01', UTC_TIMESTAMP(6))");
  return Timestamp{Duration{detail::parse_number<std::int64_t>(micros.at(0).at(0)).value_or(0)}};
}

// Returns the GTIDs that precede the file. MySQL lists them in the file's second event, Previous_gtids.
GtidSet BinlogServer::gtids_before(const std::string& file) {
  const std::string name = backends::enclosed(file, '\'');
  if (is_mariadb_) return GtidSet::parse(query_unprepared("SELECT BINLOG_GTID_POS(" + name + ", 4)").at(0).at(0));
  const Rows first = query_unprepared("SHOW BINLOG EVENTS IN " + name + " LIMIT 1, 1");
  // GTIDs that a restore has added to gtid_purged stand in no file.
  return subtract_gtids(
      purged_gtids() + "," + (first.empty() || first[0].at(2) != "Previous_gtids" ? "" : first[0].at(5)), "");
}

BinlogServer::Rows BinlogServer::events(const std::string& file, const std::string& offset) {
  return query_unprepared("SHOW BINLOG EVENTS IN " + backends::enclosed(file, '\'') + " FROM " + offset +
                          " LIMIT 10000");
}

std::string BinlogServer::unexecuted_gtids(const GtidSet& gtids) {
  if (is_mariadb_) return {};
  return query_unprepared("SELECT GTID_SUBTRACT(" + backends::enclosed(gtids.text(), '\'') +
                          ", @@global.gtid_executed)")
      .at(0)
      .at(0);
}

GtidSet BinlogServer::subtract_gtids(const std::string& gtids, const std::string& others) {
  const std::string sets = backends::enclosed(gtids, '\'') + ", " + backends::enclosed(others, '\'');
  return GtidSet::parse(query_unprepared("SELECT GTID_SUBTRACT(" + sets + ")").at(0).at(0));
}

BinlogPosition BinlogServer::log_end() {
  const std::vector<std::string> status = log_status().at(0);
  return {status.at(0), detail::parse_number<std::uint32_t>(status.at(1)).value_or(UINT32_MAX), 0, has_gtids(),
          GtidSet::parse(is_mariadb_ ? query_unprepared("SELECT @@global.gtid_binlog_pos").at(0).at(0) : status.at(4))};
}

BinlogServer::Rows BinlogServer::prepared_xa_transactions() {
  try {
    return query_unprepared("XA RECOVER");
  } catch (const ServerError& error) {
    if (constexpr unsigned kXaError = 1401; error.number() != kXaError && !error.traits().lacks_right) throw;
    return {};
  }
}

// A transaction is in the log before its rows are visible, and a prepared one long before.
void BinlogServer::await_logged_transactions() {
  const Rows before = prepared_xa_transactions();
  std::this_thread::sleep_for(std::chrono::seconds{1});
  const Rows after = prepared_xa_transactions();
  if (std::find_first_of(before.begin(), before.end(), after.begin(), after.end()) != before.end())
    throw StorageError(ErrorCode::busy, "a first start must wait for the prepared transactions that XA RECOVER lists");
}

bool BinlogServer::try_take_slot_lock() {
  connection_.execute("SET wait_timeout = " + std::to_string(logs::kLockIdleLimit.count()));
  const auto take = [&](const std::string& name) {
    return first_integer(connection_.statements().get(kTakeSlotLockSql).add(name)) == 1;
  };
  const auto [of_server, of_database] = lock_names();
  return take(of_server) && take(of_database);
}

// The first lock is named by the slot alone, as in earlier releases. The second also has the database, so that a relay
// of this database can be told from a source elsewhere that happens to have the same slot.
std::pair<std::string, std::string> BinlogServer::lock_names() const {
  return {"waybill log " + detail::hex_digits(detail::fnv1a(slot_name_)),
          "waybill log " + detail::hex_digits(detail::fnv1a(slot_name_ + ' ' + detail::folded(database_)))};
}

std::optional<std::int64_t> BinlogServer::foreign_lock_holder() {
  const auto [of_server, of_database] = lock_names();
  const auto holder = first_integer(connection_.statements().get(kForeignLockHolderSql).add(of_server, of_database));
  return holder == 0 ? std::nullopt : holder;
}

}  // namespace waybill::mysql
