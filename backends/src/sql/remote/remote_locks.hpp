#pragma once
// Finds rows that other transactions have locked, without waiting for them.

#include <set>

#include "sql/remote/remote_connection.hpp"

namespace waybill::remote {

/// Locks the rows with these ids to the end of the transaction, and returns those that somebody else has locked.
/// `lockable` selects the ids of a {list} with SKIP LOCKED, and `present` selects the same without a lock.
[[nodiscard]] std::set<std::int64_t> try_lock_rows(Statements& statements, std::span<const std::int64_t> ids,
                                                   std::string_view lockable, std::string_view present);
/// Does the same for the rows that hold the delivery state.
[[nodiscard]] std::set<std::int64_t> try_lock_rows(Statements& statements, std::span<const std::int64_t> ids);

/// Makes the connection give up soon where it waits for a lock, as long as this lives. Use it in a transaction.
class ShortLockWait {
 public:
  explicit ShortLockWait(Connection& connection);
  ~ShortLockWait();
  ShortLockWait(const ShortLockWait&) = delete;
  ShortLockWait& operator=(const ShortLockWait&) = delete;

 private:
  Connection& connection_;
};

}  // namespace waybill::remote
