// Write-once delivery from a database server: a relay reads new events without claiming them, and updates their rows
// only after the delivery. sql/claim/write_once_rows.hpp explains how that stays safe.

#include <limits>

#include "sql/claim/write_once_rows.hpp"
#include "sql/referenced_rows.hpp"
#include "sql/remote/remote_operations.hpp"

namespace waybill::remote {

NewEvents list_new_events(Store& store, const NewEventsRequest& request) {
  return store.read("claim", [&] {
    const bool has_all = request.partitions.all();
    // Without a condition on the aggregate, the index alone answers.
    const std::string_view ours = has_all ? "" : store.rows().text("in_partitions");
    Statement& list = store.rows().get(
        store.rows().text("new_events"), nullptr,
        {{"fresh", store.index_has_retry_count() ? "AND retry_count = 0" : ""}, {"ours", ours}}, has_all ? 0 : 1);
    list.add_id(request.skip_first).add_id(request.skip_last);
    if (!has_all) list.add_id(static_cast<std::int64_t>(request.partitions.bits));
    list.add(request.limit, request.dead_head == DeadHead::block, request.dead_head == DeadHead::block);
    const std::size_t blockers = request.most_blockers == 0 ? 0 : request.most_blockers + 1;
    list.add(blockers, std::min<std::size_t>(blockers, 1000), store.index_has_retry_count());
    return backends::read_new_events(list, request);
  });
}

UnclaimedEvents read_unclaimed_events(Store& store, std::span<const std::int64_t> ids, std::size_t max_bytes) {
  const auto needs_repair = [](const Statement& /*row*/, const Event& event) {
    return event.retry_count == std::numeric_limits<std::int32_t>::max();
  };
  return store.read("claim", [&] { return backends::read_rows(store.table(), ids, max_bytes, needs_repair); });
}

std::vector<SettleStatus> complete_events(Store& store, std::span<const Completion> events, bool purge) {
  const backends::RollupCursor cursor = [&] { return lock_rollup_cursor(store.rows()); };
  // As after any success, the next wait ends at once only if an event is due.
  if (std::optional<ChangeTokens>& tokens = store.state_between_calls().change_tokens) tokens->due_events_hash = 0;
  const auto complete = [&](bool deletes) {
    return store.write_idempotent("settle", [&] {
      return backends::complete_rows(store.table(), store.rows().text("complete_rows"), events,
                                     deletes ? cursor : nullptr);
    });
  };
  try {
    return complete(purge);
  } catch (const backends::RowReferencedError&) {
    if (!purge) throw;
    return complete(false);  // The rows must be marked, or their events would be sent again.
  }
}

}  // namespace waybill::remote
