#pragma once
// Claims, cancellations and upkeep use these functions, in their own transactions, to inform a table's subscriptions.
// If the table has none, each function costs one read of a note.

#include <bit>

#include "common/table.hpp"

namespace waybill::backends {

/// `event_table` is empty for biz_outbox_event.
[[nodiscard]] bool has_subscriptions(Statements& statements, const std::string& event_table);
/// Returns the queue number of ISubscriptionTables::kChanged for that table. No subscription has that number.
[[nodiscard]] std::int64_t changed_queue(const std::string& event_table);
/// Returns false for a user's table, whose create_time may be a column that the server sets at each update.
[[nodiscard]] inline bool has_fixed_create_time(const Table& table) { return table.traits().name.empty(); }

/// Queues the events that were not offered yet as changed, since no search by status finds them once finished.
void note_claimed(Table& table, std::span<const Event> events);
/// Queues the events as changed, so that their deliveries follow when they are cancelled or replaced.
void note_changed(Table& table, std::span<const std::int64_t> ids);
/// Erases the fan-out records of events that leave the table, as their ids may be reused. Pass Table::upkeep().
void erase_marks(Statements& statements, std::span<const std::int64_t> ids);

/// Runs the INSERT `name` for all items. `places` are the placeholders of one row, and `add` binds them. Rows are
/// inserted in powers of two, so that few statements serve all counts.
template <class Item, class Add>
void put_rows(Statements& statements, std::string_view name, std::string_view places, std::span<const Item> items,
              Add add) {
  constexpr std::size_t kMostRows = 128;
  while (!items.empty()) {
    const std::size_t count = std::bit_floor(std::min(items.size(), kMostRows));
    Statement& statement = statements.get_rows(statements.text(name), count, places);
    for (const Item& item : items.first(count)) add(statement, item);
    statement.run();
    items = items.subspan(count);
  }
}

/// Implements ISubscriptionTables::enqueue().
void put_queued(Statements& statements, std::int64_t queue, std::span<const std::int64_t> ids, Timestamp since);

}  // namespace waybill::backends
