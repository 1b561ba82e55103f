// Chooses the next deliveries of one subscription, and records their outcomes. A "queued" delivery becomes "held", with
// a due time, if it fails or must wait. A "follower" is a delivery behind an earlier one of the same aggregate.

#include "queue.hpp"

#include <algorithm>
#include <limits>

#include "fan_out.hpp"
#include "invariant.hpp"
#include "waybill/byte_budget.hpp"

namespace waybill::subscribed {
namespace {

constexpr std::string_view kUnordered = "none";  // These three are stored as SubscriptionProgress::ordering_mode.
constexpr std::string_view kOrderedBlockOnDead = "block";
constexpr std::string_view kOrderedSkipDead = "skip";
/// Each claim reads the deliveries that wait for the gate anew, so only this many of them stay due. More would hide
/// those of other endpoints.
constexpr std::size_t kMaxDueLeftForGate = 100;

/// Returns whether the gate lets the delivery go, and counts it if so.
bool admit(EndpointQuota& quota, const Held& row, const Event& event) {
  quota.ask_for_retries(is_retry(row));
  if (!quota.allows(event)) return false;
  quota.take();
  return true;
}

/// Adds the event to the claim, with the state of this delivery in place of its own.
void take(Claim& claim, Id subscription, const Event& stored, Held row, bool held, std::int32_t attempts) {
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
  claim.held.push_back(held);
}

/// Returns what the state machine of all events (lifecycle.hpp) makes of a claimed delivery. The caller has checked the
/// lease. A settlement has no next time once the attempts are used up, so their limit is not needed here.
DeliveryState state_after_settlement(const Held& row, const Settlement& settlement, Timestamp now) {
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

// If the ordering settings have changed, makes the deliveries due that were blocked under the old settings.
void Queue::apply_ordering_change(const ClaimRequest& request, Tables::Front& front) {
  const std::string_view ordering_mode = request.ordering == Ordering::none    ? kUnordered
                                         : request.dead_head == DeadHead::skip ? kOrderedSkipDead
                                                                               : kOrderedBlockOnDead;
  const SubscriptionProgress* progress = txn_.progress(id_);
  if (progress != nullptr && progress->ordering_mode == ordering_mode) return;
  txn_.edit_progress(id_).ordering_mode = ordering_mode;
  if (!front.first_due) return;
  tables_.free_held(id_, txn_.now);
  front.first_due = txn_.now;
}

// Makes queued followers held. The first of each aggregate is due, and claims skip it until its predecessor has ended.
void Queue::hold_followers(std::vector<Held> rows) {
  std::unordered_set<Id> aggregates;
  for (Held& row : rows) {
    if (aggregates.insert(row.aggregate).second) row.due = txn_.now;
    row.changed = txn_.now;
  }
  hold(rows, events_of(rows));
}

// Returns each due delivery together with the later ones of its aggregate. A delivery that is due although an earlier
// one still waits was freed or revived, and is put behind that one again.
std::vector<Held> Queue::due_with_followers(const ClaimRequest& request, const std::vector<Held>& due,
                                            std::size_t most) {
  std::vector<Held> taken;
  std::vector<Held> demoted;
  std::unordered_map<Id, std::optional<Id>> waits_from;  // For each aggregate, its first event that can't go yet.
  std::set<Id> aggregates;
  for (const Held& one : due) aggregates.insert(one.aggregate);
  for (const Held& one : due) {
    const auto [blocker, is_first] = waits_from.try_emplace(one.aggregate);
    // Share the batch among the aggregates, or a long run behind a delivery that fails again would waste it.
    const std::size_t longest =
        std::max<std::size_t>(1, (most - taken.size()) / (aggregates.size() + 1 - waits_from.size()));
    for (Held& row : is_first ? tables_.held_of(id_, one.aggregate, request.dead_head, longest) : std::vector<Held>{}) {
      if (row.due > txn_.now && !is_behind_another(row)) {  // The delivery waits for its time, or is dead.
        blocker->second = row.event;
        break;
      }
      taken.push_back(std::move(row));
    }
    if (tables_.is_before(blocker->second.value_or(one.event), one.event)) demoted.emplace_back(one).due = Held::kNever;
  }
  hold(demoted, {});
  return taken;
}

/// Returns the first held delivery of each of these aggregates that has one.
std::unordered_map<Id, Id> Queue::blockers(const ClaimRequest& request, const std::vector<Held>& rows) {
  std::unordered_map<Id, Id> first;
  if (rows.empty()) return first;
  std::set<Id> aggregates;
  for (const Held& row : rows) aggregates.insert(row.aggregate);
  for (const Id aggregate : tables_.held_aggregates(id_, Ids(aggregates.begin(), aggregates.end())))
    for (const Held& row : tables_.held_of(id_, aggregate, request.dead_head, 1)) first.emplace(aggregate, row.event);
  return first;
}

/// Returns the held deliveries that are due, without those that exceed the gate's limits. These stay due, so that the
/// end of the trouble releases them without a write.
std::vector<Held> Queue::first_due(const ClaimRequest& request, const InFlightDeliveries& under_way, std::size_t most,
                                   const Postponement& postponement, Claim& claim) {
  EndpointQuota quota(request.routes);
  if (!quota.limits()) return under_way.first_due(tables_, id_, txn_.now, most);
  std::vector<Held> rows = under_way.first_due(tables_, id_, Held::kNever, most + 2 * kMaxDueLeftForGate);
  const auto later = std::find_if(rows.begin(), rows.end(), [&](const Held& row) { return row.due > txn_.now; });
  // While the gate holds all retries, its next round wakes the relay, and one more that falls due need not.
  const auto& retries = request.routes.front().retries;
  const bool holds_retries = retries && retries->all == 0;
  if (later != rows.end())
    claim.next_due =
        std::find_if(later, rows.end() - 1, [&](const Held& row) { return !holds_retries || !is_retry(row); })->due;
  rows.erase(later, rows.end());
  // The events are needed only for limits on single endpoints. Otherwise the blank event `any` stands in for all.
  EventCache without_payloads(tables_, EventCache::ReadMode::events);
  const std::vector<const Event*> events =
      postponement ? without_payloads.read(events_of(rows), 0) : std::vector<const Event*>(rows.size());
  const Event any;
  std::vector<Held> due;
  std::vector<Held> postponed;
  for (std::size_t at = 0; at < rows.size() && due.size() < most; ++at) {
    Held& row = rows[at];
    if (admit(quota, row, events[at] != nullptr ? *events[at] : any)) {
      due.push_back(std::move(row));
      continue;
    }
    if (++claim.refused_by_gate <= kMaxDueLeftForGate || events[at] == nullptr) continue;
    if (const std::optional<Timestamp> until = postponement(*events[at])) {
      row.due = *until;
      row.changed = txn_.now;
      postponed.push_back(std::move(row));
    }
  }
  hold(postponed, {});
  claim.more = claim.more || !postponed.empty();
  return due;
}

std::int32_t Queue::policy_attempts() {
  const SubscriptionProgress* progress = txn_.progress(id_);
  return progress != nullptr ? progress->attempts : 0;
}

Queue::CandidateSet Queue::choose(const ClaimRequest& request, const ClaimRound& turn, InFlightDeliveries& under_way,
                                  Tables::Front stored) {
  apply_ordering_change(request, stored);
  const bool ordered = request.ordering == Ordering::aggregate;
  const Timestamp now = txn_.now;
  InFlightDeliveries::Front front = under_way.first_queued(tables_, std::move(stored.queued), request.limit);
  CandidateSet choice{.claim = {.time = now}, .has_held = stored.first_due || !front.followers_to_hold.empty()};
  Claim& claim = choice.claim;
  claim.has_deferred_deliveries = !front.followers_to_hold.empty();
  hold_followers(std::move(front.followers_to_hold));
  std::vector<Tables::Queued>& queued = front.queued;
  std::vector<Held> due;
  if (const Timestamp first = stored.first_due.value_or(Held::kNever); first <= now)
    due = under_way.first_due(tables_, id_, Held::kNever, 1);  // The first may be in flight; find one that is not.
  else if (first != Held::kNever)
    claim.next_due = first;
  if (!due.empty() && due.front().due > now) claim.next_due = std::exchange(due, {}).front().due;
  claim.more = front.has_more;
  if (!due.empty()) {
    const ClaimShares shares = claim_shares(request.limit, request.retry_percent, turn.number);
    const std::size_t most =
        std::max(std::min(shares.retries + shares.scheduled, request.limit), request.limit - queued.size());
    due = first_due(request, under_way, most, turn.postponement, claim);
    // If the read of the queue ended short of its end, a held delivery beyond that may follow an unseen queued one.
    const bool is_hidden = ordered && front.last_read_id && queued.size() < request.limit;
    const auto is_unseen = [&](const Held& row) { return tables_.is_before(*front.last_read_id, row.event); };
    if (is_hidden) std::erase_if(due, is_unseen);
    claim.more = claim.more || !due.empty() || (!is_hidden && claim.refused_by_gate == 0);
    if (ordered) due = due_with_followers(request, due, most);
    if (is_hidden) std::erase_if(due, is_unseen);
    if (!ordered) queued.resize(std::min(queued.size(), request.limit - due.size()));
  }

  std::vector<Candidate>& candidates = choice.candidates;
  candidates.reserve(due.size() + queued.size());
  for (Held& row : due) candidates.push_back({std::move(row), true});
  for (const Tables::Queued& one : queued)
    candidates.push_back({{.event = one.event, .queued = one.since, .changed = now}, false});
  if (!due.empty())
    std::sort(candidates.begin(), candidates.end(),
              [&](const auto& a, const auto& b) { return tables_.is_before(a.row.event, b.row.event); });
  // With ordering the earliest must be kept, since a held delivery may follow a queued one.
  candidates.resize(std::min(candidates.size(), request.limit));
  return choice;
}

/// Reads the events of the first candidates, until the claim's bytes are reached or an event has changed.
std::vector<const Event*> Queue::read(std::vector<Candidate>& candidates, const ClaimRequest& request,
                                      EventCache& cache) {
  Ids ids;
  ids.reserve(candidates.size());
  for (const Candidate& one : candidates) ids.push_back(one.row.event);
  std::vector<const Event*> events = cache.read(ids, request.max_bytes);
  Ids changed;
  Ids withdrawn;
  std::size_t unchanged = events.size();
  for (std::size_t at = 0; at < events.size(); ++at) {
    if (!is_gone_or_withdrawn(events[at], candidates[at].row)) {
      candidates[at].row.aggregate = aggregate_key(*events[at]);
      continue;
    }
    (events[at] == nullptr ? changed : withdrawn).push_back(ids[at]);
    unchanged = std::min(unchanged, at);
  }
  has_written_ = has_written_ || !changed.empty();
  enqueue_changed(txn_, std::move(changed));
  withdraw(withdrawn);
  events.resize(unchanged);
  return events;
}

Claim Queue::claim(CandidateSet choice, const ClaimRequest& request, const Subscription& subscription,
                   EventCache& cache, std::size_t most, InFlightDeliveries& under_way) {
  const std::int32_t attempts = policy_attempts();
  const bool ordered = request.ordering == Ordering::aggregate;
  Claim claim = std::move(choice.claim);
  std::vector<Candidate>& candidates = choice.candidates;
  const std::vector<const Event*> events = read(candidates, request, cache);
  if (const SubscriptionProgress* progress = txn_.progress(id_)) claim.given_up = progress->given_up();
  // With ordering, a queued candidate must not overtake a held delivery of its aggregate, so look those up.
  std::vector<Held> fresh;
  for (std::size_t at = 0; ordered && choice.has_held && at < events.size(); ++at)
    if (!candidates[at].held) fresh.push_back(candidates[at].row);
  const std::unordered_map<Id, Id> first_held = blockers(request, fresh);
  // Take each candidate, or else add its held row to `waiting`, and its id to `leaving` if it was queued until now.
  std::vector<Held> waiting;
  Ids leaving;
  std::unordered_set<Id> stopped;  // These aggregates have a delivery that has to wait.
  EndpointQuota quota(request.routes);
  std::size_t refused = 0;
  claim.events.reserve(events.size());
  for (std::size_t at = 0; at < events.size() && claim.events.size() < most; ++at) {
    Candidate& one = candidates[at];
    if (under_way.must_wait(one.row)) continue;
    const auto blocker = one.held ? first_held.end() : first_held.find(one.row.aggregate);
    const bool behind = stopped.contains(one.row.aggregate) ||
                        (blocker != first_held.end() && tables_.is_before(blocker->second, one.row.event));
    const std::optional<Timestamp> scheduled = scheduled_for(*events[at], txn_.now);
    if (!behind && !scheduled && admit(quota, one.row, *events[at])) {
      take(claim, id_, *events[at], std::move(one.row), one.held, attempt_limit(subscription, *events[at], attempts));
      continue;
    }
    if (ordered) stopped.insert(one.row.aggregate);
    refused += behind || scheduled ? 0 : 1;
    if (one.held && (behind ? is_behind_another(one.row) : !scheduled)) continue;  // Its row is right as it is.
    one.row.due = behind ? Held::kNever : scheduled.value_or(txn_.now);
    if (!behind && scheduled) one.row.queued = one.row.due;  // A delayed delivery ages from its time.
    if (!one.held) leaving.push_back(one.row.event);
    waiting.push_back(std::move(one.row));
  }
  hold(waiting, leaving);
  claim.has_deferred_deliveries = claim.has_deferred_deliveries || !waiting.empty();
  // If the gate has let nothing through and no row has changed, the next claim would end the same way.
  const bool waits_for_gate = refused > 0 && claim.events.empty() && !has_written_;
  claim.more = !waits_for_gate && (claim.more || claim.events.size() < candidates.size());
  claim.refused_by_gate += waits_for_gate ? refused : 0;
  return claim;
}

Claim Queue::rebuild_claim(const Ids& batch, const Subscription& subscription) {
  std::unordered_map<Id, Candidate> unfinished;
  for (const Tables::Queued& one : queued_among(tables_, id_, batch))
    unfinished[one.event] = {{.event = one.event, .queued = one.since}, false};
  for (const Held& row : tables_.held_among(id_, batch)) unfinished[row.event] = {row, true};
  Claim claim{.time = txn_.now};
  if (const SubscriptionProgress* progress = txn_.progress(id_)) claim.given_up = progress->given_up();
  EventCache cache(tables_, EventCache::ReadMode::events);
  for (const Event* event : cache.read(batch, 0)) {
    const auto one = event == nullptr ? unfinished.end() : unfinished.find(event->id);
    if (one == unfinished.end()) continue;
    one->second.row.aggregate = aggregate_key(*event);
    take(claim, id_, *event, one->second.row, one->second.held, attempt_limit(subscription, *event, policy_attempts()));
  }
  return claim;
}

/// Returns the events whose deliveries still belong to the claim. One may have been cancelled, expired or lost
/// meanwhile: a failure must not bring it back, and a success must not finish another event with the same id.
std::unordered_set<Id> Queue::still_claimed(const Claim& claim, const Ids& batch) {
  if (txn_.edit_progress(id_).given_up() == claim.given_up) return {batch.begin(), batch.end()};
  // A store that is full may drop queued deliveries without updating the lease's batch, so check the rows.
  const Ids queued = tables_.queued_among(id_, batch);
  std::unordered_set<Id> unfinished(queued.begin(), queued.end());
  for (const Held& row : tables_.held_among(id_, batch)) unfinished.insert(row.event);
  return unfinished;
}

Queue::SettleResult Queue::settle(const Claim& claim, const Ids& batch, std::span<const Settlement> settlements) {
  const std::unordered_set<Id> claimed = still_claimed(claim, batch);
  SettleResult settled;
  std::vector<Held> done_held;
  Ids leaving;
  std::vector<Held> waiting;
  std::set<Id> moved;  // The aggregates in which a delivery has died, which may unblock the next one.
  for (std::size_t place = 0; place < settlements.size(); ++place) {
    const Settlement& one = settlements[place];
    if (!claimed.contains(one.token.id)) continue;
    const auto found = std::partition_point(claim.rows.begin(), claim.rows.end(), [&](const Held& row) {
      return tables_.is_before(row.event, one.token.id);
    });
    const bool is_held = claim.held[static_cast<std::size_t>(found - claim.rows.begin())];
    const DeliveryState state = state_after_settlement(*found, one, txn_.now);
    if (state.publish_status == Status::succeeded) {
      is_held ? done_held.push_back(*found) : settled.to_dequeue.push_back(found->event);
      continue;
    }
    // A claim has written no row, so a delivery that is released with its due time unchanged needs no write either.
    if (state.publish_status == Status::pending &&
        (!state.next_retry_time || (is_held && state.next_retry_time == found->due)))
      continue;
    Held row = *found;
    row.due = state.next_retry_time.value_or(Held::kNever);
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
    SubscriptionProgress& progress = txn_.edit_progress(id_);
    progress.delivered += delivered;
    progress.last_delivery = txn_.now;
  }
  return settled;
}

void Queue::retry_now(std::vector<Held> rows) {
  for (Held& row : rows)
    row = {row.event, row.aggregate, txn_.now, false, 0, std::move(row.reason), txn_.now, txn_.now};
  hold(rows, {});
}

void Queue::give_up(const Ids& queued, const std::vector<Held>& held, Recipients::Fate fate, std::string_view reason) {
  const Ids ids = remove_undelivered(queued, held);
  if (ids.empty()) return;
  std::vector<Tables::Mark> marks = tables_.marks(ids);
  for (Tables::Mark& mark : marks) Recipients(mark.takers).set(id_, fate, reason);
  tables_.put_marks(marks);
  SubscriptionProgress& progress = txn_.edit_progress(id_);
  (fate == Recipients::Fate::expired ? progress.expired : progress.cancelled) += ids.size();
}

void Queue::withdraw(const Ids& events) {
  std::vector<Held> held = tables_.held_among(id_, events);
  std::erase_if(held, has_begun);
  give_up(tables_.queued_among(id_, events), held, Recipients::Fate::withdrawn);
}

void Queue::reschedule(const std::vector<const Event*>& events) {
  std::unordered_map<Id, const Event*> by_id;
  Ids ids;
  for (const Event* event : events) by_id.emplace(ids.emplace_back(event->id), event);
  std::vector<Held> rows = tables_.held_among(id_, ids);
  std::erase_if(rows, [&](const Held& row) { return !is_rescheduled(row, *by_id.at(row.event), txn_.now); });
  for (Held& row : rows) {
    row.due = row.queued = scheduled_for(*by_id.at(row.event), txn_.now).value_or(txn_.now);
    row.changed = txn_.now;
  }
  hold(rows, {});
}

void Queue::drop_as_lost(const Ids& events) {
  const Ids ids = remove_undelivered(tables_.queued_among(id_, events), tables_.held_among(id_, events));
  if (!ids.empty()) txn_.edit_progress(id_).lost += ids.size();
}

/// Removes deliveries that have not arrived, also from a batch that is under way. Returns their events.
Ids Queue::remove_undelivered(const Ids& queued, const std::vector<Held>& held) {
  Ids ids = events_of(held);
  ids.insert(ids.end(), queued.begin(), queued.end());
  if (ids.empty()) return ids;
  remove(queued, held);
  const std::unordered_set<Id> removed(ids.begin(), ids.end());
  const auto is_removed = [&](Id id) { return removed.contains(id); };
  for (BatchLease& lease : txn_.edit_progress(id_).leases) {
    std::copy_if(lease.batch.begin(), lease.batch.end(), std::back_inserter(lease.given_up), is_removed);
    std::erase_if(lease.batch, is_removed);
  }
  return ids;
}

void Queue::remove(const Ids& queued, const std::vector<Held>& held) {
  txn_.changed = has_written_ = true;
  tables_.dequeue(id_, queued);
  tables_.erase_held(id_, events_of(held));
  std::set<Id> aggregates;
  for (const Held& row : held) aggregates.insert(row.aggregate);
  unblock_next_held_deliveries(aggregates);
}

void Queue::hold(const std::vector<Held>& rows, const Ids& from_queue) {
  if (rows.empty()) return;
  txn_.changed = has_written_ = true;
  txn_.given.insert(id_);
  tables_.put_held(id_, rows);
  tables_.dequeue(id_, from_queue);
}

// Makes the first held delivery of each aggregate due, if what blocked it is gone.
void Queue::unblock_next_held_deliveries(const std::set<Id>& aggregates) {
  const SubscriptionProgress* progress = txn_.progress(id_);
  if (progress == nullptr || progress->ordering_mode == kUnordered) return;
  const DeadHead dead_head = progress->ordering_mode == kOrderedSkipDead ? DeadHead::skip : DeadHead::block;
  std::vector<Held> heads;
  for (const Id aggregate : aggregates)
    for (Held& row : tables_.held_of(id_, aggregate, dead_head, 1))
      if (is_behind_another(row)) heads.push_back(std::move(row));
  for (Held& row : heads) {
    row.due = txn_.now;
    // A wait runs from `changed` to `due`. It gets no length, so that restart_held() adds none after a clock step.
    if (row.attempts == 0) row.changed = txn_.now;
  }
  hold(heads, {});
}

}  // namespace waybill::subscribed
