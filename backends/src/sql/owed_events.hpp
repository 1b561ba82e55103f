#pragma once
// What every SQL store does for the subscriptions of its table, in every build, since another process may serve them.
// It tells them of changed events, and removes none that is "owed", that is, which a subscription still needs. Claims,
// cancellations and maintenance call these functions within their own transactions. If the table has no subscriptions,
// each function costs one read of a note.
//
// An event has been "offered" once a relay has checked it against the subscriptions' filters and written its fan-out
// record, which the tables call a mark.

#include <bit>

#include "sql/table.hpp"
#include "waybill/subscription_tables.hpp"

namespace waybill::backends {

/// `event_table` is empty for biz_outbox_event.
[[nodiscard]] bool has_subscriptions(Statements& statements, const std::string& event_table);
/// Returns the queue number of ISubscriptionTables::kChanged for that table. No subscription has that number.
[[nodiscard]] std::int64_t changed_events_queue_number(const std::string& event_table);
/// Returns false for a user's table, whose create_time may be a column that the server sets at each update.
[[nodiscard]] inline bool has_fixed_create_time(const Table& table) { return table.traits().name.empty(); }

/// Divides ids for a statement on the subscriptions' tables. Those of the servers are written for lists alone, to keep
/// the planner from scanning, and the server from locking gaps.
[[nodiscard]] inline std::vector<IdPart> subscription_id_parts(const Statements& statements,
                                                               std::span<const std::int64_t> ids) {
  return id_parts(ids, !statements.driver().list_places);
}
[[nodiscard]] std::vector<ISubscriptionTables::Mark> read_marks(Table& table, std::span<const std::int64_t> ids);
/// Returns the ids of those events that have not been offered.
[[nodiscard]] std::vector<std::int64_t> unoffered_ids(Table& table, std::span<const Event> events);
/// Reads only the columns by which a mark knows its event. Only Waybill's own table has this query.
[[nodiscard]] std::vector<Event> read_offered_keys(Table& table, std::span<const std::int64_t> ids);

/// Adds the claimed events that have not been offered yet to the queue of changed events. The search for new events
/// only finds pending ones, so it would miss these once they are finished.
void queue_unoffered_claimed_events(Table& table, std::span<const Event> events);
/// Queues the events as changed, so that their deliveries follow when they are cancelled or replaced.
void note_changed(Table& table, std::span<const std::int64_t> ids);
/// Erases the fan-out records of events that leave the table, as their ids may be reused. Pass Table::upkeep().
void erase_marks(Statements& statements, std::span<const std::int64_t> ids);

/// Returns an SQL condition that is true if no subscription needs the event. It is empty if the table has no
/// subscriptions.
[[nodiscard]] std::string not_needed_condition(Table& table, std::string_view event_id = "biz_outbox_event.id");
/// Returns the same for Table::upkeep(), or for biz_outbox_event on any connection.
[[nodiscard]] std::string not_needed_condition(Statements& statements);
/// Keeps others from changing what the table's subscriptions need, until the transaction ends.
void lock_subscriptions(Table& table);
/// Checks again which of these events no subscription needs, and returns them. A replay may have queued an event since
/// it was selected for removal. Call it in the transaction that removes them: it takes the subscriptions' lock, which
/// keeps replays out until that ends.
[[nodiscard]] std::vector<std::int64_t> still_unowed(Table& table, std::vector<std::int64_t> ids);
/// Like Statements::get(), for a query whose WHERE ends in {unowed}. `table` must be a constant.
[[nodiscard]] Statement& get_with_unneeded_condition(Statements& statements, std::string_view text,
                                                     const std::string& condition, const char* table = nullptr);

/// Runs the INSERT `name` for all items. `places` are the placeholders of one row, and `add` binds them. Rows are
/// inserted in powers of two, so that few statements serve all counts.
template <class Item, class Add>
void insert_rows_in_batches(Statements& statements, std::string_view name, std::string_view places,
                            std::span<const Item> items, Add add) {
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
void insert_queued_deliveries(Statements& statements, std::int64_t queue, std::span<const std::int64_t> ids,
                              Timestamp since);

}  // namespace waybill::backends
