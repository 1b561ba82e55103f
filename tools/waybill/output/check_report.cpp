#include "output/check_report.hpp"

#include <algorithm>
#include <nlohmann/json.hpp>

#include "config/source_list.hpp"
#include "output/health_report.hpp"
#include "output/json_text.hpp"
#include "output/text.hpp"
#include "waybill/detail/notes.hpp"
#include "waybill/detail/with_subscriptions.hpp"
#include "waybill/wait.hpp"
#include "waybill/writer_findings.hpp"

namespace waybill::cli {
namespace {

enum class State : int { ok = 0, warning = 1, critical = 2 };

constexpr const char* kStateNames[] = {"OK", "WARNING", "CRITICAL"};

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
                                         const CheckOptions& options, const Session& session,
                                         std::vector<Measure>& measures) {
  const auto say_unwatched = [&](const std::string& what) {
    measures.push_back(
        measure("unwatched", what + " not checked: this account may not read them", "", std::size_t{1}, {}));
  };
  try {
    StoreHealth health = read_health(store, counts, {}, expected_sources(session));
    // A threshold may be another than that of a fault elsewhere.
    const Timestamp now = counts.time;
    std::vector<Problem> problems = overdue_problems(health, Duration{0}, now);
    std::erase_if(problems,
                  [&](const Problem& one) { return !options.age.is_reached(age_of(one.since.value_or(now), now)); });
    for (Problem& one : health.problems)
      if (one.kind != Problem::Kind::overdue) problems.push_back(std::move(one));
    for (const SourceState& one : health.sources)
      if (!one.is_fault(now) && one.since && options.age.is_reached(age_of(*one.since, now)))
        problems.push_back(problem_of(one, now));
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

State state_of_source(const Problem& worst, const CheckOptions& options, Timestamp now) {
  using enum Problem::Kind;
  const Duration lasts = age_of(worst.since.value_or(now), now);
  const State by_age = measure({}, {}, {}, lasts, options.age).state;
  if (worst.kind == source_lagging) return by_age;
  // A failing source has no `since` in its first two seconds, in which it may still be connecting.
  if (worst.kind == source_failing) return worst.since ? State::warning : State::ok;
  // Nobody knows whether anything waits for a source that is not read, so that is never critical.
  const bool is_unknown = !worst.since && options.age.is_reached(Duration::max());
  return is_unknown ? State::warning : std::min(by_age, State::warning);
}

/// Explains only the problem of this kind that has lasted longest, because a plug-in's line is short. The value is
/// that time for an outage or a pause, the number of events that are held up, or else the number of problems.
void measure_problems(std::vector<Problem> problems, Problem::Kind kind, const CheckOptions& options, Timestamp now,
                      const Session& session, std::vector<Measure>& measures) {
  std::erase_if(problems, [&](const Problem& one) { return one.kind != kind; });
  if (problems.empty()) return;
  using enum Problem::Kind;
  const Timestamp unknown = kind == source_failing ? Timestamp::max() : Timestamp::min();
  const Problem& worst = *std::min_element(problems.begin(), problems.end(), [&](const Problem& a, const Problem& b) {
    return a.since.value_or(unknown) < b.since.value_or(unknown);
  });
  const std::string name{to_string(kind)};
  std::string text = options.names_only ? name + ": " + title_of(worst) : worst.detail;
  if (const std::string cure = advice_for(worst, session); !cure.empty() && !options.names_only) text += " -> " + cure;
  for (const Problem& one : problems)
    if (&one != &worst) text += "; also " + (one.destination ? name + ": " + title_of(one) : one.name);
  std::size_t events = 0;
  for (const Problem& one : problems) events += static_cast<std::size_t>(one.events + one.deliveries);
  const bool counts_events = kind == blocked || kind == overdue || kind == stale_lease || kind == no_route;
  measures.push_back(kind == down || kind == failing || kind == paused
                         ? measure(name, plugin_text(text), "s", age_of(worst.since.value_or(now), now),
                                   kind == paused ? Thresholds<Duration>{} : options.down)
                         : measure(name, plugin_text(text), "", counts_events ? events : problems.size(), {}));
  if (kind != source_failing && kind != source_lagging && kind != source_unread) return;
  measures.back().state = state_of_source(worst, options, now);
  if (kind == source_failing && worst.since) measures.back().warn = 1;
}

/// Under the rule `check=strict` every fault warns, except a pause, which somebody has asked for. Sources already do.
void judge_strictly(const CheckOptions& options, std::vector<Measure>& measures) {
  using enum Problem::Kind;
  constexpr Duration kCriticalOutage = std::chrono::minutes{10};
  for (Measure& m : measures) {
    const auto is_among = [&](std::initializer_list<Problem::Kind> kinds) {
      return std::any_of(kinds.begin(), kinds.end(), [&](Problem::Kind kind) { return m.name == to_string(kind); });
    };
    if (is_among({blocked, stale_lease, no_route, no_relay, relay_lost, relay_conflict})) m.state = State::warning;
    if (!is_among({down, failing})) continue;
    if (options.down.warn == Duration{0}) m.state = std::max(m.state, State::warning);
    if (options.down.crit == Duration{0}) m.crit = plain(kCriticalOutage);
    if (m.value >= m.crit) m.state = State::critical;
  }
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

CheckReport plugin_report(const std::vector<Measure>& measures, State state) {
  CheckReport report{static_cast<int>(state)};
  std::string& text = report.summary;
  std::string perfdata;
  for (const Measure& m : measures) {
    text += (text.empty() ? "" : ", ") + m.text;
    if (m.state != State::ok) text += " (" + std::string{kStateNames[static_cast<int>(m.state)]} + ")";
    perfdata += (perfdata.empty() ? "" : " ") + m.perfdata();
    report.values[m.name] = m.value;
  }
  report.line = "WAYBILL " + std::string{kStateNames[static_cast<int>(state)]} + " - " + text + " | " + perfdata;
  return report;
}

std::string json_verdict(const std::vector<Measure>& measures, const std::vector<Problem>& problems,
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
  return json_text(object);
}

}  // namespace

CheckReport check_health(IEventRepository& store, const CheckOptions& options, const Session& session) {
  const std::vector<Finding> findings = writer_findings(store);
  std::vector<Measure> measures;
  std::vector<Problem> problems;
  try {
    const StoreCounts counts = count_unfinished(store);
    measures = ask(options, store, counts);
    const std::vector<Problem> losses = recent_losses(store, counts, options.lost_within);
    measure_losses(losses, measures);
    problems = problems_if_allowed(store, counts, options, session, measures);
    std::erase_if(problems, [](const Problem& one) { return one.kind == Problem::Kind::lost; });  // Those are a day's.
    problems.insert(problems.end(), losses.begin(), losses.end());
  } catch (const StorageError& error) {
    // The state is unknown all the same, but a missing index or column has a cause worth telling.
    if (findings.empty()) throw;
    throw StorageError(error.code(), error.what() + ("; " + findings.front().detail));
  }
  measure_table(findings, options.table, measures);
  using enum Problem::Kind;
  const Timestamp now = store.now();
  for (const Problem::Kind kind : {down, failing, paused, blocked, overdue, stale_lease, no_route, no_relay, relay_lost,
                                   relay_conflict, source_failing, source_lagging, source_unread})
    measure_problems(problems, kind, options, now, session, measures);
  if (read_rules(store).value("check") == "strict") judge_strictly(options, measures);
  State state = State::ok;
  for (Measure& m : measures) {
    state = std::max(state, m.state);
    if (options.names_only && (m.name == "table" || m.name == "lost")) m.text = m.name;
  }
  const int status = static_cast<int>(state);
  if (!options.json) return plugin_report(measures, state);
  if (options.names_only) return {status, json_verdict(measures, {}, {}, state, session)};
  return {status, json_verdict(measures, problems, findings, state, session)};
}

}  // namespace waybill::cli
