// The HTTP API's endpoints that list relays and the history of their routes, and pause, resume and probe destinations.

#include <algorithm>
#include <array>
#include <nlohmann/json.hpp>

#include "api.hpp"
#include "core/internal/relay_list.hpp"
#include "core/internal/route_history.hpp"
#include "core/internal/saved_routes.hpp"
#include "output/route_json.hpp"
#include "parameters.hpp"
#include "waybill/error.hpp"

namespace waybill::cli::api {
namespace {

/// Pauses, resumes or probes the route or subscription that the body names, or all of them, and audits the change.
template <DestinationCommand::Kind kKind>
HttpResponse control_destination(const Context& context, const Call& call) {
  constexpr auto kVerbs = std::to_array<std::string_view>({"pause", "resume", "try"});
  const Fields body = kKind == DestinationCommand::Kind::pause
                          ? read_body(call.request.body, {"route", "all", "reason"})
                          : read_body(call.request.body, {"route", "all"});
  DestinationCommand command{
      kKind, {}, read_flag(body, "all"), call.caller.name, read_text(body, "reason").value_or("")};
  if (const auto name = read_text(body, "route")) command.names = {*name};
  const auto result = context.stores.use([&](IEventRepository& store) { return apply_command(store, command); });
  nlohmann::ordered_json audited;  // The request's own words are left out, because a URL may hold a secret.
  for (const CommandedDestination& one : result.destinations)
    audited[one.pattern.empty() ? "subscriptions" : "routes"].push_back(one.name);
  if (!command.reason.empty()) audited["reason"] = command.reason;
  const nlohmann::ordered_json answer = command_result_json(result);
  context.audit.tell({call.caller.name, kVerbs[static_cast<std::size_t>(kKind)], json_text(audited),
                      answer["changed"].get<std::size_t>()});
  return object_response(answer);
}

HttpResponse list_relays(const Context& context, const Call& call) {
  check_names(call.request.query, {});
  return object_response(relays_json(context.stores.use(read_relay_list)));
}

/// Returns one route's history as parallel arrays with an element for each step. A backlog that was not counted, and
/// the latency of a step without deliveries, are null.
nlohmann::ordered_json series_of_route(const RouteState& route, std::vector<RouteSamples>& steps) {
  using nlohmann::ordered_json;
  const std::string pattern = route.pattern.to_string();
  ordered_json series{{"route", route.name}, {"pattern", pattern}};
  for (RouteSamples& step : steps) {
    const RouteSample& sample = step[pattern];
    const auto latency = [&](unsigned percentile) {
      const std::optional<double> value = sample.latency(percentile);
      return value ? ordered_json(*value) : ordered_json();
    };
    series["backlog"].push_back(sample.backlog ? ordered_json(sample.peak) : ordered_json());
    series["delivered"].push_back(sample.delivered());
    series["failed"].push_back(sample.failed);
    series["latency_p50_s"].push_back(latency(50));
    series["latency_p99_s"].push_back(latency(99));
    series["latency_max_s"].push_back(latency(100));
  }
  return series;
}

nlohmann::ordered_json history_json(IEventRepository& store, const HistoryScale& scale, std::size_t count) {
  const Timestamp now = store.now();
  std::vector<RouteSamples> steps = read_history(store, now, scale, count);
  auto times = nlohmann::ordered_json::array();
  // The start time of each step, oldest first. The last step is the one that contains `now`.
  for (auto ago = static_cast<std::int64_t>(count); ago-- > 0;)
    times.push_back(format_time(Timestamp{(now.time_since_epoch() / scale.step - ago) * scale.step}));
  auto routes = nlohmann::ordered_json::array();
  for (const RouteState& route : saved_routes(store).value_or(std::vector<RouteState>{}))
    routes.push_back(series_of_route(route, steps));
  return {{"step_s", scale.step / std::chrono::seconds{1}}, {"times", std::move(times)}, {"routes", std::move(routes)}};
}

HttpResponse route_history(const Context& context, const Call& call) {
  const Fields& query = call.request.query;
  check_names(query, {"step", "count"});
  const std::string step = read_text(query, "step").value_or("minute");
  const HistoryScale& scale = step == kByHour.name ? kByHour : kByMinute;
  if (step != scale.name) throw ConfigError("parameter step: must be minute or hour");
  const std::size_t count = read_number(query, "count", {1, scale.steps, std::min<std::size_t>(60, scale.steps)});
  return object_response(
      context.stores.use([&](IEventRepository& store) { return history_json(store, scale, count); }));
}

constexpr auto kControlEndpoints = std::to_array<Endpoint>({
    {"GET", "/api/v1/relays", Role::read, list_relays},
    {"GET", "/api/v1/routes/history", Role::read, route_history},
    {"POST", "/api/v1/routes/pause", Role::operate, control_destination<DestinationCommand::Kind::pause>},
    {"POST", "/api/v1/routes/resume", Role::operate, control_destination<DestinationCommand::Kind::resume>},
    {"POST", "/api/v1/routes/try", Role::operate, control_destination<DestinationCommand::Kind::try_now>},
});

}  // namespace

std::span<const Endpoint> control_endpoints() { return kControlEndpoints; }

}  // namespace waybill::cli::api
