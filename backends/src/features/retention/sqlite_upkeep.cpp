// Archiving and purging in a SQLite file, and returning its free pages.

#include <algorithm>
#include <thread>
#include <utility>

#include "sql/claim/repetitions.hpp"
#include "sql/counters.hpp"
#include "sql/owed_events.hpp"
#include "sql/referenced_rows.hpp"
#include "sql/schema/archive_columns.hpp"
#include "sql/times/stored_ages.hpp"
#include "sqlite/recovery/sqlite_losses.hpp"
#include "sqlite/space/sqlite_buffer.hpp"
#include "sqlite/sqlite_changes.hpp"
#include "sqlite/sqlite_operations.hpp"
#include "sqlite/sqlite_writer.hpp"
#include "waybill/lifecycle.hpp"
#include "waybill_sql_sqlite.hpp"

namespace waybill::sqlite {
namespace {

namespace texts = sql::sqlite;
using backends::EventTable;
using backends::Priority;

/// This bound keeps a transaction short.
constexpr std::int64_t kBytesReturned = 8 << 20;
/// The longest that maintenance waits for the lock to checkpoint a file that it has shrunk.
constexpr std::chrono::milliseconds kCheckpointPatience{10};

Ids still_finished(backends::Table& events, EventTable table, Timestamp before, const Ids& ids) {
  const char* name = table == EventTable::main ? backends::kMainTable : backends::kArchiveTable;
  const std::string unreferenced = and_unreferenced({}, events.upkeep(), name);
  const Ids finished = integers(get_with_unneeded_condition(events.upkeep(), texts::still_finished, unreferenced, name)
                                    .add(before)
                                    .add_list(ids));
  return table == EventTable::main ? still_unowed(events, finished) : finished;
}

// It moves the last pages of the file, whoever owns them, and fails at a broken one.
void vacuum_some(Store& store, std::int64_t most = INT64_MAX) {
  if (!known_damage(store.connection().real_path()).empty()) return;
  most = std::min(most, kBytesReturned / store.rows().integer("PRAGMA page_size"));
  const std::int64_t pages = std::clamp<std::int64_t>(store.reserve().spare_pages(), 1, most);
  store.rows().driver().execute("PRAGMA incremental_vacuum(" + std::to_string(pages) + ")", "return space");
}

/// Within each transaction of a purge.
void end_purge(Store& store, bool is_last, Timestamp before, Priority priority) {
  std::int64_t attempts = store.reserve().spare_pages();
  if (priority == Priority::background) attempts = std::min<std::int64_t>(attempts, kPartEvents);
  if (is_last) store.rows().get(texts::forget_attempts).add(before, store.table().traits().name, attempts).run();
  if (priority == Priority::foreground) vacuum_some(store);
}

/// Such a store keeps its free pages. If another file took their space, it would drop more events to get new ones.
bool drops_for_disk(Store& store) {
  if (store.bounds().on_full != OnFull::drop_oldest || !store.bounds().any()) return false;
  const DiskShare disk(store.connection().real_path());
  const FileBytes file = file_bytes(store.rows());
  return file.room(disk.largest_file()) < disk.headroom();
}

/// Empties the WAL as soon as nobody reads it, and returns false if that takes longer than the busy timeout. SQLite's
/// own checkpoint that truncates would go on without the write lock if that stays busy: see Connection::checkpoint().
bool empty_wal_when_unread(Store& store) {
  const Duration patience = store.options().busy_timeout;
  const auto deadline = std::chrono::steady_clock::now() + patience;
  while (!store.connection().empty_wal(patience, nullptr, [](std::int64_t /*file_bytes*/) {})) {
    if (std::chrono::steady_clock::now() >= deadline) return false;
    std::this_thread::sleep_for(kCheckpointPatience);
  }
  return true;
}

/// Of a table with an archive and daily counts.
std::size_t purge_booked(Store& store, const backends::RemovalScope& scope, Timestamp before, std::size_t limit,
                         Priority priority) {
  bool is_last = false;
  const auto search = [&] {
    std::vector<Found> found;
    if (scope.rest) add_resting(old_archived_query(store.table().upkeep()).add(before, limit), found);
    if (scope.archived) add_resting(archived_within(store.table(), *scope.archived, limit), found);
    if (scope.keys)
      add_resting(finished_within(store.table(), "finished", *scope.keys, before, limit - found.size()), found);
    is_last = scope.rest && found.size() < limit;
    return found;
  };
  const auto change = [&](const Ids& found) {
    std::size_t count = 0;
    for (const EventTable table : {EventTable::archive, EventTable::main}) {
      // The two tables may have the same id for different events.
      if (table == EventTable::main ? !scope.keys : !scope.rest && !scope.archived) continue;
      const Ids ids = still_finished(store.table(), table, before, found);
      purge_finished(store.table().upkeep(), table, ids);
      count += ids.size();
    }
    end_purge(store, is_last, before, priority);
    return count;
  };
  return look_after(store, {"purge", Purpose::remove, nullptr, search, change, priority});
}

}  // namespace

std::size_t archive_events(Store& store, const backends::KeyBounds& keys, Timestamp before, std::size_t limit,
                           backends::Priority priority) {
  const auto search = [&] {
    store.table().require(backends::Table::Use::archive);
    std::vector<Found> found;
    add_resting(finished_within(store.table(), "finished", keys, before, limit), found);
    return found;
  };
  const auto change = [&](const Ids& found) {
    const Timestamp time = store.now();
    const Ids ids = still_finished(store.table(), EventTable::main, before, found);
    Statements& upkeep = store.table().upkeep();
    std::optional<Statements> wider = with_added_columns(upkeep, ids);
    Statements& copying = wider ? *wider : upkeep;
    note_gone(upkeep, ids);
    for (const std::int64_t id : ids) {
      if (copying.get(texts::archive_copy).add(id, time).run() == 0) archive_apart(copying, id);
      upkeep.get(texts::delete_rows).add(id).run();
    }
    return ids.size();
  };
  return look_after(store, {"archive", Purpose::change, nullptr, search, change, priority});
}

std::size_t purge_events(Store& store, const backends::RemovalScope& scope, Timestamp before, std::size_t limit,
                         backends::Priority priority) {
  std::size_t purged = 0;
  if (store.guarded("purge", [&] { return store.table().traits().archive; })) {
    purged = purge_booked(store, scope, before, limit, priority);
  } else {
    // Counted without the lock, so that the search under it ends with the last of them.
    const std::size_t due =
        store.read("purge", [&] { return count_finished(store.table(), Removal::purge, before, limit, scope); });
    store.fitting(due, nullptr, [&](std::size_t most) {
      const auto remove = [&] {
        const std::size_t count = scope.keys ? store.table().remove_finished(*scope.keys, before, most) : 0;
        if (count != 0) add_to_counter(store.table().upkeep(), "purged", static_cast<std::int64_t>(count));
        end_purge(store, scope.rest && due < limit, before, priority);
        return count;
      };
      purged = store.write_for(Purpose::remove, "purge", remove, sync_for(priority));
    });
  }
  if (priority == Priority::background) return purged;
  while (purged == 0 && store.reserve().is_low() && shrink_file(store) != 0) continue;  // there it goes in small steps
  // The file gets shorter when the WAL has been moved into it.
  if (purged < limit) store.connection().try_checkpoint(store.options().busy_timeout);
  return purged;
}

std::size_t shrink_file(Store& store, std::int64_t pages) {
  const auto unused = [&] { return store.rows().integer("PRAGMA freelist_count"); };
  const auto work = [&] {
    const std::int64_t before = unused();
    vacuum_some(store, pages);
    return static_cast<std::size_t>(before - unused());
  };
  return store.write_for(Purpose::remove, "purge", work);
}

// A deleted row stays readable in free pages, in the gaps of pages that were split or merged, and in the WAL. No
// setting covers the gaps, so the file is rewritten. That holds up all writers, and SQLite may renumber the rows of a
// table that has no INTEGER PRIMARY KEY. Where either could hurt the application, the choice is left to its operator.
// So it is where a definition names a function or collation that only the application has, and VACUUM fails.
bool rewrite_file(Store& store) {
  constexpr std::int64_t kMostBytes = 64 << 20;
  static constexpr std::string_view kCountTablesWithLooseRowids =
      "SELECT count(*) FROM sqlite_master AS t WHERE type = 'table' AND name NOT LIKE 'sqlite%' AND rootpage > 0 "
      "AND sql NOT LIKE '%WITHOUT%ROWID%' AND (NOT EXISTS (SELECT 1 FROM pragma_table_info(t.name) WHERE pk) "
      "OR EXISTS (SELECT 1 FROM pragma_index_list(t.name) WHERE origin = 'pk'))";
  const auto rewrite = [&] {
    Statements& file = store.rows();
    const bool is_harmless = file.integer("PRAGMA page_count") * file.integer("PRAGMA page_size") <= kMostBytes &&
                             file.integer(kCountTablesWithLooseRowids) == 0 &&
                             known_damage(store.connection().real_path()).empty();
    if (is_harmless) file.driver().execute("VACUUM", "purge");
    return is_harmless;
  };
  // The events are deleted by now, so a failure only means that the user is told of this copy.
  const auto succeeds = [&](const auto& step) {
    return backends::tolerating({ErrorCode::busy, ErrorCode::full, ErrorCode::schema, ErrorCode::invalid},
                                [&] { return store.guarded("purge", step); });
  };
  const bool is_rewritten = succeeds(rewrite);
  return succeeds([&] { return empty_wal_when_unread(store); }) && is_rewritten;
}

// A damaged file is not vacuumed: see vacuum_some().
bool can_shrink(Store& store) {
  return store.rows().integer("PRAGMA auto_vacuum") == 2 && known_damage(store.connection().real_path()).empty();
}

// Some unused pages stay for the next events: to cut a file that grows again at once would only wear the disk.
std::size_t return_unused(Store& store, std::size_t pages) {
  constexpr std::int64_t kKeptShare = 16;
  constexpr std::int64_t kKeptPages = 64;
  const std::int64_t spare = store.read("return space", [&]() -> std::int64_t {
    Statements& file = store.rows();
    if (!can_shrink(store)) return 0;
    const std::int64_t unused = file.integer("PRAGMA freelist_count");
    if (store.reserve().is_low()) return drops_for_disk(store) ? 0 : unused;
    return unused - std::max((file.integer("PRAGMA page_count") - unused) / kKeptShare, kKeptPages);
  });
  if (spare <= 0 || pages == 0) return 0;
  const std::size_t returned =
      shrink_file(store, static_cast<std::int64_t>(std::min(pages, static_cast<std::size_t>(spare))));
  // A checkpoint is what cuts the file. It holds up writers, so only the last step makes one, unless space is short.
  if (std::cmp_greater_equal(returned, spare) || store.reserve().is_low())
    store.connection().try_checkpoint(kCheckpointPatience);
  return returned;
}

bool purge_for_room(Store& store) {
  constexpr std::size_t kAtOnce = 200;
  if (shrink_file(store) != 0) return true;
  if (!store.table().traits().bounded) return false;
  const std::size_t purged = purge_booked(store, {}, Timestamp::max(), kAtOnce, Priority::foreground);
  if (purged != 0 && store.options().log)
    store.options().log(LogLevel::warning, "the disk is full: the " + std::to_string(purged) +
                                               " oldest finished events were purged, so that the others can go on");
  return purged != 0;
}

}  // namespace waybill::sqlite
