// Implements write_once::Connection. The first part hands events to the relay. A "usual" claim marks rows as in
// progress. A write-once relay instead "chooses" new events (pending ones without a due time) by only reading them, and
// keeps other relays away with a lease on their partitions. A chosen event is "in flight" until it is settled.
//
// Each call of claim() goes one of two ways:
// - Without a partition lease, or while must_claim_rows() holds, exchange_via_store() passes the call on to the store.
// - Otherwise claim_in_held_partitions() alternates between choosing new events, which writes nothing, and a real claim
//   that is restricted to "timed" events, which are retries and delayed events.
//
// `inner_` is the wrapped store connection. `shared_` and its `active_work_` belong to all workers of the relay. lock()
// guards them, and is released before any call that writes event rows.

#include "engine/write_once/connection.hpp"

#include <algorithm>

#include "core/internal/sorting.hpp"
#include "core/internal/wording.hpp"
#include "engine/relay/running.hpp"
#include "engine/write_once/late_cancels.hpp"

namespace waybill::write_once {
namespace {

using Scope = ClaimRestriction::Scope;

constexpr Duration kRetryChoiceInterval = std::chrono::milliseconds{50};
constexpr std::size_t kMaxRememberedAggregates = 2000;

/// Tells the worker to claim again within `wait`, even if the store reports no new commit.
void rescan_within(ClaimResult& result, Duration wait) {
  result.rescan_in = std::min(result.rescan_in.value_or(wait), wait);
  result.at_rest = false;
}

/// Returns the function for ClaimRestriction::is_in_flight. The store calls it without the lock, so it has a copy.
std::function<bool(std::string_view, std::string_view)> aggregates_in_flight(const InFlightEvents& events) {
  std::vector<std::uint64_t> keys;
  keys.reserve(events.size());
  for (const auto& [id, flight] : events) keys.push_back(flight.keys.aggregate_key);
  std::sort(keys.begin(), keys.end());
  return [keys = std::move(keys)](std::string_view type, std::string_view id) {
    return std::binary_search(keys.begin(), keys.end(), aggregate_hash(type, id));
  };
}

}  // namespace

ClaimResult Connection::claim(const ClaimRequest& request) {
  std::optional<ExchangeResult> usual = exchange_via_store({}, request);
  ClaimResult result = usual ? std::move(usual->claimed) : claim_in_held_partitions(request);
  // A probe is a claim of one event with which to test a destination that is down. Once it has that event, the relay no
  // longer needs the route's partitions.
  if (request.probe && !result.events.empty()) release_down_route_partitions();
  return result;
}

// Settles and then claims. The store can do both in one call only if none of the settled events was chosen.
ExchangeResult Connection::exchange(std::span<const Settlement> settlements, const ClaimRequest& request) {
  const bool has_chosen = has_write_once_event(settlements);
  if (!has_chosen)
    if (std::optional<ExchangeResult> usual = exchange_via_store(settlements, request)) return std::move(*usual);
  ExchangeResult result{settle(settlements), {}};
  // Don't claim in the same call if an event was released or fenced. Its row is unchanged, so it would come back with
  // the same token, and the caller would mistake it for the one that was just settled.
  for (std::size_t at = 0; has_chosen && at < settlements.size(); ++at)
    if (settlements[at].command == Command::release || result.settled[at] == SettleStatus::fenced)
      result.claimed.more = true;
  if (result.claimed.more) return result;
  try {
    result.claimed = claim(request);
  } catch (const StorageError&) {
    result.claimed.more = true;  // The caller must learn what was settled. Its next claim reports the error.
  }
  return result;
}

void Connection::release_down_route_partitions() {
  const auto locked = lock();
  shared_->release_down_route_partitions(*inner_);
}

InFlightEvent* Connection::find_in_flight(const Token& token) const {
  const auto found = active_work_.in_flight_events.find(token.id);
  return found != active_work_.in_flight_events.end() && found->second.token == token ? &found->second : nullptr;
}

// Returns whether any settlement is for a chosen event, or was already handled by a call of settle() that then threw.
bool Connection::has_write_once_event(std::span<const Settlement> settlements) const {
  const auto locked = lock();
  return std::any_of(settlements.begin(), settlements.end(), [&](const Settlement& one) {
    return find_in_flight(one.token) != nullptr || unreturned_settle_results_.contains(one.token.id);
  });
}

// A usual claim sees only the rows. It is not safe while some rows say pending although their events are in flight or
// in a delivery record, because it would take those events again. A delivered event whose row is locked is no obstacle,
// since the lock may last: see finish_delivered().
bool Connection::is_store_claim_safe(const ClaimRequest& request) const {
  return !active_work_.old_records.is_reading() &&
         std::none_of(active_work_.in_flight_events.begin(), active_work_.in_flight_events.end(), [&](const auto& one) {
           const InFlightEvent& flight = one.second;
           return flight.is_unclaimed() && !flight.is_delivered_and_locked &&
                  accepts(request.routes, flight.keys.publish_channel, flight.keys.topic);
         });
}

// Returns whether this worker must use usual claims: the whole relay must (Shared::must_claim_rows()), the worker has
// recently found too many blocked events at the front of the queue, or too many outcomes wait for locked rows.
bool Connection::must_claim_rows(Timestamp time) const {
  const auto is_locked = [](const auto& one) { return one.second.is_delivered_and_locked; };
  return shared_->must_claim_rows() || is_idle_since_blocked_ ||
         is_recent(head_of_line_blocked_at_, time, kClaimFallbackPeriod) ||
         std::ranges::count_if(active_work_.in_flight_events, is_locked) >= kMaxLockedRows;
}

// Returns the events that have arrived and whose rows were locked, by id. The caller must hold the mutex.
std::map<std::int64_t, Completion> Connection::delivered_and_locked() const {
  std::map<std::int64_t, Completion> events = active_work_.old_records.locked();
  for (const auto& [id, flight] : active_work_.in_flight_events)
    if (flight.is_delivered_and_locked) events.emplace(id, flight.completion);
  return events;
}

// A usual claim takes the row of a delivered event if its lock has just ended. Such an event is settled here instead of
// being sent again. The claim has raised the row's version by one.
void Connection::finish_delivered(const std::map<std::int64_t, Completion>& delivered, ClaimResult& claimed) {
  if (delivered.empty()) return;
  std::vector<Settlement> successes;
  std::erase_if(claimed.events, [&](const Event& event) {
    const auto found = delivered.find(event.id);
    if (found == delivered.end() ||
        found->second.fingerprint != fingerprint_of_number(event.event_no, event.version - 1LL))
      return false;
    successes.push_back({token_of(event), Command::succeed, std::nullopt, {}});
    successes.back().skip_locked = true;
    return true;
  });
  if (successes.empty()) return;
  claimed.more = true;
  try {
    (void)inner_->settle(successes);
  } catch (const StorageError&) {
    // Their leases will run out, and the caller must learn of the other events.
  }
}

/// Maintains the partition lease, and then passes the settlements and the claim on to the store in two cases:
/// - The relay has no lease. The claim then takes events only if the note that lists all leases
///   still has the text `unleased_note`, which shows that no other relay has taken a lease meanwhile.
/// - The relay has a lease but must claim rows, or wants events that its list lacks: the newest, or those behind a
///   retry. The claim is then limited to the partitions that it still holds.
///
/// Otherwise it returns nullopt, and leaves the settlements and the request to the caller.
std::optional<ExchangeResult> Connection::exchange_via_store(std::span<const Settlement> settlements,
                                                             ClaimRequest request) {
  auto locked = lock();
  const Timestamp time = now();
  ClaimRestriction restriction{.note = shared_->lease.note_name()};
  const std::size_t route = shared_->route_of(request);
  std::optional<std::string> unleased_note = shared_->maintain_lease(*inner_, request, time);
  if (!unleased_note) active_work_.old_records.step(*inner_, time, shared_->options.purge);
  const bool needs_store = must_claim_rows(time) || request.newest_first || request.needs_followers;
  // A usual claim would take the events in flight again, so claim the rows of this worker's own ones first.
  if (!unleased_note && needs_store && !is_store_claim_safe(request)) {
    locked.unlock();
    claim_in_flight_rows(Duration{0});
    locked.lock();
    unleased_note = shared_->maintain_lease(*inner_, request, now());
  }
  if (unleased_note) {
    restriction.allows = [&unleased_note](std::string_view note) { return note == *unleased_note; };
  } else {
    request.partitions.bits &= shared_->lease.held(route).bits;
    if (!needs_store || request.partitions.bits == 0 || !is_store_claim_safe(request)) return std::nullopt;
    std::vector needed(route + 1, Partitions{0});
    needed[route] = request.partitions;
    restriction = shared_->fenced_restriction(Scope::all, std::move(needed));
  }
  restriction.is_in_flight = aggregates_in_flight(active_work_.in_flight_events);  // Other routes may have some.
  request.restriction = &restriction;
  const std::map<std::int64_t, Completion> delivered = delivered_and_locked();
  // While the claim runs it may take any new event of these routes, so other workers must not choose those.
  active_work_.running_store_claims.push_back(&request.routes);
  const auto end_claim = [&] {
    locked.lock();
    std::erase(active_work_.running_store_claims, &request.routes);
    shared_->queue.mark_stale();
  };
  locked.unlock();
  ExchangeResult result;
  try {
    result = settlements.empty() ? ExchangeResult{{}, inner_->claim(request)} : inner_->exchange(settlements, request);
    is_idle_since_blocked_ = is_idle_since_blocked_ && result.claimed.events.empty();
    finish_delivered(delivered, result.claimed);
  } catch (...) {
    end_claim();
    throw;
  }
  end_claim();
  shared_->record_claim(request, result.claimed, time);
  if (std::any_of(settlements.begin(), settlements.end(),
                  [](const Settlement& one) { return is_failure(one.command); }))
    active_work_.last_claim_by_aggregate.clear();
  remember_claimed(result.claimed, time);
  if (!unleased_note && !shared_->lease.held(route).all())
    rescan_within(result.claimed, WriteOnce::Shared::kLeaseCheckInterval);
  if (!active_work_.old_records.locked().empty()) rescan_within(result.claimed, kMaxLockedRowRetryDelay);
  result.claimed.limited = !unleased_note && !shared_->lease.share(route).is_whole;
  return result;
}

// Remembers which aggregates a usual claim has just taken. Without this, their later events would look stuck to the
// next choice, which would report head-of-line blocking and cause one usual claim after another.
void Connection::remember_claimed(const ClaimResult& result, Timestamp time) {
  if (active_work_.last_claim_by_aggregate.size() > kMaxRememberedAggregates)
    active_work_.last_claim_by_aggregate.clear();
  for (const Event& event : result.events)
    active_work_.last_claim_by_aggregate[aggregate_hash(event.aggregate_type, event.aggregate_id)] = time;
}

// Returns events from the partitions that the relay holds. Timed and new events take turns and never share a batch,
// because the events of a batch must have the same claim time, by which a replay orders them. If the kind whose turn it
// is has no events, the other kind is tried in the same call.
ClaimResult Connection::claim_in_held_partitions(ClaimRequest request) {
  auto locked = lock();
  const std::size_t route = shared_->route_of(request);
  // The workers of all routes share one list of new events. It covers the partitions of all routes, or each worker
  // would have to read it anew.
  const Partitions listed{request.partitions.bits & shared_->partitions_held_by_any_route().bits};
  request.partitions.bits &= shared_->lease.held(route).bits;
  const Timestamp time = now();
  const std::optional<Timestamp> due = shared_->queue.first_due();
  // Timed events get the turn if the last batch was not theirs, and if one is due or they were not tried for a second.
  const bool is_timed_turn = !std::exchange(took_retry_or_delayed_last_, false) && due &&
                             (*due <= time || !is_recent(retry_or_delayed_claim_at_, time, std::chrono::seconds{1}));
  locked.unlock();
  ClaimResult timed = is_timed_turn ? claim_retries_and_delayed(request) : ClaimResult{};
  if (took_retry_or_delayed_last_) return timed;

  bool has_read_store = is_timed_turn && request.partitions.bits != 0;
  ClaimResult result = choose_new_events(request, listed, has_read_store);
  locked.lock();
  const bool has_timed = shared_->queue.first_due().has_value();
  if (has_timed && !is_timed_turn && result.events.empty() && result.dead.empty()) {
    locked.unlock();
    timed = claim_retries_and_delayed(request);
    if (took_retry_or_delayed_last_) return timed;
    // wait_for_work() reports only the commits since that claim, so look for new events again before the worker waits.
    if (!result.more) result = choose_new_events(request, listed, has_read_store);
    locked.lock();
  }
  result.more = result.more || active_work_.old_records.is_reading();  // Each claim writes some of their rows.
  if (!shared_->lease.held(route).all()) rescan_within(result, WriteOnce::Shared::kLeaseCheckInterval);
  if (!active_work_.old_records.locked().empty()) rescan_within(result, kMaxLockedRowRetryDelay);
  result.limited = result.limited || !shared_->lease.share(route).is_whole;
  locked.unlock();
  if (!result.events.empty() || !result.dead.empty()) {
    result.more = result.more || has_timed;  // Only a claim of timed events tells when the next of them is due.
    return result;
  }
  // wait_for_work() reports commits since the last claim or list. Without a list here, it would report the same commits
  // again and again.
  if (!has_read_store) (void)table_.list_new({.limit = 1});
  result.more = result.more || timed.more;
  result.next_due = timed.next_due;
  if (timed.rescan_in) rescan_within(result, *timed.rescan_in);
  return result;
}

ClaimResult Connection::claim_retries_and_delayed(ClaimRequest request) {
  if (request.partitions.bits == 0) return {};
  ClaimRestriction restriction{.scope = Scope::timed};
  request.restriction = &restriction;
  auto locked = lock();
  restriction.is_in_flight = aggregates_in_flight(active_work_.in_flight_events);
  // These batches alternate with full batches of new events, so they get twice `retry_percent` of the limit. That gives
  // retries and delayed events about the share that they have in usual claims.
  if (shared_->has_backlog)
    request.limit = std::clamp<std::size_t>(request.limit * request.retry_percent / 50, 1, request.limit);
  locked.unlock();
  ClaimResult result = inner_->claim(request);
  retry_or_delayed_claim_at_ = now();
  took_retry_or_delayed_last_ = !result.events.empty() || !result.dead.empty();
  result.more = result.more || took_retry_or_delayed_last_;
  result.at_rest = false;
  locked.lock();
  shared_->record_claim(request, result, *retry_or_delayed_claim_at_);
  // The list may still take such an event for one that is not due, as when an operator has just sent it early.
  for (const Event& event : result.events)
    if (request.ordering == Ordering::aggregate)
      shared_->queue.add_blocker(aggregate_hash(event.aggregate_type, event.aggregate_id), event.id);
  return result;
}

// Takes new events from the queue and registers them as in flight. The claim is applied only to the copies in memory,
// so the returned events look claimed and have tokens, but their rows are unchanged. `listed` are the partitions that
// the queue's list must cover. `has_read_store` is set if that list was read anew.
ClaimResult Connection::choose_new_events(const ClaimRequest& request, Partitions listed, bool& has_read_store) {
  ClaimResult result;
  auto locked = lock();
  const std::size_t route = shared_->route_of(request);
  // The lease may have changed since the request was narrowed to it.
  if (request.partitions.bits == 0 || (request.partitions.bits & ~shared_->lease.held(route).bits) != 0) return result;
  if (active_work_.old_records.is_reading()) return {.events = {}, .more = true, .next_due = {}};
  const Timestamp time = now();
  const Timestamp sent = shared_->next_replay_position_time(table_, time);
  if (std::exchange(seen_full_scan_count_, request.full_scan) != request.full_scan) shared_->queue.discard_list();
  ChosenEvents choice = must_claim_rows(time) ? ChosenEvents{.should_wait = true}
                                              : shared_->queue.choose(*inner_, request, listed, active_work_, time);
  has_read_store = has_read_store || choice.has_refreshed_list;
  if (choice.head_of_line_blocked) {
    head_of_line_blocked_at_ = time;
    is_idle_since_blocked_ = true;
  }
  const CommandInput input{Command::claim, sent, request.owner, 0, request.lease, {}, {}};
  for (Event& event : choice.events) {
    const Completion completion{event.id, fingerprint_of_number(event.event_no, event.version), sent};
    if (!apply(event, input)) choice.needs_claim = true;
    event.update_time = sent;
    active_work_.in_flight_events.emplace(event.id,
                                          InFlightEvent{EventKeys(event), route, token_of(event), completion, this});
  }
  result.events = std::move(choice.events);
  result.more = choice.may_have_more;
  result.limited = choice.should_wait;
  if (choice.should_wait)
    result.rescan_in = choice.waits_for_own_deliveries ? kHiddenEventSearchInterval : kRetryChoiceInterval;
  shared_->has_backlog = result.events.size() == request.limit || choice.may_have_more ||
                         (choice.should_wait && !choice.head_of_line_blocked);
  shared_->record_claim(request, result, time);
  if (result.events.empty()) return result;
  // The previous holder of the partitions may have been crashed by one of these events. Such an event must use up its
  // attempts, and only an expired claim counts as an attempt, so the first batch after a takeover is claimed.
  const bool follows_crash = std::exchange(seen_takeover_count_, shared_->takeover_count) != shared_->takeover_count;
  locked.unlock();
  if (follows_crash || choice.needs_claim) claim_rows_of_chosen_events(request, result);
  return result;
}

/// Claims the rows of the chosen events, and replaces the events in `result` by the claimed ones. If a row can't be
/// claimed, the later events of its aggregate are released again, so that they don't overtake it.
void Connection::claim_rows_of_chosen_events(const ClaimRequest& request, ClaimResult& result) {
  std::vector<std::int64_t> ids;
  ids.reserve(result.events.size());
  for (const Event& event : result.events) ids.push_back(event.id);
  // Ends the flights of the events whose rows were not claimed, which leaves "gaps" in their aggregates. Returns
  // releases for the claimed events that come after a gap.
  const auto drop_unclaimed = [&] {
    const auto locked = lock();
    std::map<std::uint64_t, std::int64_t> gaps;
    std::vector<Settlement> behind_gaps;
    for (const std::int64_t id : ids) {
      InFlightEvent& flight = active_work_.in_flight_events.at(id);
      if (flight.claim_token) {
        flight.token = *flight.claim_token;
        flight.is_row_replaced = false;
        if (request.ordering == Ordering::aggregate && gaps.contains(flight.keys.aggregate_key))
          behind_gaps.push_back({flight.token, Command::release, std::nullopt, {}});
        continue;
      }
      gaps.emplace(flight.keys.aggregate_key, id);
      shared_->queue.give_back(id, flight.keys);
      active_work_.in_flight_events.erase(id);
    }
    return behind_gaps;
  };
  ClaimResult claimed;
  try {
    claimed = claim_rows_by_id(ids, request.owner);
  } catch (...) {
    drop_unclaimed();
    throw;
  }
  const std::vector<Settlement> releases = drop_unclaimed();
  for (const Settlement& release : releases)
    std::erase_if(claimed.events, [&](const Event& event) { return event.id == release.token.id; });
  // The next choice finds the events that were left out, and those that were committed between the list and this claim.
  result.more = result.more || claimed.more || !claimed.events.empty();
  result.events = std::move(claimed.events);
  result.dead = std::move(claimed.dead);
  try {
    if (!releases.empty()) (void)settle(releases);
  } catch (const StorageError&) {
    // Their leases will run out, and the caller must learn of the other events.
    const auto locked = lock();
    for (const Settlement& release : releases) record_settle_result(release, SettleStatus::fenced);
  }
  for (const Settlement& release : releases) unreturned_settle_results_.erase(release.token.id);
}

/// Makes a real claim for the rows of these events in flight, and sets `claim_token` in the flights of those it gets.
/// The claim takes nothing unless the relay still holds the partitions of all of them. `ids` must ascend.
ClaimResult Connection::claim_rows_by_id(std::vector<std::int64_t> ids, const std::string& owner) {
  auto locked = lock();
  std::vector needed(shared_->lease.routes(), Partitions{0});
  std::map<std::int64_t, EventKeys> chosen;
  // At a stop, another connection may give back the events of a worker that is stuck.
  std::erase_if(ids, [&](std::int64_t id) { return !active_work_.in_flight_events.contains(id); });
  if (ids.empty()) return {};
  for (const std::int64_t id : ids) {
    const InFlightEvent& flight = active_work_.in_flight_events.at(id);
    chosen.emplace(id, flight.keys);
    needed[flight.route].bits |= flight.keys.partition().bits;
  }
  ClaimRestriction restriction = shared_->fenced_restriction(Scope::listed, std::move(needed));
  locked.unlock();
  // A row's id may have been reused since the choice. The new event could belong to another relay, or have to wait for
  // other events, so the row is taken only if its keys are unchanged.
  restriction.is_meant = [&chosen](const Event& row) { return chosen.at(row.id) == EventKeys(row); };
  restriction.ids = std::move(ids);
  ClaimRequest request;
  request.owner = owner;
  request.limit = restriction.ids.size();
  request.lease = shared_->options.lease;
  request.restriction = &restriction;
  ClaimResult result = inner_->claim(request);
  locked.lock();
  for (const Event& event : result.events) {
    const auto found = active_work_.in_flight_events.find(event.id);
    if (found == active_work_.in_flight_events.end()) continue;
    InFlightEvent& flight = found->second;
    // The row was replaced if it differs from the one that was chosen. A fingerprint is a hash of the event number and
    // the row's version, which this claim has raised by one.
    flight.claim_token = token_of(event);
    flight.is_row_replaced =
        flight.completion.fingerprint != fingerprint_of_number(event.event_no, event.version - 1LL);
  }
  return result;
}

// ---------------------------------------------------------------------------------------------------------------------
// This part records outcomes. A write-once relay sends new events without claiming their
// rows (connection.hpp), and tracks each as a "flight" in memory until it is settled. What happens to an
// unclaimed event depends on its outcome:
// - A success is written to the row. If that is locked, the flight goes on, and the relay tries again as after a claim.
// - A plain release needs no write, because the row was never changed.
// - For a failure or a postponement, the row is claimed first, and the store then settles it as usual.
//
// The result `fenced` means that the relay no longer had the right to settle the event, and nothing was changed.
// `inner_` is the wrapped store connection, and lock() guards `shared_` and `active_work_`, which all workers share.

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
  sort_items(groups.delivered, [](const auto& a, const auto& b) {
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

// ---------------------------------------------------------------------------------------------------------------------
// This part deals with slow deliveries; a "flight" is the time from reading an event to
// recording its outcome. A write-once relay sends new events without claiming their rows, so only its lease on the
// partition protects such an event, and the whole partition is kept from other relays until the delivery ends. For a
// long flight the row is therefore claimed after all, which lets the relay give up the partition.

void Connection::claim_slow_events() {
  claim_in_flight_rows(kSlowDeliveryAge);
  report_cancelled_in_flight();
  yield_partitions();
}

/// Claims the rows of this worker's unclaimed events that have been in flight for at least `least_age`. An event whose
/// row is locked stays unclaimed.
void Connection::claim_in_flight_rows(Duration least_age) {
  std::map<std::string, std::vector<std::int64_t>> by_owner;
  auto locked = lock();
  if (active_work_.in_flight_events.empty()) return;
  const Timestamp time = now();
  for (const auto& [id, flight] : active_work_.in_flight_events)
    if (flight.connection == this && flight.is_unclaimed() && !flight.is_partition_lost &&
        !flight.is_delivered_and_locked && !is_recent(flight.completion.sent, time, least_age))
      by_owner[flight.token.owner].push_back(id);
  locked.unlock();
  for (const auto& [owner, ids] : by_owner)
    if (claim_rows_by_id(ids, owner).events.size() < ids.size()) inspect_unclaimed_rows(ids);
}

/// Reads the rows that a claim has not returned, and records why in their flights. If the row already carries the
/// flight's token, it sets `claim_token`. If the row was deleted or is no longer this pending event, it sets
/// `is_no_longer_new`. Otherwise the row was merely locked, and the flight stays unclaimed.
void Connection::inspect_unclaimed_rows(std::span<const std::int64_t> ids) {
  const auto locked = lock();
  for (const std::int64_t id : ids) {
    const auto found = active_work_.in_flight_events.find(id);
    if (found == active_work_.in_flight_events.end() || !found->second.is_unclaimed()) continue;
    InFlightEvent& flight = found->second;
    const std::vector<Event> rows = table_.read_unclaimed({&id, 1}, 0).events;
    const Event* row = !rows.empty() && EventKeys(rows.front()) == flight.keys ? &rows.front() : nullptr;
    if (row != nullptr && row->publish_status == Status::in_progress && token_of(*row) == flight.token)
      flight.claim_token = flight.token;  // The answer to an earlier claim was lost.
    else
      flight.is_no_longer_new = row == nullptr || !is_new_event(*row);
  }
}

// Lists as late cancels the events whose rows were cancelled during a long flight. A younger event may still be waiting
// for its turn to be sent, so its settlement decides.
void Connection::report_cancelled_in_flight() {
  std::vector<Completion> events;
  auto locked = lock();
  for (const auto& [id, flight] : active_work_.in_flight_events)
    if (flight.connection == this && flight.is_no_longer_new && !flight.cancel_reported &&
        !is_recent(flight.completion.sent, now(), kSlowDeliveryAge))
      events.push_back(flight.completion);
  locked.unlock();
  note_late_cancels(*inner_, events);
  locked.lock();
  for (const Completion& event : events)
    if (const auto found = active_work_.in_flight_events.find(event.id); found != active_work_.in_flight_events.end())
      found->second.cancel_reported = true;
}

/// Gives up the partitions if the relay must go back to claiming every row (Shared::must_claim_rows()). That is
/// possible only when no event in flight is unclaimed, so if the first try fails, it claims this worker's rows and
/// tries again. This can't be left to the next claim, because a worker that is busy with slow deliveries makes none for
/// a long time.
void Connection::yield_partitions() {
  auto locked = lock();
  if (!shared_->has_lease() || shared_->yield_partitions(*inner_, now()) || !shared_->must_claim_rows()) return;
  locked.unlock();
  claim_in_flight_rows(Duration{0});
  locked.lock();
  (void)shared_->yield_partitions(*inner_, now());
}

}  // namespace waybill::write_once
