#pragma once
// Rows that other transactions have locked: how they are found without waiting for them.

#include <set>

#include "mysql/mysql_connection.hpp"

namespace waybill::mysql {

/// Locks the rows with these ids to the end of the transaction, and returns those that somebody else has locked.
/// `lockable` selects the ids of a {list} with SKIP LOCKED, and `present` selects the same without a lock.
[[nodiscard]] std::set<std::int64_t> try_lock_rows(Statements& statements, std::span<const std::int64_t> ids,
                                                   std::string_view lockable, std::string_view present);
/// The same for the rows that hold the state of delivery.
[[nodiscard]] std::set<std::int64_t> try_lock_rows(Statements& statements, std::span<const std::int64_t> ids);

/// While it lives, the connection waits for a lock for 1 s only. MySQL allows no less, and with 0 MariaDB 10.11 fails
/// a SKIP LOCKED that meets a lock (error 1180).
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
