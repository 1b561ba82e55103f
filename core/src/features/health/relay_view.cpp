// What `waybill who` and the dashboard show of the relays: their list, what each holds, and which of them is stalled.

#include <map>

#include "core/internal/relay_list.hpp"
#include "features/health/holdups.hpp"
#include "features/subscriptions/inspection.hpp"

namespace waybill {
namespace {

using LeaseHolders = std::map<std::string, LeaseHolder>;

constexpr std::size_t kMaxLeasesCounted = 10000;

void count_leased(LeaseHolder& holder, std::uint64_t events, std::optional<Timestamp> since,
                  std::optional<Timestamp> until, Timestamp now) {
  holder.events += events;
  if (until && *until <= now) holder.expired += events;
  if (since && (!holder.since || since < holder.since)) holder.since = since;
  if (until && (!holder.until || until < holder.until)) holder.until = until;
}

/// Returns false if there are too many to count them all.
bool count_claimed_events(IEventRepository& store, Timestamp now, LeaseHolders& holders) {
  EventFilter filter;
  filter.statuses = {Status::in_progress};
  Page page{.limit = 500, .after_id = {}, .payloads = false};
  for (std::size_t seen = 0; seen <= kMaxLeasesCounted; seen += page.limit) {
    const std::vector<Event> events = store.query(filter, page);
    for (const Event& one : events)
      count_leased(holders[one.locked_by.value_or("")], 1, one.last_publish_time, one.lock_until, now);
    if (events.size() < page.limit) return true;
    page.after_id = events.back().id;
  }
  return false;
}

}  // namespace

const char* state_of(const ListedRelay& relay) noexcept {
  return !relay.running ? "lost" : relay.is_stalled ? "stalled" : "running";
}

std::uint64_t RelayList::leases_of(const ListedRelay& relay) const {
  std::uint64_t sum = 0;
  for (const LeaseHolder& holder : leases)  // Each of several workers adds its number to the name.
    if (holder.owner == relay.owner || (relay.workers() > 1 && holder.owner.starts_with(relay.owner + '/')))
      sum += holder.events;
  return sum;
}

RelayList read_relay_list(IEventRepository& store) {
  admin::StoreInspector inspector(store, {});
  RelayList list{inspector.now(), inspector.relays()};
  LeaseHolders holders;
  list.more_leases = !count_claimed_events(store, list.now, holders);
  if (has_readable_subscriptions(store))
    for (const subscribed::BatchLease& lease : subscribed::leases_of_subscriptions(store)) {
      const ListedRelay* relay = inspector.relay_of_lease_owner(lease.owner);
      count_leased(holders[relay != nullptr ? relay->owner : lease.owner], lease.event_ids.size(), lease.period.since,
                   lease.period.until, list.now);
    }
  for (auto& [owner, holder] : holders) {
    holder.owner = owner;
    list.leases.push_back(std::move(holder));
  }
  for (const RouteState& route : inspector.routes()) {
    if (!inspector.stalled_since(route)) continue;
    for (ListedRelay& relay : list.relays) {
      if (!admin::is_active_relay_of(relay, route)) continue;
      relay.is_stalled = true;
      if (!store.store_traits().file.empty()) relay.seen.reset();
    }
  }
  return list;
}

}  // namespace waybill
