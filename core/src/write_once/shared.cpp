#include "write_once/shared.hpp"

#include <algorithm>

namespace waybill {

using write_once::is_recent;

WriteOnce::Shared::Shared(WriteOnceOptions given)
    : options(std::move(given)),
      lease(options.group, options.owner, options.lease, std::max<std::size_t>(options.gates.size(), 1),
            options.stopwatch),
      probes_(lease.routes()) {}

std::size_t WriteOnce::Shared::route_of(const ClaimRequest& request) const {
  std::size_t route = 0;
  while (route + 1 < std::min(lease.routes(), request.routes.size()) && !request.routes[route].take) ++route;
  return route;
}

// A renewal leaves three quarters of the lease at least, and heartbeats come after a third.
bool WriteOnce::Shared::is_valid(Timestamp now) const { return is_recent(renewed_at_, now, options.lease * 2 / 5); }

bool WriteOnce::Shared::is_busy(Timestamp now) const { return is_recent(taken_before_, now, options.lease / 4); }

bool WriteOnce::Shared::is_idle() const {
  return underway.unwritten.size() == 0 && std::none_of(underway.flights.begin(), underway.flights.end(),
                                                        [](const auto& one) { return one.second.is_open(); });
}

bool WriteOnce::Shared::is_slow() const {
  const auto is_slow = [](const std::shared_ptr<Gate>& gate) { return gate->is_slow(); };
  const auto is_quick = [](const std::shared_ptr<Gate>& gate) {
    return !gate->is_slow() && !gate->is_paused() && !gate->is_down();
  };
  return std::any_of(options.gates.begin(), options.gates.end(), is_slow) &&
         std::none_of(options.gates.begin(), options.gates.end(), is_quick);
}

// A gate is shut for others from the moment at which it admits a probe, which needs a partition to find its event in.
bool WriteOnce::Shared::wants(std::size_t route, Timestamp now) const {
  return options.gates.empty() || probes_[route] || options.gates[route]->may_deliver(now);
}

bool WriteOnce::Shared::is_renewal_due(Timestamp now) const {
  bool is_steady = !is_busy(now);
  for (std::size_t route = 0; route < lease.routes(); ++route) {
    const bool wanted = lease.share(route).wanted;
    if (wanted != wants(route, now)) return true;
    is_steady = is_steady && (lease.held(route).all() || (!wanted && options.gates[route]->next_time(now) > now));
  }
  return must_load_ || (!is_steady && !is_recent(renewed_at_, now, std::min(kLeaseLook, options.lease / 8)));
}

bool WriteOnce::Shared::give_way(IEventRepository& store, Timestamp now) {
  const bool is_awaited = is_recent(leased_at_, now, options.lease);
  if ((has_rival_ || is_awaited) && !is_recent(rival_sought_at_, now, kLeaseLook)) look_for_rival(store, now);
  const bool yields = must_claim() && is_idle();
  if (yields && leased_at_) resign(store);
  return yields;
}

std::optional<std::string> WriteOnce::Shared::keep_lease(IEventRepository& store, const ClaimRequest& request,
                                                         Timestamp now) {
  probes_[route_of(request)] = request.probe;
  const bool yields = give_way(store, now);
  if (is_valid(now) && !is_renewal_due(now)) return std::nullopt;
  // The records are read after the note, because only a relay that changes the note can add one.
  std::optional<PartitionLease::Holders> holders;
  const auto is_alone = [&] {
    holders = lease.look(store);
    return !holders->others && is_idle() && write_once::record_names(store).empty();
  };
  try {
    if (is_valid(now) || !is_alone() || (is_busy(now) && !yields)) {
      if (yields && holders && holders->others) return std::nullopt;  // They yield too, or have room for the work.
      follows_own_claims_ = follows_own_claims_ && holders && !holders->others;
      renew(store, store.now());
      return std::nullopt;
    }
  } catch (const StorageError& error) {
    // Only a usual claim can make room on a full disk.
    if (error.code() != ErrorCode::full || !is_alone()) throw;
  }
  renewed_at_.reset();
  follows_own_claims_ = true;
  queue.forget();
  return std::move(holders->note);
}

void WriteOnce::Shared::renew(IEventRepository& store, Timestamp now) {
  std::vector<PartitionLease::Demand> demands(lease.routes());
  for (std::size_t route = 0; route < demands.size(); ++route) {
    demands[route].wanted = wants(route, now);
    demands[route].takes_rest = !demands[route].wanted && options.gates[route]->next_time(now) <= now;
  }
  for (const auto& [id, flight] : underway.flights)
    if (flight.is_open() && !flight.lost) demands[flight.route].busy.bits |= flight.keys.partition().bits;
  renewed_at_.reset();
  leased_at_ = now;
  lease.renew_routes(store, demands);
  lose_all_but(
      [&](std::size_t route) { return Partitions{lease.share(route).kept.bits & ~lease.share(route).gained.bits}; });
  bool has_gained = false;
  bool is_needed = false;
  for (std::size_t route = 0; route < demands.size(); ++route) {
    has_gained = has_gained || lease.share(route).gained.bits != 0;
    is_needed = is_needed || demands[route].wanted || lease.share(route).kept.bits != 0;
  }
  if (has_gained) {
    must_load_ = true;
    last_position_.reset();
    queue.forget();
    if (!follows_own_claims_) ++takeovers;
  }
  follows_own_claims_ = false;
  // A rival lists itself and then waits for the leases. In the opposite order here, one of the two sees the other.
  look_for_rival(store, now);
  if (is_needed) renewed_at_ = now;
  if (!must_load_ && is_recent(loaded_at_, now, options.lease)) return;
  // An old record may be known to nobody: the answer to its write was lost, or its relay died without partitions.
  underway.unwritten.load(store, now, must_load_ ? Duration{0} : options.lease * 2);
  must_load_ = false;
  loaded_at_ = now;
}

void WriteOnce::Shared::set_default_rival_search(std::function<bool(IEventRepository&)> search) {
  const std::lock_guard lock(mutex);
  if (!options.has_rival) finds_rival_ = std::move(search);
}

void WriteOnce::Shared::look_for_rival(IEventRepository& store, Timestamp now) {
  has_rival_ = finds_rival_ && finds_rival_(store);
  rival_sought_at_ = now;
}

void WriteOnce::Shared::leave_routes_that_are_down(IEventRepository& store) try {
  for (std::size_t route = 0; route < options.gates.size(); ++route)
    if (lease.share(route).kept.bits != 0 && options.gates[route]->is_down() && !wants(route, store.now()))
      return renew(store, store.now());
} catch (const StorageError&) {
  // The caller's result must not be lost, and the lease runs out by itself.
}

void WriteOnce::Shared::resign(IEventRepository& store) {
  renewed_at_.reset();
  lose_all_but([](std::size_t) { return Partitions{0}; });
  lease.resign(store);
  leased_at_.reset();
}

void WriteOnce::Shared::check_lease(IEventRepository& store, Timestamp now) {
  if (is_valid(now)) return;
  const std::string note = store.note(lease.note_name()).value_or("");
  lose_all_but([&](std::size_t route) { return lease.own_in(note, route); });
}

void WriteOnce::Shared::lose_all_but(const std::function<Partitions(std::size_t route)>& partitions_of) {
  std::vector<Partitions> own;
  for (std::size_t route = 0; route < lease.routes(); ++route) own.push_back(partitions_of(route));
  for (auto& [id, flight] : underway.flights)
    if (flight.is_open() && !own[flight.route].has_hash(flight.keys.partition_hash)) flight.lost = true;
}

Partitions WriteOnce::Shared::held_of_any_route() const {
  Partitions all{0};
  for (std::size_t route = 0; route < lease.routes(); ++route) all.bits |= lease.held(route).bits;
  return all;
}

ClaimRestriction WriteOnce::Shared::fenced(ClaimRestriction::Scope scope, std::vector<Partitions> partitions) const {
  // The lease's name and owner never change, so this needs no lock.
  const auto holds = [this, needed = std::move(partitions)](std::string_view note) {
    for (std::size_t route = 0; route < needed.size(); ++route)
      if ((needed[route].bits & ~lease.own_in(note, route).bits) != 0) return false;
    return true;
  };
  return {.scope = scope, .note = lease.note_name(), .allows = holds};
}

void WriteOnce::Shared::note_taken(const ClaimRequest& request, const ClaimResult& result, Timestamp now) {
  if (result.events.empty()) return;
  probes_[route_of(request)] = false;
  if (last_position_) last_position_ = std::max(*last_position_, position_of(result.events.back()).time);
  if (request.probe) return;
  const bool is_full = result.events.size() > 1 && (result.events.size() == request.limit || result.more);
  taken_before_ = is_full ? now : last_taken_;
  last_taken_ = now;
}

Timestamp WriteOnce::Shared::position_time(IWriteOnceTable& table, Timestamp now) {
  const std::optional<Timestamp> stored =
      !last_position_ || now < *last_position_ ? table.last_position() : std::nullopt;
  const Timestamp reached = stored ? std::max(*stored, last_position_.value_or(*stored)) : now;
  return last_position_.emplace(now < reached ? reached + Duration{1} : now);
}

}  // namespace waybill
