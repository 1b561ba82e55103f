// Works out why events are not being delivered, for health reports and for the explanation of one event. A "holdup" is
// such a reason, for example an earlier event of the same aggregate that is dead, or a lease whose relay is gone. Only
// a sample from the front of the backlog is examined.

#include "features/health/holdups.hpp"

#include <algorithm>
#include <map>
#include <set>
#include <utility>

#include "core/internal/aggregate_order.hpp"
#include "core/internal/quoting.hpp"
#include "core/internal/relay_list.hpp"
#include "core/internal/saved_routes.hpp"
#include "core/internal/sorting.hpp"
#include "core/internal/store_services.hpp"
#include "core/internal/wording.hpp"
#include "engine/control/relay_registration.hpp"
#include "engine/store/queries.hpp"
#include "features/health/stalls.hpp"
#include "features/subscriptions/inspection.hpp"
#include "waybill/admin.hpp"
#include "waybill/backlog_age.hpp"

namespace waybill::admin {
namespace {

using Kind = Problem::Kind;

constexpr Duration kRecentDeliveryWindow = std::chrono::seconds{10};
constexpr std::size_t kRowsCheckedBeforeBacklog = 100;
constexpr std::size_t kMaxEventsReadPerAggregate = 20;
constexpr std::size_t kMaxAggregatesQueried = 50;

/// The text of each explanation that can be a fault begins with this subject, which reword_for_all_events() replaces.
constexpr std::string_view kEventSentenceSubject = "it ";

std::string event_sentence(const char* predicate) { return std::string{kEventSentenceSubject} + predicate; }

bool is_blocked_by_dead_events(const RouteState& route) {
  return route.ordering == Ordering::aggregate && route.dead_head == DeadHead::block;
}

/// Counts one event towards the problem of the same kind, destination and lease holder, which is added if there is none
/// yet.
void count_towards_problem(Problem one, const DestinationHealth& destination, std::vector<Problem>& problems) {
  const auto known = std::find_if(problems.begin(), problems.end(), [&](const Problem& other) {
    return other.kind == one.kind && other.name == destination.name && other.holder == one.holder;
  });
  if (known != problems.end()) return static_cast<void>(++known->events);
  one.name = destination.name;
  one.destination = destination;
  one.events = 1;
  problems.push_back(std::move(one));
}

/// Rewords a problem's text, which explains its first event, so that it covers all events that were counted.
void reword_for_all_events(Problem& problem, const DestinationHealth& destination) {
  const bool is_one = problem.events + problem.deliveries == 1;
  problem.detail = (problem.is_sampled ? "at least " : "") + backlog_text(problem.events, problem.deliveries) +
                   " for " + destination_title(destination) + (is_one ? " is " : " are ") +
                   (problem.kind == Kind::blocked ? "blocked" : "held up") + (is_one ? ": it " : "; the first ") +
                   problem.detail.substr(kEventSentenceSubject.size());
}

/// Returns how many aggregates may be queried for blocked events outside the sample. While the store has postponed its
/// index by aggregate, each such query would read the whole backlog. None is needed then, because the blocked events
/// that a relay has reached are few, and so are in the sample.
std::size_t max_aggregates_to_query(IEventRepository& store) {
  IWriteOnceTable* const table = store.services().write_once_table();
  return table != nullptr && table->is_index_deferred() ? 0 : kMaxAggregatesQueried;
}

/// Keeps those of the events that go before `event` in its aggregate, in their order.
void keep_earlier_of_aggregate(const Event& event, Timestamp now, std::vector<Event>& events) {
  std::erase_if(events, [&](const Event& one) {
    return one.id == event.id || !same_aggregate(one, event) || !holds_aggregate(one, now);
  });
  std::vector<OrderKey> keys{order_key_of(event, DeadHead::block)};
  for (const Event& one : events) keys.push_back(order_key_of(one, DeadHead::block));
  sort_items(keys, [](const OrderKey& a, const OrderKey& b) { return a.id < b.id; });
  std::map<std::int64_t, std::size_t> places;
  for (const std::int64_t id : ids_in_order(keys)) places.emplace(id, places.size());
  std::erase_if(events, [&](const Event& one) { return places.at(one.id) > places.at(event.id); });
  sort_items(events, [&](const Event& a, const Event& b) { return places.at(a.id) < places.at(b.id); });
}

/// Returns whether the event waits for `head`, which is of its aggregate and is not scheduled.
bool is_behind(const Event& event, const Event& head) {
  return head.id < event.id || (is_scheduled(event) && head.create_time < event.next_retry_time);
}

/// A route that is known to be held back has its own explanation, and a rate may well be slower than one a minute.
bool is_expected_to_deliver(const RouteState& route) {
  const DestinationState& state = route.destination;
  return !route.paused && route.rate.empty() && !state.down_since && !state.failing_since &&
         state.endpoints_paused == 0;
}

}  // namespace

StoreInspector::StoreInspector(IEventRepository& store, std::vector<RouteState> routes)
    : store_(store), now_(store.now()), routes_(std::move(routes)), relays_(listed_relays(store)) {
  if (routes_.empty()) routes_ = saved_routes(store).value_or(routes_);
  for (RouteState& route : routes_) estimate_next_tries(route, now_);
}

const std::vector<Event>& StoreInspector::backlog_sample() {
  if (!backlog_sample_) backlog_sample_ = store_.sample_backlog(kBacklogSampleSize);
  return *backlog_sample_;
}

const RouteState* StoreInspector::route_of(const Event& event) const {
  const std::size_t place = first_match(routes_, event.publish_channel, event.topic);
  return place < routes_.size() ? &routes_[place] : nullptr;
}

bool StoreInspector::has_relay(const RouteState* route) const {
  for (const ListedRelay& relay : relays_)
    for (const ListedRoute& own : relay.routes)
      if (relay.running && (route == nullptr ? relay.serves_subscriptions : own.pattern == route->pattern.to_string()))
        return true;
  return is_route_lock_held(store_.store_traits(), route == nullptr ? "" : route->pattern.to_string());
}

// A worker is named `RELAY/NUMBER`, or has a name `HOST:PID:RANDOM` from unique_owner(), which then matches its relay's
// name up to the last colon.
const ListedRelay* StoreInspector::relay_of_lease_owner(const std::string& owner) const {
  const ListedRelay* found = nullptr;
  for (const ListedRelay& relay : relays_) {
    if (owner == relay.owner || owner == relay.partition_owner || owner.starts_with(relay.owner + '/')) return &relay;
    if (owner.starts_with(relay.owner.substr(0, relay.owner.rfind(':')) + ':')) found = &relay;
  }
  return found;
}

// Returns whether a delivery at this time shows that an unlisted relay is at work. A row does not say who delivered it,
// so it counts only if no listed relay has routes.
bool StoreInspector::delivery_implies_unlisted_relay(std::optional<Timestamp> delivered, Timestamp waits_since) const {
  return delivered > std::max(waits_since, now_ - kRecentDeliveryWindow) && delivered <= now_ &&
         std::all_of(relays_.begin(), relays_.end(), [](const ListedRelay& relay) { return relay.routes.empty(); });
}

bool StoreInspector::do_unlisted_relays_deliver() {
  const std::vector<Event>& waiting = backlog_sample();
  const auto first =
      std::find_if(waiting.begin(), waiting.end(), [&](const Event& one) { return holds_aggregate(one, now_); });
  if (first == waiting.end()) return false;
  for (const Event& event : waiting)
    if (event.publish_status == Status::in_progress && event.lock_until > now_ &&
        relay_of_lease_owner(event.locked_by.value_or("")) == nullptr)
      return true;
  // A relay that works through the backlog has just delivered an event before the first one that waits.
  for (const Event& event : store_.query({}, {kRowsCheckedBeforeBacklog, true, first->id, false}))
    if (event.publish_status == Status::succeeded)
      return delivery_implies_unlisted_relay(event.published_time, first->create_time);
  return false;
}

bool StoreInspector::does_unlisted_relay_serve(const SubscriptionStats& one) const {
  return (!one.served_by.empty() && relay_of_lease_owner(one.served_by) == nullptr) ||
         (one.oldest && delivery_implies_unlisted_relay(one.last_delivery, *one.oldest));
}

// Returns whether the lease's holder seems to be gone. A living holder renews within a third of the lease, so one that
// is half used up is abandoned. A relay that started after the lease began is a sign too, since it takes its
// predecessor off the list.
bool StoreInspector::is_lease_abandoned(const ListedRelay* holder, const Lease& lease) const {
  if (lease.until - now_ < now_ - lease.since) return true;
  const auto is_newer = [&](const ListedRelay& relay) { return relay.delivers() && relay.started > lease.since; };
  return holder != nullptr ? !holder->running || is_newer(*holder)
                           : std::any_of(relays_.begin(), relays_.end(), is_newer);
}

bool is_active_relay_of(const ListedRelay& relay, const RouteState& route) {
  const auto is_it = [&](const ListedRoute& own) { return !own.stands_by && own.pattern == route.pattern.to_string(); };
  return relay.running && std::ranges::any_of(relay.routes, is_it);
}

// It judges by results alone. A relay's entry in the list is no proof of work: a frozen process keeps its lock, and one
// on a full disk can't even record its error.
std::optional<Timestamp> StoreInspector::stalled_since(const RouteState& route) {
  constexpr std::size_t kRowsCheckedBefore = 100;
  const auto has_had_time = [&](const ListedRelay& relay) {
    return is_active_relay_of(relay, route) && Movement{relay.started, {}, route.every}.is_stalled_at(now_);
  };
  if (!is_expected_to_deliver(route) || std::ranges::none_of(relays_, has_had_time)) return std::nullopt;
  Movement movement{.every = route.every};
  // Only the first event of an aggregate is sure to have its turn.
  std::set<std::pair<std::string_view, std::string_view>> aggregates;
  const Event* oldest = nullptr;
  for (const Event& event : backlog_sample()) {
    if (!holds_aggregate(event, now_)) continue;
    const bool is_first = aggregates.emplace(event.aggregate_type, event.aggregate_id).second;
    if (route_of(event) != &route) continue;
    const bool is_claimed = event.publish_status == Status::in_progress;
    if (is_claimed && event.lock_until > now_) return std::nullopt;
    movement.last_move = std::max(movement.last_move, event.last_publish_time);
    const Timestamp due = std::max(event.create_time, event.next_retry_time.value_or(Timestamp{}));
    if (!is_first || (oldest != nullptr && due >= movement.waiting_since) || (!is_claimed && is_blocker(event)))
      continue;
    oldest = &event;
    movement.waiting_since = due;
  }
  if (oldest == nullptr || !movement.is_stalled_at(now_)) return std::nullopt;
  if (explain_partition(*oldest, route) || predecessor_of(*oldest, route)) return std::nullopt;
  // A relay that works through an old backlog has just sent the events before the first one that waits.
  for (const Event& event : store_.query({}, {kRowsCheckedBefore, true, oldest->id, false}))
    if (route_of(event) == &route) movement.last_move = std::max(movement.last_move, event.last_publish_time);
  return movement.is_stalled_at(now_) ? movement.waiting_since : std::nullopt;
}

Problem StoreInspector::explain_lease(const Event& event) const {
  Problem lease{.kind = Kind::in_progress, .since = event.last_publish_time, .until = event.lock_until};
  const std::string& owner = lease.holder = event.locked_by.value_or("?");
  const std::string until = event.lock_until ? format_time(*event.lock_until) : "an unknown time";
  lease.detail = owner + " is delivering it and holds it until " + until;
  if (const auto length = length_if_ahead(event, now_)) {
    lease.detail = "the lease of " + owner + " began in the future, so the clock was set back; it runs out " +
                   format_age(std::chrono::ceil<std::chrono::seconds>(*length)) + " after a relay has seen that";
    return lease;
  }
  if (!event.lock_until) return lease;
  // The row does not tell when the lease was last extended, but a relay tells how long its leases are.
  const ListedRelay* holder = relay_of_lease_owner(owner);
  const ListedRelay* alike = holder == nullptr && !relays_.empty() ? &relays_.front() : holder;
  Timestamp since = event.last_publish_time.value_or(now_);
  if (alike != nullptr && alike->lease > Duration{0}) since = std::max(since, *event.lock_until - alike->lease);
  if (*event.lock_until > now_ && !is_lease_abandoned(holder, {since, *event.lock_until})) return lease;
  lease.kind = Kind::stale_lease;
  lease.detail = *event.lock_until > now_
                     ? event_sentence("is leased until ") + until + " to " + owner + ", which seems to be gone"
                     : "the lease of " + owner + " ran out at " + until +
                           ": the next relay takes it back, which counts as a failure, and tries again";
  return lease;
}

const std::vector<PartitionLease::Holder>& StoreInspector::partition_holders(const RouteState& route) {
  const auto [known, is_new] = partition_holders_by_route_.try_emplace(&route);
  std::vector<std::string> groups;
  for (const ListedRelay& relay : relays_) {
    const std::string& group = relay.partition_group;
    if (!is_new || group.empty() || std::count(groups.begin(), groups.end(), group) != 0) continue;
    groups.push_back(group);
    for (std::size_t at = 0; at < relay.routes.size(); ++at)
      if (relay.routes[at].pattern == route.pattern.to_string())
        for (PartitionLease::Holder& one : PartitionLease::holders(store_, group, at))
          known->second.push_back(std::move(one));
  }
  return known->second;
}

std::optional<Problem> StoreInspector::explain_partition(const Event& event, const RouteState& route) {
  for (const PartitionLease::Holder& one : partition_holders(route)) {
    if (!one.lease.holds_at(now_) || !one.partitions.has(event.aggregate_id)) continue;
    // Each start of a relay has another name for its partitions, even in the same process.
    const auto relay = std::find_if(relays_.begin(), relays_.end(),
                                    [&](const ListedRelay& listed) { return listed.partition_owner == one.owner; });
    const ListedRelay* holder = relay == relays_.end() ? nullptr : &*relay;
    // A write-once relay lets its lease run out while it has nothing to take, so an old lease says nothing about it.
    const bool is_gone =
        holder != nullptr && holder->write_once ? !holder->running : is_lease_abandoned(holder, one.lease);
    Problem held{.kind = is_gone ? Kind::stale_lease : Kind::partition, .until = one.lease.until};
    held.holder = holder == nullptr ? one.owner : holder->owner;
    held.detail = event_sentence("is in a partition that is leased until ") + format_time(one.lease.until) + " to " +
                  held.holder + (is_gone ? ", which seems to be gone" : "");
    return held;
  }
  return std::nullopt;
}

std::optional<Problem> StoreInspector::stale_lease_problem_of(
    const subscribed::SubscriptionHealth& subscription) const {
  const std::string& owner = subscription.stats.served_by;
  if (owner.empty() || !is_lease_abandoned(relay_of_lease_owner(owner), subscription.lease.period)) return std::nullopt;
  Problem problem{.kind = Kind::stale_lease, .until = subscription.lease.period.until, .holder = owner};
  problem.detail = "deliveries to " + subscription.stats.subscription.name + " are leased until " +
                   format_time(subscription.lease.period.until) + " to " + owner + ", which seems to be gone";
  return problem;
}

// Returns whether an unfinished event holds its aggregate and can't be claimed now, because it is dead or not yet due.
bool StoreInspector::is_blocker(const Event& predecessor) const {
  return predecessor.publish_status != Status::in_progress && !is_claimable(predecessor, now_) &&
         holds_aggregate(predecessor, now_);
}

// Returns the first earlier event of the aggregate that is dead or not yet due, or else the first unfinished one.
std::optional<Event> StoreInspector::predecessor_of(const Event& event, const RouteState& route) {
  if (route.ordering == Ordering::none) return std::nullopt;
  EventFilter filter = unfinished_events();
  if (route.dead_head == DeadHead::block) filter.dead.reset();
  filter.aggregate_type = event.aggregate_type;
  filter.aggregate_id = event.aggregate_id;
  std::vector<Event> events;
  if (max_aggregates_to_query(store_) == 0) {
    bool may_lack_some = false;
    if (route.dead_head == DeadHead::block) events = read_blocking_dead_events(may_lack_some);
    events.insert(events.end(), backlog_sample().begin(), backlog_sample().end());
    keep_earlier_of_aggregate(event, now_, events);
  } else {
    events = store_.query(filter, {kMaxEventsReadPerAggregate, false, {}, false});
    // The store knows the order of ids, which may be unsigned, or still be missing in an existing table.
    if (std::ranges::none_of(events, [&](const Event& one) { return is_scheduled(one) && is_due(one, now_); }))
      events.erase(std::ranges::find(events, event.id, &Event::id), events.end());
    else
      keep_earlier_of_aggregate(event, now_, events);
  }
  std::erase_if(events, [&](const Event& one) { return !holds_aggregate(one, now_); });
  if (events.empty()) return std::nullopt;
  const auto blocker = std::find_if(events.begin(), events.end(), [&](const Event& one) { return is_blocker(one); });
  return std::move(blocker != events.end() ? *blocker : events.front());
}

Problem StoreInspector::explain_ordering_wait(const Event& predecessor) const {
  Problem order{.kind = is_blocker(predecessor) ? Kind::blocked : Kind::behind, .event_no = predecessor.event_no};
  order.detail = event_sentence("waits behind ") + shown_number(predecessor.event_no) + " of its aggregate";
  if (order.kind == Kind::behind) return order;
  if (predecessor.publish_status == Status::failed) order.reason = predecessor.fail_reason.value_or("");
  if (!is_dead(predecessor)) order.until = predecessor.next_retry_time;
  const std::string then = format_time(order.until.value_or(now_));
  if (predecessor.publish_status == Status::pending)
    order.detail += ", which is not due before " + then;
  else
    order.detail += is_dead(predecessor)
                        ? ", which is dead"
                        : ", which has " + failures_text(predecessor) + " and is tried again at " + then;
  if (!order.reason.empty()) order.detail += " (" + order.reason + ")";
  return order;
}

// Dead events are not in the sample. To list them, a store must read all events that wait for a retry. Where those are
// many, it is asked about a few aggregates instead.
std::vector<Event> StoreInspector::read_blocking_dead_events(bool& may_lack_some) {
  if (backlog_sample().empty() || std::none_of(routes_.begin(), routes_.end(), is_blocked_by_dead_events)) return {};
  const auto is_failed = [](const Event& one) { return one.publish_status == Status::failed; };
  const auto retried =
      static_cast<std::size_t>(std::count_if(backlog_sample().begin(), backlog_sample().end(), is_failed));
  EventFilter filter;
  filter.statuses = {Status::failed};
  filter.dead = true;
  const bool are_many_retried = backlog_sample().size() >= kBacklogSampleSize && retried > kBacklogSampleSize / 2;
  std::vector<Event> dead;
  if (!are_many_retried) dead = store_.query(filter, {kBacklogSampleSize, false, {}, false});
  may_lack_some = are_many_retried || dead.size() == kBacklogSampleSize;
  std::size_t queries_left = may_lack_some ? max_aggregates_to_query(store_) : 0;
  for (const Event& event : backlog_sample()) {
    const RouteState* route = route_of(event);
    if (queries_left == 0 || route == nullptr || !is_blocked_by_dead_events(*route) || !is_claimable(event, now_))
      continue;
    --queries_left;
    if (std::optional<Event> head = predecessor_of(event, *route); head && is_dead(*head))
      dead.push_back(*std::move(head));
  }
  return dead;
}

// Reads some events that wait for a retry, if the sample has none. That of an adopted table may hold only new events.
std::vector<Event> StoreInspector::retrying_events_beyond_sample() {
  const auto is_failed = [](const Event& one) { return one.publish_status == Status::failed; };
  if (std::any_of(backlog_sample().begin(), backlog_sample().end(), is_failed)) return {};
  EventFilter filter;
  filter.statuses = {Status::failed};
  filter.dead = false;
  return store_.query(filter, {kMaxAggregatesQueried, false, {}, false});
}

std::vector<Event> StoreInspector::events_blocked_behind(const Event& head) {
  EventFilter filter = unfinished_events();
  filter.aggregate_type = head.aggregate_type;
  filter.aggregate_id = head.aggregate_id;
  std::vector<Event> events = store_.query(filter, {kMaxEventsReadPerAggregate, false, head.id, false});
  std::erase_if(events, [&](const Event& one) {
    const RouteState* route = route_of(one);
    return route == nullptr || !is_claimable(one, now_) ||
           (is_dead(head) ? !is_blocked_by_dead_events(*route) : route->ordering != Ordering::aggregate);
  });
  return events;
}

// Walks the sample in the order of the ids, and notes for each aggregate its "head": a dead event, or one that is not
// yet due. Each later event of the aggregate that could be claimed counts as blocked, if its route keeps order. An
// event without a head may instead be held up by a stale lease on itself or on its partition. If the sample is full, a
// second pass queries the events behind those failed heads for which the first pass has counted none.
void StoreInspector::add_blockage_problems(std::span<const DestinationHealth> destinations,
                                           std::vector<Problem>& problems) {
  struct Aggregate {
    const Event* dead{nullptr};     ///< Its first dead event.
    const Event* waiting{nullptr};  ///< Its first event in the sample that waits for a time.
    bool is_counted{false};
  };
  std::map<std::pair<std::string_view, std::string_view>, Aggregate> aggregates;
  bool may_lack_dead = false;
  const std::vector<Event> dead = read_blocking_dead_events(may_lack_dead);
  for (const Event& one : dead) aggregates.try_emplace({one.aggregate_type, one.aggregate_id}, Aggregate{&one});
  std::vector<Problem> found;
  const auto count = [&](const Event& event, std::optional<Problem> holdup) {
    if (!holdup || !is_fault(holdup->kind)) return;
    count_towards_problem(*std::move(holdup), destinations[static_cast<std::size_t>(route_of(event) - routes_.data())],
                          found);
  };
  for (const Event& event : backlog_sample())
    if (const Event*& waiting = aggregates[{event.aggregate_type, event.aggregate_id}].waiting; is_blocker(event))
      waiting = waiting == nullptr ? &event : waiting;
  for (const Event& event : backlog_sample()) {
    const RouteState* route = route_of(event);
    Aggregate& state_of_aggregate = aggregates[{event.aggregate_type, event.aggregate_id}];
    if (route == nullptr || is_blocker(event) || !holds_aggregate(event, now_)) continue;
    if (event.publish_status == Status::in_progress) {
      if (event.lock_until > now_) count(event, explain_lease(event));  // Any relay takes back one that has run out.
      continue;
    }
    const auto [dead_one, waiting, is_counted] = state_of_aggregate;
    const bool is_behind_dead = dead_one != nullptr && is_behind(event, *dead_one) && is_blocked_by_dead_events(*route);
    // The sample is in the store's order, which an existing table's rows may not have ids to tell.
    const bool is_behind_waiting = waiting != nullptr && route->ordering == Ordering::aggregate &&
                                   (waiting < &event || (is_scheduled(event) && is_behind(event, *waiting)));
    const Event* head = is_behind_dead ? dead_one : is_behind_waiting ? waiting : nullptr;
    state_of_aggregate.is_counted = is_counted || head != nullptr;
    count(event, head != nullptr ? explain_ordering_wait(*head) : explain_partition(event, *route));
  }
  // A large backlog may fill the sample, so the store is asked what follows some of the events that have failed.
  const bool is_full = backlog_sample().size() >= kBacklogSampleSize;
  const auto keeps_order = [](const RouteState& route) { return route.ordering == Ordering::aggregate; };
  std::size_t queries_left =
      is_full && std::any_of(routes_.begin(), routes_.end(), keeps_order) ? max_aggregates_to_query(store_) : 0;
  const std::vector<Event> retried = queries_left > 0 ? retrying_events_beyond_sample() : std::vector<Event>{};
  for (const std::vector<Event>* heads : {&dead, &backlog_sample(), &retried})
    for (const Event& head : *heads) {
      if (queries_left == 0 || head.publish_status != Status::failed || !is_blocker(head)) continue;
      if (std::exchange(aggregates[{head.aggregate_type, head.aggregate_id}].is_counted, true)) continue;
      --queries_left;
      for (const Event& event : events_blocked_behind(head)) count(event, explain_ordering_wait(head));
    }
  for (Problem& problem : found) {
    problem.is_sampled = is_full || (problem.kind == Kind::blocked && may_lack_dead);
    reword_for_all_events(problem, problem.destination.value_or(DestinationHealth{}));
    problems.push_back(std::move(problem));
  }
}

void StoreInspector::add_blockage_problems(const subscribed::SubscriptionHealth& subscription,
                                           const DestinationHealth& destination, std::vector<Problem>& problems) const {
  const auto add = [&](Problem problem, std::uint64_t deliveries) -> Problem& {
    problem.name = destination.name;
    problem.destination = destination;
    problem.deliveries = deliveries;
    return problems.emplace_back(std::move(problem));
  };
  if (std::optional<Problem> lease = stale_lease_problem_of(subscription))
    add(*std::move(lease), subscription.lease.event_ids.size());
  if (!subscription.blocker || !is_blocker(*subscription.blocker)) return;
  Problem& blocked = add(explain_ordering_wait(*subscription.blocker), subscription.blocked_count);
  blocked.is_sampled = subscription.may_have_more_blocked;
  reword_for_all_events(blocked, destination);
}

Problem unroutable_problem(std::uint64_t events, const std::vector<ChannelBacklog>& backlog, const RouteFilter& routes,
                           bool is_sampled) {
  constexpr std::size_t kMostNamed = 3;
  std::string places;
  std::size_t count = 0;
  for (const ChannelBacklog& one : backlog) {
    if (one.depth == 0 || first_match(routes, one.publish_channel, one.topic) < routes.size() || ++count > kMostNamed)
      continue;
    places += (places.empty() ? "" : ", ") + one.publish_channel + (one.topic ? ":" + *one.topic : " without a topic");
  }
  if (count > kMostNamed) places += " and " + counted(count - kMostNamed, "other topic");
  return {.kind = Kind::no_route,
          .events = events,
          .detail = (is_sampled ? "at least " : "") + counted(events, "event") + " unroutable: no route takes " +
                    printable_line(places),
          .is_sampled = is_sampled};
}

Problem table_problem(const Finding& finding) {
  return {.kind = Kind::table,
          .name = finding.name,
          .reason = finding.detail,
          .detail = finding.detail,
          .advice = finding.advice};
}

std::vector<Problem> find_blockage_problems(IEventRepository& store, const std::vector<RouteState>& routes) {
  StoreInspector inspector(store, routes);
  std::vector<DestinationHealth> destinations;
  destinations.reserve(routes.size());
  for (const RouteState& route : inspector.routes()) destinations.push_back(destination_health_of(route, 0));
  std::vector<Problem> problems;
  inspector.add_blockage_problems(destinations, problems);
  if (has_readable_subscriptions(store))
    for (const subscribed::SubscriptionHealth& one : subscribed::inspect_subscriptions(store))
      inspector.add_blockage_problems(one, waybill::destination_of(one.stats), problems);
  return problems;
}

std::string backlog_text(std::uint64_t events, std::uint64_t deliveries) {
  if (deliveries == 0) return counted(events, "event");
  return (events > 0 ? counted(events, "event") + " and " : "") + std::to_string(deliveries) +
         (deliveries == 1 ? " delivery" : " deliveries");
}

std::string failures_text(const Event& event) {
  return "failed " + std::to_string(event.retry_count) + " of " + std::to_string(event.max_retry_count) +
         (event.max_retry_count == 1 ? " time" : " times");
}

}  // namespace waybill::admin
