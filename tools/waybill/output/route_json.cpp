// Builds the JSON objects for relays, pauses and groups of failures that `--json` and the HTTP API return.
//
// A JSON member is written as {name, value}, or as {name, value, condition} if it is left out unless the condition
// holds. The add_...() functions take an event that is serialized already, and insert a member before its closing
// brace.

#include "output/route_json.hpp"

#include <algorithm>
#include <nlohmann/json.hpp>

#include "core/internal/relay_list.hpp"

namespace waybill::cli {
namespace {

using nlohmann::ordered_json;

ordered_json relay_json(const ListedRelay& relay, const RelayList& list) {
  ordered_json routes = ordered_json::array();
  for (const ListedRoute& route : relay.routes)
    push_object(routes, {{"route", route.name},
                         {"pattern", route.pattern},
                         {"workers", route.workers},
                         {"stands_by", route.stands_by}});
  ordered_json sources = ordered_json::array();
  for (const ListedSource& source : relay.sources)
    push_object(sources, {{"source", source.name},
                          {"trouble", source.trouble},
                          {"lag", source.lag},
                          {"behind_since", source.behind_since},
                          {"status", to_string(state_of(source).status)},
                          {"lag_bytes", source.lag_bytes},
                          {"held_bytes", source.held_bytes}});
  return json_object({{"owner", relay.owner},
                      {"host", relay.host},
                      {"pid", relay.pid},
                      {"version", relay.version},
                      {"started", relay.started},
                      {"routes", routes},
                      {"sources", sources},
                      {"state", state_of(relay)},
                      {"seen", relay.seen},
                      {"lease_s", std::chrono::duration<double>(relay.lease).count()},
                      {"write_once", relay.write_once},
                      {"workers", relay.workers()},
                      {"leases", list.leases_of(relay)}});
}

}  // namespace

ordered_json time_or_null(std::optional<Timestamp> time) {
  return time ? ordered_json(format_time(*time)) : ordered_json();
}

ordered_json relays_json(const RelayList& list) {
  ordered_json relays = ordered_json::array();
  for (const ListedRelay& relay : list.relays) relays.push_back(relay_json(relay, list));
  ordered_json leases = ordered_json::array();
  for (const LeaseHolder& holder : list.leases)
    push_object(leases, {{"owner", holder.owner},
                         {"events", holder.events},
                         {"expired", holder.expired},
                         {"since", holder.since},
                         {"until", holder.until}});
  return json_object({{"now", list.now}, {"relays", relays}, {"leases", leases}, {"more_leases", list.more_leases}});
}

ordered_json command_result_json(const CommandResult& result) {
  const auto changed = std::count_if(result.destinations.begin(), result.destinations.end(),
                                     [](const CommandedDestination& one) { return one.changed; });
  ordered_json object = json_object({{"changed", changed}, {"routes", ordered_json::array()}});
  for (const CommandedDestination& one : result.destinations) {
    const bool is_route = !one.pattern.empty();
    push_object(object[is_route ? "routes" : "subscriptions"], {{is_route ? "route" : "name", one.name},
                                                                {"pattern", one.pattern, is_route},
                                                                {"changed", one.changed},
                                                                {"paused", pause_json(one.paused)}});
  }
  if (!result.left_out.empty()) object["left_out"] = result.left_out;
  return object;
}

ordered_json failure_group_json(const FailureGroup& group) {
  const auto values = [](const GroupValues& of) { return json_object({{"values", of.some}, {"more", of.more}}); };
  return json_object(
      {{"group", group.id},
       {"dead", group.dead},
       {"count", group.count},
       {"first", group.first},
       {"last", group.last},
       {"reason", values(group.reasons)},
       {"type", values(group.types)},
       {"destination", values(group.destinations)},
       {"example", group.example},
       {"subscription", group.subscription.empty() ? ordered_json() : ordered_json(group.subscription)}});
}

void add_found_deliveries(const FoundEvents& found, const Event& event, std::string& event_json) {
  if (const auto its = found.handovers.find(event.id); its != found.handovers.end())
    add_handover(event, its->second, event_json);
  if (const auto names = found.dead_for.find(event.id); names != found.dead_for.end())
    event_json.insert(event_json.size() - 1, R"(,"dead_for":)" + json_text(names->second));
}

// A handover counts, by state, the deliveries of an event that the route `subscriptions:` has passed on to
// subscriptions. That route sends nothing itself, so the event's own status does not tell whether it has arrived.
void add_handover(const Event& event, const waybill::Handover& handover, std::string& event_json) {
  const ordered_json object = json_object({{"state", event.archived ? "archived" : handover.state()},
                                           {"delivered", handover.delivered},
                                           {"waiting", handover.waiting},
                                           {"dead", handover.dead},
                                           {"expired", handover.expired},
                                           {"cancelled", handover.cancelled}});
  event_json.insert(event_json.size() - 1, R"(,"handover":)" + json_text(object));
}

ordered_json pause_json(const std::optional<Pause>& pause) {
  if (!pause) return nullptr;
  return json_object({{"since", pause->since},
                      {"by", pause->by},
                      {"reason", pause->reason},
                      {"down_since", pause->down_since, pause->down_since.has_value()}});
}

}  // namespace waybill::cli
