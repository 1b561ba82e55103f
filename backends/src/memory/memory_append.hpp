#pragma once
// Appends events to an in-memory database. The caller holds its lock.

#include "common/buffer_places.hpp"
#include "common/requests.hpp"
#include "memory_database.hpp"

namespace waybill::in_memory {

using Rows = std::vector<std::unique_ptr<MemoryTable::Row>>;

[[nodiscard]] inline std::unique_ptr<MemoryTable::Row> make_row(const NewEvent& from, std::int64_t id, Timestamp now) {
  // With make_unique() the row would be made first and then moved, which costs as much again.
  // NOLINTNEXTLINE(modernize-make-unique)
  return std::unique_ptr<MemoryTable::Row>(new MemoryTable::Row{new_row(from, id, now)});
}

/// Moves all rows into the table. If it would then have more than `max_events` unfinished events (0 is no limit),
/// waiting events are dropped to make room, provided that both the store and `may_drop` allow it. Otherwise this throws
/// `full` and moves no row.
inline void insert_rows(MemoryDatabase& db, Rows& rows, Timestamp now, bool may_drop) {
  if (rows.empty()) return;
  MemoryTable& table = db.table;
  const std::size_t max = db.max_events;
  const std::size_t total = table.unsettled_count() + rows.size();
  const bool drops = db.drops_oldest && may_drop;
  const auto places = static_cast<std::size_t>(
      drops ? backends::effective_buffer_capacity(max, table.unsettled_count() - table.waiting().size(), rows.size())
            : max);
  const std::size_t excess = max == 0 || total <= places ? 0 : total - places;
  if (excess != 0 && !drops)
    throw StorageError(ErrorCode::full, "the buffer is full: it holds " + std::to_string(table.unsettled_count()) +
                                            " unsettled events and may hold " + std::to_string(max) +
                                            " (max_events); deliver, cancel or raise the limit");
  for (std::unique_ptr<MemoryTable::Row>& row : rows) {
    const std::int64_t id = row->event.id;
    if (id <= db.last_id) db.subscriptions.note_changed(id);
    db.last_id = std::max(db.last_id, id);
    table.insert(std::move(row));
  }
  for (std::size_t i = 0; i < excess; ++i) {
    const auto [oldest, pattern] = table.next_to_drop();
    if (pattern != nullptr) ++db.dropped_by_class[pattern->to_string()];
    db.by_number.erase(table.take(oldest)->event.event_no);
    db.subscriptions.note_changed(oldest);
    ++db.dropped;
    db.last_drop = now;
  }
  db.announce();
}

/// Appends all events, or throws and appends none. They must be valid.
[[nodiscard]] inline std::vector<AppendResult> append(MemoryDatabase& db, std::span<const NewEvent> events,
                                                      Timestamp now, bool may_drop) {
  std::vector<AppendResult> results;
  results.reserve(events.size());
  Rows rows;
  rows.reserve(events.size());
  IdSet new_ids;
  std::int64_t highest = db.last_id;
  // Each event number is entered into `by_number` at once, so that a repetition within the batch is found like any
  // other. If the append fails, the handler below takes those entries out again.
  try {
    for (const NewEvent& event : events) {
      const std::int64_t id = id_for(event, highest);
      const Event& added = rows.emplace_back(make_row(event, id, now))->event;
      if (const auto [stored, is_new] = db.by_number.emplace(added.event_no, &added); !is_new) {
        rows.pop_back();
        results.push_back(repetition_of(*stored->second, event));
        continue;
      }
      if (!new_ids.insert(id) || db.table.ids().contains(id) || db.archive.ids().contains(id)) refuse_taken_id(event);
      highest = std::max(highest, id);
      results.push_back({AppendStatus::inserted, id, {}});
    }
    insert_rows(db, rows, now, may_drop);
  } catch (...) {
    for (const auto& row : rows)
      if (row != nullptr && db.find(row->event.event_no) == &row->event) db.by_number.erase(row->event.event_no);
    throw;
  }
  return results;
}

}  // namespace waybill::in_memory
