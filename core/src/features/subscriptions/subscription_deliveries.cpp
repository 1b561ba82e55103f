// Implements SubscriptionDeliveries, through which the operator's commands list, retry, cancel and replay the
// deliveries of events to subscriptions.
//
// A delivery is one event on its way to one subscription. Its state is spread over three places. The event's fan-out
// record (its "mark") lists the subscriptions that were given the event, and says if a delivery was cancelled or has
// expired. An unfinished delivery has a row in the subscription's queue, or among its "held" rows if it has failed or
// has to wait. A successful one leaves no row.

#include "features/subscriptions/subscription_deliveries.hpp"

#include <algorithm>

#include "features/subscriptions/deliveries.hpp"
#include "features/subscriptions/fan_out.hpp"
#include "features/subscriptions/queue.hpp"
#include "features/subscriptions/scans.hpp"

namespace waybill::admin {
namespace {

using subscribed::HeldDelivery;
using subscribed::Id;
using subscribed::Ids;
using subscribed::Recipients;
using subscribed::Transaction;
using DeliverySummaries = std::map<Id, std::vector<SubscriptionDeliveries::DeliverySummary>>;

/// Adds the subscription's deliveries of events that were fanned out to it. A delivery that is neither queued nor held
/// has arrived.
void add_fanned_out_deliveries(Transaction& txn, const subscribed::SubscriptionDefinition& definition,
                               const Ids& events, DeliverySummaries& summaries) {
  std::map<Id, SubscriptionDeliveries::DeliverySummary> open;
  const std::string& name = definition.subscription.name;
  // The queue is read first, because on a server a delivery may move from there to the held rows between two queries.
  for (const Id event : txn.tables.queued_among(definition.id, events)) open[event] = {name};
  for (const HeldDelivery& row : txn.tables.held_among(definition.id, events))
    open[row.event] = {name, subscribed::delivery_of(row, nullptr).state, subscribed::was_attempted(row)};
  for (const Id event : events)
    summaries[event].push_back(
        open.try_emplace(event, SubscriptionDeliveries::DeliverySummary{name, Delivery::State::delivered})
            .first->second);
}

/// Adds a summary for each delivery of the events. An event that was not fanned out yet gets a single one, without a
/// subscription's name. The mark alone tells of cancelled and expired deliveries. The others are collected in `given`,
/// so that each subscription's rows are read once for all events.
void add_summaries(Transaction& txn, std::span<const Event> events, DeliverySummaries& summaries) {
  Ids ids;
  for (const Event& event : events) ids.push_back(event.id);
  subscribed::FanOutRecords marks = subscribed::read_fan_out_records(txn.tables, ids);
  std::map<Id, Ids> given;  // by subscription
  for (const Event& event : events) {
    const auto mark = marks.find(event.id);
    if (mark == marks.end() || !is_offered(mark->second, event, txn.tables.has_fixed_create_time())) {
      summaries[event.id].emplace_back();
      continue;
    }
    const Recipients recipients(mark->second);
    for (const Id subscription : recipients.enqueued()) given[subscription].push_back(event.id);
    for (const subscribed::SubscriptionDefinition& one : txn.catalog.all()) {
      if (const auto its = given.find(one.id); its != given.end() && its->second.back() == event.id) continue;
      if (const std::optional<Recipients::Fate> fate = recipients.find(one.id))
        summaries[event.id].push_back({one.subscription.name, fate == Recipients::Fate::expired
                                                                  ? Delivery::State::expired
                                                                  : Delivery::State::cancelled});
    }
  }
  for (const subscribed::SubscriptionDefinition& one : txn.catalog.all())
    if (const auto its = given.find(one.id); its != given.end())
      add_fanned_out_deliveries(txn, one, its->second, summaries);
}

}  // namespace

subscribed::Catalog& SubscriptionDeliveries::catalog() {
  if (catalog_ == nullptr) catalog_ = std::make_shared<subscribed::Catalog>();
  return *catalog_;
}

std::vector<Event> SubscriptionDeliveries::query(std::string_view name, const EventFilter& filter, const Page& page) {
  return query_deliveries(store_, catalog(), name, filter, page);
}

DeliverySummaries SubscriptionDeliveries::deliveries_of(std::span<const Event> events) {
  DeliverySummaries summaries;
  read_txn(store_, catalog(), [&](Transaction& txn) {
    summaries.clear();
    add_summaries(txn, events, summaries);
  });
  return summaries;
}

void SubscriptionDeliveries::fan_out_new_events() { fan_out_all(store_, catalog()); }

std::size_t SubscriptionDeliveries::requeue(std::string_view name, std::span<const Id> events) {
  std::size_t count = 0;
  write_txn(store_, catalog(), [&](Transaction& txn) {
    const Id subscription = txn.catalog.get(name).id;
    std::vector<HeldDelivery> failed = txn.tables.held_among(subscription, events);
    std::erase_if(failed, [](const HeldDelivery& row) { return !row.dead && row.attempts == 0; });
    count = failed.size();
    subscribed::DeliveryQueue(txn, subscription).retry_now(std::move(failed));
  });
  return count;
}

std::size_t SubscriptionDeliveries::cancel(std::string_view name, std::span<const Id> events, std::string_view reason) {
  std::size_t count = 0;
  write_txn(store_, catalog(), [&](Transaction& txn) {
    const Id subscription = txn.catalog.get(name).id;
    const Ids queued = txn.tables.queued_among(subscription, events);
    const std::vector<HeldDelivery> held = txn.tables.held_among(subscription, events);
    count = queued.size() + held.size();
    subscribed::DeliveryQueue(txn, subscription).give_up(queued, held, Recipients::Fate::cancelled, reason);
  });
  return count;
}

Ids SubscriptionDeliveries::replay(std::string_view name, std::span<const Id> events, bool dry_run) {
  constexpr std::size_t kPayloadsAtOnce = 32;
  Ids queued;
  while (!events.empty()) {
    std::size_t count = events.size();
    Ids wanted;
    const auto replay_some = [&](Transaction& txn) {
      const subscribed::SubscriptionDefinition& definition = txn.catalog.get(name);
      const SubscriptionFilter& wants = definition.subscription.wants;
      const bool payloads = !wants.members.empty();
      if (payloads) count = std::min(count, kPayloadsAtOnce);
      std::vector<Event> some = subscribed::read_events_by_ids(txn.tables, {}, events.first(count), payloads);
      std::erase_if(some, [&](const Event& event) { return !wants.wants(event); });
      wanted = subscribed::event_ids_of(some);
      if (!dry_run) (void)requeue_wanted_events(txn, definition, std::move(some));
    };
    (dry_run ? subscribed::read_txn : subscribed::write_txn)(store_, catalog(), replay_some, false);
    queued.insert(queued.end(), wanted.begin(), wanted.end());
    events = events.subspan(count);
  }
  return queued;
}

}  // namespace waybill::admin
