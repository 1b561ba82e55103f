#include "output/store_counts.hpp"

#include <nlohmann/json.hpp>

#include "output/route_findings.hpp"
#include "output/route_json.hpp"
#include "output/text.hpp"
#include "subscriptions/report.hpp"

namespace waybill::cli {

StoreCounts count_store(const Stats& stats, Timestamp now, const std::vector<RouteState>& routes,
                        const std::vector<ChannelBacklog>& by_channel) {
  StoreCounts counts;
  counts.stats = stats;
  counts.time = now;
  counts.backlog = stats.of(Status::pending) + stats.of(Status::in_progress) + stats.of(Status::failed) - stats.dead;
  if (stats.oldest_pending) counts.oldest_pending = age_of(*stats.oldest_pending, now);
  counts.routes = routes;
  for (RouteState& route : counts.routes) {
    estimate_next_tries(route, now);
    if (route.paused && !route.paused->down_since) route.destination.next_try.reset();
  }
  if (!routes.empty()) counts.by_route = count_by_route(by_channel, filter_of(routes));
  return counts;
}

nlohmann::ordered_json to_json(const StoreCounts& counts) {
  using nlohmann::ordered_json;
  ordered_json by_status;
  for (const Status status : kAllStatuses) by_status[std::string{to_string(status)}] = counts.stats.of(status);
  ordered_json object;
  object["by_status"] = std::move(by_status);
  object["dead"] = counts.stats.dead;
  object["backlog"] = counts.backlog;
  object["oldest_pending_age_s"] =
      counts.oldest_pending
          ? ordered_json(std::chrono::duration_cast<std::chrono::seconds>(*counts.oldest_pending).count())
          : ordered_json(nullptr);
  object["unroutable"] = counts.routes.empty() ? ordered_json(nullptr) : ordered_json(counts.by_route.back());
  object["archived"] = counts.stats.archived;
  object["purged"] = counts.stats.purged;
  object["dropped"] = counts.stats.dropped;
  object["routes"] = ordered_json::array();
  const auto time = [](const std::optional<Timestamp>& at) {
    return at ? ordered_json(format_time(*at)) : ordered_json(nullptr);
  };
  for (std::size_t at = 0; at < counts.routes.size(); ++at) {
    const RouteState& route = counts.routes[at];
    const DestinationState& state = route.destination;
    object["routes"].push_back(
        {{"route", route.name},
         {"backlog", counts.by_route[at]},
         {"destination", state.down_since ? "down" : "up"},
         {"since", time(state.down_since)},
         {"next_try", time(state.next_try)},
         {"last_error", state.last_error_time ? ordered_json(state.last_error) : ordered_json(nullptr)},
         {"last_error_time", time(state.last_error_time)},
         {"pattern", route.pattern.to_string()},
         {"paused", pause_json(route.paused)},
         {"advice", state.down_since ? ordered_json(cure_for(state.last_error)) : ordered_json(nullptr)}});
    if (state.endpoints_paused == 0) continue;
    object["routes"].back()["endpoints_paused"] = state.endpoints_paused;
    object["routes"].back()["endpoints"] = endpoints_json(state);
  }
  for (const SourceLosses& one : counts.losses)
    object["source_losses"].push_back({{"source", one.source},
                                       {"messages", one.messages},
                                       {"uncounted", one.uncounted},
                                       {"last_time", format_time(one.last_time)},
                                       {"last_reason", one.last_reason}});
  if constexpr (kWithSubscriptions) {
    if (!counts.subscriptions.empty())
      object["subscriptions"] = subscription_counts_json(counts.subscriptions, counts.time);
  }
  return object;
}

}  // namespace waybill::cli
