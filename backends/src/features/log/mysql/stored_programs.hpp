#pragma once
// Detects events that the binary log may have hidden. If a session's binlog_format is not ROW, the log has only the
// text of its write, and does not show what triggers, stored functions or views then inserted into the outbox. To
// report such a loss, the reader searches their current definitions, as far as its account may see them.

#include "features/log/mysql/binlog_statements.hpp"
#include "sql/statements.hpp"

namespace waybill::mysql {

/// Follows writes through triggers, routines and views, and caches their definitions' actions. Confined to the thread
/// of its connection. Throws StorageError.
class StoredPrograms {
 public:
  explicit StoredPrograms(backends::Statements& statements) : statements_(statements) {}

  /// Returns whether an insert into the table follows from one of the actions, at any depth.
  [[nodiscard]] bool may_cause_insert_into(std::set<WriteOrCall> actions, const FollowedTable& table);
  void clear_cache() { triggered_actions_cache_.clear(); }

 private:
  [[nodiscard]] const std::set<WriteOrCall>& triggered_actions_of(const WriteOrCall& action);

  backends::Statements& statements_;
  std::map<WriteOrCall, std::set<WriteOrCall>> triggered_actions_cache_;
};

}  // namespace waybill::mysql
