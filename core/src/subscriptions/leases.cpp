#include "leases.hpp"

#include <algorithm>

#include "deliveries.hpp"
#include "noted_failing.hpp"
#include "relay/gate_state.hpp"

namespace waybill::subscribed {
namespace {

/// The gate has no time for the next probe while one is under way, but may admit more before that ends.
constexpr Duration kLookDuringProbe = std::chrono::milliseconds{250};
constexpr Duration kLongestPostponement = std::chrono::seconds{30};
constexpr Duration kShortestPostponement = kLongestPostponement / 64;

// A postponement grows with the trouble, so that a long one costs few writes. It ends at a round time, so that the
// postponed deliveries share their next transactions.
Queue::Postponement postponement(const Gate& gate, const RouteRule& rule, Timestamp now) {
  if (!rule.endpoints && (!rule.retries || rule.retries->most.empty())) return nullptr;
  Outcome at_endpoint;
  at_endpoint.endpoint = rule.endpoints ? rule.endpoints->fields : rule.retries->fields;
  return [&gate, at_endpoint, now](const Event& event) -> std::optional<Timestamp> {
    const LockedGate locked(gate);
    const FlowControl& flow = locked.flow().judge_of(event, at_endpoint);
    // The deliveries to an endpoint that is only slow, or ramps up, make room by arriving.
    if (flow.condition() == DestinationCondition::up) return std::nullopt;
    Duration step = kLongestPostponement;
    if (const Duration pause = flow.pause(now + locked.settings().clock_offset, locked.settings()); pause < step)
      while (step > kShortestPostponement && step > pause / 2) step /= 2;
    return now + step - now.time_since_epoch() % step;
  };
}

void erase_settled(Claim& claim, const std::unordered_set<Id>& settled) {
  std::size_t kept = 0;
  for (std::size_t at = 0; at < claim.rows.size(); ++at) {
    if (settled.contains(claim.rows[at].event)) continue;
    std::swap(claim.rows[kept], claim.rows[at]);
    claim.held[kept++] = claim.held[at];
  }
  claim.rows.resize(kept);
  claim.held.resize(kept);
}

/// Adds the rows of an earlier claim, in the store's order.
void merge_into(Claim& claim, Claim earlier, Tables& tables) {
  if (earlier.rows.empty()) return;
  const std::vector<Held> rows = std::exchange(claim.rows, {});
  const std::vector<bool> held = std::exchange(claim.held, {});
  for (std::size_t own = 0, old = 0; own < rows.size() || old < earlier.rows.size();) {
    const bool is_own =
        old == earlier.rows.size() || (own < rows.size() && tables.is_before(rows[own].event, earlier.rows[old].event));
    claim.held.push_back(is_own ? held[own] : earlier.held[old]);
    claim.rows.push_back(is_own ? rows[own++] : earlier.rows[old++]);
  }
  claim.given_up = earlier.given_up;
}

void note_destination(Progress& progress, const DestinationState& state) {
  progress.down_since = state.down_since && progress.down_since ? progress.down_since : state.down_since;
  progress.failing_since = failing_since(state, progress.failing_since);
  progress.failing_endpoint = state.failing_endpoint;
  progress.endpoints_paused = state.endpoints_paused;
  const auto first = std::min_element(state.endpoints.begin(), state.endpoints.end(),
                                      [](const auto& a, const auto& b) { return a.since < b.since; });
  progress.first_paused = first != state.endpoints.end() ? *first : PausedEndpoint{};
  progress.first_paused.error = clip_reason(progress.first_paused.error);
  progress.first_limit = state.limits.empty() ? EndpointLimit{} : state.limits.front();
  if (state.success_percent) progress.success_percent = state.success_percent;
  if (state.last_error_time <= progress.error_time) return;
  progress.error = clip_reason(state.last_error);
  progress.error_time = state.last_error_time;
}

}  // namespace

LeaseChange& Leases::change_of(const std::shared_ptr<OpenLease>& lease) {
  const auto [found, is_new] = done_.changes.try_emplace(lease->subscription);
  if (is_new)
    found->second = {lease,
                     lease->version,
                     lease->claim,
                     {},
                     !holds(txn_.progress(lease->subscription), *lease, options_.claim.owner)};
  return found->second;
}

void Leases::settle(const std::shared_ptr<OpenLease>& lease) {
  const Id id = lease->subscription;
  std::unordered_set<Id> settled;
  for (const Settlement& one : lease->done.settlements) settled.insert(one.token.id);
  LeaseChange& change = change_of(lease);
  erase_settled(change.claim, settled);
  if (change.is_lost) {
    if (txn_.progress(id) != nullptr) done_.fenced.push_back(lease.get());
    return;
  }
  for (const std::size_t place : Queue(txn_, id).settle(lease->claim, lease->done.settlements))
    done_.died.emplace_back(lease.get(), place);
  lease->history.record(txn_, id);
  Progress& progress = txn_.change_progress(id);
  note_destination(progress, lease->dispatcher->routes().front().gate->state());
  if (change.claim.rows.empty()) return progress.end_lease();
  std::erase_if(progress.batch, [&](Id event) { return settled.contains(event); });
  change.version = ++progress.version;
}

bool Leases::take_over(Id id, Worker& worker, Timestamp unstepped) {
  const Progress* known = txn_.progress(id);
  if (known == nullptr) {  // Its row was deleted by hand, which changes no revision.
    done_.work_at.emplace_back(id, Worker::kNoWork);
    return false;
  }
  // If this relay holds the lease but has no deliveries for it, the answer to its COMMIT was lost.
  if (known->owner.empty() || known->owner == options_.claim.owner) return true;
  correct_lease(txn_, id, unstepped);
  if (known->is_leased(txn_.now)) {
    done_.work_at.emplace_back(id, known->lease_end);
    return false;
  }
  OpenLease& lease = *done_.recovered.emplace_back(new_lease(id, worker.dispatcher(txn_.now)));
  Queue queue(txn_, id);
  lease.claim = queue.claim_of(known->batch, worker.subscription());
  for (const Event& event : lease.claim.events)
    lease.dispatcher->expire({token_of(event), event.event_type, event.retry_count, event.max_retry_count,
                              event.publish_channel, event.topic},
                             txn_.now, lease.done);
  for (const std::size_t place : queue.settle(lease.claim, lease.done.settlements))
    done_.died.emplace_back(&lease, place);
  lease.history.add_expired({known->version, txn_.now, {}, txn_.tables.has_fixed_create_time()}, lease.claim.events);
  lease.history.record(txn_, id);
  txn_.change_progress(id).end_lease();
  return true;
}

void Leases::claim(Id id, Worker& worker, const std::shared_ptr<OpenLease>& open) {
  const std::shared_ptr<Dispatcher> dispatcher = worker.dispatcher(txn_.now);
  const Claim none;
  const Claim& under_way = open ? change_of(open).claim : none;
  const bool goes_on = !under_way.rows.empty();
  if (goes_on && (change_of(open).is_lost || open->dispatcher != dispatcher)) return;
  ClaimRequest request = dispatcher->options().claim;
  Dispatcher::Passes passes = dispatcher->admit(request, txn_.now);
  // The gate may admit nothing although its next_time() has come. Without a pause, each step would write in vain.
  if (request.limit == 0) {
    done_.work_at.emplace_back(id, txn_.now + kLookDuringProbe);
    return;
  }
  const Queue::Turn turn{worker.turn++, request.limit, postponement(worker.gate(), request.routes.front(), txn_.now)};
  // A window that takes few events would otherwise need a transaction for each few that must wait.
  if (worker.looks_far) request.limit = dispatcher->options().claim.limit;
  if (const std::int32_t attempts = dispatcher->routes().front().retry.attempts();
      txn_.progress(id)->attempts != attempts)
    txn_.change_progress(id).attempts = attempts;
  Claim claim = Queue(txn_, id).claim(request, worker.subscription(), cache_, turn,
                                      {under_way.rows, request.ordering, worker.aggregates});
  worker.looks_far = claim.has_put_aside;
  Timestamp work_at = claim.more ? Timestamp{} : claim.next_due.value_or(Worker::kNoWork);
  if (claim.passed > 0)
    work_at = std::min(work_at, worker.gate().next_probe(txn_.now).value_or(txn_.now + kLookDuringProbe));
  done_.work_at.emplace_back(id, work_at);
  if (claim.events.empty()) return;
  ++done_.claims;
  Progress& progress = txn_.change_progress(id);
  if (!goes_on) progress.batch.clear();
  for (const Held& row : claim.rows) progress.batch.push_back(row.event);
  std::sort(progress.batch.begin(), progress.batch.end(), [&](Id a, Id b) { return txn_.tables.is_before(a, b); });
  progress.owner = options_.claim.owner;
  progress.set_lease(Lease::starting(txn_.now, options_.claim.lease));
  merge_into(claim, under_way, txn_.tables);
  done_.changes[id] = {goes_on ? open : new_lease(id, dispatcher),
                       ++progress.version,
                       std::move(claim),
                       std::move(passes),
                       false,
                       options_.stopwatch()};
}

std::shared_ptr<OpenLease> Leases::new_lease(Id id, std::shared_ptr<Dispatcher> dispatcher) const {
  auto lease = std::make_shared<OpenLease>(OpenLease{id, 0, std::move(dispatcher)});
  lease->done.observer = [&own = *lease, with_time = txn_.tables.has_fixed_create_time()](
                             std::span<const Event> events, std::span<const Outcome> outcomes, Timestamp ended,
                             Duration took) {
    own.history.add({own.version, ended, took, with_time}, events, outcomes);
  };
  return lease;
}

}  // namespace waybill::subscribed
