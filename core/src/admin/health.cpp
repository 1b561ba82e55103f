#include "waybill/health.hpp"

#include <algorithm>
#include <array>
#include <functional>
#include <numeric>

#include "queries.hpp"
#include "waybill/backlog_age.hpp"
#include "waybill/detail/relay_list.hpp"
#include "waybill/detail/route_commands.hpp"
#include "waybill/detail/with_subscriptions.hpp"
#include "waybill/detail/wording.hpp"
#include "waybill/subscriptions.hpp"
#include "write_once/delivery_record.hpp"

namespace waybill {
namespace {

using DestinationStatus = DestinationHealth::Status;

constexpr Duration kRecentDelivery = std::chrono::seconds{10};
constexpr Duration kLongLag = std::chrono::minutes{1};  // A source falls behind for a moment with every burst.
constexpr std::size_t kEventsSampled = 100;

/// Returns a text like `1 event and 2 deliveries`.
std::string owed_text(std::uint64_t events, std::uint64_t deliveries) {
  if (deliveries == 0) return counted(events, "event");
  return (events > 0 ? counted(events, "event") + " and " : "") + std::to_string(deliveries) +
         (deliveries == 1 ? " delivery" : " deliveries");
}

DestinationHealth with_status(DestinationHealth destination) {
  if (destination.state.down_since) destination.status = DestinationStatus::down;
  if (destination.paused) destination.status = DestinationStatus::paused;
  return destination;
}

/// Looks for relays that are not listed, by what they do to the store.
class UnlistedRelays {
 public:
  UnlistedRelays(IEventRepository& store, const std::vector<ListedRelay>& listed, Timestamp now)
      : store_(store), listed_(listed), now_(now) {}

  [[nodiscard]] bool deliver_events() {
    EventFilter filter;
    filter.statuses = {Status::in_progress};
    for (const Event& event : store_.query(filter, {kEventsSampled, false, {}, false}))
      if (event.lock_until > now_ && is_unlisted(event.locked_by.value_or(""))) return true;
    // A relay that works through the backlog has just delivered the event before the first one that waits.
    const std::vector<Event> waiting = first_waiting(1);
    if (waiting.empty()) return false;
    filter.statuses = {Status::succeeded};
    const std::vector<Event> done = store_.query(filter, {1, true, waiting.front().id, false});
    return !done.empty() && is_progress(done.front().published_time, waiting.front().create_time);
  }

  [[nodiscard]] bool deliver_to(const SubscriptionStats& one) const {
    return (!one.served_by.empty() && is_unlisted(one.served_by)) ||
           (one.oldest && is_progress(one.last_delivery, *one.oldest));
  }

  /// Returns false if the whole backlog waits for a later time, so that a relay would leave it too.
  [[nodiscard]] bool have_work() {
    const std::vector<Event> waiting = first_waiting(kEventsSampled);
    // An adopted table may list only the rows that a relay has found.
    return waiting.empty() || waiting.size() == kEventsSampled ||
           std::any_of(waiting.begin(), waiting.end(), [&](const Event& event) {
             return event.publish_status == Status::in_progress || event.next_retry_time <= now_;
           });
  }

 private:
  std::vector<Event> first_waiting(std::size_t most) {
    return store_.query(unfinished_events(), {most, false, {}, false});
  }

  /// A worker's name is its relay's with a suffix, or else one that unique_owner() has made in the same process.
  [[nodiscard]] bool is_unlisted(const std::string& owner) const {
    return std::none_of(listed_.begin(), listed_.end(), [&](const ListedRelay& relay) {
      const std::string process = relay.owner.substr(0, relay.owner.rfind(':')) + ':';
      return owner == relay.owner || owner.starts_with(relay.owner + '/') || owner.starts_with(process);
    });
  }

  /// A delivery does not tell who made it, so it counts only if no listed relay can have.
  [[nodiscard]] bool is_progress(std::optional<Timestamp> delivered, Timestamp waits_since) const {
    return delivered > std::max(waits_since, now_ - kRecentDelivery) && delivered <= now_ &&
           std::all_of(listed_.begin(), listed_.end(), [](const ListedRelay& relay) { return relay.routes.empty(); });
  }

  IEventRepository& store_;
  const std::vector<ListedRelay>& listed_;
  Timestamp now_;
};

/// `route` is null for the subscriptions.
bool is_served(const std::vector<ListedRelay>& relays, const DestinationHealth* route) {
  for (const ListedRelay& relay : relays)
    for (const ListedRoute& own : relay.routes)
      if (relay.running && (route == nullptr ? relay.serves_subscriptions : own.pattern == route->key)) return true;
  return false;
}

/// Gives the status `no_relay` to the destinations that nobody serves, and adds up what waits for them.
void find_unserved(IEventRepository& store, const std::vector<ListedRelay>& relays, const StoreCounts& counts,
                   Timestamp now, StoreHealth& health) {
  const auto is_unserved = [&](const DestinationHealth& route) { return !is_served(relays, &route); };
  const bool has_none = std::none_of(relays.begin(), relays.end(), std::mem_fn(&ListedRelay::delivers));
  const bool serves_subscriptions = is_served(relays, nullptr);
  if (!has_none && (serves_subscriptions || counts.subscriptions.empty()) &&
      std::none_of(health.routes.begin(), health.routes.end(), is_unserved))
    return;
  UnlistedRelays unlisted(store, relays, now);
  const bool has_backlog = counts.backlog.depth() > 0;
  const bool events_move = has_backlog && unlisted.deliver_events();
  const auto mark = [](DestinationHealth& one) {
    one.status = std::max(one.status, DestinationStatus::no_relay);
    return one.backlog;
  };
  Problem problem{Problem::Kind::no_relay};
  if (!events_move) {
    for (DestinationHealth& route : health.routes)
      if (is_unserved(route)) problem.events += mark(route);
    if (has_none || (counts.unwritten > 0 && problem.events > counts.backlog.depth()))
      problem.events = counts.backlog.depth();
    if (problem.events > 0 && !unlisted.have_work()) problem.events = 0;
  }
  for (std::size_t at = 0; !serves_subscriptions && !events_move && at < counts.subscriptions.size(); ++at)
    if (!unlisted.deliver_to(counts.subscriptions[at])) problem.deliveries += mark(health.subscriptions[at]);
  if (problem.events + problem.deliveries == 0) return;
  problem.detail = "no relay is seen for the backlog of " + owed_text(problem.events, problem.deliveries);
  health.problems.push_back(std::move(problem));
}

/// A destination that Waybill has paused for being down counts as down, so that `pause_after` silences no check.
void add_problem(const DestinationHealth& one, Timestamp now, std::vector<Problem>& problems) {
  const DestinationState& state = one.state;
  if (!one.paused && !state.down_since && state.endpoints.empty()) return;
  Problem problem{Problem::Kind::down, one.name, one, state.down_since};
  (one.is_subscription ? problem.deliveries : problem.events) = one.backlog;
  problem.reason = state.last_error;
  if (one.paused && one.paused->down_since) {
    problem.since = one.paused->down_since;
  } else if (one.paused) {
    problem.kind = Problem::Kind::paused;
    problem.since = one.paused->since;
    problem.reason = one.paused->reason;
  } else if (!state.down_since) {
    const PausedEndpoint& first =
        *std::min_element(state.endpoints.begin(), state.endpoints.end(),
                          [](const PausedEndpoint& a, const PausedEndpoint& b) { return a.since < b.since; });
    const std::size_t more = state.endpoints_paused - 1;
    problem.name += " (" + first.name + (more > 0 ? " and " + std::to_string(more) + " more)" : ")");
    problem.since = first.since;
    problem.reason = first.error;
  }
  problem.detail = (one.is_subscription ? "subscription " : "") + problem.name + " is " +
                   (one.paused ? pause_text(*one.paused)
                               : "down for " + format_age(age_of(*problem.since, now)) + ": " + problem.reason);
  problems.push_back(std::move(problem));
}

void add_problem(const ListedSource& source, Timestamp now, std::vector<Problem>& problems) {
  Problem problem{Problem::Kind::source_failing, source.name, {}, source.behind_since, source.lag.value_or(0)};
  problem.reason = source.trouble;
  problem.detail = "source " + source.name + " is failing: " + source.trouble;
  if (source.trouble.empty()) {
    const Duration lasts = age_of(source.behind_since.value_or(now), now);
    if (lasts < kLongLag) return;
    problem.kind = Problem::Kind::source_lagging;
    problem.detail = "source " + source.name + " is lagging for " + format_age(lasts) +
                     (source.lag ? ", by " + counted(*source.lag, "message") : "");
  }
  problems.push_back(std::move(problem));
}

/// A relay is named with the first one that it conflicts with, so that the list does not grow with the pairs.
void add_conflicts(const std::vector<ListedRelay>& relays, std::vector<Problem>& problems) {
  for (auto late = relays.begin(); late != relays.end(); ++late)
    for (auto early = relays.begin(); early != late; ++early) {
      std::string detail = early->running && late->running ? conflict_between(*early, *late) : "";
      if (detail.empty()) continue;
      problems.push_back({Problem::Kind::relay_conflict, early->owner + ", " + late->owner});
      problems.back().detail = std::move(detail);
      break;
    }
}

/// Returns when the event was created that follows the recorded ones, unless an unfinished event precedes them.
/// Finding the events between them would mean reading up to half a million rows.
std::optional<Timestamp> oldest_after(IEventRepository& store, const std::vector<write_once::RecordName>& records) {
  const auto [first, last] = std::minmax_element(records.begin(), records.end(),
                                                 [](const auto& a, const auto& b) { return a.first.id < b.first.id; });
  if (!store.query(unfinished_events(), {1, true, first->first.id, false}).empty()) return std::nullopt;
  const auto count = static_cast<std::size_t>(last->events);
  const std::vector<Event> events = store.query(unfinished_events(), {count, false, last->first.id, false});
  if (events.empty() || events.size() < count) return std::nullopt;
  return events.back().create_time;
}

}  // namespace

bool has_readable_subscriptions([[maybe_unused]] IEventRepository& store) {
  try {
    if constexpr (kWithSubscriptions) return Subscriptions{store}.any();
  } catch (const StorageError& error) {
    if (error.code() != ErrorCode::denied && error.code() != ErrorCode::schema) throw;
  }
  return false;
}

void count_backlog(IEventRepository& store, StoreCounts& counts) {
  // The records are read first, so that rows which are written meanwhile do not show as a backlog.
  const std::vector<write_once::RecordName> records = write_once::pending_record_names(store);
  Backlog& backlog = counts.backlog = aged_backlog(store);
  counts.by_channel = store.backlog_by_channel();
  counts.unwritten = 0;
  for (const write_once::RecordName& record : records) counts.unwritten += record.events;
  counts.unwritten = std::min(counts.unwritten, backlog.pending);
  if (counts.unwritten == 0) return;
  backlog.pending -= counts.unwritten;
  std::optional<Timestamp>& oldest_pending = counts.stats.oldest_pending;
  if (backlog.pending == 0) oldest_pending.reset();
  if (backlog.depth() == 0) return backlog.oldest.reset();
  const std::optional<Timestamp> next = oldest_after(store, records);
  backlog.oldest = std::max(backlog.oldest, next);
  if (oldest_pending) oldest_pending = std::max(oldest_pending, next);
}

std::vector<std::uint64_t> backlog_by_route(const StoreCounts& counts, const RouteFilter& routes) {
  std::vector<std::uint64_t> backlog = count_by_route(counts.by_channel, routes);
  const std::uint64_t rows = std::accumulate(backlog.begin(), backlog.end() - 1, std::uint64_t{0});
  for (std::size_t at = 0; at < routes.size(); ++at)
    backlog[at] = std::min(backlog[at], rows - std::min(rows, counts.unwritten));
  return backlog;
}

StoreCounts count_store(IEventRepository& store, const StatsRequest& request) {
  StoreCounts counts{store.now(), store.stats(request)};
  count_backlog(store, counts);
  if constexpr (kWithSubscriptions)
    if (has_readable_subscriptions(store)) counts.subscriptions = Subscriptions{store}.stats();
  return counts;
}

StoreTotals totals_of(const StoreCounts& counts) {
  StoreTotals totals{counts.backlog.depth(), counts.stats.dead, counts.backlog.oldest};
  for (const SubscriptionStats& one : counts.subscriptions) {
    totals.backlog += one.waiting + one.retrying;
    totals.dead += one.dead;
    if (!one.oldest || (totals.oldest && *totals.oldest <= *one.oldest)) continue;
    totals.oldest = one.oldest;
    totals.oldest_of = one.subscription.name;
  }
  return totals;
}

std::string_view to_string(DestinationStatus status) noexcept {
  constexpr std::array kNames{"up", "no_relay", "down", "paused"};
  return kNames[static_cast<std::size_t>(status)];
}

std::string_view to_string(Problem::Kind kind) noexcept {
  constexpr std::array kNames{"no_relay", "relay_lost",     "down",           "paused",
                              "dead",     "source_failing", "source_lagging", "relay_conflict"};
  return kNames[static_cast<std::size_t>(kind)];
}

std::string status_text(const DestinationHealth& destination) {
  if (destination.paused) return pause_text(*destination.paused);
  if (destination.state.down_since) return "down since " + format_short(*destination.state.down_since);
  return destination.status == DestinationStatus::up ? "up" : "no relay seen";
}

DestinationHealth destination_of(const SubscriptionStats& one) {
  const Subscription& subscription = one.subscription;
  DestinationHealth destination{true, subscription.name, subscription.name};
  destination.backlog = one.waiting + one.retrying;
  destination.state = {one.down_since, {}, one.last_error, one.last_error_time};
  if (const auto& pause = subscription.paused)
    destination.paused = Pause{*pause};
  else if (one.outage)
    destination.paused = pause_of(*one.outage);
  return with_status(std::move(destination));
}

std::vector<Problem> dead_problems(const StoreCounts& counts) {
  std::vector<Problem> problems;
  const auto add = [&](Problem problem, const std::string& whose) {
    problem.detail = owed_text(problem.events, problem.deliveries) + whose + " will not be tried again";
    if (problem.events + problem.deliveries > 0) problems.push_back(std::move(problem));
  };
  add({.kind = Problem::Kind::dead, .events = counts.stats.dead}, "");
  for (const SubscriptionStats& one : counts.subscriptions) {
    const std::string& name = one.subscription.name;
    add({Problem::Kind::dead, name, destination_of(one), {}, 0, one.dead}, " to subscription " + name);
  }
  return problems;
}

StoreHealth read_health(IEventRepository& store, const StoreCounts& counts, std::vector<RouteState> routes) {
  const Timestamp now = store.now();
  if (routes.empty()) routes = saved_routes(store).value_or(routes);
  StoreHealth health;
  const std::vector<std::uint64_t> backlog = backlog_by_route(counts, filter_of(routes));
  if (!routes.empty()) health.unroutable = backlog.back();
  for (RouteState& route : routes) {
    estimate_next_tries(route, now);
    if (route.paused && !route.paused->down_since) route.destination.next_try.reset();
    health.routes.push_back(with_status({false, route.name, route.pattern.to_string(), DestinationStatus::up,
                                         backlog[health.routes.size()], route.destination, route.paused}));
  }
  for (const SubscriptionStats& one : counts.subscriptions) health.subscriptions.push_back(destination_of(one));

  const std::vector<ListedRelay> relays = listed_relays(store);
  find_unserved(store, relays, counts, now, health);
  for (const ListedRelay& relay : relays) {
    if (relay.running) continue;
    health.problems.push_back({Problem::Kind::relay_lost, relay.owner});
    health.problems.back().detail = "a relay is gone without signing off: " + relay.owner;
  }
  add_conflicts(relays, health.problems);
  for (const auto* list : {&health.routes, &health.subscriptions})
    for (const DestinationHealth& one : *list) add_problem(one, now, health.problems);
  for (Problem& problem : dead_problems(counts)) health.problems.push_back(std::move(problem));
  for (const ListedRelay& relay : relays) {
    if (!relay.running) continue;
    if (relay.delivers()) ++health.relays;
    for (const ListedSource& source : relay.sources) add_problem(source, now, health.problems);
  }
  return health;
}

}  // namespace waybill
