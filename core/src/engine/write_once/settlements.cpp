// The half of write_once::Connection that records outcomes. A write-once relay sends new events without claiming their
// rows (connection.hpp), and tracks each as a "flight" in memory until it is settled. What happens to an
// unclaimed event depends on its outcome:
// - A success is written to the row. If that is locked, the flight goes on, and the relay tries again as after a claim.
// - A plain release needs no write, because the row was never changed.
// - For a failure or a postponement, the row is claimed first, and the store then settles it as usual.
//
// The result `fenced` means that the relay no longer had the right to settle the event, and nothing was changed.
// `inner_` is the wrapped store connection, and lock() guards `shared_` and `active_work_`, which all workers share.

#include <algorithm>

#include "core/internal/wording.hpp"
#include "engine/write_once/connection.hpp"
#include "engine/write_once/late_cancels.hpp"

namespace waybill::write_once {

// Successes are written before failures, so that a crash in between repeats no event that has overtaken a failed one.
// Each step leaves its results in `unreturned_settle_results_`. If a later step throws and the caller repeats the call,
// those settlements are not applied again.
std::vector<SettleStatus> Connection::settle(std::span<const Settlement> settlements) {
  SettlementGroups groups = group_settlements(settlements);
  if (!groups.never_sent_ids.empty()) forget_late_cancels(*inner_, groups.never_sent_ids);
  if (!groups.delivered.empty()) write_delivered(settlements, groups);
  if (!groups.unclaimed_failures.empty()) claim_rows_of_failed_events(settlements, groups);
  std::vector<SettleStatus> statuses = settle_via_store(settlements, groups);
  for (std::size_t at = 0; at < settlements.size(); ++at)
    if (const auto answered = unreturned_settle_results_.extract(settlements[at].token.id))
      statuses[at] = answered.mapped();
  release_down_route_partitions();
  try {
    yield_partitions();
  } catch (const StorageError&) {
    // The caller must learn what was settled. Its next call tries again.
  }
  return statuses;
}

// Sorts the settlements by the write that they need, and answers at once those that need none. The store gets those of
// claimed rows, and commands that need no claim (their transition is not `fenced`). An expiry of an unclaimed event is
// refused, because its row has no lease that could have run out.
Connection::SettlementGroups Connection::group_settlements(std::span<const Settlement> settlements) {
  SettlementGroups groups;
  const auto locked = lock();
  if (!active_work_.in_flight_events.empty()) shared_->check_lease(*inner_, now());
  for (std::size_t at = 0; at < settlements.size(); ++at) {
    const Settlement& one = settlements[at];
    if (unreturned_settle_results_.contains(one.token.id)) continue;
    const InFlightEvent* flight = find_in_flight(one.token);
    // The event was listed as cancelled too late, but a plain release this early shows that it was never sent.
    if (flight != nullptr && flight->cancel_reported && one.command == Command::release && !one.next_retry_time &&
        is_recent(flight->completion.sent, now(), kCancelNoticedWithin))
      groups.never_sent_ids.push_back(one.token.id);
    if (flight == nullptr || flight->claim_token || !transition(one.command).fenced)
      groups.via_store.push_back(at);
    else if (one.command == Command::expire)
      unreturned_settle_results_[one.token.id] = SettleStatus::fenced;
    else if (flight->is_partition_lost)
      record_settle_result(one, SettleStatus::fenced);
    else if (one.command == Command::succeed)
      groups.delivered.emplace_back(flight->completion, at);
    else if (one.command == Command::release && !one.next_retry_time)
      record_settle_result(one, SettleStatus::applied);  // The row is as a release would leave it.
    else
      groups.unclaimed_failures.push_back(at);
  }
  std::sort(groups.delivered.begin(), groups.delivered.end(), [](const auto& a, const auto& b) {
    return std::tie(a.first.sent, a.first.id) < std::tie(b.first.sent, b.first.id);
  });
  return groups;
}

void Connection::record_settle_result(const Settlement& settlement, SettleStatus status) {
  unreturned_settle_results_[settlement.token.id] = status;
  const InFlightEvent* flight = find_in_flight(settlement.token);
  if (flight == nullptr || status == SettleStatus::locked) return;
  // Unless the event is now finished, the later events of its aggregate must go on waiting for it.
  if (settlement.command != Command::succeed || status == SettleStatus::fenced || flight->is_row_replaced)
    shared_->queue.give_back(settlement.token.id, flight->keys);
  active_work_.in_flight_events.erase(settlement.token.id);
}

// Writes the successes of unclaimed events. One whose row others have changed counts as applied, since it has arrived.
void Connection::write_delivered(std::span<const Settlement> settlements, const SettlementGroups& groups) {
  const Timestamp time = now();
  std::vector<Completion> events;
  events.reserve(groups.delivered.size());
  for (const auto& [event, at] : groups.delivered) events.emplace_back(event).delivered = time;
  const std::vector<SettleStatus> statuses = mark_rows_succeeded(*inner_, events, shared_->options.purge);
  log_rows_changed_by_others(static_cast<std::size_t>(std::ranges::count(statuses, SettleStatus::fenced)));
  const auto locked = lock();
  for (std::size_t place = 0; place < events.size(); ++place) {
    const Settlement& one = settlements[groups.delivered[place].second];
    const bool is_locked = statuses[place] == SettleStatus::locked;
    if (InFlightEvent* flight = statuses[place] == SettleStatus::applied ? nullptr : find_in_flight(one.token)) {
      flight->is_delivered_and_locked = is_locked;
      // The row may be pending still. If so, the later events of its aggregate must wait for it.
      if (!is_locked) shared_->queue.give_back(one.token.id, flight->keys);
    }
    record_settle_result(one, is_locked ? SettleStatus::locked : SettleStatus::applied);
  }
}

// Claims the rows of unclaimed events that have failed or are postponed, and moves their settlements to `via_store`. A
// settlement whose row can't be claimed is answered here, as locked or fenced.
void Connection::claim_rows_of_failed_events(std::span<const Settlement> settlements, SettlementGroups& groups) {
  std::map<std::string_view, std::vector<std::int64_t>> by_owner;
  for (const std::size_t at : groups.unclaimed_failures)
    by_owner[settlements[at].token.owner].push_back(settlements[at].token.id);
  for (auto& [owner, ids] : by_owner) {
    std::sort(ids.begin(), ids.end());
    (void)claim_rows_by_id(std::move(ids), std::string(owner));
  }
  auto locked = lock();
  std::vector<Completion> tried;
  for (const std::size_t at : groups.unclaimed_failures)
    if (const InFlightEvent* flight = find_in_flight(settlements[at].token);
        flight != nullptr && !flight->claim_token && is_failure(settlements[at].command))
      tried.push_back(flight->completion);
  locked.unlock();
  note_late_cancels(*inner_, tried);  // A delivery that has failed may have arrived all the same.
  locked.lock();
  std::optional<std::string> leases;
  for (const std::size_t at : groups.unclaimed_failures) {
    const Settlement& one = settlements[at];
    const InFlightEvent* flight = find_in_flight(one.token);
    if (flight == nullptr || flight->claim_token) {
      groups.via_store.push_back(at);
      continue;
    }
    // A row that the claim has skipped although it is ours and unchanged must be locked.
    if (!leases) leases = note(shared_->lease.note_name()).value_or("");
    const bool is_ours = shared_->lease.own_in(*leases, flight->route).has_hash(flight->keys.partition_hash);
    const std::vector<Event> row = table_.read_unclaimed({&one.token.id, 1}, 0).events;
    const bool is_unchanged = !row.empty() && is_new_event(row.front()) && EventKeys(row.front()) == flight->keys;
    const bool is_locked = one.skip_locked && is_ours && is_unchanged;
    record_settle_result(one, is_locked ? SettleStatus::locked : SettleStatus::fenced);
  }
}

// Passes the group `via_store` on to the store, and returns a status for each of `settlements`; those of other groups
// are placeholders. An event whose row was claimed during its flight is settled with that claim's token. If the claim
// found the row changed, the outcome is not about this row, so the row is released instead.
std::vector<SettleStatus> Connection::settle_via_store(std::span<const Settlement> settlements,
                                                       const SettlementGroups& groups) {
  std::vector<SettleStatus> statuses(settlements.size(), SettleStatus::fenced);
  if (groups.via_store.empty()) return statuses;
  std::vector<Settlement> via_store;
  auto locked = lock();
  for (const std::size_t at : groups.via_store) {
    Settlement& one = via_store.emplace_back(settlements[at]);
    const InFlightEvent* flight = find_in_flight(one.token);
    if (flight == nullptr) continue;
    one.token = flight->claim_token.value_or(one.token);
    if (flight->is_row_replaced)
      one = {.token = one.token, .command = Command::release, .next_retry_time = {}, .reason = {}};
  }
  locked.unlock();
  const std::vector<SettleStatus> answered = inner_->settle(via_store);
  locked.lock();
  shared_->queue.mark_stale();
  for (std::size_t place = 0; place < via_store.size(); ++place) {
    const Settlement& one = settlements[groups.via_store[place]];
    statuses[groups.via_store[place]] = answered[place];
    if (is_failure(one.command)) active_work_.last_claim_by_aggregate.clear();
    if (one.next_retry_time) shared_->queue.record_due_time(*one.next_retry_time);
    if (find_in_flight(one.token) != nullptr) record_settle_result(one, answered[place]);
  }
  return statuses;
}

void Connection::log_rows_changed_by_others(std::size_t events) const {
  if (events == 0 || !shared_->options.log) return;
  shared_->options.log(LogLevel::info, "others have changed, claimed or removed " + counted(events, "delivered event") +
                                           " before the delivery was written");
}

// An unclaimed event has no lease in its row, so extending it means renewing the relay's lease on the partitions.
std::vector<SettleStatus> Connection::extend(std::span<const Token> tokens, Duration lease) {
  std::vector<SettleStatus> statuses(tokens.size(), SettleStatus::applied);
  std::vector<Token> via_store;
  std::vector<std::size_t> places;
  auto locked = lock();
  bool is_renewed = false;
  for (std::size_t at = 0; at < tokens.size(); ++at) {
    const InFlightEvent* flight = find_in_flight(tokens[at]);
    if (flight == nullptr || flight->claim_token) {
      via_store.push_back(flight == nullptr ? tokens[at] : *flight->claim_token);
      places.push_back(at);
      continue;
    }
    if (flight->is_no_longer_new) continue;
    if (!std::exchange(is_renewed, true)) shared_->renew(*inner_, now());
    if (flight->is_partition_lost) statuses[at] = SettleStatus::fenced;
  }
  locked.unlock();
  if (via_store.empty()) return statuses;
  const std::vector<SettleStatus> extended = inner_->extend(via_store, lease);
  for (std::size_t place = 0; place < places.size(); ++place) statuses[places[place]] = extended[place];
  return statuses;
}

// Returns a page of delivered events for a replay. `in_progress` must name the earliest position (claim time and id)
// that is not finished yet, and the rows don't show unclaimed events, so those are added here. An event is first in
// flight, and then finished in its row. Reading the two in that order can't miss it.
PublishedPage Connection::published(const PublishedRequest& request) {
  std::optional<Position> open;
  const auto note_open = [&](const Position& position) { open = std::min(open.value_or(position), position); };
  auto locked = lock();
  for (const auto& [id, flight] : active_work_.in_flight_events)
    if (flight.token.owner == request.owner && accepts(request.routes, flight.keys.publish_channel, flight.keys.topic))
      note_open({flight.completion.sent, id});
  locked.unlock();
  PublishedPage page = inner_->published(request);
  if (page.in_progress) note_open(*page.in_progress);
  page.in_progress = open;
  return page;
}

}  // namespace waybill::write_once
