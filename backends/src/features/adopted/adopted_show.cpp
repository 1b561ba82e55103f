// Writes the delivery state of events back to the rows of an existing (adopted) table, which the code calls "showing"
// it.
//
// The table's constraints or triggers may refuse that UPDATE, or silently ignore it. A row that stayed pending would be
// delivered again and again. So after a refusal the rows are updated one by one, and the event of a refused row is
// recorded as dead in the delivery table.

#include "features/adopted/adopted_store.hpp"

namespace waybill::backends {

Event AdoptedStore::read_dead_event(const Statement& row) {
  Event event;
  event.id = row.integer(0);
  event.event_no = row.text(1);
  event.event_type = row.text(2);
  event.publish_channel = row.text(3);
  event.topic = row.optional_text(4);
  event.fail_reason = row.optional_text(5);
  event.publish_status = Status::failed;
  return event;
}

void AdoptedStore::write_back_settled(std::span<const Settlement> settlements, std::span<const SettleStatus> statuses) {
  std::vector<std::int64_t> ids;
  for (std::size_t at = 0; at < settlements.size(); ++at)
    if (statuses[at] == SettleStatus::applied) ids.push_back(settlements[at].token.id);
  (void)write_back_or_mark_dead(ids, true);
}

// Writes the state of these events to their rows, and returns the ids of those whose UPDATE raised a refusal. It tries
// one statement for all rows first. If a refusal rolls back the whole transaction, the error is passed on, and
// writes_back_row_by_row_ makes the next call go row by row from the start. With `are_settled`, it also checks that the
// rows of delivered events are really finished now.
std::vector<std::int64_t> AdoptedStore::write_back_or_mark_dead(std::span<const std::int64_t> ids, bool are_settled) {
  std::vector<std::int64_t> refused;
  bool singly = writes_back_row_by_row_;
  try {
    if (!singly && rows_.run_for_ids(query_text("adopted_show"), ids) == ids.size()) return refused;
  } catch (const StorageError& error) {
    if (!is_refusal(error)) throw;
    writes_back_row_by_row_ = !is_in_transaction();
    if (writes_back_row_by_row_) throw;
    singly = true;
  }
  if (singly)
    for (const std::int64_t id : ids)
      if (const std::optional<std::string> why = try_write_back(id)) {
        mark_refused_row_dead(id, *why);
        refused.push_back(id);
      }
  // The user may remove the cause of a refusal before the event is retried, so it is not remembered beyond this call.
  std::erase_if(refusal_reasons_, [&](const auto& one) { return is_among(ids, one.first.first); });
  if (!are_settled) return refused;
  // A conflict clause or a trigger may silently ignore the change. Such a row would be delivered again and again.
  const auto unshown = [&](std::span<const std::int64_t> part) {
    return integers(rows_.get_list(query_text("adopted_unshown"), part.size()).add_list(part));
  };
  in_parts(ids, [&](auto part) {
    for (const std::int64_t id : unshown(part)) {
      // The row may have been deleted before the UPDATE and inserted again since, so it gets a second one.
      const std::optional<std::string> why = try_write_back(id);
      if (why || !unshown({&id, 1}).empty())
        mark_refused_row_dead(id,
                              why.value_or("the UPDATE had no effect; see the table's triggers and conflict clauses"));
    }
  });
  may_have_missed_rows_ = true;  // A row that took no change may have been replaced while its event was under way.
  return refused;
}

// Writes one event's state to its row, and returns the database's reason if it refuses that. A refusal that rolls back
// the transaction is thrown instead, and remembered by the id and by a number for the state (adopted_state). When the
// transaction is repeated, the same attempt then gets that reason without running the UPDATE again.
std::optional<std::string> AdoptedStore::try_write_back(std::int64_t id) {
  const std::array one{id};
  const std::pair attempt{id, first_integer(named_statement("adopted_state").add_id(id)).value_or(0)};
  if (const auto known = refusal_reasons_.find(attempt); known != refusal_reasons_.end()) return known->second;
  try {
    rows_.run_for_ids(query_text("adopted_show"), one);
    return std::nullopt;
  } catch (const StorageError& error) {
    if (!is_refusal(error)) throw;
    if (is_in_transaction()) return error.what();
    refusal_reasons_.emplace(attempt, error.what());
    throw;
  }
}

// Makes the event dead, and tries to write that to its row. If the row refuses this too, or stays pending, the reason
// gets kRowRefusesUpdatesPrefix. Without it, the pending row would look as if someone had asked for another try.
void AdoptedStore::mark_refused_row_dead(std::int64_t id, const std::string& why) {
  const auto give_up = [&](std::string_view front) {
    const std::string reason = clip_reason(std::string(front) + why);
    named_statement("adopted_refuse").add_now().add(reason).add_id(id).run();
  };
  give_up("the table refuses the new state of the row: ");
  if (try_write_back(id) || first_integer(named_statement("adopted_still_pending").add_id(id)))
    give_up(kRowRefusesUpdatesPrefix);
  for (Event& event : rows_of(named_statement("adopted_given_up").add_id(id), read_dead_event))
    unreported_dead_events_.push_back(std::move(event));
}

}  // namespace waybill::backends
