// Writes the delivery state of events back to the rows of an existing (adopted) table, which the code calls "showing"
// it.
//
// The table's constraints or triggers may refuse that UPDATE, or silently ignore it. A row that stayed pending would be
// delivered again and again. So after a refusal the rows are updated one by one, and the event of a refused row is
// recorded as dead in the delivery table.

#include "common/adopted/adopted_store.hpp"

namespace waybill::backends {

Event AdoptedStore::read_dead(const Statement& row) {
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

void AdoptedStore::show_settled(std::span<const Settlement> settlements, std::span<const SettleStatus> statuses) {
  std::vector<std::int64_t> ids;
  for (std::size_t at = 0; at < settlements.size(); ++at)
    if (statuses[at] == SettleStatus::applied) ids.push_back(settlements[at].token.id);
  (void)show_or_give_up(ids, true);
}

std::vector<std::int64_t> AdoptedStore::show_or_give_up(std::span<const std::int64_t> ids, bool are_settled) {
  std::vector<std::int64_t> refused;
  bool singly = shows_singly_;
  try {
    if (!singly && rows_.run_for(text("adopted_show"), ids) == ids.size()) return refused;
  } catch (const StorageError& error) {
    if (!is_refusal(error)) throw;
    shows_singly_ = !is_in_transaction();
    if (shows_singly_) throw;
    singly = true;
  }
  if (singly)
    for (const std::int64_t id : ids)
      if (const std::optional<std::string> why = refusal_of(id)) {
        give_up_refused(id, *why);
        refused.push_back(id);
      }
  // The user may remove the cause of a refusal before the event is retried, so it is not remembered beyond this call.
  std::erase_if(refusals_, [&](const auto& one) { return is_among(ids, one.first.first); });
  if (!are_settled) return refused;
  // A conflict clause or a trigger may silently ignore the change. Such a row would be delivered again and again.
  const auto unshown = [&](std::span<const std::int64_t> part) {
    return integers(rows_.get_list(text("adopted_unshown"), part.size()).add_list(part));
  };
  in_parts(ids, [&](auto part) {
    for (const std::int64_t id : unshown(part)) {
      // The row may have been deleted before the UPDATE and inserted again since, so it gets a second one.
      const std::optional<std::string> why = refusal_of(id);
      if (why || !unshown({&id, 1}).empty())
        give_up_refused(id, why.value_or("the UPDATE had no effect; see the table's triggers and conflict clauses"));
    }
  });
  may_have_missed_ = true;  // A row that took no change may have been replaced while its event was under way.
  return refused;
}

std::optional<std::string> AdoptedStore::refusal_of(std::int64_t id) {
  const std::array one{id};
  const std::pair attempt{id, first_integer(named("adopted_state").add_id(id)).value_or(0)};
  if (const auto known = refusals_.find(attempt); known != refusals_.end()) return known->second;
  try {
    rows_.run_for(text("adopted_show"), one);
    return std::nullopt;
  } catch (const StorageError& error) {
    if (!is_refusal(error)) throw;
    if (is_in_transaction()) return error.what();
    refusals_.emplace(attempt, error.what());
    throw;
  }
}

void AdoptedStore::give_up_refused(std::int64_t id, const std::string& why) {
  const auto give_up = [&](std::string_view front) {
    const std::string reason = clip_reason(std::string(front) + why);
    named("adopted_refuse").add_now().add(reason).add_id(id).run();
  };
  give_up("the table refuses the new state of the row: ");
  if (refusal_of(id) || first_integer(named("adopted_still_pending").add_id(id))) give_up(kRefusesAll);
  for (Event& event : rows_of(named("adopted_given_up").add_id(id), read_dead)) dead_.push_back(std::move(event));
}

}  // namespace waybill::backends
