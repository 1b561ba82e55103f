#pragma once
// What `waybill stats` and the API say of a store.

#include <nlohmann/json_fwd.hpp>
#include <optional>
#include <vector>

#include "waybill/detail/route_state.hpp"
#include "waybill/detail/source_notes.hpp"
#include "waybill/subscription.hpp"

namespace waybill::cli {

struct StoreCounts {
  Stats stats;
  std::uint64_t backlog{0};
  std::optional<Duration> oldest_pending;  ///< its age
  std::vector<RouteState> routes;          ///< empty: none are known
  std::vector<std::uint64_t> by_route;     ///< unsettled events of each; the last number is of no route
  std::vector<SubscriptionStats> subscriptions;
  std::vector<SourceLosses> losses;
  Timestamp time{};
};

/// `by_channel` may be empty when no routes are known.
[[nodiscard]] StoreCounts count_store(const Stats& stats, Timestamp now, const std::vector<RouteState>& routes,
                                      const std::vector<ChannelBacklog>& by_channel);
[[nodiscard]] nlohmann::ordered_json to_json(const StoreCounts& counts);

}  // namespace waybill::cli
