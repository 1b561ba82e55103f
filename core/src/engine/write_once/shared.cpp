// Takes, renews and gives up a write-once relay's lease on partitions. Such a relay delivers events without claiming
// their rows, so only this lease keeps other relays from sending the same events. A "usual" claim is one that does mark
// the rows. partition_holder.cpp has the rules that hold for any relay with partitions.

#include "engine/write_once/shared.hpp"

#include <algorithm>

namespace waybill {

using write_once::is_recent;

WriteOnce::Shared::Shared(WriteOnceOptions given) : PartitionHolder(std::move(given)), is_in_trouble_(lease.routes()) {}

// A worker serves one route, which is the first that its request takes events of.
std::size_t WriteOnce::Shared::route_of(const ClaimRequest& request) const {
  std::size_t route = 0;
  while (route + 1 < std::min(lease.routes(), request.routes.size()) && !request.routes[route].take) ++route;
  return route;
}

// Returns whether the lease can be relied on without reading it. A renewal leaves at least three quarters of the
// lease's length, and heartbeats come after a third. A relay whose clock is far ahead takes the partitions sooner, and
// the store then refuses this relay's claims.
bool WriteOnce::Shared::is_lease_certainly_valid(Timestamp now) const {
  return !was_claim_refused_ && is_recent(lease_renewed_at_, now, options.lease * 2 / 5);
}

// Returns whether the last two claims with events both fell within a quarter of the lease. A full batch counts as two.
bool WriteOnce::Shared::is_claiming_often(Timestamp now) const {
  return is_recent(previous_claim_at_, now, options.lease / 4);
}

// Returns whether the rows show all of the relay's work, so that nothing depends on the lease any longer.
bool WriteOnce::Shared::is_all_work_in_rows() const {
  return !active_work.old_records.is_reading() && active_work.old_records.locked().empty() &&
         std::none_of(active_work.in_flight_events.begin(), active_work.in_flight_events.end(),
                      [](const auto& one) { return one.second.is_unclaimed(); });
}

// Returns whether at least one route is slow or in trouble, and every other one is too, or is paused or down. A relay
// in trouble must not keep partitions just because nobody wants them: a slow one wants none, and yet can claim no
// event while another relay has a lease.
bool WriteOnce::Shared::would_hold_up_other_relays() const {
  bool holds_up = false;
  for (std::size_t route = 0; route < options.gates.size(); ++route) {
    const Gate& gate = *options.gates[route];
    if (gate.is_slow() || is_in_trouble_[route])
      holds_up = true;
    else if (!gate.is_paused() && !gate.is_down())
      return false;
  }
  return holds_up;
}

// Returns whether to renew a lease that is still certainly valid. That is so at once if the relay has begun or ceased
// to want a route. Otherwise it renews at short intervals, to notice relays that
// come and go, unless it is "steady": not busy, and for each route either holding all partitions or unable to deliver
// yet.
bool WriteOnce::Shared::is_renewal_due(Timestamp now) const {
  bool is_steady = !is_claiming_often(now) && !always_holds;
  for (std::size_t route = 0; route < lease.routes(); ++route) {
    const bool wanted = lease.share(route).wanted;
    if (wanted != wants_partitions_of(route, now)) return true;
    is_steady = is_steady && (lease.held(route).all() || (!wanted && options.gates[route]->next_time(now) > now));
  }
  return !is_steady && !is_recent(lease_renewed_at_, now, check_interval());
}

// Gives up the partitions if the relay must claim rows and is idle, and returns whether both hold. A conflicting relay
// (one that takes the same events but ignores the lease) waits at its start for this one, so while the lease may still
// run, the list of relays is checked every kLeaseCheckInterval.
bool WriteOnce::Shared::yield_partitions(IEventRepository& store, Timestamp now) {
  for (std::size_t route = 0; route < lease.routes(); ++route) is_in_trouble_[route] = !wants_partitions_of(route, now);
  const bool is_awaited = is_recent(leased_at_, now, options.lease);
  if ((has_conflicting_relay_ || is_awaited) && !is_recent(conflict_checked_at_, now, kLeaseCheckInterval))
    check_for_conflicting_relay(store, now);
  const bool yields = (always_holds ? has_conflicting_relay_ : must_claim_rows()) && is_all_work_in_rows();
  if (yields && leased_at_) resign(store);
  return yields;
}

// Decides before each claim whether the relay works with a lease. Once its lease is no longer certainly valid, it does
// without one if it is "alone" (no other relay has a lease, and no delivery is missing from the rows), and either has
// few events or must claim rows anyway. It then returns the text of the leases' note, which the caller's usual claim
// must find unchanged. Otherwise it returns nullopt, and the caller may use only the partitions of lease.held(), if
// any.
std::optional<std::string> WriteOnce::Shared::maintain_lease(IEventRepository& store, const ClaimRequest& request,
                                                             Timestamp now) {
  is_probe_waiting_[route_of(request)] = request.probe;
  const bool yields = yield_partitions(store, now);
  if (is_lease_certainly_valid(now) && !is_renewal_due(now)) return std::nullopt;
  // Going without a lease takes over all partitions, so no delivery record may be left. Records are listed after the
  // lease's entry is read, because only a relay that changes that entry can add one.
  std::optional<PartitionLease::Holders> holders;
  const auto is_alone = [&] {
    holders = lease.look(store);
    if (holders->others || !is_all_work_in_rows()) return false;
    if (write_once::record_names(store).empty()) return true;
    active_work.old_records.start();
    return false;
  };
  try {
    if (is_lease_certainly_valid(now) || !is_alone() || ((always_holds || is_claiming_often(now)) && !yields)) {
      if (yields && holders && holders->others) return std::nullopt;  // They yield too, or have room for the work.
      claimed_last_without_lease_ = claimed_last_without_lease_ && holders && !holders->others;
      renew(store, store.now());
      return std::nullopt;
    }
  } catch (const StorageError& error) {
    // Only a usual claim can make room on a full disk.
    if (error.code() != ErrorCode::full || !is_alone()) throw;
  }
  lease_renewed_at_.reset();
  claimed_last_without_lease_ = true;
  queue.discard_list();
  return std::move(holders->note);
}

// Asks for a share of each route that the relay can deliver to, and keeps the partitions that have unclaimed events in
// flight. Newly gained partitions may have had another holder, so it then drops the list of new events and starts
// to read the store's delivery records, whose events must not be sent again.
void WriteOnce::Shared::renew(IEventRepository& store, Timestamp now) {
  std::vector busy(lease.routes(), Partitions{0});
  std::vector pinned = busy;
  for (const auto& [id, flight] : active_work.in_flight_events) {
    if (!flight.is_unclaimed() || flight.is_partition_lost) continue;
    busy[flight.route].bits |= flight.keys.partition().bits;
    if (flight.is_delivered_and_locked) pinned[flight.route].bits |= flight.keys.partition().bits;
  }
  lease_renewed_at_.reset();
  was_claim_refused_ = false;
  leased_at_ = now;
  const bool is_needed = renew_lease(store, now, busy, pinned);
  mark_lost_unless_in_partitions(
      [&](std::size_t route) { return Partitions{lease.share(route).kept.bits & ~lease.share(route).gained.bits}; });
  bool has_gained = false;
  for (std::size_t route = 0; route < lease.routes(); ++route)
    has_gained = has_gained || lease.share(route).gained.bits != 0;
  if (has_gained) {
    active_work.old_records.start();
    last_replay_position_time_.reset();
    queue.discard_list();
    if (!claimed_last_without_lease_) ++takeover_count;
  }
  claimed_last_without_lease_ = false;
  // A conflicting relay registers itself and then waits for the leases. This relay renews its lease and then reads the
  // list of relays. So at least one of the two sees the other.
  check_for_conflicting_relay(store, now);
  if (is_needed) lease_renewed_at_ = now;
}

void WriteOnce::Shared::check_for_conflicting_relay(IEventRepository& store, Timestamp now) {
  has_conflicting_relay_ = finds_conflicting_relay && finds_conflicting_relay(store);
  conflict_checked_at_ = now;
}

// If the relay holds partitions of a route that is down and has no use for them, a renewal hands them back.
void WriteOnce::Shared::release_down_route_partitions(IEventRepository& store) try {
  for (std::size_t route = 0; route < options.gates.size(); ++route)
    if (lease.share(route).kept.bits != 0 && options.gates[route]->is_down() &&
        !wants_partitions_of(route, store.now()))
      return renew(store, store.now());
} catch (const StorageError&) {
  // The caller's result must not be lost, and the lease runs out by itself.
}

void WriteOnce::Shared::resign(IEventRepository& store) {
  lease_renewed_at_.reset();
  mark_lost_unless_in_partitions([](std::size_t) { return Partitions{0}; });
  lease.resign(store);
  leased_at_.reset();
}

void WriteOnce::Shared::check_lease(IEventRepository& store, Timestamp now) {
  if (is_lease_certainly_valid(now)) return;
  const std::string note = store.note(lease.note_name()).value_or("");
  mark_lost_unless_in_partitions([&](std::size_t route) { return lease.own_in(note, route); });
}

// Marks the unclaimed events in flight as lost, unless they are in the partitions that `partitions_of` returns for
// their route.
void WriteOnce::Shared::mark_lost_unless_in_partitions(
    const std::function<Partitions(std::size_t route)>& partitions_of) {
  std::vector<Partitions> own;
  for (std::size_t route = 0; route < lease.routes(); ++route) own.push_back(partitions_of(route));
  for (auto& [id, flight] : active_work.in_flight_events)
    if (flight.is_unclaimed() && !own[flight.route].has_hash(flight.keys.partition_hash))
      flight.is_partition_lost = true;
}

Partitions WriteOnce::Shared::partitions_held_by_any_route() const {
  Partitions all{0};
  for (std::size_t route = 0; route < lease.routes(); ++route) all.bits |= lease.held(route).bits;
  return all;
}

ClaimRestriction WriteOnce::Shared::fenced_restriction(ClaimRestriction::Scope scope,
                                                       std::vector<Partitions> partitions) const {
  // The lease's name and owner never change, so this needs no lock.
  const auto holds = [this, needed = std::move(partitions)](std::string_view note) {
    for (std::size_t route = 0; route < needed.size(); ++route)
      if ((needed[route].bits & ~lease.own_in(note, route).bits) != 0) {
        was_claim_refused_ = true;
        return false;
      }
    return true;
  };
  return {.scope = scope, .note = lease.note_name(), .allows = holds};
}

// Keeps the times of the last two claims that returned events, for is_claiming_often(), and the latest replay position.
void WriteOnce::Shared::record_claim(const ClaimRequest& request, const ClaimResult& result, Timestamp now) {
  if (result.events.empty()) return;
  is_probe_waiting_[route_of(request)] = false;
  if (last_replay_position_time_)
    last_replay_position_time_ = std::max(*last_replay_position_time_, position_of(result.events.back()).time);
  if (request.probe) return;
  const bool is_full = result.events.size() > 1 && (result.events.size() == request.limit || result.more);
  previous_claim_at_ = is_full ? now : last_claim_at_;
  last_claim_at_ = now;
}

// Returns the claim time for the next batch. A replay orders events by claim time and id, so this is normally `now`,
// but one microsecond after the last position if the clock was set back. The store's last position is read only when
// none is known or the clock is behind it. A store that was never replayed has none, and gets `now`.
Timestamp WriteOnce::Shared::next_replay_position_time(IWriteOnceTable& table, Timestamp now) {
  const std::optional<Timestamp> stored =
      !last_replay_position_time_ || now < *last_replay_position_time_ ? table.last_position() : std::nullopt;
  const Timestamp reached = stored ? std::max(*stored, last_replay_position_time_.value_or(*stored)) : now;
  return last_replay_position_time_.emplace(now < reached ? reached + Duration{1} : now);
}

}  // namespace waybill
