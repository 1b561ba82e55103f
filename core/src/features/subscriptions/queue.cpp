// The part of DeliveryQueue that changes deliveries after their claim: it records outcomes, gives deliveries up, and
// unblocks followers. A "queued" delivery becomes "held", with a due time, if it fails or must wait. A "follower" is a
// delivery behind an earlier one of the same aggregate. queue_claims.cpp chooses the next deliveries.

#include "queue.hpp"

#include <algorithm>
#include <limits>

#include "base/invariant.hpp"

namespace waybill::subscribed {
namespace {

// These three are stored as SubscriptionProgress::ordering_mode. Any other text makes the next claim sort the held
// deliveries anew, such as the `block` and `skip` of the stores in which scheduled events held their aggregates.
constexpr std::string_view kUnordered = "none";
constexpr std::string_view kOrderedBlockOnDead = "blocking";
constexpr std::string_view kOrderedSkipDead = "skipping";

/// Returns what the state machine of all events (lifecycle.hpp) makes of a claimed delivery. The caller has checked the
/// lease. A settlement has no next time once the attempts are used up, so their limit is not needed here.
DeliveryState state_after_settlement(const HeldDelivery& row, const Settlement& settlement, Timestamp now) {
  DeliveryState state;
  state.publish_status = transition(Command::claim).to;
  state.retry_count = row.attempts;
  state.max_retry_count = std::numeric_limits<std::int32_t>::max();
  state.lock_until = now;
  CommandInput input;
  input.command = settlement.command;
  input.now = now;
  input.next_retry_time = settlement.next_retry_time;
  input.reason = settlement.reason;
  input.charge = settlement.charge;
  const bool is_allowed = apply(state, input);
  invariant(is_allowed, "a settlement's command leads out of a claim");
  return state;
}

}  // namespace

// If the ordering settings have changed, makes the deliveries due that were blocked under the old settings.
void DeliveryQueue::apply_ordering_change(const ClaimRequest& request, Tables::Front& front) {
  const std::string_view ordering_mode = request.ordering == Ordering::none    ? kUnordered
                                         : request.dead_head == DeadHead::skip ? kOrderedSkipDead
                                                                               : kOrderedBlockOnDead;
  const SubscriptionProgress* progress = txn_.progress(subscription_id_);
  if (progress != nullptr && progress->ordering_mode == ordering_mode) return;
  txn_.edit_progress(subscription_id_).ordering_mode = ordering_mode;
  if (!front.first_due) return;
  tables_.free_held(subscription_id_, txn_.now);
  front.first_due = txn_.now;
}

/// Returns the events whose deliveries still belong to the claim. One may have been cancelled, expired or lost
/// meanwhile: a failure must not bring it back, and a success must not finish another event with the same id.
std::unordered_set<Id> DeliveryQueue::still_claimed(const ClaimedDeliveries& claim, const Ids& batch) {
  if (txn_.edit_progress(subscription_id_).given_up_count() == claim.given_up_count_at_claim)
    return {batch.begin(), batch.end()};
  // A store that is full may drop queued deliveries without updating the lease's batch, so check the rows.
  const Ids queued = tables_.queued_among(subscription_id_, batch);
  std::unordered_set<Id> unfinished(queued.begin(), queued.end());
  for (const HeldDelivery& row : tables_.held_among(subscription_id_, batch)) unfinished.insert(row.event);
  return unfinished;
}

DeliveryQueue::SettleResult DeliveryQueue::settle(const ClaimedDeliveries& claim, const Ids& batch,
                                                  std::span<const Settlement> settlements) {
  const std::unordered_set<Id> claimed = still_claimed(claim, batch);
  SettleResult settled;
  std::vector<HeldDelivery> done_held;
  Ids leaving;
  std::vector<HeldDelivery> waiting;
  std::set<Id> moved;  // The aggregates in which a delivery has died, which may unblock the next one.
  for (std::size_t place = 0; place < settlements.size(); ++place) {
    const Settlement& one = settlements[place];
    if (!claimed.contains(one.token.id)) continue;
    const auto found = std::partition_point(claim.rows.begin(), claim.rows.end(), [&](const HeldDelivery& row) {
      return tables_.is_before(row.event, one.token.id);
    });
    const bool is_held = claim.is_held[static_cast<std::size_t>(found - claim.rows.begin())];
    const DeliveryState state = state_after_settlement(*found, one, txn_.now);
    if (state.publish_status == Status::succeeded) {
      is_held ? done_held.push_back(*found) : settled.to_dequeue.push_back(found->event);
      continue;
    }
    // A claim has written no row, so a delivery that is released with its due time unchanged needs no write either.
    if (state.publish_status == Status::pending &&
        (!state.next_retry_time || (is_held && state.next_retry_time == found->due)))
      continue;
    HeldDelivery row = *found;
    row.due = state.next_retry_time.value_or(HeldDelivery::kNever);
    row.attempts = state.retry_count;
    row.reason = state.fail_reason.value_or(row.reason);
    row.dead = is_dead(state);
    // If the clock was set back meanwhile, the due time is of the old clock, and so must be the start of the wait.
    row.changed = std::max(txn_.now, claim.time);
    if (row.dead) settled.dead_lettered.push_back(place);
    if (row.dead && one.cancel_if_dead) {
      is_held ? give_up({}, {row}, Recipients::Fate::cancelled, row.reason)
              : give_up({row.event}, {}, Recipients::Fate::cancelled, row.reason);
      continue;
    }
    if (row.dead) moved.insert(row.aggregate);
    if (!is_held) leaving.push_back(row.event);
    waiting.push_back(std::move(row));
  }
  hold(waiting, leaving);
  remove({}, done_held);
  unblock_next_held_deliveries(moved);
  if (const std::size_t delivered = settled.to_dequeue.size() + done_held.size(); delivered != 0) {
    SubscriptionProgress& progress = txn_.edit_progress(subscription_id_);
    progress.delivered += delivered;
    progress.last_delivered_at = txn_.now;
  }
  return settled;
}

void DeliveryQueue::retry_now(std::vector<HeldDelivery> rows) {
  for (HeldDelivery& row : rows)
    row = {row.event, row.aggregate, txn_.now, false, 0, std::move(row.reason), txn_.now, txn_.now};
  hold(rows, {});
}

void DeliveryQueue::give_up(const Ids& queued, const std::vector<HeldDelivery>& held, Recipients::Fate fate,
                            std::string_view reason) {
  const Ids ids = remove_undelivered(queued, held);
  if (ids.empty()) return;
  std::vector<Tables::Mark> marks = tables_.marks(ids);
  for (Tables::Mark& mark : marks) Recipients(mark.takers).set(subscription_id_, fate, reason);
  tables_.put_marks(marks);
  SubscriptionProgress& progress = txn_.edit_progress(subscription_id_);
  (fate == Recipients::Fate::expired ? progress.expired : progress.cancelled) += ids.size();
}

void DeliveryQueue::withdraw(const Ids& events) {
  std::vector<HeldDelivery> held = tables_.held_among(subscription_id_, events);
  std::erase_if(held, was_attempted);
  give_up(tables_.queued_among(subscription_id_, events), held, Recipients::Fate::withdrawn);
}

void DeliveryQueue::reschedule(const std::vector<const Event*>& events) {
  std::unordered_map<Id, const Event*> by_id;
  Ids ids;
  for (const Event* event : events) by_id.emplace(ids.emplace_back(event->id), event);
  std::vector<HeldDelivery> rows = tables_.held_among(subscription_id_, ids);
  std::erase_if(rows, [&](const HeldDelivery& row) { return !is_rescheduled(row, *by_id.at(row.event), txn_.now); });
  std::set<Id> aggregates;
  for (HeldDelivery& row : rows) {
    const Event& event = *by_id.at(row.event);
    row.due = row.queued = scheduled_for(event, txn_.now).value_or(txn_.now);
    row.changed = txn_.now;
    if (row.aggregate < 0 || holds_aggregate(event, txn_.now)) continue;
    aggregates.insert(row.aggregate);
    row.aggregate = ~row.aggregate;
  }
  hold(rows, {});
  unblock_next_held_deliveries(aggregates);
}

void DeliveryQueue::drop_as_lost(const Ids& events) {
  const Ids ids =
      remove_undelivered(tables_.queued_among(subscription_id_, events), tables_.held_among(subscription_id_, events));
  if (!ids.empty()) txn_.edit_progress(subscription_id_).lost += ids.size();
}

/// Removes deliveries that have not arrived, also from a batch that is under way. Returns their events.
Ids DeliveryQueue::remove_undelivered(const Ids& queued, const std::vector<HeldDelivery>& held) {
  Ids ids = event_ids_of_rows(held);
  ids.insert(ids.end(), queued.begin(), queued.end());
  if (ids.empty()) return ids;
  remove(queued, held);
  const std::unordered_set<Id> removed(ids.begin(), ids.end());
  const auto is_removed = [&](Id id) { return removed.contains(id); };
  for (BatchLease& lease : txn_.edit_progress(subscription_id_).leases) {
    std::copy_if(lease.event_ids.begin(), lease.event_ids.end(), std::back_inserter(lease.given_up_event_ids),
                 is_removed);
    std::erase_if(lease.event_ids, is_removed);
  }
  return ids;
}

void DeliveryQueue::remove(const Ids& queued, const std::vector<HeldDelivery>& held) {
  txn_.has_written = has_written_ = true;
  tables_.dequeue(subscription_id_, queued);
  tables_.erase_held(subscription_id_, event_ids_of_rows(held));
  std::set<Id> aggregates;
  for (const HeldDelivery& row : held)
    if (row.aggregate >= 0) aggregates.insert(row.aggregate);
  unblock_next_held_deliveries(aggregates);
}

void DeliveryQueue::hold(const std::vector<HeldDelivery>& rows, const Ids& from_queue) {
  if (rows.empty()) return;
  txn_.has_written = has_written_ = true;
  txn_.subscriptions_with_new_work.insert(subscription_id_);
  tables_.put_held(subscription_id_, rows);
  tables_.dequeue(subscription_id_, from_queue);
}

// Makes the first held delivery of each aggregate due, if what blocked it is gone.
void DeliveryQueue::unblock_next_held_deliveries(const std::set<Id>& aggregates) {
  const SubscriptionProgress* progress = txn_.progress(subscription_id_);
  if (progress == nullptr || progress->ordering_mode == kUnordered) return;
  const DeadHead dead_head = progress->ordering_mode == kOrderedSkipDead ? DeadHead::skip : DeadHead::block;
  std::vector<HeldDelivery> heads;
  for (const Id aggregate : aggregates)
    for (HeldDelivery& row : tables_.held_of(subscription_id_, aggregate, dead_head, 1))
      if (waits_for_predecessor(row)) heads.push_back(std::move(row));
  for (HeldDelivery& row : heads) {
    row.due = txn_.now;
    // A wait runs from `changed` to `due`. It gets no length, so that restart_held() adds none after a clock step.
    if (row.attempts == 0) row.changed = txn_.now;
  }
  hold(heads, {});
}

}  // namespace waybill::subscribed
