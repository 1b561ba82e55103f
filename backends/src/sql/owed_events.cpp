#include "sql/owed_events.hpp"

#include <unordered_map>

#include "common/text_lists.hpp"
#include "core/internal/aggregate_order.hpp"
#include "core/internal/hash.hpp"
#include "sql/counters.hpp"
#include "sql/referenced_rows.hpp"

namespace waybill::backends {
namespace {

/// Calls `notify` if the table has subscriptions, and ignores missing privileges. A database user with privileges on
/// the events alone can thus still deliver and purge them. The subscriptions notice that later, in their search through
/// the whole table.
template <class Notify>
void if_subscribed(Statements& statements, const std::string& event_table, Notify notify) {
  tolerating({ErrorCode::denied}, [&] {
    if (has_subscriptions(statements, event_table)) notify();
  });
}

constexpr std::string_view kOutboxIdColumn = "biz_outbox_event.id";

// Returns the condition that no subscription needs the event whose id is the SQL expression `event_id`, or an empty
// text if the table has no subscriptions. The text `unowed` requires that the event has a mark or is deleted, that it
// is not queued as changed, and that no subscription is catching up. `unqueued` requires that it has no queued or held
// delivery.
//
// render_sql() can't be used, as `event_id` may hold an adopted table's placeholders. `table` has no quote.
std::string not_needed_by_subscriptions_sql(Statements& statements, const std::string& table,
                                            std::string_view event_id) {
  if (!has_subscriptions(statements, table)) return {};
  // The statements about a user's table leave out the rows that are marked as deleted.
  const char* deleted = event_id == kOutboxIdColumn ? "biz_outbox_event.deleted" : "0";
  const bool has_index = !statements.driver().text("has_queue_index").empty() &&
                         statements.integer(statements.text("has_queue_index")) != 0;
  std::string condition(statements.text("unowed"));
  condition.append(" AND ").append(statements.text(has_index ? "unqueued_by_index" : "unqueued"));
  return expand_placeholders(condition, {{"event_id", std::string(event_id)},
                                         {"event_table", "'" + table + "'"},
                                         {"changed_queue", std::to_string(changed_events_queue_number(table))},
                                         {"event_deleted", deleted}});
}

}  // namespace

bool has_subscriptions(Statements& statements, const std::string& event_table) {
  const std::string name = note_name(statements, event_table, kSubscriptionsNote);
  return !statements.note(name).value_or("").empty();
}

// Each table has a queue of the events that its subscriptions must look at again. It is stored among the subscriptions'
// queues, under a number that no subscription's id can equal because it is not positive. The number is stored, so this
// must never change.
std::int64_t changed_events_queue_number(const std::string& event_table) {
  return -static_cast<std::int64_t>(detail::fnv1a(event_table, 0) >> 1U);
}

void insert_queued_deliveries(Statements& statements, std::int64_t queue, std::span<const std::int64_t> ids,
                              Timestamp since) {
  insert_rows_in_batches(statements, "queue_put", "(?, ?, ?)", ids, [&](Statement& row, std::int64_t id) {
    row.add(queue).add_id(id).add(since.time_since_epoch().count());
  });
}

std::vector<ISubscriptionTables::Mark> read_marks(Table& table, std::span<const std::int64_t> ids) {
  Statements& statements = table.rows();
  std::vector<ISubscriptionTables::Mark> marks;
  for (const IdPart& part : subscription_id_parts(statements, ids)) {
    Statement& query = statements.get_for(part, statements.text("marks_among")).add(table.traits().name);
    for (const Query row(part.bind(query)); row->next();) marks.push_back({row->integer(0), std::string(row->text(1))});
  }
  return marks;
}

std::vector<std::int64_t> unoffered_ids(Table& table, std::span<const Event> events) {
  std::vector<std::int64_t> ids;
  ids.reserve(events.size());
  for (const Event& event : events) ids.push_back(event.id);
  std::unordered_map<std::int64_t, std::string> marks;
  for (ISubscriptionTables::Mark& mark : read_marks(table, ids)) marks.emplace(mark.event, std::move(mark.takers));
  ids.clear();
  for (const Event& event : events)
    if (const auto mark = marks.find(event.id);
        mark == marks.end() || !is_offered(mark->second, event, has_fixed_create_time(table)))
      ids.push_back(event.id);
  return ids;
}

std::vector<Event> read_offered_keys(Table& table, std::span<const std::int64_t> ids) {
  Statements& statements = table.rows();
  std::vector<Event> events;
  events.reserve(ids.size());
  for (const IdPart& part : id_parts(ids))
    for (const Query row(part.bind(statements.get_for(part, statements.text("offered_keys")))); row->next();) {
      Event& event = events.emplace_back();
      event.id = row->integer(0);
      event.event_no = row->text(1);
      event.create_time = row->time(2);
      event.aggregate_id = row->text(3);
      event.event_type = row->text(4);
    }
  return events;
}

void queue_unoffered_claimed_events(Table& table, std::span<const Event> events) {
  if (events.empty()) return;
  const std::string& name = table.traits().name;
  if_subscribed(table.rows(), name, [&] {
    std::unordered_map<std::int64_t, Timestamp> due_times;
    for (const Event& event : events)
      if (const std::optional<Timestamp> time = scheduled_time_of(event)) due_times.emplace(event.id, *time);
    const std::int64_t queue = changed_events_queue_number(name);
    const std::vector<std::int64_t> ids = unoffered_ids(table, events);
    insert_rows_in_batches(table.rows(), "queue_put", "(?, ?, ?)", std::span(ids),
                           [&](Statement& row, std::int64_t id) {
                             const auto time = due_times.find(id);
                             row.add(queue).add_id(id).add(
                                 (time == due_times.end() ? Timestamp{} : time->second).time_since_epoch().count());
                           });
  });
}

void note_changed(Table& table, std::span<const std::int64_t> ids) {
  if (ids.empty()) return;
  const std::string& name = table.traits().name;
  if_subscribed(table.rows(), name,
                [&] { insert_queued_deliveries(table.rows(), changed_events_queue_number(name), ids, Timestamp{}); });
}

void erase_marks(Statements& statements, std::span<const std::int64_t> ids) {
  if (ids.empty()) return;
  const std::string& name = statements.texts().scope;
  if_subscribed(statements, name, [&] { statements.run_for_ids(statements.text("marks_erase"), ids, name); });
}

// On a server, the note's row is the lock. In a cluster, the write makes one of two transactions start again.
void lock_subscriptions(Table& table) { table.rows().add_note(note_name(table, kSubscriptionsNote), ""); }

std::string not_needed_condition(Table& table, std::string_view event_id) {
  return not_needed_by_subscriptions_sql(table.rows(), table.traits().name, event_id);
}

std::string not_needed_condition(Statements& statements) {
  return not_needed_by_subscriptions_sql(statements, statements.texts().scope, kOutboxIdColumn);
}

std::vector<std::int64_t> still_unowed(Table& table, std::vector<std::int64_t> ids) {
  const std::string condition = ids.empty() ? std::string{} : not_needed_condition(table);
  if (condition.empty()) return ids;
  lock_subscriptions(table);
  std::vector<std::int64_t> free;
  in_parts(ids, [&](std::span<const std::int64_t> part) {
    const std::string places = list_of(std::vector<std::string>(part.size(), "?"));
    const auto query = table.upkeep().prepare(table.upkeep().text("still_unowed"),
                                              {{"list", places}, {"unowed", " AND " + condition}});
    for (const std::int64_t id : part) table.add_key(*query, id);
    for (const std::int64_t id : integers(*query)) free.push_back(id);
  });
  return free;
}

Statement& get_with_unneeded_condition(Statements& statements, std::string_view text, const std::string& condition,
                                       const char* table) {
  return statements.get(
      text, table, {{"unowed", condition.empty() ? "" : " AND " + condition}, {"table", table == nullptr ? "" : table}},
      form_of(condition));
}

}  // namespace waybill::backends
