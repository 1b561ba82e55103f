#include "output/route_json.hpp"

#include <algorithm>
#include <nlohmann/json.hpp>

namespace waybill::cli {
namespace {

using nlohmann::ordered_json;

ordered_json relay_json(const ListedRelay& relay, const RelayList& list) {
  ordered_json routes = ordered_json::array();
  for (const ListedRoute& route : relay.routes)
    routes.push_back({{"route", route.name}, {"pattern", route.pattern}, {"workers", route.workers}});
  ordered_json sources = ordered_json::array();
  for (const ListedSource& source : relay.sources)
    sources.push_back({{"source", source.name},
                       {"trouble", source.trouble},
                       {"lag", source.lag ? ordered_json(*source.lag) : ordered_json()},
                       {"behind_since", time_or_null(source.behind_since)}});
  return {{"owner", relay.owner},
          {"host", relay.host},
          {"pid", relay.pid},
          {"version", relay.version},
          {"started", format_time(relay.started)},
          {"routes", std::move(routes)},
          {"sources", std::move(sources)},
          {"state", relay.running ? "running" : "lost"},
          {"seen", format_time(relay.seen)},
          {"lease_s", std::chrono::duration<double>(relay.lease).count()},
          {"write_once", relay.write_once},
          {"workers", relay.workers()},
          {"leases", list.leases_of(relay)}};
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
    leases.push_back({{"owner", holder.owner},
                      {"events", holder.events},
                      {"expired", holder.expired},
                      {"since", time_or_null(holder.since)},
                      {"until", time_or_null(holder.until)}});
  return {{"now", format_time(list.now)},
          {"relays", std::move(relays)},
          {"leases", std::move(leases)},
          {"more_leases", list.more_leases}};
}

ordered_json commanded_json(const CommandResult& result) {
  ordered_json object{{"changed", 0}, {"routes", ordered_json::array()}};
  for (const CommandedDestination& one : result.destinations) {
    ordered_json entry = one.pattern.empty() ? ordered_json{{"name", one.name}}
                                             : ordered_json{{"route", one.name}, {"pattern", one.pattern}};
    entry["changed"] = one.changed;
    entry["paused"] = pause_json(one.paused);
    object[one.pattern.empty() ? "subscriptions" : "routes"].push_back(std::move(entry));
    if (one.changed) object["changed"] = object["changed"].get<std::size_t>() + 1;
  }
  if (!result.left_out.empty()) object["left_out"] = result.left_out;
  return object;
}

ordered_json group_json(const FailureGroup& group) {
  const auto values = [](const GroupValues& of) { return ordered_json{{"values", of.some}, {"more", of.more}}; };
  return {{"group", group.id},
          {"dead", group.dead},
          {"count", group.count},
          {"first", format_time(group.first)},
          {"last", format_time(group.last)},
          {"reason", values(group.reasons)},
          {"type", values(group.types)},
          {"destination", values(group.destinations)},
          {"example", group.example},
          {"subscription", group.subscription.empty() ? ordered_json() : ordered_json(group.subscription)}};
}

void add_dead_for(const FoundEvents& found, const Event& event, std::string& event_json) {
  if (const auto names = found.dead_for.find(event.id); names != found.dead_for.end())
    event_json.insert(event_json.size() - 1, R"(,"dead_for":)" + json_text(names->second));
}

std::string json_text(const ordered_json& object) {
  return object.dump(-1, ' ', false, ordered_json::error_handler_t::replace);
}

ordered_json pause_json(const std::optional<Pause>& pause) {
  if (!pause) return nullptr;
  ordered_json object{{"since", format_time(pause->since)}, {"by", pause->by}, {"reason", pause->reason}};
  if (pause->down_since) object["down_since"] = format_time(*pause->down_since);
  return object;
}

}  // namespace waybill::cli
