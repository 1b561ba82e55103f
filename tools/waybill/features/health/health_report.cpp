// Formats a store's health, its problems and the advice for them, for `waybill stats` and the HTTP API.
//
// A JSON member is written as {name, value}, or as {name, value, condition} if it is left out unless the condition
// holds. A "cure" is the advice that cure_for() has for a problem or for a destination's error.

#include "features/health/health_report.hpp"

#include <algorithm>
#include <nlohmann/json.hpp>

#include "config/command_line.hpp"
#include "features/subscriptions/report.hpp"
#include "output/json_text.hpp"
#include "output/route_json.hpp"
#include "output/text.hpp"
#include "session.hpp"

namespace waybill::cli {

using nlohmann::ordered_json;

ordered_json limits_json(const std::vector<EndpointLimit>& limits) {
  ordered_json list = ordered_json::array();
  for (const EndpointLimit& one : limits)
    push_object(list, {{"endpoint", one.endpoint, !one.endpoint.empty()},
                       {one.is_rate() ? "per_second" : "concurrency", one.value},
                       {"reason", one.reason}});
  return list;
}

ordered_json route_health_json(const DestinationHealth& route) {
  const DestinationState& state = route.state;
  ordered_json object = json_object(
      {{"route", route.name},
       {"backlog", route.backlog},
       {"destination", state.down_since ? "down" : "up"},
       {"since", state.down_since},
       {"next_try", state.next_try},
       {"last_error", state.last_error_time ? ordered_json(state.last_error) : ordered_json()},
       {"last_error_time", state.last_error_time},
       {"pattern", route.key},
       {"paused", pause_json(route.paused)},
       {"advice", state.down_since ? ordered_json(cure_for(state.last_error)) : ordered_json()},
       {"status", to_string(route.status)},
       {"failing_since", state.failing_since, state.failing_since.has_value()},
       {"failing_endpoint", state.failing_endpoint, !state.failing_endpoint.empty()},
       {"success_percent", std::uint64_t{state.success_percent.value_or(0)}, state.success_percent.has_value()},
       {"limits", limits_json(state.limits), !state.limits.empty()},
       {"label", route.label, !route.label.empty()},
       {"rate", route.rate, !route.rate.empty()},
       {"every", format_duration(route.every), route.every > Duration{0}},
       {"expired", route.expired, route.expired > 0},
       {"scheduled", route.scheduled, route.scheduled > 0}});
  if (state.endpoints_paused == 0) return object;
  set_members(object, {{"endpoints_paused", state.endpoints_paused}});
  for (const PausedEndpoint& one : state.endpoints)
    push_object(object["endpoints"],
                {{"endpoint", one.name}, {"last_error", one.error}, {"next_try", one.next_try}, {"since", one.since}});
  return object;
}

std::string advice_for(const Problem& problem, const Session& session) {
  // The advice is a list of clauses separated by "; ", some of which quote a `waybill` command. No command can reach a
  // store in another process's memory. For such a store each command is spelled as a NUL, and the advice is then cut
  // off before the first clause that has one.
  const std::string no_command(1, '\0');
  std::string cure = cure_for(problem, [&](std::string_view verb) {
    const bool is_in_memory =
        !session.common.store.empty() && session.common.listed_as.empty() && session.store_url().scheme == "memory";
    return is_in_memory ? no_command : command_for(session, verb);
  });
  if (const std::size_t command = cure.find(no_command); command != std::string::npos) {
    const std::size_t end = cure.rfind("; ", command);
    cure.resize(end == std::string::npos ? 0 : end);
  }
  return cure;
}

std::string joined_details(const std::vector<Problem>& reasons) {
  std::string text;
  for (const Problem& one : reasons) text.append(text.empty() ? "" : "; ").append(one.detail);
  return text;
}

std::string advice_text(const std::vector<Problem>& reasons, const Session& session) {
  std::string text;
  for (const Problem& one : reasons)
    if (const std::string cure = advice_for(one, session); !cure.empty())
      text.append(text.empty() ? "" : "; ").append(cure);
  return text;
}

ordered_json problem_json(const Problem& problem) {
  ordered_json object = json_object({{"kind", to_string(problem.kind)},
                                     {"name", problem.name},
                                     {"since", problem.since},
                                     {"events", problem.events},
                                     {"deliveries", problem.deliveries},
                                     {"reason", problem.reason},
                                     {"detail", problem.detail},
                                     {"fault", is_fault(problem.kind)}});
  if (const auto& one = problem.destination)
    set_members(object, {{one->is_subscription ? "subscription" : "pattern", one->key},
                         {"label", one->label, !one->label.empty()}});
  const bool is_down = problem.kind == Problem::Kind::down || problem.kind == Problem::Kind::failing ||
                       problem.kind == Problem::Kind::suspect;
  const std::string cure = cure_for(problem);
  set_members(object, {{"until", problem.until, problem.until.has_value()},
                       {"event_no", problem.event_no, !problem.event_no.empty()},
                       {"holder", problem.holder, !problem.holder.empty()},
                       {"at_least", true, problem.is_sampled},
                       {"advice", cure_for(problem.reason), is_down},
                       {"advice", problem.advice, !problem.advice.empty()},
                       {"cure", cure, !cure.empty()}});
  return object;
}

ordered_json problems_json(const std::vector<Problem>& problems) {
  ordered_json list = ordered_json::array();
  for (const Problem& problem : problems) list.push_back(problem_json(problem));
  return list;
}

void add_reasons(const std::vector<Problem>& reasons, std::string& event_json) {
  // The event is a serialized JSON object, so the member goes in before its closing brace.
  if (reasons.empty()) return;
  event_json.insert(event_json.size() - 1, R"(,"reasons":)" + json_text(problems_json(reasons)));
}

std::uint64_t backlog_of(const StoreCounts& counts) {
  const Stats& stats = counts.stats;
  return stats.of(Status::pending) - stats.scheduled + stats.of(Status::in_progress) + stats.of(Status::failed) -
         stats.dead;
}

ordered_json stats_json(const StoreCounts& counts, const StoreHealth& health, const std::vector<SourceLosses>& losses) {
  const Stats& stats = counts.stats;
  ordered_json object;
  for (const Status status : kAllStatuses) object["by_status"][std::string{to_string(status)}] = stats.of(status);
  std::optional<std::int64_t> age;
  if (stats.oldest_pending) age = age_of(*stats.oldest_pending, counts.time) / std::chrono::seconds{1};
  set_members(object, {{"dead", stats.dead},
                       {"scheduled", stats.scheduled, stats.scheduled > 0},
                       {"backlog", backlog_of(counts)},
                       {"oldest_pending_age_s", age},
                       {"unroutable", health.unroutable},
                       {"archived", stats.archived},
                       {"purged", stats.purged},
                       {"dropped", stats.dropped}});
  for (const auto& [name, rule] : health.rules.all()) object["rules"][name] = rule.value;
  for (const DroppedClass& one : stats.dropped_by_class)
    push_object(object["dropped_by_class"], {{"class", one.pattern}, {"events", one.events}});
  if (const auto& salvages = stats.salvages)
    object["salvages"] =
        json_object({{"lost", salvages->lost}, {"last_time", salvages->last}, {"last_report", salvages->report}});
  object["routes"] = ordered_json::array();
  for (const DestinationHealth& route : health.routes) object["routes"].push_back(route_health_json(route));
  for (const SourceState& one : health.sources)
    push_object(object["sources"], {{"source", one.name},
                                    {"status", to_string(one.status)},
                                    {"since", one.since},
                                    {"trouble", one.trouble},
                                    {"lag", one.lag},
                                    {"lag_bytes", one.lag_bytes},
                                    {"held_bytes", one.held_bytes}});
  for (const SourceLosses& one : losses)
    push_object(object["source_losses"], {{"source", one.source},
                                          {"messages", one.messages},
                                          {"uncounted", one.uncounted},
                                          {"last_time", one.last_time},
                                          {"last_reason", one.last_reason}});
  if (!counts.subscriptions.empty()) object["subscriptions"] = subscription_counts_json(counts, health);
  for (const Problem& problem : health.problems) object["problems"].push_back(problem_json(problem));
  if (!health.waits.empty()) object["waits"] = problems_json(health.waits);
  return object;
}

}  // namespace waybill::cli
