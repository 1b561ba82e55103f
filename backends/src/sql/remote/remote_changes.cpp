// An operator's changes to events (retry, cancel, reschedule) on a database server.

#include <algorithm>

#include "sql/deletion.hpp"
#include "sql/owed_events.hpp"
#include "sql/remote/remote_operations.hpp"
#include "waybill/lifecycle.hpp"

namespace waybill::remote {

std::size_t change_events(Store& store, const EventFilter& filter, const EventChange& change, std::size_t limit) {
  using Kind = EventChange::Kind;
  const std::string kept = clip_reason(change.reason);
  const auto ask = [&](const EventFilter& which, const Page& page) { return list_events(store, which, page); };
  return store.write(backends::name_of(change.kind), [&] {
    const std::vector<std::int64_t> ids =
        store.table().to_change(filter, backends::command_like(change.kind), limit, ask);
    Statements& rows = store.rows();
    std::size_t count = 0;
    if (change.kind == Kind::requeue) count = rows.run_for_ids(rows.text("requeue_rows"), ids);
    if (change.kind == Kind::cancel) count = rows.run_for_ids(rows.text("cancel_rows"), ids, kept);
    if (change.kind == Kind::set_due_time) count = rows.run_for_ids(rows.text("set_due_rows"), ids, change.due);
    if (change.kind == Kind::reschedule)
      backends::in_parts(ids, [&](std::span<const std::int64_t> part) {
        // The statuses rise, so no event is counted again once it is pending.
        for (const Status status : filter.statuses)
          count += rows.run_for_ids(rows.text("reschedule_rows"), part, status);
      });
    // Passes the change on: to the application's table if it is an adopted one, to the subscriptions, and to the daily
    // counts if finished events may have changed.
    store.table().show(ids);
    if (change.kind != Kind::requeue) backends::note_changed(store.table(), ids);
    if (std::any_of(filter.statuses.begin(), filter.statuses.end(), is_final)) queue_days_of(store.rows(), ids);
    return count;
  });
}

}  // namespace waybill::remote
