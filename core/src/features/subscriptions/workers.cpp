// Keeps one Worker for each stored subscription, tracks which of them have work, and picks those for which the next
// transaction claims deliveries.
//
// A worker's `next_work_at` is Timestamp{} if it may have work at once, and Worker::kNoWork if it has none. "Slots" are
// the connections that all webhook subscriptions share. An "unbatched" claim needs SQL statements for its subscription
// alone, so a transaction makes only a few of them.

#include "workers.hpp"

#include <algorithm>
#include <utility>

namespace waybill::subscribed {

void Workers::apply_definitions(Transaction& txn) {
  if (std::exchange(catalog_revision_, txn.shared_state.catalog_revision) != txn.shared_state.catalog_revision) {
    std::vector<OutageWatch::Destination> destinations;
    for (const SubscriptionDefinition& one : txn.catalog.all()) {
      Worker& worker = workers_by_id_.try_emplace(one.id, context_).first->second;
      if (worker.apply_definition(one, txn.now)) ids_to_check_for_work_.push_back(one.id);
      destinations.push_back(worker.destination());
    }
    const auto is_removed = [&](const auto& one) { return txn.catalog.find(one.first) == nullptr; };
    std::erase_if(workers_with_work_, is_removed);
    std::erase_if(workers_by_id_, is_removed);
    changed_destinations_ = std::move(destinations);
  }
  if (ids_to_check_for_work_.empty()) return;
  const std::map<Id, Timestamp> subscriptions_with_backlog = txn.subscriptions_with_backlog();
  txn.load_progress(ids_to_check_for_work_);
  for (const Id id : ids_to_check_for_work_)
    if (const SubscriptionProgress* progress = txn.progress(id);
        subscriptions_with_backlog.contains(id) || (progress != nullptr && progress->catch_up_end_id))
      set_next_work_at(id, Timestamp{});
  ids_to_check_for_work_.clear();
}

std::optional<std::vector<OutageWatch::Destination>> Workers::take_destinations() {
  return std::exchange(changed_destinations_, std::nullopt);
}

void Workers::clear() {
  workers_with_work_.clear();
  workers_by_id_.clear();
  catalog_revision_.reset();
}

Timestamp Workers::next_work_at(Id id) const {
  const auto worker = workers_with_work_.find(id);
  return worker != workers_with_work_.end() ? worker->second->next_work_at : Worker::kNoWork;
}

void Workers::set_next_work_at(Id id, Timestamp when) {
  const auto worker = workers_by_id_.find(id);
  if (worker == workers_by_id_.end()) return;
  worker->second.next_work_at = when;
  if (when == Worker::kNoWork)
    workers_with_work_.erase(id);
  else
    workers_with_work_.try_emplace(id, &worker->second);
}

void Workers::make_busy_workers_due() {
  for (auto& [id, worker] : workers_with_work_) worker->next_work_at = Timestamp{};
}

void Workers::recount_used_slots() {
  slots_ = SharedSlots(max_shared_connections_);
  for (const auto& [id, lease] : open_leases_) slots_.take(SharedSlots::used_by(*lease->lane));
}

// The deliveries under a lost lease, or under an earlier definition, must end before new ones begin.
bool Workers::has_room(Id id, const Worker& worker) const {
  const auto has_slots = [&](std::size_t own) { return !worker.shares_thread() || slots_.claim_allowance(own) > 0; };
  const auto open = open_leases_.find(id);
  if (open == open_leases_.end()) return has_slots(0);
  Lane& lane = *open->second->lane;
  if (open->second->is_lost || !worker.is_current_lane(lane)) return lane.held_event_count() == 0 && has_slots(0);
  return lane.room().events > 0 && has_slots(SharedSlots::used_by(lane));
}

bool Workers::can_claim(Id id, const Worker& worker, Timestamp now) const {
  return worker.next_work_at <= now && worker.is_served_by_this_relay() && !expiry_.has_overdue_deliveries(id) &&
         worker.gate().next_time(now) <= now && has_room(id, worker);
}

bool Workers::can_claim_any(Timestamp now) const {
  return std::any_of(workers_with_work_.begin(), workers_with_work_.end(),
                     [&](const auto& one) { return can_claim(one.first, *one.second, now); });
}

// The subscriptions take turns, so one with a backlog gets no more claims than one with a single event.
std::vector<LeaseUpdater::DueSubscription> Workers::next_to_claim(const ExchangeOutcome& done, Timestamp now) const {
  using DueSubscription = LeaseUpdater::DueSubscription;
  std::vector<DueSubscription> due;
  for (const auto& [id, worker] : workers_with_work_)
    if (worker->next_work_at <= now) due.push_back({id, worker});
  std::stable_sort(due.begin(), due.end(), [](const DueSubscription& a, const DueSubscription& b) {
    return a.worker->last_claim_txn_number < b.worker->last_claim_txn_number;
  });
  std::vector<DueSubscription> chosen;
  std::size_t separate_count = 0;
  for (auto one = due.begin(); one != due.end() && chosen.size() < kMaxClaimsPerTxn; ++one) {
    if (one->worker->needs_unbatched_claim && separate_count == kMaxUnbatchedClaims) continue;
    const auto open = open_leases_.find(one->id);
    const bool is_unsettled = open != open_leases_.end() && !open->second->pending_settlements.settlements.empty() &&
                              !done.settled_subscriptions.contains(one->id);
    if (is_unsettled || !can_claim(one->id, *one->worker, now)) continue;
    separate_count += one->worker->needs_unbatched_claim ? 1 : 0;
    chosen.push_back(*one);
  }
  return chosen;
}

}  // namespace waybill::subscribed
