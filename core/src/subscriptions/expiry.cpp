#include <algorithm>

#include "deliveries.hpp"
#include "queue.hpp"
#include "waybill/subscriptions.hpp"

namespace waybill::subscribed {
namespace {

/// Expires deliveries that were queued more than `max_age` ago, unless their age really counts from a later time, which
/// is then stored. Returns how many have expired.
std::size_t expire_some(Transaction& txn, Id subscription, Duration max_age, const Ids& queued, const Ids& held) {
  Tables& tables = txn.tables;
  const Timestamp before = txn.now - max_age;
  Ids ids = queued;
  ids.insert(ids.end(), held.begin(), held.end());
  std::unordered_map<Id, Timestamp> scheduled;
  for (const Event& event : events_among(tables, {}, ids, false))
    if (const std::optional<Timestamp> time = scheduled_for(event, before)) scheduled.emplace(event.id, *time);
  const auto age_start = [&](Id event, Timestamp since) {
    const auto time = scheduled.find(event);
    return std::max(txn.head.age_start(since, txn.now), time == scheduled.end() ? since : time->second);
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
  std::vector<Held> expired_held;
  std::vector<Held> younger_held;
  for (Held& row : tables.held_among(subscription, held)) {
    row.queued = age_start(row.event, row.queued);
    (row.queued < before ? expired_held : younger_held).push_back(std::move(row));
  }
  tables.put_held(subscription, younger_held);
  txn.changed = txn.changed || !younger_queued.empty() || !younger_held.empty();
  Queue(txn, subscription).give_up(expired_queued, expired_held, Takers::Fate::expired);
  return expired_queued.size() + expired_held.size();
}

}  // namespace

void correct_lease(Transaction& txn, Id subscription, Timestamp unstepped) {
  const Progress* known = txn.progress(subscription);
  if (known == nullptr || known->owner.empty()) return;
  if (const std::optional<Lease> corrected = known->lease().corrected({txn.now, unstepped}))
    txn.change_progress(subscription).set_lease(*corrected);
}

void follow_step_forward(Transaction& txn, Timestamp before) {
  for (const Definition& one : txn.catalog.all()) correct_lease(txn, one.id, before);
  txn.changed = txn.head.see_step(before, txn.now) || txn.changed;
}

}  // namespace waybill::subscribed

namespace waybill {

std::size_t Subscriptions::expire() {
  using namespace subscribed;
  Catalog catalog;
  read_catalog(store_, catalog);
  std::size_t count = 0;
  for (const Definition& one : std::vector(catalog.all())) {
    if (!one.subscription.max_age) continue;
    const Duration max_age = *one.subscription.max_age;
    for (;;) {
      Ids queued;
      Ids held;
      // The search takes no write lock, because usually no delivery is so old.
      read_txn(store_, catalog, [&](Transaction& txn) {
        queued = txn.tables.queued_before(one.id, txn.now - max_age, kRowsAtOnce);
        held = events_of(txn.tables.held_before(one.id, txn.now - max_age, kRowsAtOnce));
      });
      if (queued.empty() && held.empty()) break;
      std::size_t expired = 0;
      bool holds = false;
      write_txn(store_, catalog, [&](Transaction& txn) {
        // The limit may have been changed since it was read. The next call then goes by the new one.
        const Definition* current = catalog.find(one.subscription.name);
        holds = current != nullptr && current->id == one.id && current->subscription.max_age == max_age;
        expired = holds ? expire_some(txn, one.id, max_age, queued, held) : 0;
      });
      if (!holds) break;
      count += expired;
    }
  }
  return count;
}

}  // namespace waybill
