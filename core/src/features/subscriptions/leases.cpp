// Claims deliveries for many subscriptions in one transaction, records their outcomes, and recovers the expired leases
// of other relays. A claim writes no row for each delivery: it lists the deliveries in the relay's lease, which is part
// of the subscription's stored state.
//
// A lease has three forms here. BatchLease is the stored one, and OpenLease is what the relay keeps in memory. The
// transaction may run again, so it changes no existing OpenLease, but collects a LeaseChange to be applied after the
// commit. Each claim and settlement raises the lease's version, and a relay whose version is not the stored one has
// lost the lease.
//
// Plain successes and claims from the queue share their SQL statements among all subscriptions. Work on "held"
// deliveries, which have failed or must wait, is "unbatched": it needs statements for that subscription alone, so one
// transaction does only a limited amount of it.

#include "leases.hpp"

#include <algorithm>

#include "deliveries.hpp"
#include "engine/flow/noted_failing.hpp"
#include "engine/relay/running.hpp"
#include "fan_out.hpp"
#include "waybill/detail/byte_budget.hpp"

namespace waybill::subscribed {
namespace {

// These limits keep a transaction short. They bound the leases with failures that it settles, the queue rows that it
// reads, and the bytes that it claims.
constexpr std::size_t kMaxUnbatchedSettlements = 32;
constexpr std::size_t kMaxRowsReadPerTxn = 32'000;
constexpr std::size_t kMaxClaimedBytesPerTxn = 32U << 20;
/// A claim that has to get past waiting deliveries examines at least this many, however small the batch is.
constexpr std::size_t kMinRowsExamined = 100;
/// All leases on a subscription together list at most this many deliveries, since they must fit into its state.
constexpr std::size_t kMaxLeasedDeliveries = 10'000;

/// How soon to try another claim while a probe is in flight. The gate can't name a time then, but may admit more events
/// before the probe ends.
constexpr Duration kRecheckDuringProbe = std::chrono::milliseconds{250};
constexpr Duration kLongestPostponement = std::chrono::seconds{30};
constexpr Duration kShortestPostponement = kLongestPostponement / 64;

// Returns the function that postpones deliveries to failing endpoints, or nullptr if no endpoint has a limit. A
// postponement grows with the endpoint's pause, so that a long outage costs few writes. It ends at a multiple of
// `step`, so that the postponed deliveries share their next transactions.
DeliveryQueue::Postponement make_postponement(const Gate& gate, const RouteRule& rule, Timestamp now) {
  if (!rule.endpoints && (!rule.retries || rule.retries->most.empty())) return nullptr;
  return [&gate, now](const Event& event) -> std::optional<Timestamp> {
    const std::optional<Duration> pause = gate.pause_at_endpoint(event, now);
    // An endpoint that is only slow, or ramps up, still takes deliveries, so its backlog shrinks without this.
    if (!pause) return std::nullopt;
    Duration step = kLongestPostponement;
    if (*pause < step)
      while (step > kShortestPostponement && step > *pause / 2) step /= 2;
    return now + step - now.time_since_epoch() % step;
  };
}

void erase_settled(ClaimedDeliveries& claim, const std::unordered_set<Id>& settled) {
  std::size_t kept = 0;
  for (std::size_t at = 0; at < claim.rows.size(); ++at) {
    if (settled.contains(claim.rows[at].event)) continue;
    std::swap(claim.rows[kept], claim.rows[at]);
    claim.is_held[kept++] = claim.is_held[at];
  }
  claim.rows.resize(kept);
  claim.is_held.resize(kept);
}

/// Adds the rows of an earlier claim, in the store's order.
void merge_earlier_claim(ClaimedDeliveries& claim, ClaimedDeliveries earlier, Tables& tables) {
  if (earlier.rows.empty()) return;
  const std::vector<HeldDelivery> rows = std::exchange(claim.rows, {});
  const std::vector<bool> held = std::exchange(claim.is_held, {});
  for (std::size_t own = 0, old = 0; own < rows.size() || old < earlier.rows.size();) {
    const bool is_own =
        old == earlier.rows.size() || (own < rows.size() && tables.is_before(rows[own].event, earlier.rows[old].event));
    claim.is_held.push_back(is_own ? held[own] : earlier.is_held[old]);
    claim.rows.push_back(is_own ? rows[own++] : earlier.rows[old++]);
  }
  claim.given_up_count_at_claim = earlier.given_up_count_at_claim;
}

void copy_destination_state(SubscriptionProgress& progress, const DestinationState& state) {
  progress.down_since = state.down_since && progress.down_since ? progress.down_since : state.down_since;
  progress.failing_since = failing_since(state, progress.failing_since);
  progress.failing_endpoint = state.failing_endpoint;
  progress.endpoints_paused = state.endpoints_paused;
  const auto first = std::min_element(state.endpoints.begin(), state.endpoints.end(),
                                      [](const auto& a, const auto& b) { return a.since < b.since; });
  progress.first_paused_endpoint = first != state.endpoints.end() ? *first : PausedEndpoint{};
  progress.first_paused_endpoint.error = clip_reason(progress.first_paused_endpoint.error);
  progress.first_endpoint_limit = state.limits.empty() ? EndpointLimit{} : state.limits.front();
  if (state.success_percent) progress.success_percent = state.success_percent;
  if (state.last_error_time <= progress.error_time) return;
  progress.error = clip_reason(state.last_error);
  progress.error_time = state.last_error_time;
}

bool needs_unbatched_settlement(const OpenLease& lease) {
  const auto is_success = [](const Settlement& one) { return one.command == Command::succeed; };
  return !std::all_of(lease.pending_settlements.settlements.begin(), lease.pending_settlements.settlements.end(),
                      is_success) ||
         std::find(lease.claim.is_held.begin(), lease.claim.is_held.end(), true) != lease.claim.is_held.end();
}

}  // namespace

/// One subscription's claim, from the gate's admission to the lease.
struct LeaseUpdater::ClaimPlan {
  DueSubscription due_subscription;
  std::shared_ptr<OpenLease> open_lease;  ///< The lease that goes on, if any.
  std::shared_ptr<Lane> lane;
  ClaimRequest request;
  Gate::Pass pass;
  // The claim examines `request.limit` deliveries, and takes at most this many.
  std::size_t max_deliveries;
  InFlightDeliveries in_flight;
  DeliveryQueue queue;
  /// When the first lease of another relay ends. The subscription must be checked then, since nothing announces that
  /// the lease's deliveries are free.
  Timestamp other_lease_ends_at{Worker::kNoWork};
  /// Without one, the subscription is left to the next transaction.
  std::optional<DeliveryQueue::CandidateSet> candidate_set{};
};

// Returns the lease as this transaction has left it so far. The first call copies it from `lease`, and checks whether
// it is lost.
LeaseChange& LeaseUpdater::pending_change_of(const std::shared_ptr<OpenLease>& lease) {
  const auto [found, is_new] = exchange_outcome_.lease_changes.try_emplace(lease->subscription);
  if (is_new)
    found->second = {lease,
                     lease->version,
                     lease->claim,
                     {},
                     !is_lease_still_stored(txn_.progress(lease->subscription), *lease, options_.claim.owner)};
  return found->second;
}

void LeaseUpdater::settle(bool all) {
  std::size_t separate_count = 0;
  for (const auto& [id, lease] : open_leases_)
    if (!lease->pending_settlements.settlements.empty() &&
        (all || !needs_unbatched_settlement(*lease) || ++separate_count <= kMaxUnbatchedSettlements))
      exchange_outcome_.settled_subscriptions.insert(id);
  txn_.load_progress({exchange_outcome_.settled_subscriptions.begin(), exchange_outcome_.settled_subscriptions.end()});
  Tables::BySubscription<Id> arrived;
  for (const Id id : exchange_outcome_.settled_subscriptions) settle_lease(open_leases_.at(id), arrived);
  txn_.tables.dequeue_all(arrived);
}

// Records one lease's outcomes, unless the lease is lost. The queued deliveries that have succeeded are added to
// `arrived`, for the caller to delete. The lease ends if it has no delivery left, and otherwise gets a new version.
void LeaseUpdater::settle_lease(const std::shared_ptr<OpenLease>& lease, Tables::BySubscription<Id>& arrived) {
  const Id id = lease->subscription;
  std::unordered_set<Id> ended;
  for (const Settlement& one : lease->pending_settlements.settlements) ended.insert(one.token.id);
  LeaseChange& change = pending_change_of(lease);
  erase_settled(change.claim, ended);
  if (change.is_lost) {
    if (txn_.progress(id) != nullptr) exchange_outcome_.fenced_leases.push_back(lease.get());
    return;
  }
  SubscriptionProgress& progress = txn_.edit_progress(id);
  BatchLease& stored = progress.find_or_add_lease(options_.claim.owner);
  const DeliveryQueue::SettleResult settled =
      DeliveryQueue(txn_, id).settle(lease->claim, stored.event_ids, lease->pending_settlements.settlements);
  for (const std::size_t place : settled.dead_lettered)
    exchange_outcome_.dead_lettered.emplace_back(lease.get(), place);
  for (const Id event : settled.to_dequeue) arrived.emplace_back(id, event);
  lease->history.record(txn_, id);
  copy_destination_state(progress, lease->lane->route().gate->state());
  if (change.claim.rows.empty()) return progress.end_lease(options_.claim.owner);
  for (Ids* events : {&stored.event_ids, &stored.given_up_event_ids})
    std::erase_if(*events, [&](Id event) { return ended.contains(event); });
  change.version = stored.version = ++progress.last_lease_version;
}

// Claims in rounds. Each takes as many of the `ready` subscriptions as the free `threads` could deliver for, and passes
// them together through the stages below, so that they share their reads: prepare_claim() and add_plan_if_admitted()
// make a plan for each, choose_candidates() picks the candidates, and execute_claim() leases them. `unstepped` is the
// time that the store's clock would show had it not been set.
void LeaseUpdater::claim(std::span<const DueSubscription> ready, std::size_t threads, SharedSlots slots,
                         Timestamp unstepped) {
  bool uses_loop = false;  // All subscriptions of the SenderLoop take one thread together.
  // A claim may bring nothing, so a thread that one round had reserved may be free for the next.
  for (std::size_t rows = 0;
       !ready.empty() && threads > 0 && rows < kMaxRowsReadPerTxn && claimed_bytes_ < kMaxClaimedBytesPerTxn;) {
    std::size_t count = 0;
    bool reserves_loop = uses_loop;
    for (std::size_t reserved = 0; count < ready.size(); ++count) {
      const bool shares = ready[count].worker->shares_thread();
      if (!(shares && std::exchange(reserves_loop, true)) && ++reserved > threads) break;
    }
    Ids ids;
    for (const DueSubscription& one : ready.first(count)) ids.push_back(one.id);
    txn_.load_progress(std::move(ids));
    std::vector<ClaimPlan> plans;
    plans.reserve(count);
    for (auto one = ready.begin(); one != ready.begin() + static_cast<std::ptrdiff_t>(count); ++one) {
      if (rows >= kMaxRowsReadPerTxn) break;
      const std::size_t planned = plans.size();
      if (prepare_claim(*one, unstepped)) add_plan_if_admitted(*one, plans);
      if (plans.size() > planned) rows += plans.back().in_flight.rows_to_read_for(plans.back().request.limit);
    }
    ready = ready.subspan(count);
    exclude_other_relays_deliveries(plans);
    choose_candidates(plans, slots);
    for (ClaimPlan& plan : plans)
      if (execute_claim(plan) && !(plan.due_subscription.worker->shares_thread() && std::exchange(uses_loop, true)))
        threads -= std::min<std::size_t>(threads, 1);
  }
}

// Recovers the expired leases of other relays, and continues a new subscription's catching up. Returns whether
// deliveries can be claimed for the subscription now.
bool LeaseUpdater::prepare_claim(const DueSubscription& one, Timestamp unstepped) {
  const SubscriptionProgress* known = txn_.progress(one.id);
  if (known == nullptr) {  // Its row was deleted by hand, which changes no revision.
    exchange_outcome_.next_work_at.emplace_back(one.id, Worker::kNoWork);
    return false;
  }
  const auto is_others = [&](const BatchLease& lease) { return lease.owner != options_.claim.owner; };
  if (std::any_of(known->leases.begin(), known->leases.end(), is_others)) {
    correct_leases_for_clock(txn_, one.id, unstepped);
    for (const BatchLease& lease : std::vector(known->leases)) {
      if (!is_others(lease) || lease.period.holds_at(txn_.now)) continue;
      one.worker->needs_unbatched_claim = true;
      if (++unbatched_claim_count_ > kMaxUnbatchedClaims) return false;
      recover_expired_lease(one, lease);
    }
  }
  if (!known->catch_up_end_id) return true;
  one.worker->last_claim_txn_number = txn_.shared_state.write_txn_count;
  return !catch_up(txn_, txn_.catalog.get(one.worker->subscription().name));
}

// Ends another relay's expired lease. As on a route, each delivery in it spends an attempt.
void LeaseUpdater::recover_expired_lease(const DueSubscription& one, const BatchLease& expired) {
  OpenLease& lease = *exchange_outcome_.recovered_leases.emplace_back(new_lease(one.id, one.worker->lane(txn_.now)));
  DeliveryQueue queue(txn_, one.id);
  lease.claim = queue.rebuild_claim(expired.event_ids, one.worker->subscription());
  for (const Event& event : lease.claim.events)
    settle_expired_lease({token_of(event), event.event_type, event.retry_count, event.max_retry_count,
                          event.publish_channel, event.topic},
                         &lease.lane->route(), lease.lane->options(), txn_.now, lease.pending_settlements);
  for (const std::size_t place :
       queue.settle(lease.claim, expired.event_ids, lease.pending_settlements.settlements).dead_lettered)
    exchange_outcome_.dead_lettered.emplace_back(&lease, place);
  lease.history.add_expired({expired.version, txn_.now, {}, txn_.tables.has_fixed_create_time()}, lease.claim.events);
  lease.history.record(txn_, one.id);
  txn_.edit_progress(one.id).end_lease(expired.owner);
}

// Adds a plan if the subscription's gate and window take events now.
void LeaseUpdater::add_plan_if_admitted(const DueSubscription& one, std::vector<ClaimPlan>& plans) {
  Worker& worker = *one.worker;
  const std::shared_ptr<Lane> lane = worker.lane(txn_.now);
  const auto found = open_leases_.find(one.id);
  // A lease goes on only if it still has deliveries in memory. If the store has one of this relay's without those, the
  // answer to its COMMIT was lost, and execute_claim() replaces it.
  const bool goes_on = found != open_leases_.end() && !pending_change_of(found->second).claim.rows.empty();
  const std::shared_ptr<OpenLease> open = goes_on ? found->second : nullptr;
  if (open && (pending_change_of(open).is_lost || open->lane != lane)) return;
  std::size_t leased = 0;
  Timestamp other_lease_ends_at = Worker::kNoWork;
  for (const BatchLease& lease : txn_.progress(one.id)->leases) {
    if (lease.owner == options_.claim.owner) continue;
    leased += lease.event_ids.size() + lease.given_up_event_ids.size();
    other_lease_ends_at = std::min(other_lease_ends_at, lease.period.until);
  }
  std::size_t limit = lane->options().claim.limit;
  if (leased > 0) leased += open ? pending_change_of(open).claim.rows.size() : 0;
  if (leased > 0) limit = std::min(limit, kMaxLeasedDeliveries - std::min(kMaxLeasedDeliveries, leased));
  ClaimRequest request = empty_claim(lane->options());
  Gate::Pass pass = lane->admit(request, limit, txn_.now);
  // The gate may admit nothing although its next_time() has come. Without a pause, each step would write in vain.
  if (request.limit == 0) {
    exchange_outcome_.next_work_at.emplace_back(one.id, txn_.now + kRecheckDuringProbe);
    return;
  }
  const std::size_t most = request.limit;
  // The last claim met deliveries that must wait, and made them held. If only `most` were examined, a window with
  // little room would need many transactions to get past the rest of them.
  if (worker.examines_full_batch) request.limit = std::max(lane->options().claim.limit, kMinRowsExamined);
  if (request.newest_first) request.limit = std::max(request.limit, kMaxDeliveriesSearched);
  InFlightDeliveries under_way(request.ordering, worker.aggregate_cache);
  if (open)
    for (const HeldDelivery& row : pending_change_of(open).claim.rows) under_way.add(row.event, row.aggregate);
  plans.push_back({one, open, lane, std::move(request), std::move(pass), most, std::move(under_way),
                   DeliveryQueue(txn_, one.id), other_lease_ends_at});
}

// Tells each plan which deliveries other relays have in flight. A lease names only events, so their aggregates must be
// read.
void LeaseUpdater::exclude_other_relays_deliveries(std::vector<ClaimPlan>& plans) {
  Ids events;
  std::vector<ClaimPlan*> plan_of;
  for (ClaimPlan& plan : plans)
    for (const BatchLease& lease : txn_.progress(plan.due_subscription.id)->leases) {
      if (lease.owner == options_.claim.owner) continue;
      for (const Ids* listed : {&lease.event_ids, &lease.given_up_event_ids})
        events.insert(events.end(), listed->begin(), listed->end());
      plan_of.resize(events.size(), &plan);
    }
  EventCache without_payloads(txn_.tables, EventCache::ReadMode::events);
  const std::vector<const Event*> read = without_payloads.read(events, 0);
  for (std::size_t at = 0; at < read.size(); ++at)
    plan_of[at]->in_flight.add(events[at],
                               read[at] != nullptr ? std::optional(aggregate_key(*read[at])) : std::nullopt);
}

// Picks the candidates of all plans, and reads the events of the small claims together, to save a round trip for each.
void LeaseUpdater::choose_candidates(std::vector<ClaimPlan>& plans, SharedSlots& slots) {
  // A claim with more candidates reads their events by itself, and no more bytes than it can take.
  constexpr std::size_t kFewCandidates = 32;
  constexpr std::size_t kMostBytesAhead = 8U << 20;
  Tables::BySubscription<std::size_t> limits;
  for (const ClaimPlan& plan : plans)
    limits.emplace_back(plan.due_subscription.id, plan.in_flight.rows_to_read_for(plan.request.limit));
  std::vector<Tables::Front> fronts = txn_.tables.fronts(limits);
  Ids ahead;
  for (std::size_t at = 0; at < plans.size(); ++at) {
    ClaimPlan& plan = plans[at];
    Worker& worker = *plan.due_subscription.worker;
    worker.needs_unbatched_claim = fronts[at].first_due.has_value();
    if (worker.shares_thread())
      plan.max_deliveries = std::min(plan.max_deliveries, slots.claim_allowance(SharedSlots::used_by(*plan.lane)));
    if (plan.max_deliveries == 0 || (worker.needs_unbatched_claim && ++unbatched_claim_count_ > kMaxUnbatchedClaims))
      continue;
    if (const std::int32_t attempts = plan.lane->route().retry.attempts();
        txn_.progress(plan.due_subscription.id)->policy_attempt_limit != attempts)
      txn_.edit_progress(plan.due_subscription.id).policy_attempt_limit = attempts;
    const DeliveryQueue::ClaimRound turn{worker.claim_count++,
                                         make_postponement(worker.gate(), plan.request.routes.front(), txn_.now),
                                         plan.max_deliveries};
    const auto& candidates = plan.candidate_set
                                 .emplace(plan.queue.choose_candidates(plan.request, turn, plan.in_flight,
                                                                       std::move(fronts[at]), worker.horizon))
                                 .candidates;
    if (worker.shares_thread()) slots.take(std::min(plan.max_deliveries, candidates.size()));
    if (plans.size() > 1 && candidates.size() <= kFewCandidates)
      for (const DeliveryQueue::Candidate& one : candidates) ahead.push_back(one.row.event);
  }
  keep_first_distinct(ahead, ahead.size(), txn_.queue_order());
  (void)event_cache_.read(ahead, kMostBytesAhead);
}

// Completes the plan's claim, and adds its deliveries to the stored lease. Returns whether there were any.
bool LeaseUpdater::execute_claim(ClaimPlan& plan) {
  if (!plan.candidate_set || claimed_bytes_ >= kMaxClaimedBytesPerTxn) return false;
  const Id id = plan.due_subscription.id;
  Worker& worker = *plan.due_subscription.worker;
  ClaimedDeliveries claim = plan.queue.claim(std::move(*plan.candidate_set), plan.request, worker.subscription(),
                                             event_cache_, plan.max_deliveries, plan.in_flight);
  worker.last_claim_txn_number = txn_.shared_state.write_txn_count;
  worker.examines_full_batch = claim.has_deferred_deliveries;
  const Timestamp next_due = next_claim_time(claim.next_due, plan.request, txn_.now).value_or(Worker::kNoWork);
  Timestamp next_work_at = claim.may_have_more ? Timestamp{} : std::min(next_due, plan.other_lease_ends_at);
  if (claim.refused_by_gate > 0)
    next_work_at = std::min(next_work_at, worker.gate().next_probe(txn_.now).value_or(txn_.now + kRecheckDuringProbe));
  exchange_outcome_.next_work_at.emplace_back(id, next_work_at);
  if (!claim.may_have_more && claim.events.size() < plan.max_deliveries) plan.pass.note_nothing_left();
  if (claim.events.empty()) {
    plan.lane->note_empty_claim(std::move(plan.pass), txn_.now);
    return false;
  }
  for (const Event& event : claim.events) claimed_bytes_ += content_bytes(event);
  SubscriptionProgress& progress = txn_.edit_progress(id);
  if (!plan.open_lease) progress.end_lease(options_.claim.owner);
  BatchLease& stored = progress.find_or_add_lease(options_.claim.owner);
  for (const HeldDelivery& row : claim.rows) stored.event_ids.push_back(row.event);
  std::sort(stored.event_ids.begin(), stored.event_ids.end(), txn_.queue_order());
  stored.period = Lease::starting(txn_.now, options_.claim.lease);
  stored.version = ++progress.last_lease_version;
  if (plan.open_lease) merge_earlier_claim(claim, pending_change_of(plan.open_lease).claim, txn_.tables);
  exchange_outcome_.lease_changes[id] = {plan.open_lease ? plan.open_lease : new_lease(id, plan.lane),
                                         stored.version,
                                         std::move(claim),
                                         std::move(plan.pass),
                                         false,
                                         options_.stopwatch()};
  return true;
}

std::shared_ptr<OpenLease> LeaseUpdater::new_lease(Id id, std::shared_ptr<Lane> lane) const {
  auto lease = std::make_shared<OpenLease>(OpenLease{id, 0, std::move(lane)});
  lease->pending_settlements.observer = [&own = *lease, with_time = txn_.tables.has_fixed_create_time()](
                                            std::span<const Event> events, std::span<const Outcome> outcomes,
                                            Timestamp ended, Duration took) {
    own.history.add({own.version, ended, took, with_time}, events, outcomes);
  };
  return lease;
}

}  // namespace waybill::subscribed
