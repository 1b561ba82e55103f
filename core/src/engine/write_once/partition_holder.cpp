// Takes, renews and gives up a relay's lease on partitions. The leases of all relays of a group are kept in one
// note, with a set of partitions for each relay and route. A route's Gate is its flow control: it
// knows whether the destination is paused or down, and lets a single event through as a "probe" to test one that is
// down.

#include "engine/write_once/partition_holder.hpp"

#include <algorithm>
#include <bit>

namespace waybill {
namespace {

std::vector<int> held_counts(const PartitionLease& lease) {
  std::vector<int> all;
  for (std::size_t route = 0; route < lease.routes(); ++route) all.push_back(std::popcount(lease.held(route).bits));
  return all;
}

}  // namespace

PartitionHolder::PartitionHolder(WriteOnceOptions given)
    : options(std::move(given)),
      lease(options.group, options.owner, options.lease, std::max<std::size_t>(options.gates.size(), 1),
            options.stopwatch),
      is_probe_waiting_(lease.routes()) {}

// Returns whether the relay wants partitions of this route. A gate closes as soon as it admits a probe, but the probe
// still needs a partition in which to find its event.
bool PartitionHolder::wants_partitions_of(std::size_t route, Timestamp now) const {
  return options.gates.empty() || is_probe_waiting_[route] || options.gates[route]->may_deliver(now);
}

void PartitionHolder::keep_lease(IEventRepository& store) {
  const Duration begun = options.stopwatch();
  if (begun < next_check_at_) return;
  renew_lease(store, store.now(), {}, {});
  next_check_at_ = begun + check_interval();
}

// Even in trouble, a relay takes the partitions that nobody wants, if its gate admits a claim now.
bool PartitionHolder::renew_lease(IEventRepository& store, Timestamp now, std::span<const Partitions> busy,
                                  std::span<const Partitions> pinned) {
  std::vector<PartitionLease::Demand> demands;
  for (std::size_t route = 0; route < lease.routes(); ++route) {
    const bool wanted = wants_partitions_of(route, now);
    const bool may_probe = !wanted && !options.gates[route]->stands_by() && options.gates[route]->next_time(now) <= now;
    demands.push_back({wanted, busy.empty() ? Partitions{0} : busy[route], may_probe,
                       pinned.empty() ? Partitions{0} : pinned[route]});
  }
  const std::vector<int> before = held_counts(lease);
  lease.renew_routes(store, demands);
  if (const std::vector<int> after = held_counts(lease); always_holds && options.log && after != before) {
    const auto [fewest, most] = std::minmax_element(after.begin(), after.end());
    options.log(LogLevel::info, "holds " + (*fewest == *most ? "" : std::to_string(*fewest) + " to ") +
                                    std::to_string(*most) + " of " + std::to_string(Partitions::kCount) +
                                    " partitions");
  }
  for (std::size_t route = 0; route < demands.size(); ++route)
    if (demands[route].wanted || lease.share(route).kept.bits != 0) return true;
  return false;
}

}  // namespace waybill
