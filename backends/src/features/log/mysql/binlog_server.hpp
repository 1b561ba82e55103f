#pragma once
// The SQL queries that a reader of the binary log sends to a MySQL or MariaDB server. The log itself is streamed by
// BinlogStream.
//
// MySQL has no replication slots. Here "slot" is only the name that identifies a log source (the URL option `slot`),
// and the slot's lock is a GET_LOCK() lock that keeps a second reader of that source out.

#include "features/log/log_reader.hpp"
#include "features/log/mysql/binlog_position.hpp"
#include "mysql/mysql_connection.hpp"

namespace waybill::mysql {

/// Checks a server's settings and replication state, lists its log files, and takes the reader's lock. The server's
/// variables are read once, by the constructor. Throws StorageError.
class BinlogServer {
 public:
  using Rows = std::vector<std::vector<std::string>>;
  struct File {
    std::string name;
    std::uint64_t size;
  };

  BinlogServer(Connection& connection, const logs::LogOptions& options);

  /// Returns an empty text for a variable that this server lacks.
  [[nodiscard]] std::string variable(const std::string& name) const;
  /// The next two identify the server in a position. uuid() is empty on MariaDB, and node() is MariaDB's server id,
  /// host and port, and empty on MySQL.
  [[nodiscard]] std::string uuid() const { return variable("server_uuid"); }
  [[nodiscard]] std::string node() const;
  [[nodiscard]] bool has_gtids() const { return is_mariadb_ || variable("gtid_mode") == "ON"; }
  [[nodiscard]] bool has_other_primaries() const;
  [[nodiscard]] bool is_read_only() { return connection_.is_read_only(); }
  [[nodiscard]] bool is_replica() { return replication_state() == ReplicationState::running; }
  /// Returns what must hold before the log can be followed.
  [[nodiscard]] std::vector<Finding> check_requirements();
  /// Returns the findings of `waybill doctor` about recommended settings, and about how much log the server keeps.
  [[nodiscard]] std::vector<Finding> advisory_findings();
  /// Returns why the application's commits do not reach this log, or nothing. `transaction` names the last one that had
  /// events, if that is known.
  [[nodiscard]] std::optional<Finding> replication_problem(const std::string& transaction);

  /// Returns the server's log files, oldest first. The list is never empty.
  [[nodiscard]] std::vector<File> files();
  /// Returns the files from that one on, the last one with the size that readers can see.
  [[nodiscard]] std::vector<File> files_from(std::string_view name);
  [[nodiscard]] Timestamp now();
  [[nodiscard]] GtidSet gtids_before(const std::string& file);
  [[nodiscard]] BinlogPosition log_end();
  /// Returns some of the events from that offset on, as SHOW BINLOG EVENTS does.
  [[nodiscard]] Rows events(const std::string& file, const std::string& offset);
  /// The next three work on MySQL's GTID sets. unexecuted_gtids() returns those of `gtids` that the server has not
  /// executed, and always an empty text on MariaDB.
  [[nodiscard]] std::string unexecuted_gtids(const GtidSet& gtids);
  [[nodiscard]] std::string purged_gtids() { return query_unprepared("SELECT @@global.gtid_purged").at(0).at(0); }
  [[nodiscard]] GtidSet subtract_gtids(const std::string& gtids, const std::string& others);

  /// Returns whether XA RECOVER lists a transaction. It is false too if this account may not run that statement.
  [[nodiscard]] bool has_prepared_transactions() { return !prepared_xa_transactions().empty(); }
  /// Waits a second, so that the transactions now in the log are probably visible. Throws `busy` if an XA transaction
  /// stays prepared throughout.
  void await_logged_transactions();
  /// Takes the slot's lock, which this connection then holds until it ends. Returns false if another connection has it.
  [[nodiscard]] bool try_take_slot_lock();
  /// Returns the id of the connection that holds the slot's lock. Returns nullopt if there is none, or if it also holds
  /// the lock for this slot and database, which shows that it is a relay of this same source.
  [[nodiscard]] std::optional<std::int64_t> foreign_lock_holder();

 private:
  enum class ReplicationState { unknown, none, stopped, running };

  /// Runs a statement that can't be prepared. NULL comes as an empty text. `names` gets those of the columns.
  [[nodiscard]] Rows query_unprepared(const std::string& sql, std::vector<std::string>* names = nullptr);
  [[nodiscard]] std::pair<std::string, std::string> lock_names() const;
  [[nodiscard]] Rows log_status();
  [[nodiscard]] Rows prepared_xa_transactions();
  [[nodiscard]] ReplicationState replication_state();
  [[nodiscard]] ReplicationState group_membership_state();
  [[nodiscard]] bool logs_replicated_writes() const;
  [[nodiscard]] std::string setting_advice(const std::string& assignment) const;
  [[nodiscard]] Finding rights_finding();

  Connection& connection_;
  const std::string slot_name_;
  const std::string database_;
  const bool is_mariadb_;
  std::map<std::string, std::string> variables_;
};

}  // namespace waybill::mysql
