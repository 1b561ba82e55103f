// Relays publish the state of their routes in one note, from which commands such as `waybill stats` read it.
// The entry is a JSON list with an element for each route of each relay. A running relay puts its own elements first,
// and a reader takes the first one for each pattern.

#include "waybill/route_state.hpp"

#include <algorithm>
#include <nlohmann/json.hpp>

#include "base/ascii.hpp"
#include "base/erased.hpp"
#include "base/url/scheme_traits.hpp"
#include "core/internal/notes.hpp"
#include "core/internal/redaction.hpp"
#include "core/internal/saved_routes.hpp"
#include "core/internal/sorting.hpp"
#include "engine/control/stored_name.hpp"
#include "engine/flow/flow_constants.hpp"
#include "engine/flow/noted_failing.hpp"
#include "engine/store/json_note.hpp"

namespace waybill {
namespace {

constexpr auto kRoutesNote = json_note(notes::kRoutes);

std::optional<unsigned> parse_success_percent(const nlohmann::json& entry) {
  if (!entry.contains("success_percent")) return std::nullopt;
  return static_cast<unsigned>(count_at(entry, "success_percent"));
}

std::string parse_route_name(const nlohmann::json& entry) { return stored_name_at(entry, "name").name; }

RouteState parse_route_state(const nlohmann::json& entry) {
  DestinationState state{time_at(entry, "down_since"), time_at(entry, "next_try"), text_at(entry, "error"),
                         time_at(entry, "error_time"), static_cast<std::size_t>(count_at(entry, "endpoints_paused"))};
  state.failing_since = time_at(entry, "failing_since");
  state.failing_endpoint = text_at(entry, "failing_endpoint");
  state.success_percent = parse_success_percent(entry);
  for (const nlohmann::json& one : member_at(entry, "endpoints"))
    state.endpoints.push_back({text_at(one, "endpoint"), time_at(one, "since").value_or(Timestamp{}),
                               time_at(one, "next_try").value_or(Timestamp{}), text_at(one, "last_error")});
  for (const nlohmann::json& one : member_at(entry, "limits"))
    state.limits.push_back(
        {text_at(one, "endpoint"), text_at(one, "reason"), static_cast<std::size_t>(count_at(one, "value"))});
  RouteState route{RoutePattern::parse(text_at(entry, "pattern")), parse_route_name(entry), std::move(state),
                   duration_at(entry, "longest_pause")};
  if (entry.contains("ordered")) route.ordering = Ordering::aggregate;
  if (entry.contains("skips_dead")) route.dead_head = DeadHead::skip;
  route.rate = text_at(entry, "rate");
  route.is_subscriptions_route = entry.contains("hands_over") || route.target() == kHandoverUrl;
  route.replays = entry.contains("replays");
  route.every = duration_at(entry, "every");
  route.path_hash = stored_name_at(entry, "name").path_hash;
  return route;
}

/// Each relay adds to the highest number that any has written for the pattern, so that one is the total.
std::uint64_t total_expired_events(const nlohmann::json& entries, const RoutePattern& pattern) {
  std::uint64_t total = 0;
  for (const nlohmann::json& entry : entries)
    if (text_at(entry, "pattern") == pattern.to_string()) total = std::max(total, count_at(entry, "expired"));
  return total;
}

/// Returns the list's element for one route. `before` is the list as it was stored, from which the route inherits what
/// a new relay does not know yet, such as the last error. A member with a third element is written only if that is
/// true.
nlohmann::json route_entry(const RouteState& route, std::uint64_t relay, const nlohmann::json& before) {
  DestinationState state = route.destination;
  for (const nlohmann::json& old : before) {
    // The last error outlasts a restart, and one that an erasure has cleared does not come back.
    const bool is_erased =
        text_at(old, "error") == kErasedReason && state.last_error_time == time_at(old, "error_time");
    if ((state.last_error_time && !is_erased) || parse_route_name(old) != route.name) continue;
    state.last_error = text_at(old, "error");
    state.last_error_time = time_at(old, "error_time");
  }
  // The first element with this name is the most recent one.
  const auto latest = std::find_if(before.begin(), before.end(),
                                   [&](const nlohmann::json& old) { return parse_route_name(old) == route.name; });
  if (latest != before.end()) {
    state.failing_since = failing_since(state, time_at(*latest, "failing_since"));
    if (!state.success_percent) state.success_percent = parse_success_percent(*latest);
  }
  const std::uint64_t expired = total_expired_events(before, route.pattern) + route.expired;
  const bool is_probed = state.down_since || state.endpoints_paused > 0;
  nlohmann::json entry = json_object(
      {{"pattern", route.pattern.to_string()},
       {"name", route.name},
       {"path_hash", std::uint64_t{route.path_hash}, route.path_hash != 0},
       {"error", state.last_error},
       {"relay", relay, relay != 0},
       {"ordered", true, route.ordering == Ordering::aggregate},
       {"skips_dead", true, route.dead_head == DeadHead::skip},
       {"rate", route.rate, !route.rate.empty()},
       {"every", format_duration(route.every), route.every > Duration{0}},
       {"expired", expired, expired > 0},
       {"hands_over", true, route.is_subscriptions_route},
       {"replays", true, route.replays},
       {"error_time", state.last_error_time, state.last_error_time.has_value()},
       {"down_since", state.down_since, state.down_since.has_value()},
       {"failing_since", state.failing_since, state.failing_since.has_value()},
       {"failing_endpoint", state.failing_endpoint, !state.failing_endpoint.empty()},
       {"success_percent", std::uint64_t{state.success_percent.value_or(0)}, state.success_percent.has_value()},
       {"next_try", state.next_try, state.next_try.has_value()},
       {"longest_pause", format_duration(route.longest_pause), is_probed},
       {"endpoints_paused", state.endpoints_paused},
       {"endpoints", nlohmann::json::array()}});
  for (const PausedEndpoint& one : state.endpoints)
    push_object(entry["endpoints"],
                {{"endpoint", one.name}, {"since", one.since}, {"next_try", one.next_try}, {"last_error", one.error}});
  for (const EndpointLimit& one : state.limits)
    push_object(entry["limits"], {{"endpoint", one.endpoint}, {"reason", one.reason}, {"value", one.value}});
  return entry;
}

/// A label has no colon, which tells it from a URL.
void require_valid_label(const std::string& label) {
  if (label.size() > 64 || label.starts_with('-') || !std::all_of(label.begin(), label.end(), is_name_character))
    throw ConfigError("a route's name is 1 to 64 letters, digits and -._, and no - first");
}

}  // namespace

std::string RouteOptions::name() const {
  return pattern.to_string() + "=" + (label.empty() ? name_of_url(url) : label);
}

std::string RouteState::target() const { return name.substr(std::min(name.size(), pattern.to_string().size() + 1)); }

bool RouteState::goes_by(const std::string& text) const {
  const std::string own = pattern.to_string();
  const std::string url = text.starts_with(own + "=") ? text.substr(own.size() + 1) : text;
  return text == own || text == pattern.channel + ":" + pattern.topic || text == name || url == target() ||
         (name_of_url(url) == target() && hash_of_path(url) == path_hash);
}

void arrange_routes(std::vector<RouteOptions>& routes, const std::function<void(const std::string&)>& check_url) {
  const auto is_last = [](const RouteOptions& route) { return route.pattern == RoutePattern{}; };
  sort_items(routes, [&](const RouteOptions& a, const RouteOptions& b) { return !is_last(a) && is_last(b); });
  for (auto late = routes.begin(); late != routes.end(); ++late) {
    require_valid_label(late->label);
    const auto early = std::find_if(routes.begin(), late,
                                    [&](const RouteOptions& route) { return route.pattern.covers(late->pattern); });
    if (early == late) continue;
    // The name of a route would show the value of an unknown option, which may be a secret.
    for (const auto& route : {early, late})
      if (check_url) check_url(route->url);
    throw ConfigError("route '" + late->name() + "' would never get an event: '" + early->name() +
                      "' takes them all. An event goes to one route, the first that matches");
  }
}

std::vector<RouteState> states_of(const std::vector<RouteOptions>& routes, Ordering ordering, DeadHead dead_head) {
  std::vector<RouteState> states;
  for (const RouteOptions& route : routes)
    states.push_back({route.pattern,
                      route.name(),
                      {},
                      route.policy.breaker_options().max_pause,
                      {},
                      ordering,
                      dead_head,
                      route.policy.rate,
                      0,
                      route.url == kHandoverUrl,
                      replays_from_store(route.url),
                      route.policy.every.value_or(Duration{0}),
                      route.label.empty() ? hash_of_path(route.url) : std::uint16_t{0}});
  return states;
}

// Relays don't record a probe that changes nothing, so a stored time of the next probe may lie in the past. This
// replays the pauses since then: they grow until they reach the longest, which then repeats.
void estimate_next_tries(RouteState& route, Timestamp now) {
  const Duration longest = route.longest_pause;
  if (longest <= Duration{0}) return;
  const auto move_on = [&](Timestamp down_since, Timestamp failed, Timestamp& next) {
    for (Duration pause = next - failed; next < now; next += pause) {
      // The recorded pause stands in for the policy's first one, which is not recorded.
      pause = std::max(pause, (next - down_since) / flow_constants::kOutageToPauseRatio);
      if (pause <= Duration{0} || pause >= longest) break;
    }
    if (next < now) next += ((now - next) / longest + 1) * longest;
  };
  DestinationState& state = route.destination;
  if (state.next_try && state.last_error_time)
    move_on(state.down_since.value_or(*state.last_error_time), *state.last_error_time, *state.next_try);
  for (PausedEndpoint& one : state.endpoints) move_on(one.since, one.since, one.next_try);
}

void add_route(RouteState route, std::vector<RouteState>& routes) {
  // The new route goes before a route that would take all its events, as it would in a relay that had both.
  const auto wider = std::find_if(routes.begin(), routes.end(), [&](const RouteState& one) {
    return one.pattern == route.pattern || one.pattern.covers(route.pattern);
  });
  if (wider == routes.end() || wider->pattern != route.pattern) routes.insert(wider, std::move(route));
}

// Replaces the writer's elements, keeps those of the relays that `writer.others` names, and drops the rest. A writer
// that is ending puts its own last, so that readers prefer what the running relays know.
void save_routes(IEventRepository& store, const std::vector<RouteState>& routes, const RoutesWriter& writer) {
  kRoutesNote.edit(store, [&](nlohmann::json& entries) {
    // The list of relays is read after this entry, so it has every relay that has written into the entry.
    const std::vector<std::uint64_t> others = writer.others();
    nlohmann::json list = nlohmann::json::array();
    const auto add_own = [&] {
      for (const RouteState& route : routes) list.push_back(route_entry(route, writer.id, entries));
    };
    if (!writer.leaves) add_own();
    for (const nlohmann::json& entry : entries)
      if (std::find(others.begin(), others.end(), count_at(entry, "relay")) != others.end()) list.push_back(entry);
    if (writer.leaves) add_own();
    entries = std::move(list);
  });
}

std::optional<std::vector<RouteState>> saved_routes(IEventRepository& store) {
  const nlohmann::json entries = kRoutesNote.read(store);
  if (!entries.is_array()) return std::nullopt;
  std::vector<RouteState> routes;
  for (const nlohmann::json& entry : entries)
    if (!text_at(entry, "pattern").empty()) add_route(parse_route_state(entry), routes);
  for (RouteState& route : routes) route.expired = total_expired_events(entries, route.pattern);
  add_pauses(store, routes);
  return routes;
}

std::vector<std::uint64_t> count_by_route(const std::vector<ChannelBacklog>& backlog, const RouteFilter& routes) {
  std::vector<std::uint64_t> counts(routes.size() + 1);
  for (const ChannelBacklog& channel : backlog)
    counts[first_match(routes, channel.publish_channel, channel.topic)] += channel.depth;
  return counts;
}

std::uint64_t count_unroutable(IEventRepository& store, const RouteFilter& routes) {
  return count_by_route(store.backlog_by_channel(), routes).back();
}

}  // namespace waybill
