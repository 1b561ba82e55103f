// Implements `waybill pause`, `resume` and `try`. An operator's process has no connection to the relays, so it writes
// the command into the store, where each relay's OperatorCommandPoller reads it. A pause therefore also holds for
// relays that start later. engine/control/command_note.hpp has the format.

#include <algorithm>
#include <functional>
#include <nlohmann/json.hpp>
#include <thread>
#include <utility>

#include "core/internal/quoting.hpp"
#include "core/internal/redaction.hpp"
#include "core/internal/relay_list.hpp"
#include "core/internal/saved_routes.hpp"
#include "core/internal/subscription_commands.hpp"
#include "core/internal/wording.hpp"
#include "engine/control/command_note.hpp"
#include "engine/store/json_note.hpp"
#include "features/admin/search.hpp"
#include "waybill/health.hpp"
#include "waybill/url.hpp"

namespace waybill {
namespace {

std::vector<RouteState> known_routes(IEventRepository& store, const DestinationCommand& command) {
  std::vector<RouteState> known = saved_routes(store).value_or(std::vector<RouteState>{});
  for (RouteState& route : states_of(command.new_routes)) add_route(std::move(route), known);
  // A pause outlives its route, and an operator must still be able to lift it.
  const nlohmann::json commands = kCommandsNote.read(store);
  for (const auto& entry : commands.items())
    if (parse_pause(entry.value())) add_route({RoutePattern::parse(entry.key()), entry.key()}, known);
  return known;
}

/// Returns the destinations that the command names. Throws ConfigError if one is unknown.
CommandResult resolve_destination_names(IEventRepository& store, const DestinationCommand& command,
                                        const std::vector<RouteState>& routes) {
  CommandResult meant;
  std::set<std::string> unknown(command.names.begin(), command.names.end());
  std::vector<std::string> known;
  for (const RouteState& route : routes) {
    known.push_back(route.pattern.to_string());
    const auto is_it = [&](const std::string& text) { return route.goes_by(text); };
    if (!command.all_routes && std::none_of(command.names.begin(), command.names.end(), is_it)) continue;
    std::erase_if(unknown, is_it);
    const DestinationState& state = route.destination;
    const bool down = state.down_since || state.next_try || state.endpoints_paused > 0 || state.failing_since;
    meant.destinations.push_back({route.name, known.back(), false, down});
  }
  for (const std::string& name : subscription_names(store)) {
    known.push_back(name);
    if (unknown.erase(name) + unknown.erase(Outage::key_of_subscription(name)) > 0)
      meant.destinations.push_back({name});
    else if (command.all_routes || std::count(command.names.begin(), command.names.end(), name) > 0)
      meant.left_out.push_back(name);
  }
  if (known.empty()) throw ConfigError("no routes are known: no relay has run on this table, and none are configured");
  if (command.all_routes != command.names.empty())
    throw ConfigError("name routes or subscriptions, or else ask for all routes; `waybill stats` lists them");
  if (const auto name = unknown.begin(); name != unknown.end())
    throw ConfigError("there is no route or subscription '" + redact_url(*name) + "'; " + name_advice(*name, known));
  if (meant.destinations.empty()) throw ConfigError("no routes are known, and subscriptions have to be named");
  return meant;
}

nlohmann::json pause_entry(const DestinationCommand& command, Timestamp now, const RouteState& route,
                           const std::vector<RouteState>& known) {
  nlohmann::json pause = json_object({{"since", now},
                                      {"by", command.by},
                                      {"reason", command.reason},
                                      {"target", route.target()},
                                      {"path_hash", std::uint64_t{route.path_hash}, route.path_hash != 0}});
  for (const RouteState& other : known)
    if (other.pattern != route.pattern && other.target() == route.target() && other.path_hash == route.path_hash)
      pause["beside"].push_back(other.pattern.to_string());
  return pause;
}

/// Applies the command to one route in `commands`, and reports the effect in `result`. Only a paused route can be
/// resumed, and only one that is not paused can be paused or tried. `resume` and `try` write the same: an entry without
/// a pause, and with a higher counter.
void write_command_to_entry(const DestinationCommand& command, Timestamp now, const std::vector<RouteState>& known,
                            nlohmann::json& commands, CommandedDestination& result) {
  const RouteState& route = *std::ranges::find(known, RoutePattern::parse(result.pattern), &RouteState::pattern);
  result.paused = pause_of_route(commands, route);
  result.changed = result.paused.has_value() == (command.kind == DestinationCommand::Kind::resume);
  if (!result.changed) return;
  const auto lift = [&](const std::string& key) {
    nlohmann::json& entry = object_at(commands, key);
    entry = json_object({{"tries", count_at(entry, "tries") + 1}});
  };
  if (command.kind == DestinationCommand::Kind::pause) {
    object_at(commands, result.pattern)["paused"] = pause_entry(command, now, route, known);
  } else {
    lift(result.pattern);  // Whoever resumes a route does not want to wait for its breaker either.
    while (pause_of_route(commands, route)) lift(pause_key(commands, route));
  }
  result.paused = pause_of_route(commands, route);
}

/// Makes the destination's retrying events due, without which a probe might find nothing to send. They get all their
/// attempts anew, so that trying early costs them none. Returns whether there were any.
bool make_retries_due(IEventRepository& store, const CommandedDestination& one) {
  ChangeRequest request;
  if (one.pattern.empty())
    request.search.subscription = one.name;
  else if (const auto routes = saved_routes(store);
           routes && std::ranges::count(*routes, RoutePattern::parse(one.pattern), &RouteState::pattern) > 0)
    request.search = make_search(store, {{"route", one.pattern}});
  else
    return false;
  request.search.filter.dead = false;
  return retry_events(store, request).changed > 0;
}

}  // namespace

void require_short_reason(const DestinationCommand& command) {
  constexpr std::size_t kMaxPauseReasonBytes = 1000;
  if (command.reason.size() > kMaxPauseReasonBytes) throw ConfigError("the reason has more than 1000 bytes");
}

CommandResult apply_command(IEventRepository& store, const DestinationCommand& command) {
  require_short_reason(command);
  const std::vector<RouteState> routes = known_routes(store, command);
  CommandResult result = resolve_destination_names(store, command, routes);
  const bool has_routes = !result.destinations.front().pattern.empty();  // Routes come first.
  const Timestamp now = store.now();
  if (has_routes)
    kCommandsNote.edit(store, [&](nlohmann::json& commands) {
      for (CommandedDestination& one : result.destinations)
        if (!one.pattern.empty()) write_command_to_entry(command, now, routes, commands, one);
      return !commands.is_null();
    });
  for (CommandedDestination& one : result.destinations) {
    if (one.pattern.empty()) one = command_subscription(store, one.name, command);
    if (!one.pattern.empty() && command.kind == DestinationCommand::Kind::resume &&
        resume_destination(store, Outage::key_of_route(RoutePattern::parse(one.pattern)), command.by))
      one.changed = true;
  }
  // Wait until every relay must have read the command, even a worker that has claimed events in advance. Then no
  // delivery begins after a pause has returned, and no relay puts off the events of a try to the end of its old wait.
  if (has_routes && command.kind != DestinationCommand::Kind::resume)
    std::this_thread::sleep_for(kCommandsCacheTime + 2 * kInterruptLook);
  for (CommandedDestination& one : result.destinations)
    if (command.kind == DestinationCommand::Kind::try_now && one.changed && make_retries_due(store, one))
      one.down = true;
  return result;
}

bool is_relay_listed(IEventRepository& store) {
  const std::vector<ListedRelay> relays = listed_relays(store);
  return std::any_of(relays.begin(), relays.end(), std::mem_fn(&ListedRelay::delivers));
}

}  // namespace waybill
