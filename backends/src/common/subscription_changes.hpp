#pragma once
// What claims, cancellations and upkeep tell the subscriptions of a table, within their own transactions. Each function
// costs one look at a note when the table has no subscription.

#include <bit>

#include "common/table.hpp"

namespace waybill::backends {

/// Whether that table has subscriptions. Its name is empty for biz_outbox_event.
[[nodiscard]] bool has_subscriptions(Statements& statements, const std::string& event_table);
/// Under which number the queue table keeps ISubscriptionTables::kChanged of that table. No subscription has it.
[[nodiscard]] std::int64_t changed_queue(const std::string& event_table);
/// ISubscriptionTables::has_fixed_create_time(). A user's column may be one that the server sets at each update.
[[nodiscard]] inline bool has_fixed_create_time(const Table& table) { return table.traits().name.empty(); }

/// Lists those of the events as changed that were not offered yet: once they are finished, no status leads to them.
void note_claimed(Table& table, std::span<const Event> events);
/// Lists the events as changed, so that their deliveries follow when they are cancelled or replaced.
void note_changed(Table& table, std::span<const std::int64_t> ids);
/// Erases the marks of events that leave the table, since their ids may be used again. `statements`: Table::upkeep().
void erase_marks(Statements& statements, std::span<const std::int64_t> ids);

/// Runs the INSERT of that name for all items; `add` adds the `places` of one. It goes in powers of two, so that few
/// statements serve all numbers of rows.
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

/// ISubscriptionTables::enqueue().
void put_queued(Statements& statements, std::int64_t queue, std::span<const std::int64_t> ids, Timestamp since);

}  // namespace waybill::backends
