#include "output/health_report.hpp"

#include <algorithm>
#include <nlohmann/json.hpp>

#include "config/command_line.hpp"
#include "output/route_json.hpp"
#include "output/text.hpp"
#include "subscriptions/report.hpp"
#include "waybill/detail/relay_list.hpp"
#include "waybill/quoting.hpp"

namespace waybill::cli {
namespace {

using nlohmann::ordered_json;

ordered_json route_health_json(const DestinationHealth& route) {
  const DestinationState& state = route.state;
  ordered_json object{{"route", route.name},
                      {"backlog", route.backlog},
                      {"destination", state.down_since ? "down" : "up"},
                      {"since", time_or_null(state.down_since)},
                      {"next_try", time_or_null(state.next_try)},
                      {"last_error", state.last_error_time ? ordered_json(state.last_error) : ordered_json()},
                      {"last_error_time", time_or_null(state.last_error_time)},
                      {"pattern", route.key},
                      {"paused", pause_json(route.paused)},
                      {"advice", state.down_since ? ordered_json(cure_for(state.last_error)) : ordered_json()},
                      {"status", to_string(route.status)}};
  if (state.endpoints_paused == 0) return object;
  object["endpoints_paused"] = state.endpoints_paused;
  for (const PausedEndpoint& one : state.endpoints)
    object["endpoints"].push_back({{"endpoint", one.name},
                                   {"last_error", one.error},
                                   {"next_try", format_time(one.next_try)},
                                   {"since", format_time(one.since)}});
  return object;
}

ordered_json problem_json(const Problem& problem) {
  ordered_json object{{"kind", to_string(problem.kind)},
                      {"name", problem.name},
                      {"since", time_or_null(problem.since)},
                      {"events", problem.events},
                      {"deliveries", problem.deliveries},
                      {"reason", problem.reason},
                      {"detail", problem.detail}};
  if (const auto& one = problem.destination) object[one->is_subscription ? "subscription" : "pattern"] = one->key;
  if (problem.kind == Problem::Kind::down) object["advice"] = cure_for(problem.reason);
  return object;
}

std::string advice_for_destination(const Problem& problem, const DestinationHealth& one, const Session& session) {
  const auto command = [&](std::string_view verb, const std::string& words) {
    return "`" + command_for(session, verb) + " " + words + shell_operand(one.key) + "`";
  };
  if (problem.kind == Problem::Kind::dead)
    return command("list", "--status dead --group-by reason --subscription ") + " says why; then retry or cancel them";
  const std::string resume = one.is_subscription ? command("subscriptions", "resume ") : command("resume", "");
  if (problem.kind == Problem::Kind::paused) return resume + " lets it deliver again";
  const std::string cure{cure_for(problem.reason)};
  if (one.paused) return cure + "; a probe that gets through resumes it, and so does " + resume;
  return cure + "; a running relay keeps trying, at once after " +
         command("try", one.is_subscription ? "subscription:" : "");
}

}  // namespace

std::string advice_for(const Problem& problem, const Session& session) {
  if (problem.destination) return advice_for_destination(problem, *problem.destination, session);
  switch (problem.kind) {
    case Problem::Kind::no_relay:
      return "start `waybill relay`, unless one runs on a schedule or with profile=device";
    case Problem::Kind::relay_lost:
      return "see its log, and start it again";
    case Problem::Kind::relay_conflict:
      return kCureForConflict;
    case Problem::Kind::source_failing:
      return "check the broker and the source's URL; the source keeps trying";
    case Problem::Kind::source_lagging:
      return "messages come faster than they are stored: check the store's load, or add a consumer";
    default:
      return "waybill list --status dead --group-by reason,destination says why; then waybill retry, or waybill cancel";
  }
}

std::uint64_t backlog_of(const StoreCounts& counts) {
  const Stats& stats = counts.stats;
  const std::uint64_t rows =
      stats.of(Status::pending) + stats.of(Status::in_progress) + stats.of(Status::failed) - stats.dead;
  // Delivery records do not tell which of their events pass a filter.
  return counts.unwritten == 0 ? rows : std::min(rows, counts.backlog.depth());
}

ordered_json stats_json(const StoreCounts& counts, const StoreHealth& health, const std::vector<SourceLosses>& losses) {
  const Stats& stats = counts.stats;
  ordered_json object;
  for (const Status status : kAllStatuses) object["by_status"][std::string{to_string(status)}] = stats.of(status);
  object["dead"] = stats.dead;
  if (counts.unwritten > 0) object["unwritten"] = counts.unwritten;
  object["backlog"] = backlog_of(counts);
  object["oldest_pending_age_s"] =
      stats.oldest_pending ? ordered_json(age_of(*stats.oldest_pending, counts.time) / std::chrono::seconds{1})
                           : ordered_json();
  object["unroutable"] = health.unroutable ? ordered_json(*health.unroutable) : ordered_json();
  object["archived"] = stats.archived;
  object["purged"] = stats.purged;
  object["dropped"] = stats.dropped;
  object["routes"] = ordered_json::array();
  for (const DestinationHealth& route : health.routes) object["routes"].push_back(route_health_json(route));
  for (const SourceLosses& one : losses)
    object["source_losses"].push_back({{"source", one.source},
                                       {"messages", one.messages},
                                       {"uncounted", one.uncounted},
                                       {"last_time", format_time(one.last_time)},
                                       {"last_reason", one.last_reason}});
  if constexpr (kWithSubscriptions)
    if (!counts.subscriptions.empty()) object["subscriptions"] = subscription_counts_json(counts, health);
  for (const Problem& problem : health.problems) object["problems"].push_back(problem_json(problem));
  return object;
}

}  // namespace waybill::cli
