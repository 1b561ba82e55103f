#pragma once

#include "mysql/mysql_connection.hpp"
#include "waybill/detail/periodic_task.hpp"

namespace waybill::mysql {

/// Lets one `init` at a time work on a Galera cluster, where GET_LOCK() holds within a node only. Two runs at once
/// would undo each other's DDL, and both copy the rows of a table without a status. Thread-confined.
///
/// The lease is a note, of whose writers the cluster lets one commit. Its holder keeps changing it, so the others can
/// tell without a common clock when the holder has died.
class InitLease {
 public:
  /// Waits for the lease, or throws StorageError `busy`. The table waybill_note must exist.
  explicit InitLease(const MysqlOptions& options);
  ~InitLease();
  InitLease(const InitLease&) = delete;
  InitLease& operator=(const InitLease&) = delete;

 private:
  void acquire();
  /// Writes `value` if the note is still `seen_`, and returns whether it did.
  bool replace_by(const std::string& value);
  [[nodiscard]] std::string read();

  Connection connection_;  ///< It is the lease's own, since a statement of `init` may take hours.
  std::string seen_;
  PeriodicTask renewal_;
};

[[noreturn]] void refuse_second_init();

}  // namespace waybill::mysql
