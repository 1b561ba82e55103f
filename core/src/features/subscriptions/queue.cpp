// This part changes deliveries after their claim: it records outcomes, gives deliveries up, and
// unblocks followers. A "queued" delivery becomes "held", with a due time, if it fails or must wait. A "follower" is a
// delivery behind an earlier one of the same aggregate. The second part chooses the next deliveries.

#include "queue.hpp"

#include <algorithm>
#include <limits>

#include "base/invariant.hpp"
#include "core/internal/claim_selection.hpp"
#include "fan_out.hpp"
#include "waybill/detail/byte_budget.hpp"
#include "waybill/scheduled_change.hpp"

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

/// Each claim reads the deliveries that wait for the gate anew, so only this many of them stay due. More would hide
/// those of other endpoints.
constexpr std::size_t kMaxDueWaitingForGate = 100;

/// Returns when to look again at an event that is not due, or whose row is locked. Mostly a route is claiming such an
/// event, which takes moments.
std::optional<Timestamp> next_look_at(const Event& event, const EventCache& cache, Timestamp now) {
  using namespace std::chrono_literals;
  if (!is_due(event, now) || !cache.is_locked_by_others(event.id)) return scheduled_for(event, now);
  return now + std::clamp<Duration>(now - event.next_retry_time.value_or(now), 50ms, 2s);
}

/// Returns whether the gate lets the delivery go, and counts it if so.
bool try_take_quota(EndpointQuota& quota, const HeldDelivery& row, const Event& event) {
  quota.ask_for_retries(is_retry(row));
  if (!quota.allows(event)) return false;
  quota.take();
  return true;
}

/// Keeps the last `most` of the queued deliveries that follow no other of them.
void keep_newest(Tables& tables, std::vector<Tables::Queued>& queued, std::size_t most, Ordering ordering) {
  if (ordering == Ordering::aggregate) {
    Ids ids;
    for (const Tables::Queued& one : queued) ids.push_back(one.event);
    EventCache without_payloads(tables, EventCache::ReadMode::events);
    const std::vector<const Event*> events = without_payloads.read(ids, 0);
    std::unordered_set<Id> aggregates;
    std::size_t kept = 0;
    for (std::size_t at = 0; at < events.size(); ++at)
      if (events[at] == nullptr || aggregates.insert(aggregate_key(*events[at])).second) queued[kept++] = queued[at];
    queued.resize(kept);
  }
  queued.erase(queued.begin(), queued.end() - static_cast<std::ptrdiff_t>(std::min(most, queued.size())));
}

/// Moves the probes to the front of the due deliveries.
void put_probes_first(std::vector<HeldDelivery>& due, std::uint64_t seed) {
  const std::vector<std::size_t> probes = draw_probes(event_ids_of_rows(due), seed);
  std::vector<HeldDelivery> sorted;
  for (const std::size_t at : probes) sorted.push_back(std::move(due[at]));
  for (std::size_t at = 0; at < due.size(); ++at)
    if (std::find(probes.begin(), probes.end(), at) == probes.end()) sorted.push_back(std::move(due[at]));
  due = std::move(sorted);
}

/// Adds the event to the claim, with the state of this delivery in place of its own.
void add_to_claim(ClaimedDeliveries& claim, Id subscription, const Event& stored, HeldDelivery row, bool held,
                  std::int32_t attempts) {
  DeliveryState state;
  state.publish_status = Status::in_progress;
  state.retry_count = row.attempts;
  state.max_retry_count = attempts;
  state.last_publish_time = claim.time;
  if (!row.reason.empty()) state.fail_reason = row.reason;
  if (is_retry(row)) state.next_retry_time = row.due;
  // The owner's name lets a broker tell a repeated attempt from another subscription's copy and from a replay.
  state.locked_by =
      "subscription " + std::to_string(subscription) + '-' + std::to_string(row.queued.time_since_epoch().count());
  static_cast<DeliveryState&>(claim.events.emplace_back(stored)) = std::move(state);
  claim.rows.push_back(std::move(row));
  claim.is_held.push_back(held);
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
  std::set<Id> failing;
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
    if (keeps_failing(row)) failing.insert(row.aggregate);
    if (!is_held) leaving.push_back(row.event);
    waiting.push_back(std::move(row));
  }
  hold(waiting, leaving);
  remove({}, done_held);
  unblock_next_held_deliveries(moved);
  if (txn_.edit_progress(subscription_id_).ordering_mode == kOrderedSkipDead) hold(scheduled_.wake_first(failing), {});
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
    row.due = row.queued = scheduled_time_of(event).value_or(scheduled_for(event, txn_.now).value_or(txn_.now));
    row.changed = txn_.now;
    if (is_apart(row) == scheduled_time_of(event).has_value()) continue;
    aggregates.insert(aggregate_of(row));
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
  for (const HeldDelivery& row : held) aggregates.insert(aggregate_of(row));
  unblock_next_held_deliveries(aggregates);
}

void DeliveryQueue::hold(const std::vector<HeldDelivery>& rows, const Ids& from_queue) {
  if (rows.empty()) return;
  txn_.has_written = has_written_ = true;
  txn_.subscriptions_with_new_work.insert(subscription_id_);
  tables_.put_held(subscription_id_, rows);
  tables_.dequeue(subscription_id_, from_queue);
}

// Makes the first held delivery of each aggregate due, if what blocked it is gone. If the aggregate has a scheduled one
// too, the next claim decides between them.
void DeliveryQueue::unblock_next_held_deliveries(const std::set<Id>& aggregates, bool wakes_scheduled) {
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
  if (wakes_scheduled) hold(scheduled_.wake_first(aggregates), {});
}

// ---------------------------------------------------------------------------------------------------------------------
// This part chooses the next deliveries of one subscription. A "queued" delivery becomes "held",
// with a due time, if it fails or must wait. A "follower" is a delivery behind an earlier one of the same aggregate.
// The "gate" is the flow control of the subscription's endpoints, which limits how many deliveries may begin.

std::vector<const Event*> EventCache::read(const Ids& ids, std::size_t most_bytes) {
  constexpr std::size_t kAtOnce = 500;
  std::vector<const Event*> found;
  found.reserve(ids.size());
  for (ByteBudget budget(most_bytes); found.size() < ids.size() && !budget.spent();) {
    const auto known = events_.find(ids[found.size()]);
    if (known != events_.end()) {
      const std::optional<Event>& event = known->second;
      found.push_back(event ? &*event : nullptr);
      if (event) budget.take(*event);
      continue;
    }
    Ids asked;
    for (std::size_t at = found.size(); at < ids.size() && asked.size() < kAtOnce; ++at)
      if (!events_.contains(ids[at])) asked.push_back(ids[at]);
    load(asked, most_bytes);
  }
  return found;
}

void EventCache::load(const Ids& ids, std::size_t most_bytes) {
  EventFilter filter;
  filter.ids = ids;
  const Page page{ids.size(), false, std::nullopt, read_mode_ == ReadMode::offered_events_with_payloads, most_bytes};
  std::vector<Event> events = tables_.events(filter, page);
  if (!is_full(page, events))  // In a full page, a missing event may exist and just not have fitted.
    for (const Id id : ids) events_.try_emplace(id);
  const FanOutRecords marks =
      read_mode_ == ReadMode::events ? FanOutRecords{} : read_fan_out_records(tables_, event_ids_of(events));
  for (Event& event : events) {
    const auto mark = marks.find(event.id);
    std::optional<Event>& kept = events_[event.id];
    if (read_mode_ == ReadMode::events ||
        (mark != marks.end() && is_offered(mark->second, event, tables_.has_fixed_create_time())))
      kept = std::move(event);
  }
}

// Many writers give every event the due time "now". Nobody could change such an event, so it is spared the lock.
bool EventCache::lock_newly_due(const std::vector<const Event*>& events, Timestamp now) {
  Ids due;
  for (const Event* event : events)
    if (event != nullptr && event->publish_status == Status::pending && detail::has_first_due_time(*event) &&
        event->next_retry_time > event->update_time && is_due(*event, now) && tried_to_lock_.insert(event->id).second)
      due.push_back(event->id);
  if (due.empty()) return false;
  for (const Id id : tables_.try_lock_events(due)) locked_by_others_.insert(id);
  for (const Id id : due) events_.erase(id);
  return true;
}

// Makes queued followers held. The first of each aggregate is due, and claims skip it until its predecessor has ended.
void DeliveryQueue::hold_followers(std::vector<HeldDelivery> rows) {
  std::unordered_set<Id> aggregates;
  for (HeldDelivery& row : rows) {
    if (aggregates.insert(row.aggregate).second) row.due = txn_.now;
    row.changed = txn_.now;
  }
  hold(rows, event_ids_of_rows(rows));
}

// Returns each due delivery together with the later ones of its aggregate. A delivery that is due although an earlier
// one still waits was freed or revived, and is put behind that one again.
std::vector<HeldDelivery> DeliveryQueue::due_with_followers(const ClaimRequest& request,
                                                            const std::vector<HeldDelivery>& due, std::size_t most) {
  std::vector<HeldDelivery> taken;
  std::vector<HeldDelivery> demoted;
  std::unordered_map<Id, std::optional<Id>> waits_from;  // For each aggregate, its first event that can't go yet.
  std::set<Id> aggregates;
  for (const HeldDelivery& one : due) aggregates.insert(one.aggregate);
  for (const HeldDelivery& one : due) {
    const auto [blocker, is_first] = waits_from.try_emplace(one.aggregate);
    // Share the batch among the aggregates, or a long run behind a delivery that fails again would waste it.
    const std::size_t longest =
        std::max<std::size_t>(1, (most - taken.size()) / (aggregates.size() + 1 - waits_from.size()));
    for (HeldDelivery& row : is_first ? tables_.held_of(subscription_id_, one.aggregate, request.dead_head, longest)
                                      : std::vector<HeldDelivery>{}) {
      if (row.due > txn_.now && !waits_for_predecessor(row)) {  // The delivery waits for its time, or is dead.
        blocker->second = row.event;
        break;
      }
      taken.push_back(std::move(row));
    }
    if (tables_.is_before(blocker->second.value_or(one.event), one.event))
      demoted.emplace_back(one).due = HeldDelivery::kNever;
  }
  hold(demoted, {});
  return taken;
}

/// Returns the queued candidates that follow a held delivery of their aggregate.
std::unordered_set<Id> DeliveryQueue::followers_of_held(const ClaimRequest& request,
                                                        std::span<const Candidate> candidates) {
  std::set<Id> aggregates;
  for (const Candidate& one : candidates)
    if (!one.is_held) aggregates.insert(one.row.aggregate);
  std::unordered_map<Id, Id> first;
  if (aggregates.empty()) return {};
  for (const Id aggregate : tables_.held_aggregates(subscription_id_, Ids(aggregates.begin(), aggregates.end())))
    for (const HeldDelivery& row : tables_.held_of(subscription_id_, aggregate, request.dead_head, 1))
      first.emplace(aggregate, row.event);
  std::unordered_set<Id> followers;
  for (const Candidate& one : candidates)
    if (const auto held = first.find(one.row.aggregate);
        !one.is_held && held != first.end() && tables_.is_before(held->second, one.row.event))
      followers.insert(one.row.event);
  return followers;
}

/// Returns the held deliveries that are due, without those that exceed the gate's limits. These stay due, so that the
/// end of the trouble releases them without a write.
std::vector<HeldDelivery> DeliveryQueue::read_due_deliveries(const ClaimRequest& request,
                                                             const InFlightDeliveries& under_way, std::size_t most,
                                                             const Postponement& postponement,
                                                             ClaimedDeliveries& claim) {
  EndpointQuota quota(request.routes);
  if (!quota.limits()) return under_way.read_due_deliveries(tables_, subscription_id_, txn_.now, txn_.now, most);
  const std::size_t besides = request.probe_seed != 0 ? kMaxDeliveriesSearched : 2 * kMaxDueWaitingForGate;
  std::vector<HeldDelivery> rows =
      under_way.read_due_deliveries(tables_, subscription_id_, txn_.now, HeldDelivery::kNever, most + besides);
  const auto later =
      std::find_if(rows.begin(), rows.end(), [&](const HeldDelivery& row) { return row.due > txn_.now; });
  if (later != rows.end()) claim.next_due = later->due;
  rows.erase(later, rows.end());
  if (request.probe_seed != 0) put_probes_first(rows, request.probe_seed);
  rows.resize(std::min(rows.size(), most + 2 * kMaxDueWaitingForGate));
  // The events are needed only for limits on single endpoints. Otherwise the blank event `any` stands in for all.
  EventCache without_payloads(tables_, EventCache::ReadMode::events);
  const std::vector<const Event*> events =
      postponement ? without_payloads.read(event_ids_of_rows(rows), 0) : std::vector<const Event*>(rows.size());
  const Event any;
  std::vector<HeldDelivery> due;
  std::vector<HeldDelivery> postponed;
  for (std::size_t at = 0; at < rows.size() && due.size() < most; ++at) {
    HeldDelivery& row = rows[at];
    if (try_take_quota(quota, row, events[at] != nullptr ? *events[at] : any)) {
      due.push_back(std::move(row));
      continue;
    }
    if (++claim.refused_by_gate <= kMaxDueWaitingForGate || events[at] == nullptr) continue;
    if (const std::optional<Timestamp> until = postponement(*events[at])) {
      row.aggregate = aggregate_of(row);  // It was due, so it holds its aggregate from now on.
      row.due = *until;
      row.changed = txn_.now;
      postponed.push_back(std::move(row));
    }
  }
  hold(postponed, {});
  claim.may_have_more = claim.may_have_more || !postponed.empty();
  return due;
}

std::int32_t DeliveryQueue::policy_attempt_limit() {
  const SubscriptionProgress* progress = txn_.progress(subscription_id_);
  return progress != nullptr ? progress->policy_attempt_limit : 0;
}

// Returns whether the next claim may find more.
bool DeliveryQueue::place_scheduled(const ClaimRequest& request, const InFlightDeliveries& under_way,
                                    const InFlightDeliveries::QueueFront& front, Horizon& horizon) {
  const ScheduledDeliveries::Changes changes =
      scheduled_.place_due(request.limit + kMaxDueWaitingForGate, request.dead_head, under_way, front, horizon);
  hold(changes.rows, {});
  unblock_next_held_deliveries(changes.aggregates, false);
  return changes.must_look_again;
}

DeliveryQueue::CandidateSet DeliveryQueue::choose_candidates(const ClaimRequest& request, const ClaimRound& turn,
                                                             InFlightDeliveries& under_way, Tables::Front stored,
                                                             Horizon& horizon) {
  apply_ordering_change(request, stored);
  const bool ordered = request.ordering == Ordering::aggregate;
  const Timestamp now = txn_.now;
  InFlightDeliveries::QueueFront front = under_way.claimable_front(tables_, std::move(stored.queued), request.limit);
  CandidateSet choice{.claim = {.time = now},
                      .has_held_deliveries = stored.first_due || !front.followers_to_hold.empty()};
  ClaimedDeliveries& claim = choice.claim;
  claim.has_deferred_deliveries = !front.followers_to_hold.empty();
  hold_followers(std::move(front.followers_to_hold));
  std::vector<Tables::Queued>& queued = front.queued;
  std::vector<HeldDelivery> due;
  choice.may_pass_scheduled = ordered && stored.first_due && *stored.first_due <= now;
  claim.may_have_more =
      (choice.may_pass_scheduled && place_scheduled(request, under_way, front, horizon)) || front.has_more;
  if (const Timestamp first = stored.first_due.value_or(HeldDelivery::kNever); first <= now)
    // The first may be in flight; find one that is not.
    due = under_way.read_due_deliveries(tables_, subscription_id_, txn_.now, HeldDelivery::kNever, 1);
  else if (first != HeldDelivery::kNever)
    claim.next_due = first;
  if (!due.empty() && due.front().due > now) claim.next_due = std::exchange(due, {}).front().due;
  // Held deliveries are left to the next claim, since they may follow the queued ones that this one passes over.
  if (request.newest_first && queued.size() > turn.most) {
    keep_newest(tables_, queued, turn.most, request.ordering);
    due.clear();
    claim.may_have_more = true;
  }
  if (!due.empty()) {
    const ClaimShares shares = claim_shares(request.limit, request.retry_percent, turn.number);
    const std::size_t most =
        std::max(std::min(shares.retries + shares.scheduled, request.limit), request.limit - queued.size());
    due = read_due_deliveries(request, under_way, most, turn.postponement, claim);
    // If the read of the queue ended short of its end, a held delivery beyond that may follow an unseen queued one.
    const bool is_hidden = ordered && front.last_read_id && queued.size() < request.limit;
    const auto is_unseen = [&](const HeldDelivery& row) { return tables_.is_before(*front.last_read_id, row.event); };
    if (is_hidden) std::erase_if(due, is_unseen);
    claim.may_have_more = claim.may_have_more || !due.empty() || (!is_hidden && claim.refused_by_gate == 0);
    if (ordered) due = due_with_followers(request, due, most);
    if (is_hidden) std::erase_if(due, is_unseen);
    if (!ordered) queued.resize(std::min(queued.size(), request.limit - due.size()));
  }

  std::vector<Candidate>& candidates = choice.candidates;
  candidates.reserve(due.size() + queued.size());
  for (HeldDelivery& row : due) candidates.push_back({std::move(row), true});
  for (const Tables::Queued& one : queued)
    candidates.push_back({{.event = one.event, .queued = one.since, .changed = now}, false});
  if (!due.empty())
    std::sort(candidates.begin(), candidates.end(),
              [&](const auto& a, const auto& b) { return tables_.is_before(a.row.event, b.row.event); });
  // With ordering the earliest must be kept, since a held delivery may follow a queued one.
  candidates.resize(std::min(candidates.size(), request.limit));
  return choice;
}

/// Reads the events of the first candidates, until the claim's bytes are reached or one of them must not be sent.
std::vector<const Event*> DeliveryQueue::read_candidate_events(std::vector<Candidate>& candidates,
                                                               const ClaimRequest& request, EventCache& cache) {
  Ids ids;
  ids.reserve(candidates.size());
  for (const Candidate& one : candidates) ids.push_back(one.row.event);
  std::vector<const Event*> events = cache.read(ids, request.max_bytes);
  ids.resize(events.size());
  if (cache.lock_newly_due(events, txn_.now)) events = cache.read(ids, 0);
  Ids changed;
  Ids withdrawn;
  Ids unwanted;
  // The filter may have been narrowed since the delivery was queued, for instance to one customer's events.
  const SubscriptionDefinition* definition = txn_.catalog.find(subscription_id_);
  std::size_t unchanged = events.size();
  for (std::size_t at = 0; at < events.size(); ++at) {
    if (is_gone_or_withdrawn(events[at], candidates[at].row)) {
      (events[at] == nullptr ? changed : withdrawn).push_back(ids[at]);
    } else if (definition != nullptr && !definition->subscription.wants.wants(*events[at])) {
      unwanted.push_back(ids[at]);
    } else {
      candidates[at].row.aggregate = aggregate_key(*events[at]);
      continue;
    }
    unchanged = std::min(unchanged, at);
  }
  has_written_ = has_written_ || !changed.empty();
  enqueue_changed(txn_, std::move(changed));
  withdraw(withdrawn);
  if (!unwanted.empty())
    give_up(tables_.queued_among(subscription_id_, unwanted), tables_.held_among(subscription_id_, unwanted),
            Recipients::Fate::cancelled, "the subscription's filter no longer matches it");
  events.resize(unchanged);
  return events;
}

ClaimedDeliveries DeliveryQueue::claim(CandidateSet choice, const ClaimRequest& request,
                                       const Subscription& subscription, EventCache& cache, std::size_t most,
                                       InFlightDeliveries& under_way) {
  const std::int32_t attempts = policy_attempt_limit();
  const bool ordered = request.ordering == Ordering::aggregate;
  ClaimedDeliveries claim = std::move(choice.claim);
  std::vector<Candidate>& candidates = choice.candidates;
  const std::vector<const Event*> events = read_candidate_events(candidates, request, cache);
  if (const SubscriptionProgress* progress = txn_.progress(subscription_id_))
    claim.given_up_count_at_claim = progress->given_up_count();
  // With ordering, a queued candidate must not overtake a held delivery of its aggregate, so look those up.
  const std::unordered_set<Id> behind_held =
      followers_of_held(request, {candidates.data(), ordered && choice.has_held_deliveries ? events.size() : 0});
  const std::unordered_set<Id> behind_scheduled =
      scheduled_.followers_among({events.data(), choice.may_pass_scheduled ? events.size() : 0}, request.dead_head);
  // Take each candidate, or else add its held row to `waiting`, and its id to `leaving` if it was queued until now.
  std::vector<HeldDelivery> waiting;
  Ids leaving;
  std::unordered_set<Id> stopped;  // These aggregates have a delivery that has to wait.
  std::set<Id> freed;              // In these, a held delivery has turned out to be scheduled.
  std::set<Id> yielding;           // In these, a delivery waits for a scheduled one.
  EndpointQuota quota(request.routes);
  std::size_t refused = 0;
  claim.events.reserve(events.size());
  for (std::size_t at = 0; at < events.size() && claim.events.size() < most; ++at) {
    Candidate& one = candidates[at];
    if (!holds_aggregate(*events[at], txn_.now)) {
      if (one.is_held) freed.insert(one.row.aggregate);
      if (!one.is_held) leaving.push_back(one.row.event);
      waiting.push_back(held_apart(std::move(one.row), events[at]->next_retry_time.value_or(txn_.now)));
      continue;
    }
    if (under_way.must_wait(one.row)) continue;
    const bool yields = behind_scheduled.contains(one.row.event) && !was_attempted(one.row);
    if (yields && !stopped.contains(one.row.aggregate)) yielding.insert(one.row.aggregate);
    const bool behind = yields || stopped.contains(one.row.aggregate) || behind_held.contains(one.row.event);
    const std::optional<Timestamp> later = next_look_at(*events[at], cache, txn_.now);
    if (!behind && !later && try_take_quota(quota, one.row, *events[at])) {
      add_to_claim(claim, subscription_id_, *events[at], std::move(one.row), one.is_held,
                   attempt_limit(subscription, *events[at], attempts));
      continue;
    }
    if (ordered) stopped.insert(one.row.aggregate);
    refused += behind || later ? 0 : 1;
    if (one.is_held && (behind ? waits_for_predecessor(one.row) : !later)) continue;  // Its row is right as it is.
    one.row.due = behind ? HeldDelivery::kNever : later.value_or(txn_.now);
    if (!behind && scheduled_for(*events[at], txn_.now)) one.row.queued = one.row.due;  // It ages from its time.
    if (!one.is_held) leaving.push_back(one.row.event);
    waiting.push_back(std::move(one.row));
  }
  hold(waiting, leaving);
  unblock_next_held_deliveries(freed);
  hold(scheduled_.wake_first(yielding), {});
  claim.has_deferred_deliveries = claim.has_deferred_deliveries || !waiting.empty();
  // If the gate has let nothing through and no row has changed, the next claim would end the same way.
  const bool waits_for_gate = refused > 0 && claim.events.empty() && !has_written_;
  claim.may_have_more = !waits_for_gate && (claim.may_have_more || claim.events.size() < candidates.size());
  claim.refused_by_gate += waits_for_gate ? refused : 0;
  return claim;
}

ClaimedDeliveries DeliveryQueue::rebuild_claim(const Ids& batch, const Subscription& subscription) {
  std::unordered_map<Id, Candidate> unfinished;
  for (const Tables::Queued& one : queued_among(tables_, subscription_id_, batch))
    unfinished[one.event] = {{.event = one.event, .queued = one.since}, false};
  for (const HeldDelivery& row : tables_.held_among(subscription_id_, batch)) unfinished[row.event] = {row, true};
  ClaimedDeliveries claim{.time = txn_.now};
  if (const SubscriptionProgress* progress = txn_.progress(subscription_id_))
    claim.given_up_count_at_claim = progress->given_up_count();
  EventCache cache(tables_, EventCache::ReadMode::events);
  for (const Event* event : cache.read(batch, 0)) {
    const auto one = event == nullptr ? unfinished.end() : unfinished.find(event->id);
    if (one == unfinished.end()) continue;
    one->second.row.aggregate = aggregate_key(*event);
    add_to_claim(claim, subscription_id_, *event, one->second.row, one->second.is_held,
                 attempt_limit(subscription, *event, policy_attempt_limit()));
  }
  return claim;
}

}  // namespace waybill::subscribed
