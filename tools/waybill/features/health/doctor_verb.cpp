// The verb `waybill doctor`, which runs diagnostic checks on a store and prints each finding with its advice.

#include <CLI/CLI.hpp>
#include <algorithm>
#include <nlohmann/json.hpp>

#include "config/arguments.hpp"
#include "config/command_line.hpp"
#include "config/route_arguments.hpp"
#include "config/source_list.hpp"
#include "config/weak_security.hpp"
#include "core/internal/saved_routes.hpp"
#include "features/health/finding_table.hpp"
#include "features/health/health_report.hpp"
#include "output/json_text.hpp"
#include "output/text.hpp"
#include "session.hpp"
#include "store/store_file.hpp"
#include "store/store_setup.hpp"
#include "verb.hpp"
#include "waybill/transports/broker.hpp"
#include "waybill/transports/connectors.hpp"
#include "waybill/transports/survey.hpp"
#include "waybill/verdict.hpp"

namespace waybill::cli {
namespace {

using Level = Finding::Level;

constexpr Duration kBacklogAgeWarning = std::chrono::hours{1};
constexpr Duration kInProgressAgeWarning = std::chrono::hours{1};
constexpr int kExitStatusUnknown = 3;  ///< The other exit statuses are the levels of findings.

constexpr const char* kDoctorExamples =
    R"(Exit status: 0 ok, 1 warning, 2 error, 3 unknown (the store can't be opened, or wrong usage). Each finding is
printed with the name of its check. The checks named destination, durability, security, relays, held-up, source and
rules change the exit status only with --strict; their warnings are printed either way. The checks of a database's log
(see --from) always affect the exit status. If no relay is running, `doctor` says so at once, but warns only when the
oldest unfinished event is an hour old, because a relay may run on a schedule.
With --strict, the check named verdict is that of `waybill check`: its WARNING is a warning, and its CRITICAL an error.

Examples:
  waybill doctor --store sqlite:events.db
  waybill doctor --store sqlite:events.db --json | jq 'select(.level != "ok")')";

Finding backlog_finding(const StoreCounts& counts, std::span<const DestinationHealth> routes) {
  const StoreTotals totals = totals_of(counts);
  std::string depth = counted(counts.backlog.depth(), "unfinished event");
  if (const std::uint64_t more = totals.backlog - counts.backlog.depth(); more > 0)
    depth += " and " + std::to_string(more) + " for subscriptions";
  if (totals.scheduled > 0) depth += " (and " + std::to_string(totals.scheduled) + " scheduled for later)";
  const LongestWait wait = longest_wait(counts, routes);
  if (!wait.since) return {Level::ok, "backlog", depth, {}};
  const std::string seen = depth + ", the oldest from " + format_time(*wait.since);
  if (age_of(*wait.since, counts.time) < kBacklogAgeWarning + wait.every) return {Level::ok, "backlog", seen, {}};
  return {Level::warning, "backlog", seen, "start a relay, or see what holds it: waybill list --status failed"};
}

Finding stuck_in_progress_finding(IEventRepository& store) {
  EventFilter filter;
  filter.statuses = {Status::in_progress};
  std::size_t stuck = 0;
  std::string owner;
  for (const Event& event : store.query(filter, {.after_id = {}, .payloads = false})) {
    if (!event.last_publish_time || store.now() - *event.last_publish_time < kInProgressAgeWarning) continue;
    ++stuck;
    owner = event.locked_by.value_or("nobody");
  }
  if (stuck == 0) return {Level::ok, "in-progress", "none for longer than an hour", {}};
  return {Level::warning, "in-progress", counted(stuck, "event") + " for over an hour, one of them held by " + owner,
          "see what that relay waits for; when it is gone, its lease runs out and another one takes over"};
}

Finding clock_step_finding(IEventRepository& store) {
  const std::size_t ahead = store.waits_ahead();
  if (ahead == 0) return {Level::ok, "clock-step", "no lease or retry time began in the future", {}};
  return {Level::warning, "clock-step",
          "the lease or retry time of " + counted(ahead, "event") +
              " began in the future: the clock was set back, now is " + format_time(store.now()),
          "if that time is right, let a relay run: each of them then waits for its own length at most"};
}

/// Describes a check that can't run, or a store that can't be opened.
Finding failed_check_finding(const char* name, const StorageError& error, const Session& session) {
  return {Level::error, name, error.what(), init_command_for(error, session)};
}

Finding health_verdict_finding(IEventRepository& store, const Session& session) {
  const HealthVerdict verdict = judge_health(store, expected_sources(session));
  if (verdict.delivery == HealthLevel::ok) return {Level::ok, "verdict", "`waybill check` says OK", {}};
  return {verdict.delivery == HealthLevel::warning ? Level::warning : Level::error, "verdict", verdict.summary(),
          "see `" + command_for(session, "check") + "`"};
}

#ifdef WAYBILL_WITH_SETUP
constexpr bool kWithBrokerChecks = true;
#else
constexpr bool kWithBrokerChecks = false;  // A device's program stays small.
#endif

struct DoctorArguments {
  bool strict{false};
  std::vector<std::string> from;
  std::vector<std::string> to;
};

/// Asks the brokers among the destinations for settings that can lose events. It connects only to those that the user
/// names, by --to or in the configuration. The routes that relays have saved in the store are just listed as not
/// examined, because those URLs lack their secrets, and anyone who can write the store could have changed them.
[[maybe_unused]] std::vector<Finding> broker_findings(IEventRepository& store, const Session& session,
                                                      const std::vector<std::string>& to) try {
  const CommonOptions& common = session.common;
  std::vector<std::string> urls;
  for (const RouteOptions& route :
       to.empty() || common.has_own_routes ? common.routes : parse_route_flags(to, session.transports))
    urls.push_back(route.url);
  for (const auto& [subscription, start] : common.subscriptions) urls.push_back(subscription.to);
  std::vector<Finding> findings;
  if (urls.empty())
    for (const RouteState& route : saved_routes(store).value_or(std::vector<RouteState>{}))
      if (const std::string url = route.target(); brokers::find_broker(url.substr(0, url.find(':'))) != nullptr)
        findings.push_back({Level::ok, "durability", url + ": not examined; name it with --to or --config", {}});
  for (auto url = urls.begin(); url != urls.end(); ++url)
    if (std::find(urls.begin(), url, *url) == url)
      for (Finding& one : durability_findings(*url)) findings.push_back(std::move(one));
  return findings;
} catch (const ConfigError& error) {
  return {{Level::warning, "durability", error.what(), "correct the destination's URL"}};
}

/// Runs all checks of a store in its constructor, and collects their findings. The flag `counts` of its methods says
/// whether a finding counts for `worst_level`, which becomes the exit status. It is `true` for the checks that always
/// do, and `strict` for those that do only with --strict.
class FindingCollector {
 public:
  FindingCollector(IEventRepository& store, const Session& session, const DoctorArguments& arguments)
      : session_(session) {
    using enum Problem::Kind;
    const bool strict = arguments.strict;
    run_check_catching_errors({"store"}, true, [&] {
      for (Finding& finding : store.diagnose()) add(std::move(finding), true);
    });
    run_check_catching_errors({"preset"}, true, [&] {
      for (Finding& finding : rule_findings(store)) add(std::move(finding), strict);
    });
    StoreCounts counts;
    std::exception_ptr uncounted;
    try {
      counts = count_store(store);
    } catch (const StorageError&) {
      uncounted = std::current_exception();
    }
    StoreHealth health;
    std::exception_ptr unread;  // The error of read_health(), on which the later checks depend.
    try {
      health = read_health(store, counts);
    } catch (const StorageError&) {
      unread = std::current_exception();
    }
    run_check_catching_errors({"backlog", "dead"}, true, [&] {
      if (uncounted) std::rethrow_exception(uncounted);
      add(backlog_finding(counts, health.routes), true);
      backlog_level_ = findings.back().level;
      add_problems(dead_problems(counts), "dead", {dead}, "no dead events", true);
    });
    run_check_catching_errors({"in-progress"}, true, [&] { add(stuck_in_progress_finding(store), true); });
    run_check_catching_errors({"clock-step"}, true, [&] { add(clock_step_finding(store), true); });
    run_check_catching_errors({"security"}, strict, [&] {
      for (Finding& finding : find_security_weaknesses(session.common, store)) add(std::move(finding), strict);
    });
    run_check_catching_errors({"routes"}, true, [&] {
      if (unread) std::rethrow_exception(unread);
      add_problems(health.problems, "routes", {no_route},
                   health.routes.empty() ? "no relay has run yet" : "every unfinished event has one", true);
    });
    run_check_catching_errors({"destination"}, strict, [&] {
      if (unread) std::rethrow_exception(unread);
      add_problems(health.problems, "destination", {down, failing, suspect, paused}, "none is noted as down or paused",
                   strict);
      add_problems(health.problems, "relays", {no_relay, relay_lost, relay_failing, relay_conflict},
                   counted(health.relays, "relay") + " listed as running", strict);
      add_problems(health.problems, "held-up", {blocked, stale_lease, stalled, overdue}, "", strict);
      add_problems(health.problems, "source", {source_failing, source_lagging, source_unread}, "", strict);
      add_problems(health.problems, "retention", {retention}, "", true);
    });
    if constexpr (kWithBrokerChecks)
      run_check_catching_errors({"durability"}, strict, [&] {
        if (unread) return;
        for (Finding& finding : broker_findings(store, session, arguments.to)) add(std::move(finding), strict);
      });
    // A store in memory belongs to one process, so this one's says nothing about delivery.
    if (strict && !store.store_traits().is_in_memory) add(health_verdict_finding(store, session), true);
  }

  std::vector<Finding> findings;
  Level worst_level{Level::ok};

 private:
  void add(Finding finding, bool counts) {
    if (counts) worst_level = std::max(worst_level, finding.level);
    findings.push_back(std::move(finding));
  }

  /// Runs a check. If the store fails, it adds an error under each of the check's `names`, and the other checks go on.
  void run_check_catching_errors(std::initializer_list<const char*> names, bool counts,
                                 const std::function<void()>& run_check) {
    try {
      run_check();
    } catch (const StorageError& error) {
      for (const char* name : names) add(failed_check_finding(name, error, session_), counts);
    }
  }

  /// Adds a finding for each problem of these kinds, or else the text `if_none`, unless that is empty.
  void add_problems(const std::vector<Problem>& problems, const char* name, std::initializer_list<Problem::Kind> kinds,
                    const std::string& if_none, bool counts) {
    const std::size_t before = findings.size();
    for (const Problem& one : problems)
      if (std::find(kinds.begin(), kinds.end(), one.kind) != kinds.end())
        add({one.kind == Problem::Kind::no_relay ? backlog_level_ : Level::warning, name, one.detail,
             advice_for(one, session_)},
            counts);
    if (findings.size() == before && !if_none.empty()) add({Level::ok, name, if_none, {}}, counts);
  }

  const Session& session_;
  Level backlog_level_{Level::ok};  ///< A missing relay has this level too, since one may run on a schedule.
};

void print_json(const std::vector<Finding>& findings) {
  for (const Finding& finding : findings)
    print_json_line(object_text({{"level", level_name(finding.level)},
                                 {"name", finding.name},
                                 {"detail", finding.detail},
                                 {"advice", finding.advice}}));
}

void print_findings(const std::vector<Finding>& findings, const Session& session) {
  session.common.json ? print_json(findings) : print_table(findings);
}

/// Examines the logs that --from or the file's [[source]]s name. A broker has nothing to examine.
std::vector<Finding> change_log_findings(Session session, const std::vector<std::string>& urls) {
  std::erase_if(session.common.sources, [](const ConfiguredSource& source) { return !is_change_log_url(source.url); });
  const std::vector<ResolvedSource> sources = resolve_sources(session, urls);
  std::vector<Finding> findings;
  for (const ResolvedSource& source : sources) {
    if (!source.change_log) throw ConfigError("--from takes the URL of a database; " + source.name + " is a broker");
    for (Finding& finding : source.change_log->diagnose()) {
      if (sources.size() > 1) finding.detail.insert(0, source.name + ": ");
      findings.push_back(std::move(finding));
    }
  }
  return findings;
}

int run_doctor(const Session& session, const DoctorArguments& arguments) {
  const std::vector<Finding> of_logs =
      kWithChangeLog ? change_log_findings(session, arguments.from) : std::vector<Finding>{};
  std::vector<Finding> findings;
  int status = kDone;
  const std::string& url = session.common.store;
  try {
    // A relay can deliver straight from a log, through a store in memory. Then only the log can be examined.
    if (!kWithChangeLog || of_logs.empty() || !(url.empty() || is_memory_store(url))) {
      FindingCollector examination(*session.open(OpenMode::read_only), session, arguments);
      findings = std::move(examination.findings);
      status = static_cast<int>(examination.worst_level);
    }
  } catch (const StorageError& error) {
    findings.push_back(failed_check_finding("open", error, session));
    status = kExitStatusUnknown;
  }
  if constexpr (kWithChangeLog)
    for (const Finding& finding : of_logs) {
      status = std::max(status, static_cast<int>(finding.level));
      findings.push_back(finding);
    }
  print_findings(findings, session);
  return status;
}

}  // namespace

Action define_doctor(CLI::App& app, Session& session) {
  const auto arguments = std::make_shared<DoctorArguments>();
  app.add_flag("--strict", arguments->strict,
               "let the checks named destination, durability, security, relays, held-up, source and rules change the "
               "exit status too, and add the verdict of `waybill check`");
  if constexpr (kWithBrokerChecks)
    add_list(app, "--to", arguments->to,
             "also ask this broker for settings that can lose events; by default the destinations of --config")
        ->type_name("[PATTERN=]URL");
  if constexpr (kWithChangeLog)
    ignore_global_settings(*add_list(app, "--from", arguments->from,
                                     "also examine whether this database's log can be read as a source; by default the "
                                     "databases among the [[source]]s of --config")
                                ->type_name("URL"));
  app.footer(kDoctorExamples);
  return [arguments, &session] { return run_doctor(session, *arguments); };
}

}  // namespace waybill::cli
