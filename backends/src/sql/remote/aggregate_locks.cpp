#include "sql/remote/aggregate_locks.hpp"

#include <algorithm>
#include <random>
#include <utility>

namespace waybill::remote {
namespace {

constexpr std::size_t kRowsOfFullRange = 1000;
/// A range may have grown far beyond full while no relay ran, and then takes several transactions.
constexpr std::size_t kMostRowsAtOnce = 2 * kRowsOfFullRange;

// A dump of the schema alone has no spacers, and a relay of release 0.6.0 deletes them.
void restore_spacers(Connection& connection) {
  Statements& statements = connection.statements();
  const std::string_view lacks_spacers = statements.driver().text("lacks_lock_spacers");
  if (lacks_spacers.empty() || statements.integer(lacks_spacers) == 0) return;
  Transaction transaction(connection);
  statements.named("add_lock_spacers").run();
  transaction.commit_or_throw_storage_error();
}

}  // namespace

std::vector<std::string> lock_names_of(std::span<const NewEvent> events) {
  std::vector<std::string> names;
  for (const NewEvent& event : events) names.push_back(event.aggregate_type + '/' + event.aggregate_id);
  std::sort(names.begin(), names.end());
  names.erase(std::unique(names.begin(), names.end()), names.end());
  return names;
}

void explain_refused_lock(const StorageError& error) {
  if (error.code() != ErrorCode::schema && error.code() != ErrorCode::denied) return;
  throw StorageError(error.code(),
                     "append can't lock the aggregate in waybill_lock; run `waybill init` and GRANT SELECT, INSERT, "
                     "UPDATE on that table, or turn lock_aggregates off (" +
                         std::string(error.what()) + ")",
                     error.schema_fault());
}

LockTableTrimmer::LockTableTrimmer() : next_range_(static_cast<std::uint8_t>(std::random_device{}())) {}

std::size_t LockTableTrimmer::trim(Connection& connection) {
  // In a cluster we can't see the locks of other nodes, and deleting a row would roll back the writer that holds it.
  if (connection.has_other_primaries() || connection.is_read_only()) return 0;
  return backends::tolerating({ErrorCode::schema, ErrorCode::denied}, [&] {
    restore_spacers(connection);
    return empty_next_range(connection);
  });
}

void LockTableTrimmer::trim_after_removal(Connection& connection, std::size_t events) {
  events_since_trim_ += events;
  if (events_since_trim_ < kRowsOfFullRange / 2) return;
  for (std::size_t owed = 2 * std::exchange(events_since_trim_, 0), deleted = 1; owed != 0 && deleted != 0;) {
    deleted = trim(connection);
    owed -= std::min(owed, deleted);
  }
}

std::size_t LockTableTrimmer::empty_next_range(Connection& connection) {
  Statements& statements = connection.statements();
  const auto first = static_cast<std::int64_t>(std::uint64_t{next_range_} << 56U);
  const auto last = first + static_cast<std::int64_t>(UINT64_MAX >> 8U);
  if (!first_integer(statements.named("more_locks_than").add(first, last, kRowsOfFullRange))) return 0;
  Transaction transaction(connection);
  const std::size_t deleted = statements.named("forget_locks").add(first, last, kMostRowsAtOnce).run();
  transaction.commit_or_throw_storage_error();
  if (deleted < kMostRowsAtOnce) ++next_range_;
  return deleted;
}

}  // namespace waybill::remote
