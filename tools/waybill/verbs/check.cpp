// `waybill check`: a monitoring plug-in (one line, performance data, exit status 0 to 3).

#include <CLI/CLI.hpp>
#include <algorithm>
#include <nlohmann/json.hpp>

#include "config/arguments.hpp"
#include "output/health_report.hpp"
#include "output/json_text.hpp"
#include "output/text.hpp"
#include "session.hpp"
#include "verb.hpp"
#include "waybill/detail/notes.hpp"
#include "waybill/detail/with_subscriptions.hpp"
#include "waybill/wait.hpp"
#include "waybill/writer_findings.hpp"

namespace waybill::cli {
namespace {

constexpr const char* kCheckExamples =
    R"(A value at or above its threshold warns or is critical; 0 switches a threshold off. Works with Nagios, Icinga,
Zabbix and whatever else runs monitoring plug-ins. A destination that is down, failing or paused is always named; the
first two change the state by --down-warn and --down-crit. The deliveries of subscriptions count as events do.
A missing, lost or conflicting relay, blocked or unroutable events, a lease of a relay that is gone and a source that
lags are named, and do not change the state. A source that fails warns. A scheduled event ages from its due time.
What other programs have done to the table is named too: it is critical where events are held up or lost by it.

Exit status: 0 ok, 1 warning, 2 critical, 3 unknown (the store can't be asked, or wrong usage).

Examples:
  waybill check --store sqlite:events.db
  waybill check --store sqlite:events.db --backlog-warn 1000 --backlog-crit 10000 --age-warn 1m --age-crit 10m
  waybill check --store sqlite:events.db --dead-warn 1 --dead-crit 50 --json)";

enum class State : int { ok = 0, warning = 1, critical = 2 };

constexpr const char* kStateNames[] = {"OK", "WARNING", "CRITICAL"};

template <class Value>
struct Thresholds {
  Value warn{};
  Value crit{};
};

struct CheckOptions {
  Thresholds<std::size_t> backlog{10000, 100000};
  Thresholds<Duration> age{std::chrono::minutes{5}, std::chrono::minutes{30}};
  Thresholds<std::size_t> dead{1, 100};
  Thresholds<std::size_t> ahead{1, 0};
  Thresholds<Duration> down{};
  Thresholds<std::size_t> table{1, 1};
  Duration lost_within{std::chrono::hours{24}};
};

std::uint64_t plain(std::size_t value) { return value; }
std::uint64_t plain(Duration value) {
  return static_cast<std::uint64_t>(std::chrono::duration_cast<std::chrono::seconds>(value).count());
}

/// Holds one measured value with its thresholds, in the unit of the performance data.
struct Measure {
  std::string name;  ///< The name labels the performance data.
  std::string text;  ///< The text is the part that people read.
  std::string unit;
  std::uint64_t value{0};
  std::uint64_t warn{0};
  std::uint64_t crit{0};
  State state{State::ok};

  [[nodiscard]] std::string perfdata() const {
    const auto limit = [](std::uint64_t threshold) {
      return threshold == 0 ? std::string{} : std::to_string(threshold);
    };
    return name + "=" + std::to_string(value) + unit + ";" + limit(warn) + ";" + limit(crit) + ";0";
  }
};

template <class Value>
Measure measure(std::string name, std::string text, std::string unit, Value value, const Thresholds<Value>& limits) {
  Measure result{std::move(name), std::move(text),    std::move(unit),
                 plain(value),    plain(limits.warn), plain(limits.crit)};
  if (limits.crit > Value{} && value >= limits.crit)
    result.state = State::critical;
  else if (limits.warn > Value{} && value >= limits.warn)
    result.state = State::warning;
  return result;
}

std::string plugin_text(std::string text) {
  std::replace(text.begin(), text.end(), '|', '/');  // A bar would begin the performance data.
  return safe_text(text);
}

/// An account for monitoring may have been granted the events alone. What it can't see is said.
std::vector<Problem> problems_if_allowed(IEventRepository& store, const StoreCounts& counts,
                                         std::vector<Measure>& measures) {
  const auto say_unwatched = [&](const std::string& what) {
    measures.push_back(
        measure("unwatched", what + " not checked: this account may not read them", "", std::size_t{1}, {}));
  };
  try {
    std::vector<Problem> problems = read_health(store, counts).problems;
    if (kWithSubscriptions && counts.subscriptions.empty() && !store.note(notes::kSubscriptions).value_or("").empty())
      say_unwatched("subscriptions");
    return problems;
  } catch (const StorageError& error) {
    if (error.code() != ErrorCode::denied) throw;
    say_unwatched("relays, routes and subscriptions");
    return {};
  }
}

std::string title_of(const Problem& problem) {
  if (!problem.destination) return problem.name;
  return (problem.destination->is_subscription ? "subscription " : "") + problem.destination->name;
}

/// Explains only the problem of this kind that has lasted longest, because a plug-in's line is short. The value is
/// that time for an outage or a pause, the number of events that are held up, or else the number of problems.
void measure_problems(std::vector<Problem> problems, Problem::Kind kind, const Thresholds<Duration>& limits,
                      Timestamp now, const Session& session, std::vector<Measure>& measures) {
  std::erase_if(problems, [&](const Problem& one) { return one.kind != kind; });
  if (problems.empty()) return;
  const Problem& worst = *std::min_element(problems.begin(), problems.end(),
                                           [](const Problem& a, const Problem& b) { return a.since < b.since; });
  const std::string name{to_string(kind)};
  std::string text = worst.detail + " -> " + advice_for(worst, session);
  for (const Problem& one : problems)
    if (&one != &worst) text += "; also " + (one.destination ? name + ": " + title_of(one) : one.name);
  std::size_t events = 0;
  for (const Problem& one : problems) events += static_cast<std::size_t>(one.events + one.deliveries);
  using enum Problem::Kind;
  const bool counts_events = kind == blocked || kind == stale_lease || kind == no_route;
  // A source has no `since` in its first two seconds, in which it may still be connecting.
  const bool warns = kind == source_failing && std::any_of(problems.begin(), problems.end(),
                                                           [](const Problem& one) { return one.since.has_value(); });
  measures.push_back(
      kind == down || kind == failing || kind == paused
          ? measure(name, plugin_text(text), "s", age_of(worst.since.value_or(now), now), limits)
          : measure(name, plugin_text(text), "", counts_events ? events : problems.size(), {warns ? 1U : 0U, 0}));
}

/// All findings count towards a warning, and the errors among them towards critical. The first of the worst is named.
void measure_table(const std::vector<Finding>& findings, const Thresholds<std::size_t>& limits,
                   std::vector<Measure>& measures) {
  if (findings.empty()) return;
  const Finding& worst = *std::max_element(findings.begin(), findings.end(),
                                           [](const Finding& a, const Finding& b) { return a.level < b.level; });
  std::string text = worst.detail + " -> " + worst.advice;
  if (findings.size() > 1) text += "; `waybill doctor` has " + std::to_string(findings.size() - 1) + " more";
  const auto errors = static_cast<std::size_t>(std::count_if(
      findings.begin(), findings.end(), [](const Finding& one) { return one.level == Finding::Level::error; }));
  const Thresholds<std::size_t> reached{limits.warn, errors >= limits.crit ? limits.crit : 0};
  measures.push_back(measure("table", plugin_text(text), "", findings.size(), reached));
}

/// A loss can't be mended, so it warns for a while only. A buffer that keeps dropping must not hide a salvage.
void measure_losses(const std::vector<Problem>& losses, std::vector<Measure>& measures) {
  std::string text;
  std::size_t untold = 0;
  for (const Problem& one : losses) {
    if (text.empty() || one.name == "salvage")
      text += (text.empty() ? "" : "; ") + one.detail;
    else
      ++untold;
  }
  if (untold > 0) text += "; and " + counted(untold, "earlier case");
  if (!losses.empty()) measures.push_back(measure("lost", plugin_text(text), "", losses.size(), {1, 0}));
}

/// Returns why the backlog's age can't be trusted, or an empty text. An event may be a day ahead, because producers may
/// write their local time.
std::string doubt_of_ages(IEventRepository& store) {
  const Timestamp now = store.now();
  if (now < kEarliestSetClock) return "the clock is not set: it says " + format_day(day_of(now));
  constexpr std::size_t kNewestRead = 100;
  for (const std::vector<Event>& events : {store.sample_backlog(1), store.query({}, {kNewestRead, true, {}, false})})
    for (const Event& event : events)
      if (event.publish_status == Status::pending && event.create_time > now + std::chrono::days{1})
        return "an event is from the future: " + format_day(day_of(event.create_time));
  return {};
}

std::vector<Measure> ask(const CheckOptions& options, IEventRepository& store, const StoreCounts& counts) {
  const StoreTotals totals = totals_of(counts);
  const Duration age = age_of(totals.oldest.value_or(counts.time), counts.time);
  const std::string of = " of subscription ";
  std::string dead = "dead " + std::to_string(totals.dead);
  const auto most = std::max_element(counts.subscriptions.begin(), counts.subscriptions.end(),
                                     [](const auto& a, const auto& b) { return a.dead < b.dead; });
  if (totals.dead > counts.stats.dead) dead += " with " + std::to_string(most->dead) + of + most->subscription.name;
  std::vector<Measure> measures{
      measure("backlog", "backlog " + std::to_string(totals.backlog), "", static_cast<std::size_t>(totals.backlog),
              options.backlog),
      measure("oldest", "oldest " + format_age(age) + (totals.oldest_of.empty() ? "" : of + totals.oldest_of), "s", age,
              options.age),
      measure("dead", dead, "", static_cast<std::size_t>(totals.dead), options.dead)};
  if (const std::size_t ahead = store.waits_ahead(); ahead > 0)
    measures.push_back(measure("ahead",
                               "clock set back: " + counted(ahead, "event") + " leased or put off in the future", "",
                               ahead, options.ahead));
  if (std::string doubt = doubt_of_ages(store); !doubt.empty())
    measures.push_back(measure("clock", std::move(doubt), "", std::size_t{1}, options.ahead));
  return measures;
}

void print_plugin_line(const std::vector<Measure>& measures, State state) {
  std::string text;
  std::string perfdata;
  for (const Measure& m : measures) {
    text += (text.empty() ? "" : ", ") + m.text;
    if (m.state != State::ok) text += " (" + std::string{kStateNames[static_cast<int>(m.state)]} + ")";
    perfdata += (perfdata.empty() ? "" : " ") + m.perfdata();
  }
  print_line("WAYBILL " + std::string{kStateNames[static_cast<int>(state)]} + " - " + text + " | " + perfdata);
}

void print_json(const std::vector<Measure>& measures, const std::vector<Problem>& problems,
                const std::vector<Finding>& findings, State state, const Session& session) {
  nlohmann::ordered_json object = json_object({{"state", kStateNames[static_cast<int>(state)]}});
  for (const Measure& m : measures)
    object[m.name] = json_object(
        {{"value", m.value}, {"warn", m.warn}, {"crit", m.crit}, {"state", kStateNames[static_cast<int>(m.state)]}});
  for (const Problem& one : problems)
    if (one.kind != Problem::Kind::dead)
      object[std::string{to_string(one.kind)}][one.destination ? "routes" : "findings"].push_back(
          {{one.destination ? "route" : "name", title_of(one)},
           {"detail", one.detail},
           {"advice", advice_for(one, session)}});
  for (const Finding& one : findings)
    push_object(object["table"]["findings"], {{"name", one.name}, {"detail", one.detail}, {"advice", one.advice}});
  print_json_line(json_text(object));
}

int run(const CheckOptions& options, const Session& session) {
  const auto store = session.open(OpenMode::read_only);
  if (store->store_traits().is_in_memory)
    throw ConfigError("a store in memory belongs to one process, so this one is empty; watch that relay's --listen");
  const std::vector<Finding> findings = writer_findings(*store);
  std::vector<Measure> measures;
  std::vector<Problem> problems;
  try {
    const StoreCounts counts = count_unfinished(*store);
    measures = ask(options, *store, counts);
    const std::vector<Problem> losses = recent_losses(*store, counts, options.lost_within);
    measure_losses(losses, measures);
    problems = problems_if_allowed(*store, counts, measures);
    std::erase_if(problems, [](const Problem& one) { return one.kind == Problem::Kind::lost; });  // Those are a day's.
    problems.insert(problems.end(), losses.begin(), losses.end());
  } catch (const StorageError& error) {
    // The state is unknown all the same, but a missing index or column has a cause worth telling.
    if (findings.empty()) throw;
    throw StorageError(error.code(), error.what() + ("; " + findings.front().detail));
  }
  measure_table(findings, options.table, measures);
  using enum Problem::Kind;
  const Timestamp now = store->now();
  for (const Problem::Kind kind : {down, failing, paused, blocked, stale_lease, no_route, no_relay, relay_lost,
                                   relay_conflict, source_failing, source_lagging})
    measure_problems(problems, kind, kind == down || kind == failing ? options.down : Thresholds<Duration>{}, now,
                     session, measures);
  State state = State::ok;
  for (const Measure& m : measures) state = std::max(state, m.state);
  session.common.json ? print_json(measures, problems, findings, state, session) : print_plugin_line(measures, state);
  return static_cast<int>(state);
}

}  // namespace

Action define_check(CLI::App& app, Session& session) {
  const auto options = std::make_shared<CheckOptions>();
  add_count(app, "--backlog-warn", options->backlog.warn, "events not finished: warning from here on");
  add_count(app, "--backlog-crit", options->backlog.crit, "critical from here on");
  add_duration(app, "--age-warn", options->age.warn, "age of the oldest unfinished event: warning from here on");
  add_duration(app, "--age-crit", options->age.crit, "critical from here on");
  add_count(app, "--dead-warn", options->dead.warn, "dead events: warning from here on");
  add_count(app, "--dead-crit", options->dead.crit, "critical from here on");
  add_count(app, "--ahead-warn", options->ahead.warn,
            "leases and retry times that began in the future: warning from here on");
  add_duration(app, "--down-warn", options->down.warn,
               "how long a destination has been down or failing: warning from here on");
  add_duration(app, "--down-crit", options->down.crit, "critical from here on");
  add_count(app, "--table-warn", options->table.warn, "findings about the table's writers: warning from here on");
  add_count(app, "--table-crit", options->table.crit, "those of them that hold up events: critical from here on");
  add_duration(app, "--lost-within", options->lost_within,
               "warn for so long after events or messages were dropped or lost, or a damaged file was salvaged");
  app.footer(kCheckExamples);
  return [options, &session] { return run(*options, session); };
}

}  // namespace waybill::cli
