#include "routes.hpp"

#include <algorithm>
#include <nlohmann/json.hpp>

namespace waybill::cli {
namespace {

using Json = nlohmann::json;

constexpr std::string_view kRoutesNote = "routes";

bool is_bare_url(std::string_view text, const TransportRegistry& transports) {
  const auto colon = text.find(':');
  if (colon == std::string_view::npos) return false;
  if (transports.knows(text.substr(0, colon))) return true;
  return text.substr(colon).starts_with("://") && text.find('=') > colon;
}

std::string text_of(const Json& object, const char* key) {
  const auto found = object.is_object() ? object.find(key) : object.end();
  return found != object.end() && found->is_string() ? found->get<std::string>() : std::string{};
}

void read_endpoints(const Json& route, DestinationState& state) {
  const auto count = route.find("endpoints_paused");
  if (count == route.end() || !count->is_number_unsigned()) return;
  state.endpoints_paused = count->get<std::size_t>();
  for (const Json& one : route.value("endpoints", Json::array())) {
    const auto time = [&](const char* key) { return parse_time(text_of(one, key)).value_or(Timestamp{}); };
    state.endpoints.push_back({text_of(one, "endpoint"), time("since"), time("next_try"), text_of(one, "last_error")});
  }
}

void refuse_idle(const std::vector<RouteArgument>& routes) {
  for (auto late = routes.begin(); late != routes.end(); ++late) {
    const auto early = std::find_if(routes.begin(), late,
                                    [&](const RouteArgument& route) { return route.pattern.covers(late->pattern); });
    if (early != late)
      throw ConfigError("route '" + name_of(*late) + "' would never get an event: '" + name_of(*early) +
                        "' takes them all. An event goes to one route, the first that matches");
  }
}

}  // namespace

RouteArgument parse_route(std::string_view text, const TransportRegistry& transports) {
  if (is_bare_url(text, transports)) return {RoutePattern{}, std::string{text}};
  const auto equals = text.find('=');
  if (equals == std::string_view::npos)
    throw ConfigError("--to '" + redact_url(text) + "' is no [PATTERN=]URL; this build delivers to: " +
                      transports.schemes() + ", as in --to stdout: or --to 'order.*=stdout:'");
  return {RoutePattern::parse(text.substr(0, equals)), std::string{text.substr(equals + 1)}};
}

std::vector<RouteArgument> chosen_routes(const std::vector<std::string>& to, const Session& session) {
  std::vector<RouteArgument> routes = to.empty() ? session.common.routes : std::vector<RouteArgument>{};
  for (const std::string& text : to) routes.push_back(parse_route(text, session.transports));
  std::stable_partition(routes.begin(), routes.end(),
                        [](const RouteArgument& route) { return route.pattern != RoutePattern{}; });
  refuse_idle(routes);
  return routes;
}

std::string name_of(const RouteArgument& route) { return route.pattern.to_string() + "=" + redact_url(route.url); }

RouteFilter filter_of(const std::vector<RouteArgument>& routes) { return filter_of(states_of(routes)); }

RouteFilter filter_of(const std::vector<RouteState>& routes) {
  RouteFilter filter;
  for (const RouteState& route : routes) filter.push_back({route.pattern, true});
  return filter;
}

std::vector<RouteState> states_of(const std::vector<RouteArgument>& routes) {
  std::vector<RouteState> states;
  for (const RouteArgument& route : routes) states.push_back({route.pattern, name_of(route)});
  return states;
}

nlohmann::json endpoints_json(const DestinationState& state) {
  Json list = Json::array();
  for (const PausedEndpoint& one : state.endpoints)
    list.push_back({{"endpoint", one.name},
                    {"since", format_time(one.since)},
                    {"next_try", format_time(one.next_try)},
                    {"last_error", one.error}});
  return list;
}

void save_routes(IEventQueries& store, const std::vector<RouteState>& routes) {
  Json list = Json::array();
  for (const RouteState& route : routes) {
    const DestinationState& state = route.destination;
    Json object{{"pattern", route.pattern.to_string()}, {"name", route.name}, {"error", state.last_error}};
    if (state.last_error_time) object["error_time"] = format_time(*state.last_error_time);
    if (state.down_since) object["down_since"] = format_time(*state.down_since);
    if (state.next_try) object["next_try"] = format_time(*state.next_try);
    object["endpoints_paused"] = state.endpoints_paused;
    object["endpoints"] = endpoints_json(state);
    list.push_back(std::move(object));
  }
  store.set_note(kRoutesNote, list.dump(-1, ' ', false, Json::error_handler_t::replace));
}

std::optional<std::vector<RouteState>> saved_routes(IEventQueries& store) {
  const auto note = store.note(kRoutesNote);
  if (!note) return std::nullopt;
  const Json list = Json::parse(*note, nullptr, false);
  if (!list.is_array()) return std::nullopt;
  std::vector<RouteState> routes;
  for (const Json& one : list) {
    const std::string pattern = text_of(one, "pattern");
    if (pattern.empty()) continue;
    routes.push_back({RoutePattern::parse(pattern),
                      text_of(one, "name"),
                      {parse_time(text_of(one, "down_since")), parse_time(text_of(one, "next_try")),
                       text_of(one, "error"), parse_time(text_of(one, "error_time"))}});
    read_endpoints(one, routes.back().destination);
  }
  return routes;
}

std::vector<std::uint64_t> count_by_route(const std::vector<ChannelBacklog>& backlog, const RouteFilter& routes) {
  std::vector<std::uint64_t> counts(routes.size() + 1);
  for (const ChannelBacklog& channel : backlog)
    counts[first_match(routes, channel.publish_channel, channel.topic)] += channel.depth;
  return counts;
}

std::uint64_t count_unroutable(IEventQueries& store, const RouteFilter& routes) {
  return count_by_route(store.backlog_by_channel(), routes).back();
}

}  // namespace waybill::cli
