#pragma once
// A lock for `waybill init` that holds across all nodes of a Galera cluster.

#include "core/internal/periodic_task.hpp"
#include "mysql/mysql_connection.hpp"

namespace waybill::mysql {

/// Lets one `init` at a time work on a Galera cluster, where GET_LOCK() holds only within one node. Two concurrent runs
/// would undo each other's DDL, and would both copy the rows of a table without a status column. Thread-confined.
///
/// The lease is a note. Of several transactions that write it at once, the cluster lets only one commit. The
/// holder keeps changing its value, so the others can tell without a common clock when the holder has died.
class InitLease {
 public:
  /// Waits for the lease, or throws StorageError `busy`. The table waybill_note must exist.
  explicit InitLease(const MysqlOptions& options);
  ~InitLease();
  InitLease(const InitLease&) = delete;
  InitLease& operator=(const InitLease&) = delete;

 private:
  void acquire();
  /// Writes `value` if the note is still `last_seen_value_`, and returns whether it did.
  bool compare_and_swap(const std::string& value);
  [[nodiscard]] std::string read();

  Connection connection_;  ///< The lease has its own connection, since a statement of `init` may take hours.
  std::string last_seen_value_;
  PeriodicTask renewal_task_;
};

[[noreturn]] void refuse_second_init();

}  // namespace waybill::mysql
