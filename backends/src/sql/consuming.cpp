// What a consumer of a broker needs from an SQL store: it stores an unusable message as a dead event, and records in
// the inbox table which messages it has handled.

#include "sql/consuming.hpp"

#include "sql/dialect.hpp"
#include "sql/owed_events.hpp"

namespace waybill::backends {
namespace {

bool inbox_contains(Statements& statements, std::string_view consumer, std::string_view event_no) {
  return first_text(statements.named("inbox_find").add(consumer, event_no)).has_value();
}

}  // namespace

std::vector<Settlement> append_claimed(OpenStore& store, std::span<const NewEvent> events,
                                       std::span<const std::string> reasons, Timestamp now,
                                       const Table::ListEvents& ask) {
  const std::string owner = "consume";
  Batch batch{events};
  return store.write("append", [&] {
    std::vector<Settlement> rejections;
    const std::vector<AppendResult> results = store.table().append(batch);
    for (std::size_t at = 0; at < events.size(); ++at) {
      if (results[at].status != AppendStatus::inserted) continue;
      EventFilter filter;
      filter.event_no = events[at].event_no;
      filter.statuses = {Status::pending};
      const std::vector<std::int64_t> ids = store.table().to_change(filter, Command::cancel, 1, ask);
      if (ids.empty()) continue;
      Statement& claim = store.rows().named_list("claim_rows", 1);
      claim.add(owner, now + ClaimRequest{}.lease, now);
      if (!store.rows().driver().dialect->traits().numbered_parameters) claim.add(now);
      claim.add_list(ids).run();
      store.table().show(ids);
      rejections.push_back({Token{ids.front(), 1, owner}, Command::reject, std::nullopt, reasons[at]});
    }
    return rejections;
  });
}

// An event without a due time gets the present one, as after a requeue. Running relays find it by that, although their
// search for new events has passed its id.
void replace_dead_events(OpenStore& store, std::span<const NewEvent> events, Timestamp now) {
  store.write("reread", [&] {
    std::vector<std::int64_t> ids;
    for (const NewEvent& event : events) {
      Statement& row = store.rows().named("replace_dead");
      row.add(event.event_no, event.aggregate_type, event.aggregate_id, event.event_type, event.event_version);
      row.add(event.event_source, event.publish_channel, event.topic, event.routing_key, event.event_payload);
      row.add(event.event_headers, event.trace_id, event.remark, event.max_retry_count);
      row.add(event.next_retry_time.value_or(now), event.create_time.value_or(now), now);
      if (row.add_id(event.id.value()).run() != 0) ids.push_back(*event.id);
    }
    note_changed(store.table(), ids);
  });
}

bool is_in_inbox(OpenStore& store, std::string_view consumer, std::string_view event_no) {
  return store.guarded("inbox", [&] { return inbox_contains(store.rows(), consumer, event_no); });
}

void add_to_inbox(OpenStore& store, std::string_view consumer, std::span<const std::string> numbers) {
  store.write("inbox", [&] {
    for (const std::string& number : numbers)
      if (!inbox_contains(store.rows(), consumer, number))
        store.rows().named("inbox_add").add(consumer, number).add_now().run();
  });
}

}  // namespace waybill::backends
