#include "routes.hpp"

#include <algorithm>
#include <nlohmann/json.hpp>

#include "json_note.hpp"
#include "route_control.hpp"
#include "waybill/transports/exec.hpp"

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

RouteState route_in(const Json& entry) {
  DestinationState state{time_at(entry, "down_since"), time_at(entry, "next_try"), text_at(entry, "error"),
                         time_at(entry, "error_time"), static_cast<std::size_t>(count_at(entry, "endpoints_paused"))};
  for (const Json& one : member_at(entry, "endpoints"))
    state.endpoints.push_back({text_at(one, "endpoint"), time_at(one, "since").value_or(Timestamp{}),
                               time_at(one, "next_try").value_or(Timestamp{}), text_at(one, "last_error")});
  return {RoutePattern::parse(text_at(entry, "pattern")), text_at(entry, "name"), std::move(state),
          duration_at(entry, "longest_pause")};
}

Json route_entry(const RouteState& route, std::uint64_t relay, const Json& before) {
  DestinationState state = route.destination;
  for (const Json& old : before) {
    if (state.last_error_time || text_at(old, "name") != route.name) continue;
    state.last_error = text_at(old, "error");  // a restart does not make it undone
    state.last_error_time = time_at(old, "error_time");
  }
  Json entry{{"pattern", route.pattern.to_string()}, {"name", route.name}, {"error", state.last_error}};
  if (relay != 0) entry["relay"] = relay;
  if (state.last_error_time) entry["error_time"] = format_time(*state.last_error_time);
  if (state.down_since) entry["down_since"] = format_time(*state.down_since);
  if (state.next_try) entry["next_try"] = format_time(*state.next_try);
  if (state.down_since || state.endpoints_paused > 0) entry["longest_pause"] = format_duration(route.longest_pause);
  entry["endpoints_paused"] = state.endpoints_paused;
  entry["endpoints"] = endpoints_json(state);
  return entry;
}

void refuse_idle(const std::vector<RouteArgument>& routes, const TransportRegistry& transports) {
  for (auto late = routes.begin(); late != routes.end(); ++late) {
    const auto early = std::find_if(routes.begin(), late,
                                    [&](const RouteArgument& route) { return route.pattern.covers(late->pattern); });
    if (early == late) continue;
    for (const auto& route : {early, late})
      transports.check(route->url);  // a name would show an unknown option's value
    throw ConfigError("route '" + name_of(*late) + "' would never get an event: '" + name_of(*early) +
                      "' takes them all. An event goes to one route, the first that matches");
  }
}

}  // namespace

RouteArgument parse_route(std::string_view text, const TransportRegistry& transports) {
  if (is_bare_url(text, transports)) return {RoutePattern{}, std::string{text}};
  const auto equals = text.find('=');
  // An address that lacks its scheme: what follows the = is the value of an option, and may be a key.
  const bool has_query = text.find('?') < equals && !is_bare_url(text.substr(equals + 1), transports);
  if (equals == std::string_view::npos || has_query)
    throw ConfigError("--to '" + redact_url(text.substr(0, has_query ? text.find('?') : text.size())) +
                      (has_query ? "?***" : "") + "' is no [PATTERN=]URL; this build delivers to: " +
                      transports.schemes() + ", as in --to stdout: or --to 'order.*=stdout:'");
  return {RoutePattern::parse(text.substr(0, equals)), std::string{text.substr(equals + 1)}};
}

std::vector<RouteArgument> chosen_routes(const std::vector<std::string>& to, const Session& session) {
  std::vector<RouteArgument> routes;
  if (to.empty() || session.common.has_own_routes)
    routes = session.common.routes;
  else
    for (const std::string& text : to) routes.push_back(parse_route(text, session.transports));
  std::stable_partition(routes.begin(), routes.end(),
                        [](const RouteArgument& route) { return route.pattern != RoutePattern{}; });
  refuse_idle(routes, session.transports);
  return routes;
}

std::string name_of(const RouteArgument& route) { return route.pattern.to_string() + "=" + redact_url(route.url); }

Duration given_timeout(std::string_view url) {
  Duration longest{0};
  try {
    const Url parsed = Url::parse(url);
    for (const auto& [option, value] : parsed.query)
      if (option == "timeout" || option == "connect_timeout")
        longest = std::max(longest, parse_duration(value).value_or(longest));
  } catch (const ConfigError&) {
    // Whoever opens the destination says what is wrong with its URL.
  }
  return longest;
}

Duration timeout_of(std::string_view url) {
  const Duration given = given_timeout(url);
  return given == Duration{0} && url.starts_with("exec:") ? ExecOptions{}.time_limit : given;
}

RouteFilter filter_of(const std::vector<RouteArgument>& routes) { return filter_of(states_of(routes)); }

RouteFilter filter_of(const std::vector<RouteState>& routes) {
  RouteFilter filter;
  for (const RouteState& route : routes) filter.push_back({route.pattern, true});
  return filter;
}

std::vector<RouteState> states_of(const std::vector<RouteArgument>& routes) {
  std::vector<RouteState> states;
  for (const RouteArgument& route : routes)
    states.push_back({route.pattern, name_of(route), {}, route.breaker.max_pause});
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

void estimate_next_tries(RouteState& route, Timestamp now) {
  const Duration longest = route.longest_pause;
  if (longest <= Duration{0}) return;
  const auto move_on = [&](Timestamp failed, Timestamp& next) {
    for (Duration pause = 2 * (next - failed); next < now && pause > Duration{0} && pause < longest; pause *= 2)
      next += pause;
    if (next < now) next += ((now - next) / longest + 1) * longest;
  };
  DestinationState& state = route.destination;
  if (state.next_try && state.last_error_time) move_on(*state.last_error_time, *state.next_try);
  for (PausedEndpoint& one : state.endpoints) move_on(one.since, one.next_try);
}

void add_route(RouteState route, std::vector<RouteState>& routes) {
  // Before one that would take all its events, as a relay that had both would have them.
  const auto wider = std::find_if(routes.begin(), routes.end(), [&](const RouteState& one) {
    return one.pattern == route.pattern || one.pattern.covers(route.pattern);
  });
  if (wider == routes.end() || wider->pattern != route.pattern) routes.insert(wider, std::move(route));
}

void save_routes(IEventQueries& store, const std::vector<RouteState>& routes, const RoutesWriter& writer) {
  edit_json_note(store, kRoutesNote, [&](Json& entries) {
    const std::vector<std::uint64_t> others = writer.others();  // only now: whoever is in `entries` has joined before
    Json list = Json::array();
    const auto add_own = [&] {
      for (const RouteState& route : routes) list.push_back(route_entry(route, writer.id, entries));
    };
    if (!writer.leaves) add_own();
    for (const Json& entry : entries)
      if (std::find(others.begin(), others.end(), count_at(entry, "relay")) != others.end()) list.push_back(entry);
    if (writer.leaves) add_own();
    entries = std::move(list);
  });
}

std::optional<std::vector<RouteState>> saved_routes(IEventQueries& store) {
  const Json entries = read_json_note(store, kRoutesNote);
  if (!entries.is_array()) return std::nullopt;
  std::vector<RouteState> routes;
  for (const Json& entry : entries)
    if (!text_at(entry, "pattern").empty()) add_route(route_in(entry), routes);
  add_pauses(store, routes);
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
