#pragma once
// Finds rows that other transactions have locked, without waiting for them.

#include <set>

#include "mysql/mysql_connection.hpp"

namespace waybill::mysql {

/// Locks the rows with these ids to the end of the transaction, and returns those that somebody else has locked.
/// `lockable` selects the ids of a {list} with SKIP LOCKED, and `present` selects the same without a lock.
[[nodiscard]] std::set<std::int64_t> try_lock_rows(Statements& statements, std::span<const std::int64_t> ids,
                                                   std::string_view lockable, std::string_view present);
/// Does the same for the rows that hold the delivery state.
[[nodiscard]] std::set<std::int64_t> try_lock_rows(Statements& statements, std::span<const std::int64_t> ids);

/// Limits the connection's lock waits to 1 s while it lives. MySQL allows no less, and with 0 MariaDB 10.11 fails a
/// SKIP LOCKED that meets a lock (error 1180).
class ShortLockWait {
 public:
  explicit ShortLockWait(Connection& connection);
  ~ShortLockWait();
  ShortLockWait(const ShortLockWait&) = delete;
  ShortLockWait& operator=(const ShortLockWait&) = delete;

 private:
  Connection& connection_;
};

}  // namespace waybill::mysql
