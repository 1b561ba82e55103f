// Locks rows on a database server without waiting for those that other transactions have locked.

#include "sql/remote/remote_locks.hpp"

namespace waybill::remote {

std::set<std::int64_t> try_lock_rows(Statements& statements, std::span<const std::int64_t> ids,
                                     std::string_view lockable, std::string_view present) {
  std::set<std::int64_t> others;
  backends::in_parts(ids, [&](std::span<const std::int64_t> part) {
    const std::vector<std::int64_t> ours = integers(statements.get_list(lockable, part.size()).add_list(part));
    if (ours.size() == part.size()) return;
    // SKIP LOCKED does not tell a row that is locked from one that is gone.
    for (const std::int64_t id : integers(statements.get_list(present, part.size()).add_list(part))) others.insert(id);
    for (const std::int64_t id : ours) others.erase(id);
  });
  return others;
}

std::set<std::int64_t> try_lock_rows(Statements& statements, std::span<const std::int64_t> ids) {
  return try_lock_rows(statements, ids, statements.text("lockable_rows"), statements.text("present_rows"));
}

ShortLockWait::ShortLockWait(Connection& connection) : connection_(connection) { connection_.shorten_lock_wait(); }

ShortLockWait::~ShortLockWait() {
  try {
    connection_.restore_lock_wait();
  } catch (const StorageError&) {
    // The connection is broken, which the next statement finds out; a new one has the usual time-out.
  }
}

}  // namespace waybill::remote
