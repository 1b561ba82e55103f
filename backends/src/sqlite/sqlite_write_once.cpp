// The queries with which write-once delivery reads new events from SQLite without claiming them
// (docs/concepts/write-once.md, and sql/claim/write_once_rows.hpp for the code). The single write that follows a
// delivery, complete_events(), is in sqlite_delivery.cpp.

#include "sql/claim/write_once_rows.hpp"
#include "sqlite/sqlite_operations.hpp"
#include "sqlite/sqlite_types.hpp"
#include "sqlite/times/sqlite_units.hpp"
#include "waybill_sql_sqlite.hpp"

namespace waybill::sqlite {

NewEvents list_new_events(Store& store, const NewEventsRequest& request) {
  // The version is read before the snapshot begins, so that a commit in between still ends the next wait.
  const std::int64_t version = store.guarded("claim", [&] { return store.connection().data_version(); });
  return store.read("claim", [&] {
    const bool has_all = request.partitions.all();
    const std::string_view ours = has_all ? "" : sql::sqlite::in_partitions;
    Statement& list = store.rows().get(sql::sqlite::new_events, nullptr, {{"ours", ours}}, has_all ? 0 : 1);
    list.add(store.now(), request.skip_first, request.skip_last, request.partitions.bits, request.limit);
    list.add(request.dead_head == DeadHead::block, request.most_blockers == 0 ? 0 : request.most_blockers + 1);
    NewEvents found = backends::read_new_events(list, request);
    if (std::exchange(store.session().data_version_at_last_claim, version) != version) {
      store.scanner().note_commit();
      store.scanner().note_change();
    }
    store.session().changed_since_last_claim = false;
    return found;
  });
}

UnclaimedEvents read_unclaimed_events(Store& store, std::span<const std::int64_t> ids, std::size_t max_bytes) {
  const Timestamp now = store.now();
  const auto needs_repair = [&](const Statement& row, Event& event) {
    return has_invalid_token_columns(row) || put_in_units(event, now);
  };
  return store.read("claim", [&] {
    UnclaimedEvents read = backends::read_rows(store.table(), ids, max_bytes, needs_repair);
    read.needs_claim = read.needs_claim || has_byte_numbers(store.rows()) ||
                       store.scanner().order_index().request_full_index_if_overdue() ||
                       store.session().drop_risk.is_drop_likely_soon(store.rows(), store.bounds(), read.events.size());
    return read;
  });
}

bool is_order_index_deferred(Store& store) {
  return store.read("list", [&] { return store.scanner().order_index().is_deferred(); });
}

}  // namespace waybill::sqlite
