#include "mysql/log/binlog_server.hpp"

#include <filesystem>
#include <thread>

#include "common/backups.hpp"
#include "common/text_lists.hpp"
#include "waybill/detail/hash.hpp"
#include "waybill/text_file.hpp"

namespace waybill::mysql {
namespace {

using logs::requirement;

constexpr const char* kLogVariables = R"(SHOW GLOBAL VARIABLES WHERE Variable_name IN ('log_bin', 'binlog_format',
    'binlog_row_image', 'binlog_row_metadata', 'binlog_expire_logs_seconds', 'gtid_mode', 'server_uuid', 'read_only',
    'wsrep_on', 'log_slave_updates', 'log_replica_updates', 'lower_case_table_names'))";
constexpr const char* kCreatePositions = R"(CREATE TABLE IF NOT EXISTS waybill_log_position (
    slot VARCHAR(64) CHARACTER SET ascii NOT NULL PRIMARY KEY, position MEDIUMTEXT CHARACTER SET utf8mb4 NOT NULL))";
constexpr std::string_view kReadPosition = "SELECT position FROM waybill_log_position WHERE slot = ?";
constexpr std::string_view kWritePosition = "REPLACE INTO waybill_log_position VALUES (?, ?)";
constexpr std::string_view kDeletePosition = "DELETE FROM waybill_log_position WHERE slot = ?";
constexpr std::string_view kTakeSlotLock = "SELECT GET_LOCK(?, 1)";

bool has_word(const std::string& list, const std::string& word) {
  return ("," + list + ",").find("," + word + ",") != std::string::npos;
}

}  // namespace

BinlogServer::BinlogServer(Connection& connection, const logs::LogOptions& options)
    : connection_(connection),
      slot_(options.slot),
      file_(options.given.text("position_file")),
      is_mariadb_(is_mariadb(connection.handle())) {
  for (const std::vector<std::string>& row : ask(kLogVariables)) variables_[row.at(0)] = row.at(1);
}

BinlogServer::Rows BinlogServer::ask(const std::string& sql) {
  connection_.execute(sql);
  const std::unique_ptr<MYSQL_RES, decltype(&mysql_free_result)> result(mysql_store_result(connection_.handle()),
                                                                        mysql_free_result);
  if (!result) throw_last_error(connection_.handle(), "");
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

BinlogServer::Rows BinlogServer::log_status() {
  constexpr unsigned long kRenamedIn = 80200;
  const bool has_old_name = is_mariadb_ || mysql_get_server_version(connection_.handle()) < kRenamedIn;
  return ask(has_old_name ? "SHOW MASTER STATUS" : "SHOW BINARY LOG STATUS");
}

std::string BinlogServer::setting_advice(const std::string& assignment) const {
  return is_mariadb_ ? "SET GLOBAL " + assignment + ", and in the server's configuration" : "SET PERSIST " + assignment;
}

Finding BinlogServer::rights_finding() {
  std::string global;
  for (const std::vector<std::string>& grant : ask("SHOW GRANTS"))
    if (const std::size_t end = grant.at(0).find(" ON *.* "); end != std::string::npos)
      global += grant[0].substr(0, end);
  const auto has = [&](const char* right) { return global.find(right) != std::string::npos; };
  const bool may_read = has("ALL PRIVILEGES") || ((has("REPLICATION SLAVE") || has("REPLICATION REPLICA")) &&
                                                  (has("REPLICATION CLIENT") || has("BINLOG MONITOR") || has("SUPER")));
  std::string account = "'" + ask("SELECT CURRENT_USER()").at(0).at(0) + "'";
  account.replace(account.rfind('@'), 1, "'@'");
  return requirement(may_read, "log-rights", account + (may_read ? " may" : " may not") + " read the binary log",
                     "GRANT REPLICATION SLAVE, REPLICATION CLIENT ON *.* TO " + account);
}

std::vector<Finding> BinlogServer::requirements() {
  const std::string reconnect = "; sessions that are open keep the old value";
  const auto setting = [&](const char* finding, const std::string& name, const std::string& value, std::string advice) {
    return requirement(variable(name) == value, finding, name + " is " + variable(name), std::move(advice));
  };
  std::vector<Finding> findings{
      setting("log-enabled", "log_bin", "ON", "put log_bin into the server's configuration, and restart it"),
      setting("log-format", "binlog_format", "ROW", setting_advice("binlog_format = 'ROW'") + reconnect),
      setting("log-image", "binlog_row_image", variable("binlog_row_image") == "FULL_NODUP" ? "FULL_NODUP" : "FULL",
              setting_advice("binlog_row_image = 'FULL'") + reconnect),
      rights_finding()};
  const bool logs_applied = variable("log_slave_updates") == "ON" || variable("log_replica_updates") == "ON";
  if (!logs_applied && (variable("read_only") != "OFF" || variable("wsrep_on") == "ON"))
    findings.push_back(
        requirement(false, "log-replica", "the server's log lacks what it gets from other servers",
                    "put log_slave_updates into its configuration and restart it, or follow the primary"));
  if (findings.front().level != Finding::Level::ok || findings[3].level != Finding::Level::ok) return findings;
  const std::string database = ask("SELECT DATABASE()").at(0).at(0);
  const std::vector<std::string> status = log_status().at(0);
  if ((!status.at(2).empty() && !has_word(status[2], database)) || has_word(status.at(3), database))
    findings.push_back(
        requirement(false, "log-database", "the log leaves out the database " + database,
                    "change binlog_do_db or binlog_ignore_db in the server's configuration, and restart it"));
  return findings;
}

std::vector<Finding> BinlogServer::advice() {
  std::vector<Finding> findings;
  if (variable("binlog_row_metadata") != "FULL")
    findings.push_back(
        {Finding::Level::warning, "log-metadata",
         "the log does not name columns, so a source that is several ALTERs behind may have to be told them",
         setting_advice("binlog_row_metadata = 'FULL'")});
  if (!has_gtids())
    findings.push_back(
        {Finding::Level::warning, "log-gtids",
         "gtid_mode is " + variable("gtid_mode") + ", so the position holds for this server only",
         "put gtid_mode=ON and enforce_gtid_consistency=ON into the configuration, and restart the server"});
  std::uint64_t bytes = 0;
  for (const std::vector<std::string>& file : ask("SHOW BINARY LOGS"))
    bytes += detail::parse_number<std::uint64_t>(file.at(1)).value_or(0);
  const std::chrono::seconds kept{
      detail::parse_number<std::int64_t>(variable("binlog_expire_logs_seconds")).value_or(0)};
  const bool is_short = kept.count() != 0 && kept < std::chrono::days{1};
  findings.push_back({is_short ? Finding::Level::warning : Finding::Level::ok, "log-retention",
                      "the server has " + std::to_string(bytes / 1'000'000) + " MB of log, and keeps it " +
                          (kept.count() == 0 ? "until it is purged" : "for " + format_duration(kept) + ", read or not"),
                      is_short ? setting_advice("binlog_expire_logs_seconds = 604800") : ""});
  return findings;
}

BinlogPlace BinlogServer::log_start() {
  const std::string file = ask("SHOW BINARY LOGS").at(0).at(0);
  const std::string before =
      is_mariadb_ ? "SELECT BINLOG_GTID_POS(" + backends::enclosed(file, '\'') + ", 4)" : "SELECT @@global.gtid_purged";
  return {file, 4, 0, has_gtids(), GtidSet::parse(ask(before).at(0).at(0))};
}

BinlogPlace BinlogServer::log_end() {
  const std::vector<std::string> status = log_status().at(0);
  return {status.at(0), detail::parse_number<std::uint32_t>(status.at(1)).value_or(UINT32_MAX), 0, has_gtids(),
          GtidSet::parse(is_mariadb_ ? ask("SELECT @@global.gtid_binlog_pos").at(0).at(0) : status.at(4))};
}

BinlogServer::Rows BinlogServer::prepared() {
  try {
    return ask("XA RECOVER");
  } catch (const ServerError& error) {
    if (constexpr unsigned kXaError = 1401; error.number() != kXaError && !error.traits().lacks_right) throw;
    return {};
  }
}

// A transaction is in the log before its rows are visible, and a prepared one long before.
void BinlogServer::await_logged_transactions() {
  const Rows before = prepared();
  std::this_thread::sleep_for(std::chrono::seconds{1});
  const Rows after = prepared();
  if (std::find_first_of(before.begin(), before.end(), after.begin(), after.end()) != before.end())
    throw StorageError(ErrorCode::busy, "a first start must wait for the prepared transactions that XA RECOVER lists");
}

bool BinlogServer::take_lock() {
  connection_.execute("SET wait_timeout = " + std::to_string(logs::kLockIdleLimit.count()));
  const std::string name = "waybill log " + detail::hex_digits(detail::fnv1a(slot_));
  return first_integer(connection_.statements().get(kTakeSlotLock).add(name)) == 1;
}

std::string BinlogServer::kept_position() {
  if (!file_.empty()) return std::filesystem::exists(file_) ? read_text_file(file_, "position_file") : "";
  try {
    return first_text(connection_.statements().get(kReadPosition).add(slot_)).value_or("");
  } catch (const ServerError& error) {
    if (error.number() != kNoSuchTable && !error.traits().lacks_right) throw;
    return {};
  }
}

void BinlogServer::keep_position(const std::string& position) try {
  if (!file_.empty()) {
    backends::DraftFile draft({.path = file_, .replace = true});
    draft.write(position);
    return draft.publish();
  }
  const auto write = [&] { connection_.statements().get(kWritePosition).add(slot_, position).run(); };
  try {
    write();
  } catch (const ServerError& error) {
    if (error.number() != kNoSuchTable) throw;
    connection_.execute(kCreatePositions);
    write();
  }
} catch (const ServerError& error) {
  if (constexpr unsigned kReadOnly = 1290; !error.traits().lacks_right && error.number() != kReadOnly) throw;
  throw StorageError(
      error.code(),
      "the position can't be written to the table waybill_log_position, for want of rights or on a replica; GRANT "
      "CREATE, SELECT, INSERT, DELETE on it, or name a file with position_file=");
}

std::string BinlogServer::forget_position() {
  if (kept_position().empty()) return {};
  if (!file_.empty()) return std::filesystem::remove(file_) ? "the file " + file_ : "";
  connection_.statements().get(kDeletePosition).add(slot_).run();
  return "its row in waybill_log_position";
}

}  // namespace waybill::mysql
