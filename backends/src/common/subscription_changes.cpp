// Tells the subscriptions of a table about claimed, changed and removed events, within the caller's transaction. An
// event has been "offered" once a relay has checked it against the subscriptions' filters and written its fan-out
// record, which the tables call a mark.

#include "common/subscription_changes.hpp"

#include <unordered_map>

#include "common/counters.hpp"
#include "waybill/detail/hash.hpp"
#include "waybill/subscription_tables.hpp"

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

// Adds the claimed events that have not been offered yet to the queue of changed events. The search for new events
// finds only pending ones, so it would miss these once they are finished.
void queue_unoffered_claimed_events(Table& table, std::span<const Event> events) {
  if (events.empty()) return;
  Statements& statements = table.rows();
  const std::string& name = table.traits().name;
  if_subscribed(statements, name, [&] {
    std::vector<std::int64_t> unoffered;
    in_parts(events, [&](std::span<const Event> part) {
      std::unordered_map<std::int64_t, std::string> marks;
      Statement& query = statements.named_list("marks_among", part.size());
      for (const Query row(query.add(name).add_list(part, std::mem_fn(&Event::id))); row->next();)
        marks.emplace(row->integer(0), row->text(1).substr(0, kMarkPrefixBytes));
      for (const Event& event : part)
        if (const auto mark = marks.find(event.id);
            mark == marks.end() || !is_offered(mark->second, event, has_fixed_create_time(table)))
          unoffered.push_back(event.id);
    });
    insert_queued_deliveries(statements, changed_events_queue_number(name), unoffered, Timestamp{});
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

}  // namespace waybill::backends
