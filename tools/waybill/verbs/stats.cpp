// `waybill stats`: how many events are where.

#include <CLI/CLI.hpp>
#include <algorithm>
#include <nlohmann/json.hpp>

#include "config/arguments.hpp"
#include "config/route_arguments.hpp"
#include "output/daily.hpp"
#include "output/store_counts.hpp"
#include "output/text.hpp"
#include "session.hpp"
#include "subscriptions/report.hpp"
#include "verb.hpp"
#include "waybill/detail/route_commands.hpp"
#include "waybill/detail/route_state.hpp"
#include "waybill/writer_findings.hpp"

namespace waybill::cli {
namespace {

constexpr const char* kStatsExamples =
    R"(Words: backlog is pending, in progress and failed events that will be tried again. Dead events are failed ones
that nobody tries again by itself. Unroutable are unfinished events no route takes: the routes are those of --to, else
those of [[route]] in --config, else those of the relay that ran last on this store. Archived, purged, dropped,
unroutable and the routes are of the whole store, whatever the filter. A route's destination and its last error are as
that relay noted them last: within a second of a change. While a destination stays down its next try is an estimate.
Subscriptions, where there are any, are of the whole store too.

With --daily: events by the day they were created (UTC), as of the last `waybill rollup`, archived and purged ones
included; --since and --until stand for whole days, the last one excluded unless it has begun.

Examples:
  waybill stats --store sqlite:events.db
  waybill stats --store sqlite:events.db --json | jq .by_status.succeeded
  waybill stats --store sqlite:events.db --type ORDER_PAID --since 24h
  waybill stats --store sqlite:events.db --daily --since 7d)";

struct StatsOptions {
  std::string type;
  std::string topic;
  std::string since;
  std::string until;
  std::vector<std::string> to;
  bool daily{false};
};

/// The routes to count by; what the last relay knows of their destinations comes with them.
std::vector<RouteState> routes_to_count(const StatsOptions& options, const Session& session, IEventQueries& store) {
  const std::vector<RouteState> saved = saved_routes(store).value_or(std::vector<RouteState>{});
  std::vector<RouteState> chosen = states_of(chosen_routes(options.to, session));
  if (chosen.empty()) return saved;
  for (RouteState& route : chosen) {
    const auto known =
        std::find_if(saved.begin(), saved.end(), [&](const RouteState& s) { return s.name == route.name; });
    if (known != saved.end()) route = *known;
  }
  add_pauses(store, chosen);
  return chosen;
}

StoreCounts ask(const StatsOptions& options, const Session& session) {
  const auto repository = session.open(OpenMode::read_only);
  const Timestamp now = repository->now();
  StatsRequest request;
  if (!options.type.empty()) request.event_type = options.type;
  if (!options.topic.empty()) request.topic = options.topic;
  if (!options.since.empty()) request.created_from = resolve_time(options.since, now);
  if (!options.until.empty()) request.created_until = resolve_time(options.until, now);
  log_writer_findings(*repository, session.log());  // rows without a status are in none of the counts
  const Stats stats = repository->stats(request);
  const std::vector<RouteState> routes = routes_to_count(options, session, *repository);
  std::vector<ChannelBacklog> by_channel;
  if (!routes.empty()) by_channel = repository->backlog_by_channel();
  StoreCounts counts = count_store(stats, now, routes, by_channel);
  if constexpr (kWithSubscriptions) counts.subscriptions = server::count_subscriptions(*repository);
  counts.losses = read_losses(*repository);
  return counts;
}

void print_routes(const StoreCounts& answer) {
  if (answer.routes.empty()) return;
  print_line("");
  const auto time = [](const std::optional<Timestamp>& at) { return at ? format_short(*at) : std::string{}; };
  Table table{{{"ROUTE"}, {"BACKLOG", 0, true}, {"DESTINATION", 80}, {"NEXT TRY", 0}, {"LAST ERROR", 0}, {"", 80}}};
  for (std::size_t at = 0; at < answer.routes.size(); ++at) {
    const RouteState& route = answer.routes[at];
    const DestinationState& state = route.destination;
    const std::string health = state.down_since ? "down since " + time(state.down_since) : "up";
    table.add({route.name, std::to_string(answer.by_route[at]), route.paused ? pause_text(*route.paused) : health,
               time(state.next_try), time(state.last_error_time), state.last_error});
    for (const PausedEndpoint& one : state.endpoints)
      table.add({"  " + one.name, "", "paused since " + time(one.since), time(one.next_try), "", one.error});
    if (state.endpoints_paused > state.endpoints.size())
      table.add({"  and " + std::to_string(state.endpoints_paused - state.endpoints.size()) + " more", "", "paused", "",
                 "", ""});
  }
  table.print();
}

void print_table(const StoreCounts& answer) {
  Table table{{{"", 0}, {"EVENTS", 0, true}, {"", 0}}};
  const auto row = [&table](std::string_view name, std::uint64_t count, std::string remark = {}) {
    table.add({std::string{name}, std::to_string(count), std::move(remark)});
  };
  for (const Status status : kAllStatuses) {
    std::string remark;
    if (status == Status::pending && answer.oldest_pending)
      remark = "oldest " + format_age(*answer.oldest_pending) + " ago";
    if (status == Status::failed && answer.stats.dead > 0) remark = std::to_string(answer.stats.dead) + " of them dead";
    row(to_string(status), answer.stats.of(status), remark);
  }
  row("backlog", answer.backlog);
  if (!answer.routes.empty())
    row("unroutable", answer.by_route.back(), answer.by_route.back() > 0 ? "no route takes them" : "");
  else
    table.add({"unroutable", "?", "no relay has run yet; --to says the routes"});
  row("archived", answer.stats.archived);
  row("purged", answer.stats.purged);
  row("dropped", answer.stats.dropped, answer.stats.dropped > 0 ? "undelivered, the buffer was full" : "");
  table.print();
  print_routes(answer);
  if constexpr (kWithSubscriptions) print_subscription_counts(answer.subscriptions, answer.time);
  if (!answer.losses.empty()) print_line("");
  for (const SourceLosses& one : answer.losses)
    print_line(printable_line(one.source + ": " + loss_in_words(one.messages, one.uncounted) + ", last at " +
                              format_short(one.last_time) + ": " + one.last_reason));
}

void print_daily(const StatsOptions& options, const Session& session) {
  if (!options.topic.empty() || !options.to.empty())
    throw ConfigError("--daily counts by day, type and status: it goes without --topic and --to");
  const auto repository = session.open(OpenMode::read_only);
  const Timestamp now = repository->now();
  DailyStatsRequest request;
  if (!options.type.empty()) request.event_type = options.type;
  if (!options.since.empty()) request.from = day_of(resolve_time(options.since, now));
  if (!options.until.empty()) request.until = std::chrono::ceil<std::chrono::days>(resolve_time(options.until, now));
  print_days(repository->daily_stats(request), session);
}

}  // namespace

Action define_stats(CLI::App& app, Session& session) {
  const auto options = std::make_shared<StatsOptions>();
  app.add_option("--type", options->type, "only this event type")->type_name("TYPE");
  app.add_option("--topic", options->topic, "only this topic")->type_name("TOPIC");
  add_time(app, "--since", options->since, "only events created at or after this");
  add_time(app, "--until", options->until, "only events created before this");
  add_list(app, "--to", options->to, "routes as `relay` takes them, for the number of unroutable events")
      ->type_name("[PATTERN=]URL");
  app.add_flag("--daily", options->daily, "by day, as of the last rollup");
  app.footer(kStatsExamples);
  return [options, &session] {
    if (options->daily) {
      print_daily(*options, session);
      return static_cast<int>(kDone);
    }
    const StoreCounts answer = ask(*options, session);
    session.common.json
        ? print_json_line(to_json(answer).dump(-1, ' ', false, nlohmann::json::error_handler_t::replace))
        : print_table(answer);
    return static_cast<int>(kDone);
  };
}

}  // namespace waybill::cli
