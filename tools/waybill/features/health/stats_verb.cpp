// The verb `waybill stats`, which counts a store's events by status and shows the state of its routes and sources.

#include <CLI/CLI.hpp>
#include <algorithm>
#include <nlohmann/json.hpp>

#include "config/arguments.hpp"
#include "config/route_arguments.hpp"
#include "config/source_list.hpp"
#include "core/internal/saved_routes.hpp"
#include "features/health/health_report.hpp"
#include "features/retention/daily.hpp"
#include "features/subscriptions/report.hpp"
#include "output/text.hpp"
#include "session.hpp"
#include "verb.hpp"
#include "waybill/admin.hpp"
#include "waybill/writer_findings.hpp"

namespace waybill::cli {
namespace {

constexpr const char* kStatsExamples =
    R"(The backlog is the events that are pending, in progress or waiting for a retry, without the scheduled ones:
those have never been tried, and their time has not come. Dead events have failed and are not retried automatically.
Unroutable events are in the backlog and match no route. The routes are those of --to, else those
of [[route]] in --config, else those of the relay that ran last on this store. The counts of archived, purged, dropped
and unroutable events, and those of each route and subscription, cover the whole store, whatever the filter. A relay
records each destination's state and last error in the store within a second of a change. For a destination that stays
down, the time shown for the next try is an estimate. A destination is shown as "up" only while a relay is known to run.
The output ends with what else is stuck, and what to do about it.

With --daily: events by the day they were created (UTC), as of the last `waybill rollup`, archived and purged ones
included; --since and --until stand for whole days; the day of --until is included unless that time is exactly 00:00
UTC.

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

/// Returns the routes of --to or --config, with what the last relay has recorded of their destinations.
std::vector<RouteState> routes_to_count(const StatsOptions& options, const Session& session, IEventRepository& store) {
  std::vector<RouteState> chosen = states_of(effective_routes(options.to, session));
  if (chosen.empty()) return chosen;
  const std::vector<RouteState> saved = saved_routes(store).value_or(std::vector<RouteState>{});
  for (RouteState& route : chosen) {
    const auto known =
        std::find_if(saved.begin(), saved.end(), [&](const RouteState& s) { return s.name == route.name; });
    if (known != saved.end()) route = *known;
  }
  add_pauses(store, chosen);
  return chosen;
}

void print_routes(const std::vector<DestinationHealth>& routes) {
  if (routes.empty()) return;
  print_line("");
  const auto time = [](const std::optional<Timestamp>& at) { return at ? format_short(*at) : std::string{}; };
  Table table{{{"ROUTE"}, {"BACKLOG", 0, true}, {"DESTINATION", 100}, {"NEXT TRY", 0}, {"LAST ERROR", 0}, {"", 80}}};
  for (const DestinationHealth& route : routes) {
    const DestinationState& state = route.state;
    table.add({route.name, std::to_string(route.backlog), status_text(route), time(state.next_try),
               time(state.last_error_time), state.last_error});
    for (const EndpointLimit& one : state.limits)
      if (!one.endpoint.empty()) table.add({"  " + one.endpoint, "", limit_text(one), "", "", ""});
    for (const PausedEndpoint& one : state.endpoints)
      table.add({"  " + one.name, "", "paused since " + time(one.since), time(one.next_try), "", one.error});
    if (state.endpoints_paused > state.endpoints.size())
      table.add({"  and " + std::to_string(state.endpoints_paused - state.endpoints.size()) + " more", "", "paused", "",
                 "", ""});
  }
  table.print();
}

void print_binding_rules(const StoreRules& rules) {
  std::string line;
  for (const RuleSpec& spec : rule_specs())
    if (spec.force == RuleSpec::Force::binding && rules.find(spec.name) != nullptr)
      line.append(" ").append(spec.name).append("=").append(rules.value(spec.name));
  if (!line.empty()) print_line("\nrules:" + safe_text(line));
}

void print_sources(const std::vector<SourceState>& sources, Timestamp now) {
  if (sources.empty()) return;
  print_line("");
  Table table{{{"SOURCE", 80}, {"LOG HELD", 0, true}, {"STATE", 80}}};
  for (const SourceState& one : sources)
    table.add({one.name, one.held_bytes ? format_size(*one.held_bytes) : "", status_text(one, now)});
  table.print();
}

void print_events(const StoreCounts& counts, const StoreHealth& health, bool is_filtered) {
  const std::optional<std::uint64_t> unroutable = health.unroutable;
  const Stats& stats = counts.stats;
  Table table{{{"", 0}, {"EVENTS", 0, true}, {"", 0}}};
  const auto row = [&table](std::string_view name, std::uint64_t count, std::string remark = {}) {
    table.add({std::string{name}, std::to_string(count), std::move(remark)});
  };
  const auto oldest = [&counts](std::optional<Timestamp> since) {
    return since ? "oldest " + format_age(age_of(*since, counts.time)) + " ago" : "";
  };
  for (const Status status : kAllStatuses) {
    std::string remark;
    if (status == Status::pending) remark = oldest(stats.oldest_pending);
    if (status == Status::failed && stats.dead > 0) remark = std::to_string(stats.dead) + " of them dead";
    row(to_string(status), stats.of(status), remark);
  }
  if (stats.scheduled > 0) row("scheduled", stats.scheduled, "of the pending: not due yet, and not in the backlog");
  // The backlog's age is known only for the whole store.
  row("backlog", backlog_of(counts), is_filtered ? "" : oldest(counts.backlog.oldest));
  if (unroutable)
    row("unroutable", *unroutable, *unroutable > 0 ? "no route takes them" : "");
  else
    table.add({"unroutable", "?", "no relay has run yet; name the routes with --to"});
  for (const DestinationHealth& route : health.routes)
    if (route.expired > 0)
      row("expired", route.expired, "cancelled undelivered by the max_age of the route " + route.key);
  row("archived", stats.archived);
  row("purged", stats.purged);
  row("dropped", stats.dropped, stats.dropped > 0 ? "undelivered, the buffer was full" : "");
  for (const DroppedClass& one : stats.dropped_by_class) row("  " + one.pattern, one.events, "of the dropped");
  if (stats.salvages) row("lost", stats.salvages->lost, "the file was damaged, and salvaged");
  table.print();
}

/// Logs and returns the faults that other programs have caused in the outbox table.
std::vector<Finding> log_table_findings(IEventRepository& store, const Session& session) try {
  std::vector<Finding> findings = writer_findings(store);
  for (const Finding& finding : findings)
    session.log()(finding.level == Finding::Level::error ? LogLevel::error : LogLevel::warning,
                  finding.detail + " -> " + finding.advice);
  return findings;
} catch (const StorageError&) {
  return {};  // Counting the store comes next, and will report the error.
}

void print_stats(const StatsOptions& options, const Session& session) {
  const auto store = session.open(OpenMode::read_only);
  const Timestamp now = store->now();
  StatsRequest request;
  if (!options.type.empty()) request.event_type = options.type;
  if (!options.topic.empty()) request.topic = options.topic;
  if (!options.since.empty()) request.created_from = resolve_time(options.since, now);
  if (!options.until.empty()) request.created_until = resolve_time(options.until, now);
  // The findings are logged first, because a fault of the table may be why the count fails.
  std::vector<Finding> findings = log_table_findings(*store, session);
  StoreCounts counts = count_store(*store, request);
  counts.findings = std::move(findings);
  StoreHealth health =
      read_health(*store, counts, routes_to_count(options, session, *store), expected_sources(session));
  const std::vector<SourceLosses> losses = read_losses(*store);
  if (session.common.json) {
    print_json_line(stats_json(counts, health, losses).dump(-1, ' ', false, nlohmann::json::error_handler_t::replace));
    return;
  }
  print_events(counts, health, request.event_type || request.topic || request.created_from || request.created_until);
  print_binding_rules(health.rules);
  print_sources(health.sources, now);
  print_routes(health.routes);
  print_subscription_counts(counts, health);
  // Leave out the problems that are reported elsewhere: destinations that are down or paused are in the tables above,
  // faults of the outbox table were logged, and the losses of sources are printed below.
  std::erase_if(health.problems, [&](const Problem& one) {
    using enum Problem::Kind;
    const auto is_its_source = [&](const SourceLosses& source) { return source.source == one.name; };
    return one.kind == down || one.kind == paused || one.kind == table ||
           (one.kind == lost && std::any_of(losses.begin(), losses.end(), is_its_source));
  });
  health.problems.insert(health.problems.end(), health.waits.begin(), health.waits.end());
  if (!losses.empty() || !health.problems.empty()) print_line("");
  for (const SourceLosses& one : losses)
    print_line(printable_line(one.source + ": " + loss_in_words(one.messages, one.uncounted) + ", last at " +
                              format_short(one.last_time) + ": " + one.last_reason));
  for (const Problem& problem : health.problems) {
    print_line(safe_text(problem.detail));
    if (const std::string cure = advice_for(problem, session); !cure.empty()) print_line("  -> " + safe_text(cure));
  }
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
  print_daily_counts(repository->daily_stats(request), session);
}

}  // namespace

Action define_stats(CLI::App& app, Session& session) {
  const auto options = std::make_shared<StatsOptions>();
  app.add_option("--type", options->type, "only this event type")->type_name("TYPE");
  app.add_option("--topic", options->topic, "only this topic")->type_name("TOPIC");
  add_time(app, "--since", options->since, "only events created at or after this");
  add_time(app, "--until", options->until, "only events created before this");
  add_list(app, "--to", options->to,
           "a route, written as for `relay --to`; events that match no such route count as unroutable")
      ->type_name("[PATTERN=]URL");
  app.add_flag("--daily", options->daily, "show the counts for each day, as of the last `waybill rollup`");
  app.footer(kStatsExamples);
  return [options, &session] {
    options->daily ? print_daily(*options, session) : print_stats(*options, session);
    return static_cast<int>(kDone);
  };
}

}  // namespace waybill::cli
