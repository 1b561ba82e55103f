// Turns the facts about a store's health into the verdict of `waybill check`. Each "measure" compares one figure or one
// kind of problem with its thresholds, and the verdict has the level of the worst measure.

#include "waybill/verdict.hpp"

#include <algorithm>
#include <array>

#include "core/internal/notes.hpp"
#include "core/internal/wait.hpp"
#include "core/internal/wording.hpp"
#include "features/health/holdups.hpp"
#include "waybill/subscriptions.hpp"
#include "waybill/writer_findings.hpp"

namespace waybill {
namespace {

/// Returns why the ages of events can't be trusted, or an empty text if they can. An event may be up to a day in the
/// future, because producers may write their local time.
std::string clock_problem(IEventRepository& store) {
  const Timestamp now = store.now();
  if (now < kEarliestSetClock) return "the clock is not set: it says " + format_day(day_of(now));
  constexpr std::size_t kNewestRead = 100;
  for (const std::vector<Event>& events : {store.sample_backlog(1), store.query({}, {kNewestRead, true, {}, false})})
    for (const Event& event : events)
      if (event.publish_status == Status::pending && event.create_time > now + std::chrono::days{1})
        return "an event is from the future: " + format_day(day_of(event.create_time));
  return {};
}

/// Compares a store's health facts with the thresholds, and so makes the measures of one verdict, in the order in which
/// `check` prints them. It does not read the store. The verdict's level is that of its worst measure.
class VerdictBuilder {
  using Kind = Problem::Kind;

 public:
  VerdictBuilder(const HealthFacts& facts, const HealthOptions& options) : facts_(facts), options_(options) {}

  HealthVerdict build_verdict(const StoreStatus& own) && {
    measure_counts();
    measure_losses();
    if (!facts_.unwatched.empty())
      add_count_measure("unwatched", facts_.unwatched + " not checked: this account may not read them", 1, {});
    measure_writer_findings();
    const std::vector<Problem> problems = problems_by_thresholds();
    using enum Problem::Kind;
    for (const Kind kind :
         {down, failing, suspect, stalled, paused, blocked, overdue, stale_lease, no_route, no_relay, relay_lost,
          relay_failing, relay_conflict, source_failing, source_lagging, source_unread, retention})
      measure_problems(problems, kind);
    measure_own_service(own);
    return {own.problem, worst_level(), std::move(measures_)};
  }

 private:
  static std::uint64_t seconds_in(Duration time) { return static_cast<std::uint64_t>(time / std::chrono::seconds{1}); }

  HealthMeasure& add_count_measure(std::string_view name, std::string text, std::uint64_t value,
                                   HealthThreshold<std::size_t> limits) {
    const HealthLevel level = limits.level_of(static_cast<std::size_t>(value));
    return measures_.emplace_back(
        HealthMeasure{std::string{name}, std::move(text), level, value, limits.warn, limits.crit});
  }

  HealthMeasure& add_duration_measure(std::string_view name, std::string text, Duration value,
                                      HealthThreshold<Duration> limits) {
    return measures_.emplace_back(HealthMeasure{std::string{name}, std::move(text), limits.level_of(value),
                                                seconds_in(value), seconds_in(limits.warn), seconds_in(limits.crit),
                                                true});
  }

  [[nodiscard]] HealthLevel worst_level() const {
    HealthLevel worst = HealthLevel::ok;
    for (const HealthMeasure& one : measures_) worst = std::max(worst, one.level);
    return worst;
  }

  [[nodiscard]] Duration age_since(std::optional<Timestamp> since) const {
    return age_of(since.value_or(facts_.read_at), facts_.read_at);
  }

  void measure_counts() {
    const StoreTotals totals = totals_of(facts_);
    const std::string of = " of subscription ";
    std::string dead = "dead " + std::to_string(totals.dead);
    const auto most = std::max_element(facts_.subscriptions.begin(), facts_.subscriptions.end(),
                                       [](const auto& a, const auto& b) { return a.dead < b.dead; });
    if (totals.dead > facts_.stats.dead) dead += " with " + std::to_string(most->dead) + of + most->subscription.name;
    std::string backlog = "backlog " + std::to_string(totals.backlog);
    if (totals.scheduled > 0) backlog += " (and " + std::to_string(totals.scheduled) + " scheduled)";
    add_count_measure("backlog", backlog, totals.backlog, options_.backlog);
    const LongestWait wait = longest_wait(facts_, facts_.health.routes);
    const Duration age = age_of(wait.since.value_or(facts_.time), facts_.time);
    const auto with_rest = [&](Duration limit) { return limit > Duration{0} ? limit + wait.every : limit; };
    add_duration_measure("oldest",
                         "oldest " + format_age(age) + (wait.subscription.empty() ? "" : of + wait.subscription), age,
                         {with_rest(options_.age.warn), with_rest(options_.age.crit)});
    add_count_measure("dead", dead, totals.dead, options_.dead);
    if (facts_.waits_ahead > 0)
      add_count_measure("ahead",
                        "clock set back: " + counted(facts_.waits_ahead, "event") + " leased or put off in the future",
                        facts_.waits_ahead, options_.ahead);
    if (!facts_.clock_doubt.empty()) add_count_measure("clock", facts_.clock_doubt, 1, options_.ahead);
  }

  /// A loss can't be repaired, so it warns for a limited time only. The text names the latest loss and any salvage, so
  /// that a buffer that keeps dropping events does not hide the salvage.
  void measure_losses() {
    std::vector<Problem> losses;
    std::string text;
    std::size_t unnamed_losses = 0;
    for (const Problem& one : facts_.past_losses) {
      if (age_since(one.since) >= options_.lost_within) continue;
      losses.push_back(one);
      if (text.empty() || one.name == "salvage")
        text += (text.empty() ? "" : "; ") + one.detail;
      else
        ++unnamed_losses;
    }
    if (losses.empty()) return;
    if (unnamed_losses > 0) text += "; and " + counted(unnamed_losses, "earlier case");
    HealthMeasure& measure = add_count_measure("lost", text, losses.size(), {1, 0});
    measure.is_private = true;
    measure.problems = std::move(losses);
  }

  /// All findings count towards a warning, and the errors among them towards critical. The first of the worst is named.
  void measure_writer_findings() {
    const std::vector<Finding>& findings = facts_.findings;
    if (findings.empty()) return;
    const Finding& worst = *std::max_element(findings.begin(), findings.end(),
                                             [](const Finding& a, const Finding& b) { return a.level < b.level; });
    std::string text = worst.detail + " -> " + worst.advice;
    if (findings.size() > 1) text += "; `waybill doctor` has " + std::to_string(findings.size() - 1) + " more";
    const auto errors = static_cast<std::size_t>(std::count_if(
        findings.begin(), findings.end(), [](const Finding& one) { return one.level == Finding::Level::error; }));
    const auto [warn, crit] = options_.table;
    HealthMeasure& measure = add_count_measure("table", text, findings.size(), {warn, errors >= crit ? crit : 0});
    measure.is_private = true;
    for (const Finding& one : findings) measure.problems.push_back(admin::table_problem(one));
  }

  /// Returns the store's problems by the caller's threshold of age. read_health() has fixed ages from which a backlog
  /// is overdue or a source is at fault. So the overdue backlogs are found anew, and sources that are old enough are
  /// added.
  [[nodiscard]] std::vector<Problem> problems_by_thresholds() const {
    const Timestamp now = facts_.time;
    const auto is_old = [&](std::optional<Timestamp> since) {
      return since && options_.age.level_of(age_of(*since, now)) != HealthLevel::ok;
    };
    std::vector<Problem> problems;
    for (Problem& one : overdue_problems(facts_.health, Duration{0}, now))
      if (one.since && one.destination && is_old(*one.since + one.destination->every))
        problems.push_back(std::move(one));
    for (const Problem& one : facts_.health.problems)
      if (one.kind != Kind::overdue) problems.push_back(one);
    for (const SourceState& one : facts_.health.sources)
      if (!one.is_fault(now) && is_old(one.since)) problems.push_back(problem_of(one, now));
    return problems;
  }

  /// Adds one measure for all problems of this kind. Its text is that of the problem that has lasted longest.
  void measure_problems(const std::vector<Problem>& all, Kind kind) {
    // A problem without a start counts as the oldest, except for a failing source, which has then only just begun.
    const Timestamp unknown = kind == Kind::source_failing ? Timestamp::max() : Timestamp::min();
    std::vector<Problem> problems;
    std::size_t worst = 0;
    std::uint64_t events = 0;
    for (const Problem& one : all) {
      if (one.kind != kind) continue;
      problems.push_back(one);
      if (one.since.value_or(unknown) < problems[worst].since.value_or(unknown)) worst = problems.size() - 1;
      events += one.events + one.deliveries;
    }
    if (problems.empty()) return;
    using enum Problem::Kind;
    const bool counts_events = kind == blocked || kind == overdue || kind == stale_lease || kind == no_route;
    HealthMeasure& measure = add_measure_for_problem(problems[worst], counts_events ? events : problems.size());
    measure.level = std::max(measure.level, min_level_for_problem(problems[worst]));
    measure.is_private = true;
    measure.problems = std::move(problems);
    measure.worst = worst;
  }

  /// Adds a measure whose value is the age of the problem for a destination in trouble or paused, and otherwise
  /// `number`. Most kinds have no thresholds, and get their level from min_level_for_problem() alone.
  HealthMeasure& add_measure_for_problem(const Problem& worst, std::uint64_t number) {
    const std::string_view name = to_string(worst.kind);
    if (worst.kind == Kind::down || worst.kind == Kind::failing)
      return add_duration_measure(name, worst.detail, age_since(worst.since), options_.down);
    if (worst.kind == Kind::paused || worst.kind == Kind::suspect || worst.kind == Kind::stalled)
      return add_duration_measure(name, worst.detail, age_since(worst.since), {});
    // A failing source has no `since` in its first two seconds, in which it may still be connecting.
    const bool warns = worst.kind == Kind::relay_failing || worst.kind == Kind::retention ||
                       (worst.kind == Kind::source_failing && worst.since);
    return add_count_measure(name, worst.detail, number, {warns ? 1U : 0U, 0});
  }

  /// Returns the lowest level that a problem has, whatever its measure's own thresholds say.
  [[nodiscard]] HealthLevel min_level_for_problem(const Problem& problem) const {
    switch (problem.kind) {
      case Kind::down:
      case Kind::failing:
        return options_.down.warn == Duration{0} ? HealthLevel::warning : HealthLevel::ok;
      case Kind::source_lagging:
        return options_.age.level_of(age_since(problem.since));
      case Kind::source_unread:  // Nobody knows whether anything waits for it, so it is never critical.
        return std::min(options_.age.level_of(problem.since ? age_since(problem.since) : Duration::max()),
                        HealthLevel::warning);
      case Kind::paused:   // Somebody has asked for it.
      case Kind::overdue:  // It only explains the measure `oldest`.
      case Kind::source_failing:
        return HealthLevel::ok;
      default:
        return HealthLevel::warning;
    }
  }

  /// Adds the problems that this process knows of but that the store does not show, because they are not written yet or
  /// can't be written.
  void measure_own_service(const StoreStatus& own) {
    // The problem and the recorded reason are the same error, but the problem may have a prefix.
    const auto says_it = [&](const Problem& one) { return !one.reason.empty() && own.problem.ends_with(one.reason); };
    const std::vector<Problem>& recorded = facts_.health.problems;
    if (!own.problem.empty() && std::none_of(recorded.begin(), recorded.end(), says_it))
      add_count_measure("not_ready", "this process can't work: " + own.problem, 1, {1, 0}).is_private = true;
    if (!options_.warns_of_own_routes) return;
    for (const RouteStatus& route : own.routes) {
      const bool is_well = route.up && !route.failing && route.endpoints_paused == 0;
      if (is_well || route.paused || worst_level() != HealthLevel::ok) continue;
      const char* trouble = route.failing ? " is failing" : " can't deliver some of its events";
      add_count_measure("own_route", "the route " + route.name + (route.up ? trouble : " is down"), 1, {1, 0});
    }
  }

  const HealthFacts& facts_;
  const HealthOptions& options_;
  std::vector<HealthMeasure> measures_;
};

}  // namespace

std::string_view to_string(HealthLevel level) noexcept {
  constexpr std::array kNames{"ok", "warning", "critical", "unknown"};
  return kNames[static_cast<std::size_t>(level)];
}

std::string HealthVerdict::summary() const {
  std::string text;
  for (const HealthMeasure& one : measures)
    if (one.level != HealthLevel::ok) text.append(text.empty() ? "" : "; ").append(one.text);
  return text;
}

HealthFacts read_health_facts(IEventRepository& store, std::span<const std::string> sources, StoreCounts counts) {
  HealthFacts facts{std::move(counts)};
  facts.waits_ahead = store.waits_ahead();
  facts.clock_doubt = clock_problem(store);
  facts.past_losses = recent_losses(store, facts, Duration::max());
  try {
    facts.health = read_health(store, facts, {}, sources);
    if (facts.subscriptions.empty() && Subscriptions{store}.any()) facts.unwatched = "subscriptions";
  } catch (const StorageError& error) {
    // An account for monitoring may have been granted the events alone.
    if (error.code() != ErrorCode::denied) throw;
    facts.unwatched = "relays, routes and subscriptions";
  }
  facts.read_at = store.now();
  return facts;
}

HealthFacts read_health_facts(IEventRepository& store, std::span<const std::string> sources) {
  const std::vector<Finding> findings = writer_findings(store);
  try {
    StoreCounts counts = count_unfinished(store);
    counts.findings = findings;
    return read_health_facts(store, sources, std::move(counts));
  } catch (const StorageError& error) {
    // The level is unknown all the same, but a missing index or column has a cause worth telling.
    if (findings.empty()) throw;
    throw StorageError(error.code(), error.what() + ("; " + findings.front().detail), error.schema_fault());
  }
}

HealthVerdict judge_health(const HealthFacts& facts, const StoreStatus& own, const HealthOptions& options) {
  return VerdictBuilder(facts, options).build_verdict(own);
}

HealthVerdict judge_health(IEventRepository& store, std::span<const std::string> sources, const StoreStatus& own,
                           const HealthOptions& options) {
  try {
    return judge_health(read_health_facts(store, sources), own, options);
  } catch (const StorageError& error) {
    return unknown_health(error.what(), own);
  }
}

HealthVerdict unknown_health(std::string why, const StoreStatus& own) {
  HealthVerdict verdict{own.problem, HealthLevel::unknown};
  verdict.measures.push_back({.name = "store", .text = std::move(why), .level = verdict.delivery, .is_private = true});
  return verdict;
}

}  // namespace waybill
