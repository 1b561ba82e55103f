#include "sqlite/space/sqlite_buffer.hpp"

#include <algorithm>
#include <limits>
#include <vector>

#include "common/counters.hpp"
#include "common/subscription_changes.hpp"
#include "common/subscription_tables.hpp"
#include "waybill_sql_sqlite.hpp"

namespace waybill::sqlite {
namespace {

namespace texts = sql::sqlite;

constexpr std::int64_t kBatch = 10;  // rows removed at a time: few more than needed, and little for the WAL

using Ids = std::vector<std::int64_t>;

void remove_finished(Statements& statements, backends::EventTable table, std::span<const std::int64_t> ids) {
  purge_rows(statements, table, counter(statements, "rollup_cursor"), ids);
  add_to_counter(statements, "rollup_turn", 1);
}

/// Counts events that were removed undelivered. Their queued deliveries go too, or they would fill the buffer. Held
/// ones are left to a relay, since others may stand behind them, and so are those of jobs.
std::uint64_t count_dropped(Statements& statements, const Ids& ids) {
  if (ids.empty()) return 0;
  add_to_counter(statements, "dropped", std::ssize(ids));
  set_counter_to_now(statements, backends::kLastDropCounter);
  if (statements.texts().is_outbox() && backends::has_subscriptions(statements, {}))
    for (const std::string_view text : {texts::count_lost, texts::drop_queued})
      statements.get(text).add_list(ids).run();
  return ids.size();
}

std::uint64_t drop_oldest(Statements& statements, std::int64_t count) {
  const Ids ids = integers(statements.get(texts::drop_candidates).add(count));
  statements.remove(texts::delete_rows, ids);
  backends::erase_marks(statements, ids);
  return count_dropped(statements, ids);
}

Ids first_finished(Statements& statements, std::string_view text, const std::string& unowed = {}) {
  return integers(unless_owed(statements, text, unowed).add(std::numeric_limits<std::int64_t>::max(), kBatch));
}

/// Purges a few events that nobody needs, archived ones first. Returns false when there is none.
bool purge_unneeded(Statements& statements) {
  Ids ids = first_finished(statements, texts::old_archived);
  const auto table = ids.empty() ? backends::EventTable::main : backends::EventTable::archive;
  if (ids.empty()) ids = first_finished(statements, texts::finished, unowed(statements));
  purge_finished(statements, table, ids);
  return !ids.empty();
}

/// Drops a few events: first those that only subscriptions still need, then the oldest unfinished ones.
std::uint64_t drop_some(Statements& statements) {
  const Ids owed = first_finished(statements, texts::finished);
  if (owed.empty()) return drop_oldest(statements, kBatch);
  remove_finished(statements, backends::EventTable::main, owed);
  return count_dropped(statements, owed);
}

/// What the file may still grow by, or its free pages if they are more.
std::uint64_t free_bytes(Statements& statements, const Bounds& bounds) {
  const auto number = [&](std::string_view pragma) { return static_cast<std::uint64_t>(statements.integer(pragma)); };
  const std::uint64_t page = number("PRAGMA page_size");
  const std::uint64_t most = bounds.max_bytes - wal_share(bounds.max_bytes);
  return std::max(most - std::min(most, number("PRAGMA page_count") * page), number("PRAGMA freelist_count") * page);
}

/// B-tree pages are not full.
constexpr std::uint64_t file_bytes_for(std::uint64_t incoming) { return incoming * 2 + kPageSlack; }

}  // namespace

void purge_finished(Statements& statements, backends::EventTable table, std::span<const std::int64_t> ids) {
  if (ids.empty()) return;
  remove_finished(statements, table, ids);
  add_to_counter(statements, "purged", std::ssize(ids));
}

std::uint64_t make_byte_room(Statements& statements, const Bounds& bounds, std::uint64_t incoming) {
  if (bounds.max_bytes == 0) return 0;
  std::uint64_t dropped = 0;
  while (free_bytes(statements, bounds) < file_bytes_for(incoming)) {
    if (purge_unneeded(statements)) continue;
    const std::uint64_t count = bounds.on_full == OnFull::drop_oldest ? drop_some(statements) : 0;
    dropped += count;
    if (count == 0)
      throw BufferFull("max_bytes=" + std::to_string(bounds.max_bytes) +
                       " is used up by events not delivered yet; nothing was written");
  }
  return dropped;
}

std::uint64_t enforce_max_events(Statements& statements, const Bounds& bounds) {
  if (bounds.max_events == 0) return 0;
  const auto held = static_cast<std::uint64_t>(statements.integer(texts::count_unsettled));
  if (held <= bounds.max_events) return 0;
  const std::uint64_t over = held - bounds.max_events;
  if (bounds.on_full == OnFull::drop_oldest && drop_oldest(statements, static_cast<std::int64_t>(over)) == over)
    return over;
  throw BufferFull("it holds max_events=" + std::to_string(bounds.max_events) +
                   " events that are not delivered yet; nothing was written");
}

std::size_t room_within(Statements& statements, const Bounds& bounds, std::uint64_t payload_bytes) {
  constexpr std::uint64_t kUsualEvent = 1024;
  if (bounds.on_full == OnFull::drop_oldest || (bounds.max_events == 0 && bounds.max_bytes == 0)) return SIZE_MAX;
  const auto held = static_cast<std::uint64_t>(statements.integer(texts::count_unsettled));
  std::uint64_t room = bounds.max_events == 0 ? SIZE_MAX : bounds.max_events - std::min(held, bounds.max_events);
  const auto can_purge = [&] {
    return !first_finished(statements, texts::old_archived).empty() ||
           !first_finished(statements, texts::finished, unowed(statements)).empty();
  };
  if (bounds.max_bytes != 0 && held > 0 && !can_purge()) {
    const std::uint64_t free = free_bytes(statements, bounds);
    const std::uint64_t usual = 1 + (free - std::min(free, kPageSlack)) / (2 * std::max(payload_bytes, kUsualEvent));
    room = free < file_bytes_for(payload_bytes + kUsualEvent) ? 0 : std::min(room, usual);
  }
  return static_cast<std::size_t>(std::min<std::uint64_t>(room, SIZE_MAX));
}

}  // namespace waybill::sqlite
