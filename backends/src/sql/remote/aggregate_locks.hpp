#pragma once
// The table waybill_lock, by which the transactions of one aggregate take turns on a database server.
//
// An outbox locks the row that has the hash of its aggregate's name, and inserts it if it is missing. Neither server
// offers another lock that ends with the transaction and of which a transaction may hold any number.
//
// The row stays after the commit, and after the purge of its events. When InnoDB removes a row for which a writer
// waits, as at the rollback of its INSERT, that writer gets a lock on the whole gap, and so stops other aggregates. A
// row that stays can do that only at an aggregate's first event. For that case MySQL's table has 4,096 "spacers":
// rows that nobody locks, and that keep each gap small.

#include <cstdint>
#include <span>
#include <string>
#include <vector>

#include "sql/remote/remote_connection.hpp"

namespace waybill::remote {

/// Returns the names by which a writer locks the events' aggregates. They are sorted, so that two lists can't deadlock.
[[nodiscard]] std::vector<std::string> lock_names_of(std::span<const NewEvent> events);

/// Throws a copy of `error` that names the remedies, if it says that waybill_lock is missing or denied.
void explain_refused_lock(const StorageError& error);

/// Keeps waybill_lock at about 250,000 rows. Thread-confined.
///
/// It divides the hashes into ranges, which fill evenly, and empties them in turn, each when it is full. So a row
/// outlives the first events of very many other aggregates, needs no time of its own, and a small table loses none.
class LockTableTrimmer {
 public:
  /// Begins at a random range, so that processes that live only briefly reach all ranges too.
  LockTableTrimmer();

  /// Deletes rows of the next range if that is full, and returns how many. Also restores lost spacers. Call it outside
  /// of a transaction. It does nothing where the table is missing or denied, which `doctor` reports.
  std::size_t trim(Connection& connection);
  /// Calls trim() often enough to keep up with the removal of events, each of which may have left a row.
  void trim_after_removal(Connection& connection, std::size_t events);

 private:
  [[nodiscard]] std::size_t empty_next_range(Connection& connection);

  std::uint8_t next_range_;  ///< A range has the hashes that begin with this byte.
  std::size_t events_since_trim_{0};
};

}  // namespace waybill::remote
