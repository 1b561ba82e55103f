// Archiving and purging on a database server.

#include "features/retention/removable_row_finder.hpp"
#include "features/retention/rollup.hpp"
#include "sql/claim/repetitions.hpp"
#include "sql/counters.hpp"
#include "sql/owed_events.hpp"
#include "sql/referenced_rows.hpp"
#include "sql/remote/remote_operations.hpp"
#include "sql/schema/archive_columns.hpp"
#include "waybill/lifecycle.hpp"

namespace waybill::remote {
namespace {

/// Locks and returns up to `limit` events within `keys` that finished before `before`, and that no subscription still
/// has to deliver.
std::vector<std::int64_t> lock_removable_events(backends::Table& events, const backends::KeyBounds& keys,
                                                Timestamp before, std::size_t limit) {
  return still_unowed(events, integers(finished_within(events, "finished", keys, before, limit)));
}

/// Copies the rows with one statement. If the archive already has one of their ids or numbers, copies them one by one.
void copy_to_archive(Statements& statements, std::span<const std::int64_t> ids) {
  try {
    statements.named_list("archive_copy", ids.size()).add_list(ids).run();
  } catch (const ServerError& error) {
    if (!error.traits().duplicate) throw;
    // The server undid this statement only; the transaction goes on.
    for (const std::int64_t id : ids) archive_apart(statements, id);
  }
}

/// Purges from a table that has an archive, beginning with the archive, and records the events in the daily counts.
std::size_t purge_with_daily_counts(backends::Table& events, const backends::RemovalScope& scope, Timestamp before,
                                    std::size_t limit) {
  Statements& statements = events.upkeep();
  const std::int64_t cursor = lock_rollup_cursor(statements);
  std::vector<std::int64_t> archived;
  if (scope.rest) {
    const std::string may_go = backends::and_unreferenced({}, statements, backends::kArchiveTable);
    archived =
        integers(get_with_unneeded_condition(statements, statements.text("old_archived"), may_go).add(before, limit));
  }
  if (scope.archived) archived = integers(archived_within(events, *scope.archived, limit));
  purge_rows(statements, backends::EventTable::archive, cursor, archived);
  if (archived.size() == limit || !scope.keys) return archived.size();
  const std::vector<std::int64_t> finished =
      lock_removable_events(events, *scope.keys, before, limit - archived.size());
  purge_rows(statements, backends::EventTable::main, cursor, finished);
  return archived.size() + finished.size();
}

std::size_t trim_lock_table(Store& store) {
  if (store.settings().table) return 0;  // Only the writers of the outbox lock aggregates.
  return store.guarded("purge", [&] { return store.state_between_calls().lock_trimmer.trim(store.connection()); });
}

std::size_t archive_batch(Store& store, const backends::KeyBounds& keys, Timestamp before, std::size_t limit) {
  return store.write("archive", [&] {
    Statements& statements = store.table().require(backends::Table::Use::archive);
    const std::vector<std::int64_t> ids = lock_removable_events(store.table(), keys, before, limit);
    // If columns have been added to the table, these statements copy them to the archive too.
    std::optional<Statements> wider = with_added_columns(statements, ids);
    backends::in_parts(ids, [&](std::span<const std::int64_t> part) {
      note_gone(statements, part);
      copy_to_archive(wider ? *wider : statements, part);
      statements.remove(statements.text("delete_rows"), part);
    });
    return ids.size();
  });
}

std::size_t purge_batch(Store& store, const backends::RemovalScope& scope, Timestamp before, std::size_t limit,
                        backends::Priority priority) {
  const std::size_t purged = store.write("purge", [&] {
    backends::Table& table = store.table();
    std::size_t count = 0;
    if (table.traits().archive)
      count = purge_with_daily_counts(table, scope, before, limit);
    else if (scope.keys)
      count = table.remove_finished(*scope.keys, before, limit);
    if (count != 0) add_to_counter(table.upkeep(), "purged", static_cast<std::int64_t>(count));
    return count;
  });
  // In the background this is left to return_unused(), which also runs where events are deleted on delivery.
  if (purged != 0 && priority == backends::Priority::foreground)
    while (trim_lock_table(store) != 0) continue;
  // The call that finishes the purge also deletes the old rows of the history of attempts.
  if (scope.rest && purged < limit)
    store.write("purge", [&] { store.rows().named("forget_attempts").add(before, store.table().traits().name).run(); });
  return purged;
}

}  // namespace

std::size_t archive_events(Store& store, const backends::KeyBounds& keys, Timestamp before, std::size_t limit,
                           backends::Priority /*priority*/) {
  return remove_unreferenced(store, keys, before, limit, [&](const backends::KeyBounds& part, std::size_t most) {
    return archive_batch(store, part, before, most);
  });
}

std::size_t purge_events(Store& store, const backends::RemovalScope& scope, Timestamp before, std::size_t limit,
                         backends::Priority priority) {
  try {
    return purge_batch(store, scope, before, limit, priority);
  } catch (const backends::RowReferencedError&) {
    if (!scope.keys) throw;
  }
  const std::size_t purged =
      remove_unreferenced(store, *scope.keys, before, limit, [&](const backends::KeyBounds& part, std::size_t most) {
        return purge_batch(store, {part, false}, before, most, priority);
      });
  return purged == limit || !scope.rest ? purged
                                        : purged + purge_batch(store, {std::nullopt}, before, limit - purged, priority);
}

// A server reuses the room of deleted events by itself. Only the rows of aggregates' locks are left behind.
std::size_t return_unused(Store& store, std::size_t /*pages*/) {
  constexpr std::size_t kRowsPerPage = 250;  // Roughly, on either server.
  return (trim_lock_table(store) + kRowsPerPage - 1) / kRowsPerPage;
}

}  // namespace waybill::remote
