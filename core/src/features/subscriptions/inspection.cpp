// Read-only queries on subscriptions, for statistics, health checks and commands: their state, what blocks their
// deliveries, and which deliveries relays have leased. A "held" delivery is one that has failed or must wait. With
// ordering, it may be "behind" an earlier delivery of its aggregate, which is then its "blocker". An event's "mark" is
// its fan-out record, which lists the subscriptions that got it.

#include "inspection.hpp"

#include <algorithm>
#include <tuple>

#include "core/internal/notes.hpp"
#include "core/internal/owed_events.hpp"
#include "core/internal/store_services.hpp"
#include "deliveries.hpp"
#include "features/health/stalls.hpp"
#include "waybill/health.hpp"
#include "waybill/subscriptions.hpp"

namespace waybill::subscribed {
namespace {

constexpr std::size_t kHeldDeliverySampleSize = 1000;
constexpr std::size_t kMaxBlockersQueried = 50;

SubscriptionStats stats_without_backlog(const SubscriptionDefinition& definition, const SubscriptionProgress& progress,
                                        Timestamp now) {
  const BatchLease* const lease = progress.earliest_ending_lease(now);
  return {.subscription = definition.subscription,
          .created = definition.created,
          .delivered = progress.delivered,
          .cancelled = progress.cancelled,
          .expired = progress.expired,
          .lost = progress.lost,
          .last_delivery = progress.last_delivered_at,
          .down_since = progress.down_since,
          .last_error = progress.error,
          .last_error_time = progress.error_time,
          .served_by = lease != nullptr ? lease->owner : std::string{},
          .failing_since = progress.failing_since,
          .success_percent = progress.success_percent,
          .failing_endpoint = progress.failing_endpoint,
          .endpoints_paused = progress.endpoints_paused,
          // The state keeps only the first paused endpoint and the first limit, so each list has one element or none.
          .endpoints = std::vector(std::min<std::size_t>(progress.endpoints_paused, 1), progress.first_paused_endpoint),
          .limits = std::vector(std::min<std::size_t>(progress.first_endpoint_limit.value, 1),
                                progress.first_endpoint_limit)};
}

void add_outage(const std::vector<Outage>& paused, SubscriptionStats& one) {
  const std::string key = Outage::key_of_subscription(one.subscription.name);
  for (const Outage& outage : paused)
    if (outage.key == key) one.outage = outage;
}

// Returns the event whose delivery `waiting` waits for. An earlier delivery that is not dead is preferred; a dead one
// is named only if there is no other.
std::optional<Event> find_blocker(Transaction& txn, const SubscriptionDefinition& definition,
                                  const HeldDelivery& waiting) {
  for (const DeadHead dead : {DeadHead::skip, DeadHead::block})
    for (const HeldDelivery& head : txn.tables.held_of(definition.id, aggregate_of(waiting), dead, 1)) {
      if (waits_for_predecessor(head) || !(is_apart(waiting) || txn.tables.is_before(head.event, waiting.event)))
        continue;
      std::vector<Event> events = read_events_by_ids(txn.tables, {}, std::span(&head.event, 1), false);
      if (events.empty()) continue;
      overlay_delivery_state(events.front(), delivery_of(head, txn.progress(definition.id)), definition.subscription);
      return std::move(events.front());
    }
  return std::nullopt;
}

/// Searches a large backlog for blocked deliveries beyond its first rows: behind the failed deliveries that are due
/// next, and among the newest ones.
std::vector<HeldDelivery> find_blocked_in_large_backlog(Transaction& txn, Id subscription) {
  std::vector<HeldDelivery> held;
  for (const HeldDelivery& head : txn.tables.held_by_time(subscription, HeldDelivery::kNever, kMaxBlockersQueried)) {
    if (head.attempts > 0)
      held = txn.tables.held_of(subscription, head.aggregate, DeadHead::skip, kHeldDeliverySampleSize);
    if (std::any_of(held.begin(), held.end(), waits_for_predecessor)) return held;
  }
  return txn.tables.held(subscription, {kHeldDeliverySampleSize, {}, true});
}

// Adds the ids of those events that some subscription has yet to receive.
void add_undelivered_event_ids(Transaction& txn, std::span<const Event> events, Ids& owed) {
  using State = Delivery::State;
  Ids ids;
  for (const Event& event : events) ids.push_back(event.id);
  FanOutRecords marks = read_fan_out_records(txn.tables, ids);
  const std::map<Id, Timestamp> subscriptions_with_backlog = txn.subscriptions_with_backlog();
  const bool with_time = txn.tables.has_fixed_create_time();
  const bool are_offered = std::all_of(events.begin(), events.end(), [&](const Event& event) {
    const auto mark = marks.find(event.id);
    return mark != marks.end() && is_offered(mark->second, event, with_time);
  });
  for (const SubscriptionDefinition* one : possible_recipients(txn, events, marks)) {
    const bool is_idle =
        !subscriptions_with_backlog.contains(one->id) && one->start.from == SubscriptionStart::From::now;
    // With no unfinished delivery and nothing to catch up on, it can be owed only an event that awaits fan-out.
    if (are_offered && is_idle) continue;
    for (const auto& [event, delivery] : deliveries_for_events(txn, *one, events, marks))
      if (delivery.state != State::delivered && delivery.state != State::cancelled && delivery.state != State::expired)
        owed.push_back(event);
  }
}

/// Returns the subscriptions that have held deliveries. Each is asked by its key, so a backlog's size does not matter.
std::set<Id> ids_with_held_deliveries(Transaction& txn) {
  Tables::BySubscription<std::size_t> asked;
  for (const SubscriptionDefinition& one : txn.catalog.all()) asked.emplace_back(one.id, 0);
  const std::vector<Tables::Front> fronts = txn.tables.fronts(asked);
  std::set<Id> found;
  for (std::size_t at = 0; at < asked.size(); ++at)
    if (fronts[at].first_due) found.insert(asked[at].first);
  return found;
}

/// Takes the scheduled deliveries out of `waiting`. A row tells that only by a time in the future, as do all recent
/// rows after the clock was set back. So no subscription counts more of them than the store has scheduled events, and
/// without those no row is read.
void set_scheduled_deliveries_apart(IEventRepository& store, std::vector<SubscriptionStats>& all) {
  if (std::all_of(all.begin(), all.end(), [](const SubscriptionStats& one) { return one.waiting == 0; })) return;
  std::uint64_t events = 0;
  for (const auto& [place, count] : store.services().count_scheduled({})) events += count;
  std::map<std::string, std::uint64_t> stored;
  if (Catalog catalog; events != 0)
    read_txn(store, catalog, [&](Transaction& txn) {
      stored.clear();
      for (const auto& [id, count] : txn.tables.count_scheduled(txn.now))
        if (const SubscriptionDefinition* one = txn.catalog.find(id)) stored[one->subscription.name] += count;
    });
  for (SubscriptionStats& one : all) {
    one.scheduled = std::min({stored[one.subscription.name], one.waiting, events});
    one.waiting -= one.scheduled;
  }
}

/// Its deliveries are expected to move while they keep failing, or while nothing explains why nobody tries them.
bool is_stalled(const SubscriptionStats& one, Timestamp now) {
  const Subscription& subscription = one.subscription;
  const bool is_expected_to_move =
      one.retrying > 0 ? one.last_error_time > one.last_delivery
                       : one.waiting > 0 && one.dead == 0 && one.served_by.empty() && subscription.rate.empty();
  return is_expected_to_move && !subscription.paused &&
         admin::Movement{one.oldest, one.last_delivery, subscription.every.value_or(Duration{0})}.is_stalled_at(now);
}

}  // namespace

// Returns each subscription's state, with the number of its deliveries that are behind another and the blocker of the
// first of them. Only a sample of the held deliveries is read, or with `event` only the delivery of that event.
std::vector<SubscriptionHealth> inspect_subscriptions(IEventRepository& store, const Event* event) {
  auto all =
      collect_in_read_txn<SubscriptionHealth>(store, [&](Transaction& txn, std::vector<SubscriptionHealth>& found) {
        txn.load_all_progress();
        std::set<Id> may_wait = ids_with_held_deliveries(txn);
        if (event != nullptr) {
          FanOutRecords marks = read_fan_out_records(txn.tables, std::span(&event->id, 1));
          std::erase_if(may_wait, [&](Id id) { return !Recipients(marks[event->id]).find(id); });
        }
        for (const SubscriptionDefinition& one : txn.catalog.all()) {
          const SubscriptionProgress* progress = txn.progress(one.id);
          if (progress == nullptr) continue;
          SubscriptionHealth& condition =
              found.emplace_back(SubscriptionHealth{stats_without_backlog(one, *progress, txn.now)});
          if (const BatchLease* lease = progress->earliest_ending_lease(txn.now)) condition.lease = *lease;
          if (!may_wait.contains(one.id)) continue;
          if (one.subscription.order.value_or(
                  txn.shared_state.is_ordered_by_default ? Ordering::aggregate : Ordering::none) == Ordering::none)
            continue;
          std::vector<HeldDelivery> held = event != nullptr ? txn.tables.held_among(one.id, std::span(&event->id, 1))
                                                            : txn.tables.held(one.id, {kHeldDeliverySampleSize});
          condition.may_have_more_blocked = held.size() == kHeldDeliverySampleSize;
          if (condition.may_have_more_blocked && std::none_of(held.begin(), held.end(), waits_for_predecessor))
            held = find_blocked_in_large_backlog(txn, one.id);
          std::erase_if(held, [](const HeldDelivery& row) { return !waits_for_predecessor(row); });
          condition.blocked_count = held.size();
          if (!held.empty()) condition.blocker = find_blocker(txn, one, held.front());
        }
      });
  if (all.empty()) return all;
  const std::vector<Outage> paused = paused_destinations(store);
  for (SubscriptionHealth& one : all) add_outage(paused, one.stats);
  return all;
}

std::map<Id, std::string> leased_deliveries(IEventRepository& store, std::string_view name) {
  using LeasedDelivery = std::pair<Id, std::string>;
  const std::vector<LeasedDelivery> taken =
      collect_in_read_txn<LeasedDelivery>(store, [&](Transaction& txn, std::vector<LeasedDelivery>& found) {
        if (name.empty()) txn.load_all_progress();
        for (const SubscriptionDefinition& one : txn.catalog.all()) {
          const SubscriptionProgress* progress =
              name.empty() || name == one.subscription.name ? txn.progress(one.id) : nullptr;
          if (progress == nullptr) continue;
          for (const BatchLease& lease : progress->leases)
            if (lease.period.holds_at(txn.now))
              for (const Id event : lease.event_ids) found.emplace_back(event, one.subscription.name);
        }
      });
  return {taken.begin(), taken.end()};
}

std::vector<BatchLease> leases_of_subscriptions(IEventRepository& store) {
  return collect_in_read_txn<BatchLease>(store, [](Transaction& txn, std::vector<BatchLease>& found) {
    txn.load_all_progress();
    for (const SubscriptionDefinition& one : txn.catalog.all())
      if (const SubscriptionProgress* progress = txn.progress(one.id))
        for (const BatchLease& lease : progress->leases)
          if (!lease.event_ids.empty()) found.push_back(lease);
  });
}

std::vector<std::string> names_with_held_deliveries(IEventRepository& store) {
  return collect_in_read_txn<std::string>(store, [](Transaction& txn, std::vector<std::string>& names) {
    const std::set<Id> ids = ids_with_held_deliveries(txn);
    for (const SubscriptionDefinition& one : txn.catalog.all())
      if (ids.contains(one.id)) names.push_back(one.subscription.name);
  });
}

std::vector<SubscriptionStats> count_deliveries(IEventRepository& store) {
  auto all = collect_in_read_txn<SubscriptionStats>(store, [](Transaction& txn, std::vector<SubscriptionStats>& found) {
    const std::map<Id, Tables::Counts> coming = count_awaiting_fan_out(txn);
    std::map<Id, Tables::Counts> stored;
    for (const auto& counts : txn.tables.counts()) stored.insert(counts);
    txn.load_all_progress();
    for (const SubscriptionDefinition& one : txn.catalog.all()) {
      Tables::Counts counts = stored[one.id];
      if (const auto more = coming.find(one.id); more != coming.end()) {
        counts.waiting += more->second.waiting;
        if (!counts.oldest || (more->second.oldest && more->second.oldest < counts.oldest))
          counts.oldest = more->second.oldest;
      }
      // Only a time from a clock that was never set is corrected. Any other step of the clock adds to the age, as
      // it does for a route, because a backlog that is stuck must not look new.
      if (counts.oldest && *counts.oldest < kEarliestSetClock)
        counts.oldest = txn.shared_state.age_start(*counts.oldest, txn.now);
      const SubscriptionProgress* progress = txn.progress(one.id);
      if (progress == nullptr) continue;
      SubscriptionStats& stats = found.emplace_back(stats_without_backlog(one, *progress, txn.now));
      stats.waiting = counts.waiting;
      stats.retrying = counts.retrying;
      stats.dead = counts.dead;
      stats.oldest = counts.oldest;
    }
  });
  if (all.empty()) return all;
  set_scheduled_deliveries_apart(store, all);
  const std::vector<Outage> paused = paused_destinations(store);
  const Timestamp now = store.now();
  for (SubscriptionStats& one : all) {
    add_outage(paused, one);
    one.is_stalled = is_stalled(one, now);
    if (one.waiting + one.retrying > 0) continue;
    one.oldest.reset();
    // With nothing left to send, no probe will ever show that the destination is back, so don't report it as down.
    one.down_since.reset();
    one.endpoints_paused = 0;
    one.endpoints.clear();
  }
  return all;
}

}  // namespace waybill::subscribed

namespace waybill {

std::set<std::int64_t> owed_to_subscriptions(IEventRepository& store, std::span<const Event> events) {
  using namespace subscribed;
  std::set<Id> owed;
  if (events.empty() || notes::kSubscriptions.read(store).empty()) return owed;
  for (; !events.empty(); events = events.subspan(std::min(kDeliveriesPerTxn, events.size()))) {
    const auto part = events.first(std::min(kDeliveriesPerTxn, events.size()));
    const Ids ids = collect_in_read_txn<Id>(
        store, [&](Transaction& txn, Ids& found) { add_undelivered_event_ids(txn, part, found); });
    owed.insert(ids.begin(), ids.end());
  }
  return owed;
}

bool has_readable_subscriptions(IEventRepository& store) {
  try {
    return Subscriptions{store}.any();
  } catch (const StorageError& error) {
    if (error.code() != ErrorCode::denied && error.code() != ErrorCode::schema) throw;
  }
  return false;
}

// Reads the subscriptions and their health again, but keeps the backlog figures of the last count, which are costly. A
// subscription with another creation time is a new one of the same name, and inherits no figures.
void renew_subscriptions(IEventRepository& store, StoreCounts& counts) {
  std::vector<SubscriptionStats> renewed;
  if (!has_readable_subscriptions(store)) return counts.subscriptions.clear();
  std::map<std::string_view, const SubscriptionStats*> by_name;
  for (const SubscriptionStats& one : counts.subscriptions) by_name.emplace(one.subscription.name, &one);
  for (subscribed::SubscriptionHealth& condition : subscribed::inspect_subscriptions(store)) {
    SubscriptionStats& one = renewed.emplace_back(std::move(condition.stats));
    if (const auto old = by_name.find(one.subscription.name); old != by_name.end()) {
      const SubscriptionStats& counted = *old->second;
      if (counted.created == one.created)
        std::tie(one.waiting, one.retrying, one.dead, one.oldest, one.scheduled) =
            std::tie(counted.waiting, counted.retrying, counted.dead, counted.oldest, counted.scheduled);
    }
    one.is_stalled = subscribed::is_stalled(one, counts.time);
    // As in Subscriptions::stats(), a destination for which nothing waits is not down. But a failure since the count
    // shows that something does.
    if (one.waiting + one.retrying > 0 || one.last_error_time >= counts.time) continue;
    one.down_since.reset();
    one.endpoints_paused = 0;
    one.endpoints.clear();
  }
  counts.subscriptions = std::move(renewed);
}

}  // namespace waybill
