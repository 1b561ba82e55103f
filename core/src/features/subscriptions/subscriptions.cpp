// Implements the public class Subscriptions, with which programs add, change and remove a store's subscriptions, and
// list, retry, replay or cancel their deliveries.
//
// "Fan-out" queues a delivery of each new event for the subscriptions that want it, and gives the event a "mark" that
// lists them. A delivery that fails or must wait moves from the queue to the "held" rows. A new subscription "catches
// up" by going through the events that existed before it. The Catalog caches all definitions, and read_txn() and
// write_txn() may run their function more than once.

#include "waybill/subscriptions.hpp"

#include <algorithm>
#include <utility>

#include "core/internal/notes.hpp"
#include "deliveries.hpp"
#include "expiry.hpp"
#include "fan_out.hpp"
#include "history.hpp"
#include "inspection.hpp"
#include "queue.hpp"
#include "scans.hpp"
#include "waybill/detail/byte_budget.hpp"

namespace waybill::subscribed {
namespace {

/// Returns the store's catalog. Throws as Catalog::get() unless that has the subscription.
Catalog read_catalog_requiring(IEventRepository& store, std::string_view name) {
  Catalog catalog;
  read_catalog(store, catalog);
  (void)catalog.get(name);
  return catalog;
}

/// Queues the rest of the existing events that a new subscription starts with.
void catch_up_all(IEventRepository& store, Catalog& catalog, std::string_view name) {
  bool more = true;
  const auto step = [&](Transaction& txn) {
    const SubscriptionDefinition* definition = catalog.find(name);
    more = definition != nullptr && catch_up(txn, *definition);
  };
  while (more && write_txn(store, catalog, step)) continue;
}

/// Finds the subscription's deliveries that match the filter and have one of the statuses `from`, and calls `change`
/// with the subscription's id and their event ids, one page in each transaction. Returns the sum of what `change`
/// returns, which is the number of deliveries that it has changed.
std::size_t change_deliveries(IEventRepository& store, std::string_view name, EventFilter filter, StatusSet from,
                              const std::function<std::size_t(Transaction&, Id, const Ids&)>& change) {
  Catalog catalog = read_catalog_requiring(store, name);
  fan_out_all(store, catalog);  // so that deliveries which no relay has queued yet are among them
  catch_up_all(store, catalog, name);
  // Everything was just fanned out, so find_delivery_page() need not search for events that await it.
  std::optional<Ids> coming = Ids{};
  if (filter.statuses.empty()) filter.statuses.assign(kAllStatuses.begin(), kAllStatuses.end());
  std::erase_if(filter.statuses, [&](Status status) { return !from.contains(status); });
  std::size_t count = 0;
  Page page;
  for (bool more = !filter.statuses.empty(); more;) {
    DeliveryPage found;
    std::size_t changed = 0;
    write_txn(store, catalog, [&](Transaction& txn) {
      const SubscriptionDefinition& definition = catalog.get(name);
      found = find_delivery_page(txn, definition, filter, page, coming);
      changed = change(txn, definition.id, event_ids_of(found.events));
    });
    count += changed;
    page.after_id = found.next;
    more = found.next.has_value();
  }
  return count;
}

// Erases the rows of a removed subscription in short transactions. The marks are erased with the last subscription.
void erase_removed_subscription_rows(Tables& tables, Id subscription) {
  for (bool more = true; more;)
    tables.write([&] {
      const Ids queued = event_ids_of_rows(tables.queued(subscription, {kDeliveriesPerTxn}));
      const Ids held = event_ids_of_rows(tables.held(subscription, {kDeliveriesPerTxn}));
      const bool was_last = tables.head().empty();
      const Ids marked = was_last ? tables.marked({4 * kDeliveriesPerTxn}) : Ids{};
      const Ids changed = was_last ? event_ids_of_rows(tables.queued(Tables::kChanged, {kDeliveriesPerTxn})) : Ids{};
      tables.dequeue(subscription, queued);
      tables.erase_held(subscription, held);
      tables.erase_marks(marked);
      tables.dequeue(Tables::kChanged, changed);
      more = !queued.empty() || !held.empty() || !marked.empty() || !changed.empty();
    });
}

}  // namespace
}  // namespace waybill::subscribed

namespace waybill {

bool Subscriptions::any() { return !notes::kSubscriptions.read(store_).empty(); }

std::vector<Subscription> Subscriptions::all() {
  subscribed::Catalog catalog;
  subscribed::read_catalog(store_, catalog);
  std::vector<Subscription> subscriptions;
  for (const subscribed::SubscriptionDefinition& one : catalog.all()) subscriptions.push_back(one.subscription);
  return subscriptions;
}

std::optional<Subscription> Subscriptions::find(std::string_view name) {
  subscribed::Catalog catalog;
  subscribed::read_catalog(store_, catalog);
  const subscribed::SubscriptionDefinition* found = catalog.find(name);
  return found != nullptr ? std::optional(found->subscription) : std::nullopt;
}

bool Subscriptions::add(const Subscription& subscription, SubscriptionStart start) {
  using namespace subscribed;
  require_valid(subscription);
  tables_of(store_).create();
  Catalog catalog;
  // Existing events are marked here, once. Whatever has no mark afterwards is new, whatever its id and its times.
  if (!read_catalog(store_, catalog))
    record_existing_events(store_);
  else if (catalog.find(subscription.name) == nullptr)
    fan_out_all(store_, catalog);
  bool added = false;
  const auto insert = [&](Transaction& txn) {
    added = catalog.find(subscription.name) == nullptr;
    if (!added) return;
    const Id id =
        txn.tables.insert({0, subscription.name, SubscriptionDefinition{0, subscription, txn.now, start}.text()});
    SubscriptionProgress& progress = txn.edit_progress(id);
    // Until a store has a subscription, routes don't list the events that they claim as changed. So the first
    // subscription must always catch up.
    if (std::exchange(txn.has_no_subscriptions, false) || start.from != SubscriptionStart::From::now)
      progress.catch_up_end_id = txn.shared_state.fan_out_cursor.value_or(0);
    // Removing the last subscription erases the revision, which could then count up again to a value that a relay has
    // cached. Ids are never used twice, so a revision that is derived from the id is new.
    txn.shared_state.catalog_revision = std::max(txn.shared_state.catalog_revision + 1, id << 32U);
  };
  write_txn(store_, catalog, insert, true);
  // If this is interrupted, relays finish the catching up.
  if (added) catch_up_all(store_, catalog, subscription.name);
  return added;
}

void Subscriptions::update() {
  subscribed::Catalog catalog;
  subscribed::fan_out_all(store_, catalog);
}

bool Subscriptions::change(std::string_view name, const std::function<void(Subscription&)>& edit) {
  using namespace subscribed;
  if (!any()) return false;
  Catalog catalog;
  bool found = false;
  bool is_corrected = false;
  write_txn(store_, catalog, [&](Transaction& txn) {
    const SubscriptionDefinition* before = catalog.find(name);
    found = before != nullptr;
    if (!found) return;
    SubscriptionDefinition after = *before;
    edit(after.subscription);
    after.subscription.name = name;
    is_corrected = after.subscription.to != before->subscription.to;
    if (after.subscription == before->subscription) return;
    require_valid(after.subscription);
    txn.save_definition(after);
  });
  // The failures at the old address, or with the old credentials, say nothing about the new ones.
  EventFilter retrying;
  retrying.dead = false;
  if (found && is_corrected) requeue(name, retrying);
  return found;
}

bool Subscriptions::remove(std::string_view name) {
  using namespace subscribed;
  if (!any()) return false;
  Catalog catalog;
  std::optional<Id> removed;
  write_txn(store_, catalog, [&](Transaction& txn) {
    const SubscriptionDefinition* definition = catalog.find(name);
    removed.reset();
    if (definition == nullptr) return;
    txn.tables.erase(removed.emplace(definition->id));
    erase_history(txn.tables, definition->id);
    ++txn.shared_state.catalog_revision;
    txn.has_written = true;
    txn.has_no_subscriptions = catalog.all().size() == 1;
  });
  if (!removed) return false;
  forget_destination(store_, Outage::key_of_subscription(std::string(name)));
  erase_removed_subscription_rows(tables_of(store_), *removed);
  return true;
}

bool Subscriptions::resume(std::string_view name, std::string_view by) {
  bool was_paused = false;
  (void)subscribed::read_catalog_requiring(store_, name);
  const bool was_down = resume_destination(store_, Outage::key_of_subscription(std::string(name)), by);
  (void)change(name, [&](Subscription& one) { was_paused = std::exchange(one.paused, std::nullopt).has_value(); });
  return was_paused || was_down;
}

std::vector<Delivery> Subscriptions::deliveries_of(const Event& event) {
  using namespace subscribed;
  if (event.archived) return {};
  return collect_in_read_txn<Delivery>(store_, [&](Transaction& txn, std::vector<Delivery>& deliveries) {
    FanOutRecords marks = read_fan_out_records(txn.tables, std::span(&event.id, 1));
    for (const SubscriptionDefinition* one : possible_recipients(txn, std::span(&event, 1), marks)) {
      auto known = deliveries_for_events(txn, *one, std::span(&event, 1), marks);
      if (known.empty()) continue;
      Delivery& delivery = deliveries.emplace_back(known[event.id]);
      delivery.subscription = one->subscription.name;
      delivery.paused = one->subscription.paused.has_value();
    }
  });
}

std::vector<Event> Subscriptions::query(std::string_view name, const EventFilter& filter, const Page& page) {
  subscribed::Catalog catalog;
  return query_deliveries(store_, catalog, name, filter, page);
}

std::size_t Subscriptions::replay(std::string_view name, const EventFilter& filter) {
  using namespace subscribed;
  constexpr std::size_t kBytesAtOnce = 4U << 20;
  Catalog catalog = read_catalog_requiring(store_, name);
  // The replay ends at the event that is the newest now. Up to there, everything is fanned out first, so that new
  // events reach all subscriptions in their order.
  std::optional<Id> last;
  read_txn(store_, catalog, [&](Transaction& txn) {
    for (const Id newest : txn.tables.event_ids({1, std::nullopt, true})) last = newest;
  });
  fan_out_all(store_, catalog);
  // Stores differ in whether ids with the highest bit set come first or last, so only those alike are compared.
  const auto is_newer = [&](const Event& event) { return (event.id < 0) == (last < 0) && event.id > last; };
  std::size_t count = 0;
  Page page{kDeliveriesPerTxn, false, std::nullopt, true, kBytesAtOnce};
  for (bool more = last.has_value(); more;) {
    std::size_t queued = 0;
    // The search takes no write lock, because only a few events among millions may match.
    page.payloads = !catalog.get(name).subscription.wants.members.empty();
    std::vector<Event> events = store_.query(without_state_conditions(filter), page);
    if (events.empty()) break;
    more = is_full(page, events) && !is_newer(events.back());
    page.after_id = events.back().id;
    std::erase_if(events, is_newer);
    write_txn(store_, catalog, [&](Transaction& txn) {
      const SubscriptionDefinition& definition = catalog.get(name);
      std::vector<Event> chosen = events;
      FanOutRecords marks = read_fan_out_records(txn.tables, event_ids_of(events));
      const auto deliveries = deliveries_for_events(txn, definition, events, marks);
      std::erase_if(chosen, [&](Event event) {
        const auto delivery = deliveries.find(event.id);
        if (delivery == deliveries.end()) return has_state_conditions(filter);
        overlay_delivery_state(event, delivery->second, definition.subscription);
        return !matches_state_conditions(filter, event, txn.now);
      });
      queued = requeue_wanted_events(txn, definition, std::move(chosen));
    });
    count += queued;
  }
  return count;
}

std::size_t Subscriptions::requeue(std::string_view name, const EventFilter& filter) {
  using namespace subscribed;
  const auto retry_now = [](Transaction& txn, Id id, const Ids& events) {
    const std::vector<HeldDelivery> held = txn.tables.held_among(id, events);
    DeliveryQueue(txn, id).retry_now(held);
    return held.size();
  };
  return change_deliveries(store_, name, filter, transition(Command::requeue).from, retry_now);
}

std::size_t Subscriptions::cancel(std::string_view name, const EventFilter& filter) { return cancel(name, filter, {}); }

std::size_t Subscriptions::cancel(std::string_view name, const EventFilter& filter, std::string_view reason) {
  using namespace subscribed;
  const auto give_up = [&](Transaction& txn, Id id, const Ids& events) {
    const Ids queued = txn.tables.queued_among(id, events);
    const std::vector<HeldDelivery> held = txn.tables.held_among(id, events);
    DeliveryQueue(txn, id).give_up(queued, held, Recipients::Fate::cancelled, reason);
    return queued.size() + held.size();
  };
  return change_deliveries(store_, name, filter, transition(Command::cancel).from, give_up);
}

std::vector<DeliveryAttempt> Subscriptions::history_of(const Event& event) {
  return subscribed::attempts_at_event(store_, event);
}

void Subscriptions::forget_history(Timestamp before) { subscribed::forget_attempts_before(store_, before); }

std::vector<SubscriptionStats> Subscriptions::stats() { return subscribed::count_deliveries(store_); }

std::size_t Subscriptions::expire() {
  subscribed::Catalog catalog;
  subscribed::DeliveryExpirer expiry;
  expiry.find_overdue(store_, catalog);
  std::size_t count = 0;
  while (expiry.has_work()) count += expiry.step(store_, catalog);
  return count;
}

}  // namespace waybill
