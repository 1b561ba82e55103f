// Ends the deliveries that have waited longer than their subscription's max_age. It also corrects the subscriptions'
// leases and ages after the store's clock has been set. An unfinished delivery is either "queued" or, once it has
// failed or must wait, "held". Both kinds of rows have the time from which their age counts.

#include "expiry.hpp"

#include <algorithm>

#include "deliveries.hpp"
#include "queue.hpp"
#include "waybill/subscriptions.hpp"

namespace waybill::subscribed {
namespace {

std::optional<Duration> max_age_of(const Catalog& catalog, Id subscription) {
  const SubscriptionDefinition* const definition = catalog.find(subscription);
  return definition != nullptr ? definition->subscription.max_age : std::nullopt;
}

/// Expires these deliveries, whose rows say that they were queued more than `max_age` ago, and returns how many have
/// expired. A delivery is spared if its age really counts from a later time: the time for which its event is scheduled,
/// or the time at which a wrong clock was corrected. That time is then stored, so that the next search passes it over.
std::size_t expire_delivery_batch(Transaction& txn, Id subscription, Duration max_age, const Ids& queued,
                                  const Ids& held) {
  Tables& tables = txn.tables;
  const Timestamp before = txn.now - max_age;
  Ids ids = queued;
  ids.insert(ids.end(), held.begin(), held.end());
  std::unordered_map<Id, Timestamp> scheduled;
  for (const Event& event : read_events_by_ids(tables, {}, ids, false))
    if (const std::optional<Timestamp> time = scheduled_for(event, before)) scheduled.emplace(event.id, *time);
  const auto age_start = [&](Id event, Timestamp since) {
    const auto time = scheduled.find(event);
    return std::max(txn.shared_state.age_start(since, txn.now), time == scheduled.end() ? since : time->second);
  };

  Ids expired_queued;
  std::map<Timestamp, Ids> younger_queued;
  for (const Tables::Queued& one : queued_among(tables, subscription, queued)) {
    const Timestamp start = age_start(one.event, one.since);
    (start < before ? expired_queued : younger_queued[start]).push_back(one.event);
  }
  for (const auto& [start, events] : younger_queued) {
    tables.dequeue(subscription, events);
    tables.enqueue(subscription, events, start);
  }
  std::vector<HeldDelivery> expired_held;
  std::vector<HeldDelivery> younger_held;
  for (HeldDelivery& row : tables.held_among(subscription, held)) {
    row.queued = age_start(row.event, row.queued);
    (row.queued < before ? expired_held : younger_held).push_back(std::move(row));
  }
  tables.put_held(subscription, younger_held);
  txn.has_written = txn.has_written || !younger_queued.empty() || !younger_held.empty();
  DeliveryQueue(txn, subscription).give_up(expired_queued, expired_held, Recipients::Fate::expired);
  return expired_queued.size() + expired_held.size();
}

}  // namespace

void DeliveryExpirer::find_overdue(IEventRepository& store, Catalog& catalog) {
  read_txn(store, catalog, [&](Transaction& txn) {
    const auto has_max_age = [](const SubscriptionDefinition& one) { return one.subscription.max_age.has_value(); };
    if (std::none_of(catalog.all().begin(), catalog.all().end(), has_max_age)) return;
    for (const auto& [id, oldest] : txn.subscriptions_with_backlog())
      if (const std::optional<Duration> max_age = max_age_of(catalog, id); max_age && oldest < txn.now - *max_age)
        subscriptions_to_expire_.insert(id);
  });
}

std::size_t DeliveryExpirer::step(IEventRepository& store, Catalog& catalog) {
  // The subscription is taken off the list first. After an error it then waits for the next search, and so can't fail
  // every step.
  const Id id = subscriptions_to_expire_.extract(subscriptions_to_expire_.begin()).value();
  std::size_t expired = 0;
  bool has_more = false;
  write_txn(store, catalog, [&](Transaction& txn) {
    const std::optional<Duration> max_age = max_age_of(catalog, id);  // It may have been changed since the search.
    const Ids queued = max_age ? txn.tables.queued_before(id, txn.now - *max_age, kDeliveriesPerTxn) : Ids{};
    const Ids held =
        max_age ? event_ids_of_rows(txn.tables.held_before(id, txn.now - *max_age, kDeliveriesPerTxn)) : Ids{};
    has_more = queued.size() == kDeliveriesPerTxn || held.size() == kDeliveriesPerTxn;
    expired = max_age ? expire_delivery_batch(txn, id, *max_age, queued, held) : 0;
  });
  if (has_more) subscriptions_to_expire_.insert(id);
  return expired;
}

void correct_leases_for_clock(Transaction& txn, Id subscription, Timestamp unstepped) {
  const SubscriptionProgress* known = txn.progress(subscription);
  for (std::size_t at = 0; known != nullptr && at < known->leases.size(); ++at)
    if (const std::optional<Lease> corrected = known->leases[at].period.corrected({txn.now, unstepped}))
      txn.edit_progress(subscription).leases[at].period = *corrected;
}

void adjust_for_clock_jump(Transaction& txn, Timestamp before) {
  txn.load_all_progress();
  for (const SubscriptionDefinition& one : txn.catalog.all()) correct_leases_for_clock(txn, one.id, before);
  txn.has_written = txn.shared_state.record_clock_jump(before, txn.now) || txn.has_written;
}

}  // namespace waybill::subscribed
