#pragma once
// What a source asks of a MySQL or MariaDB server beside the log itself.

#include "log/log_reader.hpp"
#include "mysql/log/binlog_place.hpp"
#include "mysql/mysql_connection.hpp"

namespace waybill::mysql {

/// Reads the server's settings once. Throws StorageError.
class BinlogServer {
 public:
  BinlogServer(Connection& connection, const logs::LogOptions& options);

  /// Returns an empty text for a variable that this server lacks.
  [[nodiscard]] std::string variable(const std::string& name) const;
  [[nodiscard]] bool has_gtids() const { return is_mariadb_ || variable("gtid_mode") == "ON"; }
  /// Returns what must hold before the log can be followed.
  [[nodiscard]] std::vector<Finding> requirements();
  /// Tells what is good to have, and how much log there is.
  [[nodiscard]] std::vector<Finding> advice();

  [[nodiscard]] BinlogPlace log_start();
  [[nodiscard]] BinlogPlace log_end();
  /// Returns false too if this account may not see them.
  [[nodiscard]] bool has_prepared_transactions() { return !prepared().empty(); }
  /// Returns when the transactions that the log has by now are probably visible, and the prepared ones have ended.
  void await_logged_transactions();
  /// Returns false if another connection has the slot's lock. This one keeps it until it ends.
  [[nodiscard]] bool take_lock();

  /// MySQL has no slots, so a relay without a store keeps its position in a file or in a table of the database.
  [[nodiscard]] std::string kept_position();
  void keep_position(const std::string& position);
  /// Returns a name for the place, or nothing if it had no position.
  [[nodiscard]] std::string forget_position();

 private:
  using Rows = std::vector<std::vector<std::string>>;
  /// Runs a statement that can't be prepared. NULL comes as an empty text.
  [[nodiscard]] Rows ask(const std::string& sql);
  [[nodiscard]] Rows log_status();
  [[nodiscard]] Rows prepared();
  [[nodiscard]] std::string setting_advice(const std::string& assignment) const;
  [[nodiscard]] Finding rights_finding();

  Connection& connection_;
  const std::string slot_;
  const std::string file_;
  const bool is_mariadb_;
  std::map<std::string, std::string> variables_;
};

}  // namespace waybill::mysql
