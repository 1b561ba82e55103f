// `waybill doctor`: is the store as it should be?

#include <CLI/CLI.hpp>
#include <algorithm>
#include <nlohmann/json.hpp>

#include "config/command_line.hpp"
#include "output/route_findings.hpp"
#include "output/text.hpp"
#include "session.hpp"
#include "store/store_file.hpp"
#include "subscriptions/report.hpp"
#include "verb.hpp"
#include "waybill/backlog_age.hpp"
#include "waybill/detail/relay_list.hpp"
#include "waybill/detail/route_state.hpp"

namespace waybill::cli {
namespace {

using Level = Finding::Level;

constexpr Duration kOldBacklog = std::chrono::hours{1};
constexpr Duration kLongDelivery = std::chrono::hours{1};
constexpr int kUnknown = 3;  ///< an exit status; the others are the levels

constexpr const char* kDoctorExamples =
    R"(Exit status, as that of check: 0 ok, 1 warning, 2 error, 3 unknown (the store can't be opened, or wrong usage).
It speaks of the store: warnings of a destination that is down or paused, or of a lost relay, count only with --strict.

Examples:
  waybill doctor --store sqlite:events.db
  waybill doctor --store sqlite:events.db --json | jq 'select(.level != "ok")')";

const char* level_name(Finding::Level level) {
  switch (level) {
    case Finding::Level::ok:
      return "ok";
    case Finding::Level::warning:
      return "warning";
    case Finding::Level::error:
      break;
  }
  return "error";
}

Finding backlog_finding(IEventRepository& store) {
  const Backlog backlog = aged_backlog(store);
  const std::string depth = counted(backlog.depth(), "unfinished event");
  if (!backlog.oldest) return {Level::ok, "backlog", depth, {}};
  const Duration age = std::max(store.now() - *backlog.oldest, Duration{0});
  const std::string seen = depth + ", the oldest from " + format_time(*backlog.oldest);
  if (age < kOldBacklog) return {Level::ok, "backlog", seen, {}};
  return {Level::warning, "backlog", seen, "start a relay, or see what holds it: waybill list --status failed"};
}

Finding dead_finding(IEventRepository& store) {
  const std::uint64_t dead = store.stats({}).dead;
  if (dead == 0) return {Level::ok, "dead", "no dead events", {}};
  return {Level::warning, "dead", counted(dead, "event") + " will not be tried again",
          "waybill list --status dead --group-by reason,destination says why; then waybill retry, or waybill cancel"};
}

Finding progress_finding(IEventRepository& store) {
  EventFilter filter;
  filter.statuses = {Status::in_progress};
  std::size_t stuck = 0;
  std::string owner;
  for (const Event& event : store.query(filter, {.after_id = {}, .payloads = false})) {
    if (!event.last_publish_time || store.now() - *event.last_publish_time < kLongDelivery) continue;
    ++stuck;
    owner = event.locked_by.value_or("nobody");
  }
  if (stuck == 0) return {Level::ok, "in-progress", "none for longer than an hour", {}};
  return {Level::warning, "in-progress", counted(stuck, "event") + " for over an hour, one of them held by " + owner,
          "see what that relay waits for; when it is gone, its lease runs out and another one takes over"};
}

Finding ahead_finding(IEventRepository& store) {
  const std::size_t ahead = store.waits_ahead();
  if (ahead == 0) return {Level::ok, "clock-step", "no lease or retry time began in the future", {}};
  return {Level::warning, "clock-step",
          "the lease or retry time of " + counted(ahead, "event") +
              " began in the future: the clock was set back, now is " + format_time(store.now()),
          "if that time is right, let a relay run: each of them then waits for its own length at most"};
}

Finding route_finding(IEventRepository& store) {
  const auto routes = saved_routes(store);
  if (!routes) return {Level::ok, "routes", "no relay has run yet", {}};
  const std::uint64_t count = count_unroutable(store, filter_of(*routes));
  if (count == 0) return {Level::ok, "routes", "every unfinished event has one", {}};
  return {Level::warning, "routes", counted(count, "event") + " unroutable: no --to of the last relay takes them",
          "give the relay a route for them; waybill list --status pending shows channel and topic"};
}

struct Check {
  const char* name;
  Finding (*look)(IEventRepository& store);
};

constexpr Check kChecks[] = {{"backlog", backlog_finding},
                             {"dead", dead_finding},
                             {"in-progress", progress_finding},
                             {"clock-step", ahead_finding},
                             {"routes", route_finding}};

/// A check that can't run, or a store that can't be opened.
Finding failure(const char* name, const StorageError& error, const Session& session) {
  const bool init_helps = std::string_view(error.what()).find("`waybill init`") != std::string_view::npos;
  return {Level::error, name, error.what(), init_helps ? command_for(session, "init") : std::string{}};
}

std::vector<Finding> examine(IEventRepository& store, const Session& session) {
  std::vector<Finding> findings;
  const auto guarded = [&](const char* name, const auto& look) {
    try {
      look();
    } catch (const StorageError& error) {
      findings.push_back(failure(name, error, session));
    }
  };
  guarded("store", [&] { findings = store.diagnose(); });
  for (const Check& check : kChecks) guarded(check.name, [&] { findings.push_back(check.look(store)); });
  return findings;
}

Finding relays_finding(IEventRepository& store) {
  std::size_t running = 0;
  std::string lost;
  for (const ListedRelay& relay : listed_relays(store)) {
    if (relay.running)
      ++running;
    else
      lost += (lost.empty() ? "" : ", ") + relay.owner;
  }
  const std::string seen = counted(running, "relay") + " listed as running";
  if (lost.empty()) return {Level::ok, "relays", seen, {}};
  return {Level::warning, "relays", seen + "; gone without signing off: " + lost, "see its log, and start it again"};
}

std::vector<Finding> examine_delivery(IEventRepository& store, const Session& session) {
  std::vector<Finding> findings;
  try {
    std::vector<RouteTrouble> troubles = route_troubles(store, session);
    if constexpr (kWithSubscriptions)
      add_subscription_troubles(server::count_subscriptions(store), store.now(), session, troubles);
    for (const RouteTrouble& trouble : troubles)
      findings.push_back({Level::warning, "destination", trouble.detail, trouble.advice});
    if (findings.empty()) findings.push_back({Level::ok, "destination", "none is noted as down or paused", {}});
    findings.push_back(relays_finding(store));
  } catch (const StorageError& error) {
    findings.push_back(failure("destination", error, session));
  }
  return findings;
}

void print_json(const std::vector<Finding>& findings) {
  for (const Finding& finding : findings)
    print_json_line(nlohmann::ordered_json{{"level", level_name(finding.level)},
                                           {"name", finding.name},
                                           {"detail", finding.detail},
                                           {"advice", finding.advice}}
                        .dump(-1, ' ', false, nlohmann::json::error_handler_t::replace));
}

void print_table(const std::vector<Finding>& findings) {
  Table table{{{"LEVEL", 0}, {"CHECK", 0}, {"SEEN", 0}}};
  for (const Finding& finding : findings) {
    table.add({level_name(finding.level), finding.name, finding.detail});
    if (!finding.advice.empty()) table.add({"", "", "-> " + finding.advice});
  }
  table.print();
}

void print_findings(const std::vector<Finding>& findings, const Session& session) {
  session.common.json ? print_json(findings) : print_table(findings);
}

int run_doctor(const Session& session, bool strict) {
  std::unique_ptr<IEventRepository> store;
  try {
    store = session.open(OpenMode::read_only);
  } catch (const StorageError& error) {
    print_findings({failure("open", error, session)}, session);
    return kUnknown;
  }
  std::vector<Finding> findings = examine(*store, session);
  Level worst = Level::ok;
  for (const Finding& finding : findings) worst = std::max(worst, finding.level);
  for (Finding& finding : examine_delivery(*store, session)) {
    if (strict) worst = std::max(worst, finding.level);
    findings.push_back(std::move(finding));
  }
  print_findings(findings, session);
  return static_cast<int>(worst);
}

}  // namespace

Action define_doctor(CLI::App& app, Session& session) {
  const auto strict = std::make_shared<bool>(false);
  app.add_flag("--strict", *strict, "destinations and relays count for the exit status too");
  app.footer(kDoctorExamples);
  return [strict, &session] { return run_doctor(session, *strict); };
}

}  // namespace waybill::cli
