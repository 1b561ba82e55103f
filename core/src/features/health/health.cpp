// Builds a store's health report from its counts and from what relays have recorded in it. read_health(), near the end,
// lists the routes and subscriptions (the "destinations"), and then runs one check after another. A check adds to
// `problems` if it finds a fault, and to `waits` if events wait for a harmless reason. The "sample" is the front of the
// backlog, which StoreInspector (holdups.hpp) reads once for all checks.

#include "waybill/health.hpp"

#include <algorithm>
#include <array>
#include <functional>
#include <map>
#include <set>

#include "core/internal/relay_list.hpp"
#include "core/internal/saved_routes.hpp"
#include "core/internal/wording.hpp"
#include "engine/control/known_sources.hpp"
#include "engine/flow/outage_note.hpp"
#include "engine/store/due_times.hpp"
#include "engine/store/queries.hpp"
#include "features/health/holdups.hpp"
#include "features/health/stalls.hpp"
#include "features/retention/late_retention.hpp"
#include "features/subscriptions/inspection.hpp"
#include "waybill/admin.hpp"

namespace waybill {
namespace {

using DestinationStatus = DestinationHealth::Status;

constexpr Duration kLossReportPeriod = std::chrono::hours{24};
constexpr Duration kOverdueBacklogAge = std::chrono::minutes{5};  // `check` warns from this age, unless told otherwise.

/// Returns false if the whole backlog waits for a later time, so that a relay would leave it too.
bool has_due_events(admin::StoreInspector& inspector) {
  const std::vector<Event>& waiting = inspector.backlog_sample();
  return std::any_of(waiting.begin(), waiting.end(), [&](const Event& event) {
    return event.publish_status == Status::in_progress || is_due(event, inspector.now());
  });
}

std::string no_relay_detail(const Problem& problem) {
  return std::string{"no relay is seen for the backlog of "} + (problem.is_sampled ? "at least " : "") +
         admin::backlog_text(problem.events, problem.deliveries);
}

/// Gives the status `no_relay` to the destinations that nobody serves, and adds up what waits for them. If anything
/// waits, it adds one problem for all of them. Not every relay is in the store's list of relays, so a destination also
/// counts as served if leases or recent deliveries show that an unlisted one is at work.
void mark_destinations_without_relay(admin::StoreInspector& inspector, const StoreCounts& counts, StoreHealth& health) {
  const std::vector<ListedRelay>& relays = inspector.relays();
  const bool serves_subscriptions = inspector.has_relay(nullptr);  // nullptr stands for the subscriptions.
  const auto is_unserved = [&](const RouteState& route) { return !inspector.has_relay(&route); };
  const bool has_none = std::none_of(relays.begin(), relays.end(), std::mem_fn(&ListedRelay::delivers)) &&
                        std::all_of(inspector.routes().begin(), inspector.routes().end(), is_unserved);
  if (!has_none && (serves_subscriptions || counts.subscriptions.empty()) &&
      std::none_of(inspector.routes().begin(), inspector.routes().end(), is_unserved))
    return;
  if (counts.backlog.depth() > 0 && inspector.do_unlisted_relays_deliver()) return;
  const auto mark = [](DestinationHealth& one) {
    one.status = std::max(one.status, DestinationStatus::no_relay);
    return one.backlog;
  };
  Problem problem{Problem::Kind::no_relay};
  for (std::size_t at = 0; at < health.routes.size(); ++at)
    if (is_unserved(inspector.routes()[at])) problem.events += mark(health.routes[at]);
  problem.is_sampled = counts.is_sampled && !has_none;
  if (has_none) problem.events = counts.backlog.depth();  // Without any relay, the whole backlog waits.
  if (problem.events > 0 && !has_due_events(inspector)) problem.events = 0;
  for (std::size_t at = 0; !serves_subscriptions && at < counts.subscriptions.size(); ++at)
    if (!inspector.does_unlisted_relay_serve(counts.subscriptions[at]))
      problem.deliveries += mark(health.subscriptions[at]);
  if (problem.events + problem.deliveries == 0) return;
  problem.detail = no_relay_detail(problem);
  health.problems.push_back(std::move(problem));
}

/// Adds `not_due` for each route that has events at the front of the backlog, none of which is due.
void add_not_due_problems(admin::StoreInspector& inspector, StoreHealth& health) {
  std::vector<Timestamp> first_due(health.routes.size(), Timestamp::max());
  for (const Event& event : inspector.backlog_sample()) {
    const std::size_t at = first_match(inspector.routes(), event.publish_channel, event.topic);
    if (at == first_due.size()) continue;
    const bool waits = event.publish_status != Status::in_progress && event.next_retry_time;
    first_due[at] = std::min(first_due[at], waits ? *event.next_retry_time : inspector.now());
  }
  for (std::size_t at = 0; at < first_due.size(); ++at) {
    if (first_due[at] <= inspector.now() || first_due[at] == Timestamp::max()) continue;
    const DestinationHealth& route = health.routes[at];
    health.waits.push_back({Problem::Kind::not_due, route.name, route, {}, route.backlog + route.scheduled});
    health.waits.back().until = first_due[at];
    health.waits.back().detail = "no event for " + route.name + " is due before " + format_time(first_due[at]);
  }
}

/// Sets each route's oldest waiting event from the sample. No time is earlier than `oldest`, that of the whole backlog,
/// which is already corrected for the writers' time zone.
void find_oldest_events(IEventRepository& store, admin::StoreInspector& inspector, Timestamp oldest,
                        StoreHealth& health) {
  const DueTimes due_times(store, inspector.backlog_sample());
  for (const Event& event : inspector.backlog_sample()) {
    const std::size_t at = first_match(inspector.routes(), event.publish_channel, event.topic);
    if (at == health.routes.size() || (!event.last_publish_time && stored_due_time(event) > inspector.now())) continue;
    DestinationHealth& route = health.routes[at];
    const Timestamp since = std::max(due_times.waiting_since(event), oldest);
    if (route.oldest && *route.oldest <= since) continue;
    route.oldest = since;
    route.oldest_event = event.event_no;
  }
}

bool concerns_destination(const Problem& problem, const DestinationHealth& destination) {
  return problem.destination && problem.destination->key == destination.key &&
         problem.destination->is_subscription == destination.is_subscription;
}

void add_subscription_blockages(IEventRepository& store, const admin::StoreInspector& inspector, StoreHealth& health) {
  if (health.subscriptions.empty()) return;
  std::map<std::string_view, const DestinationHealth*> by_name;
  for (const DestinationHealth& one : health.subscriptions) by_name.emplace(one.name, &one);
  for (const subscribed::SubscriptionHealth& condition : subscribed::inspect_subscriptions(store))
    if (const auto its = by_name.find(condition.stats.subscription.name); its != by_name.end())
      inspector.add_blockage_problems(condition, *its->second, health.problems);
}

/// Adds `suspect` for destinations at which the same events have been failing for a while. A destination counts as
/// `failing` only after three different events have failed, which may never happen with little traffic.
void add_suspect_destinations(IEventRepository& store, Timestamp now, StoreHealth& health) {
  std::optional<StoredOutages> noted;
  for (auto* list : {&health.routes, &health.subscriptions})
    for (DestinationHealth& one : *list) {
      if (one.status > DestinationStatus::stalled || !admin::Movement{one.oldest}.is_stalled_at(now)) continue;
      if (!noted) noted = edit_outages(store, [](StoredOutages& /*only read*/) {});
      const std::string key = one.is_subscription ? Outage::key_of_subscription(one.key)
                                                  : Outage::key_of_route(RoutePattern::parse(one.key));
      Timestamp since = now;
      for (const EndpointFailureRun& unit : stored_failure_runs(*noted, key)) since = std::min(since, unit.run.since);
      if (!admin::Movement{since}.is_stalled_at(now)) continue;
      one.status = DestinationStatus::stalled;
      Problem& problem = health.problems.emplace_back(Problem{Problem::Kind::suspect, one.name, one, since});
      (one.is_subscription ? problem.deliveries : problem.events) = one.backlog;
      problem.reason = one.state.last_error;
      problem.detail = (one.is_subscription ? "subscription " : "") + one.name + " has failed at the same events for " +
                       format_age(now - since) + (problem.reason.empty() ? "" : ": " + problem.reason);
    }
}

/// Adds `stalled` for the destinations at which nothing moves, unless another problem says why.
void add_stalled_destinations(admin::StoreInspector& inspector, StoreHealth& health) {
  const auto add = [&](const DestinationHealth& one, Timestamp since) {
    const auto explains = [&](const Problem& other) {
      return other.kind == Problem::Kind::relay_failing || concerns_destination(other, one);
    };
    if (std::ranges::any_of(health.problems, explains)) return;
    Problem& problem = health.problems.emplace_back(Problem{Problem::Kind::stalled, one.name, one, since});
    (one.is_subscription ? problem.deliveries : problem.events) = one.backlog;
    problem.detail = "nothing moves for " + admin::destination_title(one) + ", though events have waited " +
                     format_age(age_of(since, inspector.now()));
  };
  for (std::size_t at = 0; at < health.routes.size(); ++at) {
    DestinationHealth& route = health.routes[at];
    if (route.status != DestinationStatus::up || route.backlog == 0) continue;
    if (const std::optional<Timestamp> since = inspector.stalled_since(inspector.routes()[at])) {
      route.status = DestinationStatus::stalled;
      add(route, *since);
    }
  }
  for (const DestinationHealth& one : health.subscriptions)
    if (one.status == DestinationStatus::stalled && one.oldest) add(one, *one.oldest);
}

void add_lost_and_failing_relays(const std::vector<ListedRelay>& relays, std::vector<Problem>& problems) {
  for (const ListedRelay& relay : relays) {
    if (relay.running && relay.store_error.empty()) continue;
    Problem& problem = problems.emplace_back(Problem{Problem::Kind::relay_lost, relay.owner});
    problem.detail = "a relay is gone without signing off: " + relay.owner;
    if (!relay.running) continue;
    problem.kind = Problem::Kind::relay_failing;
    problem.reason = relay.store_error;
    problem.detail = "the relay " + relay.owner + " can't use the store: " + relay.store_error;
  }
}

/// Reports each relay only with the first relay that it conflicts with, so that the list does not grow with the number
/// of pairs.
void add_relay_conflicts(const std::vector<ListedRelay>& relays, std::vector<Problem>& problems) {
  for (auto late = relays.begin(); late != relays.end(); ++late)
    for (auto early = relays.begin(); early != late; ++early) {
      std::string detail = early->running && late->running ? conflict_between(*early, *late) : "";
      if (detail.empty()) continue;
      problems.push_back({Problem::Kind::relay_conflict, early->owner + ", " + late->owner});
      problems.back().detail = std::move(detail);
      problems.back().advice = cure_for_conflict(*early, *late);
      break;
    }
}

}  // namespace

std::string_view to_string(DestinationStatus status) noexcept {
  constexpr std::array kNames{"up", "stalled", "failing", "no_relay", "down", "paused"};
  return kNames[static_cast<std::size_t>(status)];
}

std::string_view to_string(Problem::Kind kind) noexcept {
  constexpr std::array kNames{
      "no_relay",       "relay_lost",  "down",          "paused",   "dead",      "source_failing", "source_lagging",
      "relay_conflict", "blocked",     "stale_lease",   "no_route", "table",     "lost",           "failing",
      "source_unread",  "overdue",     "relay_failing", "suspect",  "retention", "stalled",        "not_due",
      "behind",         "in_progress", "partition",     "rate",     "resting",   "queued"};
  static_assert(kNames.size() == static_cast<std::size_t>(Problem::Kind::queued) + 1);
  return kNames[static_cast<std::size_t>(kind)];
}

std::string status_text(const DestinationHealth& destination) {
  if (destination.paused) return pause_text(*destination.paused);
  if (destination.state.down_since) return "down since " + format_short(*destination.state.down_since);
  if (destination.status == DestinationStatus::no_relay) return "no relay seen";
  if (const std::string& endpoint = destination.state.failing_endpoint; destination.state.failing_since)
    return "failing since " + format_short(*destination.state.failing_since) +
           (endpoint.empty() ? "" : " for " + endpoint);
  if (destination.status == DestinationStatus::stalled) return "stalled";
  const unsigned percent = destination.state.success_percent.value_or(100);
  std::string text = percent == 100 ? "up" : "up, " + std::to_string(percent) + "% of attempts succeed";
  if (const auto& limits = destination.state.limits; !limits.empty() && limits.front().endpoint.empty())
    text += ", " + limit_text(limits.front());
  return text;
}

std::string limit_text(const EndpointLimit& limit) {
  const char* const cause = limit.is_rate()              ? "it says that it is overloaded"
                            : limit.reason == "queueing" ? "requests queue up"
                            : limit.reason == "timeouts" ? "requests time out"
                                                         : "more load brought it down";
  return "limited to " + std::to_string(limit.value) + (limit.is_rate() ? " a second: " : " at once: ") + cause;
}

DestinationHealth destination_of(const SubscriptionStats& one) {
  const Subscription& subscription = one.subscription;
  DestinationHealth destination{true, subscription.name, subscription.name};
  destination.backlog = one.waiting + one.retrying;
  destination.state = {one.down_since, {}, one.last_error, one.last_error_time, one.endpoints_paused, one.endpoints};
  destination.state.failing_endpoint = one.failing_endpoint;
  destination.state.failing_since = one.failing_since;
  destination.state.success_percent = one.success_percent;
  destination.state.limits = one.limits;
  if (const auto& pause = subscription.paused)
    destination.paused = Pause{*pause};
  else if (one.outage)
    destination.paused = pause_of(*one.outage);
  destination.rate = subscription.rate;
  destination.every = subscription.every.value_or(Duration{0});
  destination.oldest = one.oldest;
  destination.expired = one.expired;
  destination.scheduled = one.scheduled;
  if (one.is_stalled) destination.status = DestinationStatus::stalled;
  return admin::with_derived_status(std::move(destination));
}

std::vector<Problem> dead_problems(const StoreCounts& counts) {
  std::vector<Problem> problems;
  const auto add = [&](Problem problem, const std::string& whose) {
    problem.detail = admin::backlog_text(problem.events, problem.deliveries) + whose + " will not be tried again";
    if (problem.events + problem.deliveries > 0) problems.push_back(std::move(problem));
  };
  add({.kind = Problem::Kind::dead, .events = counts.stats.dead}, "");
  for (const SubscriptionStats& one : counts.subscriptions) {
    const std::string& name = one.subscription.name;
    add({Problem::Kind::dead, name, destination_of(one), {}, 0, one.dead}, " to subscription " + name);
  }
  return problems;
}

Problem problem_of(const SourceState& source, Timestamp now) {
  Problem problem{Problem::Kind::source_lagging, source.name, {}, source.since, source.lag.value_or(0)};
  if (source.status == SourceState::Status::failing) problem.kind = Problem::Kind::source_failing;
  if (source.status == SourceState::Status::unread) problem.kind = Problem::Kind::source_unread;
  problem.reason = source.trouble;
  problem.detail = "source " + source.name + " is " + status_text(source, now);
  return problem;
}

// Returns `overdue` for each destination whose backlog has waited for `age`, unless another problem says why.
std::vector<Problem> overdue_problems(const StoreHealth& health, Duration age, Timestamp now) {
  std::vector<Problem> problems;
  std::set<std::pair<bool, std::string_view>> explained;
  for (const Problem& one : health.problems)
    if (one.destination && one.kind != Problem::Kind::dead && one.kind != Problem::Kind::overdue)
      explained.emplace(one.destination->is_subscription, one.destination->key);
  for (const auto* list : {&health.routes, &health.subscriptions})
    for (const DestinationHealth& one : *list) {
      if (!one.oldest || age_of(*one.oldest, now) - one.every < age || one.status == DestinationStatus::no_relay ||
          explained.contains({one.is_subscription, one.key}))
        continue;
      Problem& problem = problems.emplace_back(Problem{Problem::Kind::overdue, one.name, one, one.oldest});
      (one.is_subscription ? problem.deliveries : problem.events) = one.backlog;
      problem.event_no = one.oldest_event;
      problem.detail = (one.is_subscription ? "a delivery" : shown_number(one.oldest_event)) + " has waited " +
                       format_age(age_of(*one.oldest, now)) + " for " + (one.is_subscription ? "subscription " : "") +
                       one.name;
    }
  return problems;
}

StoreHealth read_health(IEventRepository& store, const StoreCounts& counts, std::vector<RouteState> routes) {
  return read_health(store, counts, std::move(routes), {});
}

StoreHealth read_health(IEventRepository& store, const StoreCounts& counts, std::vector<RouteState> routes,
                        std::span<const std::string> sources) {
  admin::StoreInspector inspector(store, std::move(routes));
  const Timestamp now = inspector.now();
  StoreHealth health;
  health.rules = read_rules(store);
  const std::vector<std::uint64_t> backlog = count_by_route(counts.by_channel, filter_of(inspector.routes()));
  if (!inspector.routes().empty()) health.unroutable = backlog.back();
  for (const RouteState& route : inspector.routes())
    health.routes.push_back(admin::destination_health_of(route, backlog[health.routes.size()]));
  for (const ChannelBacklog& one : counts.by_channel)
    if (const std::size_t at = first_match(inspector.routes(), one.publish_channel, one.topic);
        at < health.routes.size())
      health.routes[at].scheduled += one.scheduled;
  for (const SubscriptionStats& one : counts.subscriptions) health.subscriptions.push_back(destination_of(one));

  mark_destinations_without_relay(inspector, counts, health);
  add_lost_and_failing_relays(inspector.relays(), health.problems);
  add_relay_conflicts(inspector.relays(), health.problems);
  for (const auto* list : {&health.routes, &health.subscriptions})
    for (const DestinationHealth& one : *list) {
      if (std::optional<Problem> outage = admin::outage_problem_of(one, now))
        health.problems.push_back(*std::move(outage));
      if (std::optional<Problem> rate = admin::explain_rate_limit(one, false)) health.waits.push_back(*std::move(rate));
      if (std::optional<Problem> rest = admin::explain_rest(one); rest && one.backlog > 0)
        health.waits.push_back(*std::move(rest));
    }
  if (!health.routes.empty()) {
    inspector.add_blockage_problems(health.routes, health.problems);
    add_not_due_problems(inspector, health);
    if (counts.backlog.oldest) find_oldest_events(store, inspector, *counts.backlog.oldest, health);
  }
  add_subscription_blockages(store, inspector, health);
  add_suspect_destinations(store, now, health);
  add_stalled_destinations(inspector, health);
  for (Problem& problem : overdue_problems(health, kOverdueBacklogAge, now))
    health.problems.push_back(std::move(problem));
  if (health.unroutable > 0U)
    health.problems.push_back(
        admin::unroutable_problem(backlog.back(), counts.by_channel, filter_of(inspector.routes()), counts.is_sampled));
  for (Problem& problem : dead_problems(counts)) health.problems.push_back(std::move(problem));
  for (const ListedRelay& relay : inspector.relays())
    if (relay.delivers()) ++health.relays;
  health.sources = read_sources(store, inspector.relays(), sources);
  for (const SourceState& source : health.sources)
    if (source.is_fault(now)) health.problems.push_back(problem_of(source, now));
  for (const Finding& finding : counts.findings) health.problems.push_back(admin::table_problem(finding));
  if (auto late = admin::find_overdue_retention(store, health.rules, now)) health.problems.push_back(*std::move(late));
  for (Problem& loss : recent_losses(store, counts, kLossReportPeriod)) health.problems.push_back(std::move(loss));
  return health;
}

std::vector<Problem> explain_destination(const StoreHealth& health, const DestinationHealth& destination) {
  std::vector<Problem> explanations;
  for (const auto* list : {&health.problems, &health.waits})
    for (const Problem& one : *list) {
      if (concerns_destination(one, destination) || one.kind == Problem::Kind::table) explanations.push_back(one);
      if (one.kind != Problem::Kind::no_relay || destination.status != DestinationStatus::no_relay) continue;
      // The store has one such problem for all its destinations, so this one's share is taken from it.
      Problem own{Problem::Kind::no_relay};
      if (destination.is_subscription) {
        own.deliveries = std::min(one.deliveries, destination.backlog);
      } else {
        own.events = std::min(one.events, destination.backlog);
        own.is_sampled = one.is_sampled;
      }
      own.detail = no_relay_detail(own);
      if (own.events + own.deliveries > 0) explanations.push_back(std::move(own));
    }
  return explanations;
}

}  // namespace waybill
