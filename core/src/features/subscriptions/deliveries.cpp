// Works out the state of each event's delivery to a subscription, for listings and statistics. No single row has that
// state. It follows from three things:
// - the event's "mark", its fan-out record, which lists the subscriptions that got the event and each one's "fate":
//   given, cancelled, expired, or withdrawn together with the event;
// - the subscription's queue, with a row for each delivery that waits to be sent;
// - its "held" deliveries, which are those that have failed or must wait.
//
// A success leaves no row, so a delivery that was given and is neither queued nor held has arrived. An event without a
// mark of its own is not fanned out yet, and the subscriptions' filters say who will get it. One that is scheduled
// for later has no deliveries yet.

#include "deliveries.hpp"

#include <algorithm>
#include <iterator>

#include "engine/relay/age_limit.hpp"
#include "engine/store/due_times.hpp"
#include "engine/store/queries.hpp"
#include "scans.hpp"
#include "waybill/detail/byte_budget.hpp"

namespace waybill::subscribed {
namespace {

bool filter_allows_status(const EventFilter& filter, Status status) {
  if (status != Status::failed && (filter.dead == true || filter.min_retry_count > 0)) return false;
  if (is_final(status) && filter.due) return false;
  return filter.statuses.empty() ||
         std::find(filter.statuses.begin(), filter.statuses.end(), status) != filter.statuses.end();
}

/// Returns whether the subscription will get an event that it has not been given yet. `is_new` says that the event is
/// still to be fanned out. Any other event comes only while a new subscription catches up on those from before its
/// time. If the filter needs the payload and the event was read without it, it is read here.
bool will_receive(Transaction& txn, const SubscriptionDefinition& definition, const Event& event, bool is_new) {
  const SubscriptionFilter& wants = definition.subscription.wants;
  if (!wants.wants_kind(event) || (is_new && !holds_aggregate(event, txn.now))) return false;
  const bool may_catch_up = !is_new && definition.start_includes(event) && !is_withdrawn(event);
  const SubscriptionProgress* progress = may_catch_up ? txn.progress(definition.id) : nullptr;
  const bool is_caught_up_with = progress != nullptr && progress->catch_up_end_id;
  if (is_new ? !definition.may_receive_new_event(event) : !is_caught_up_with) return false;
  if (wants.members.empty() || !event.event_payload.empty()) return wants.wants(event);
  const std::vector<Event> whole = read_events_by_ids(txn.tables, {}, std::span(&event.id, 1), true);
  return !whole.empty() && wants.wants(whole.front());
}

}  // namespace

Delivery delivery_of(const HeldDelivery& row, const SubscriptionProgress* progress) {
  using State = Delivery::State;
  Delivery delivery{.attempts = row.attempts, .reason = row.reason};
  if (row.due != HeldDelivery::kNever) delivery.next_try = row.due;
  if (row.attempts > 0 || is_retry(row)) delivery.last_try = row.changed;
  if (was_attempted(row) && progress != nullptr) delivery.attempts_of_policy = progress->policy_attempt_limit;
  delivery.state = row.dead             ? State::dead
                   : !delivery.next_try ? State::behind
                   : row.attempts > 0   ? State::retrying
                                        : State::waiting;
  return delivery;
}

std::unordered_map<Id, Delivery> deliveries_for_events(Transaction& txn, const SubscriptionDefinition& definition,
                                                       std::span<const Event> events, FanOutRecords& marks) {
  using State = Delivery::State;
  Tables& tables = txn.tables;
  std::unordered_map<Id, Delivery> found;
  Ids given;
  for (const Event& event : events) {
    const auto mark = marks.find(event.id);
    const bool is_new =
        mark == marks.end() || !is_fan_out_record_of(mark->second, event, tables.has_fixed_create_time());
    const std::optional<Recipients::Fate> fate = is_new ? std::nullopt : Recipients(mark->second).find(definition.id);
    if (!fate && !will_receive(txn, definition, event, is_new)) continue;
    // A new Delivery is `waiting`. The other states set here are provisional: a row found below overrules them.
    Delivery& delivery = found[event.id];
    if (!fate || fate == Recipients::Fate::withdrawn) continue;
    delivery.state = fate == Recipients::Fate::enqueued  ? State::delivered
                     : fate == Recipients::Fate::expired ? State::expired
                                                         : State::cancelled;
    delivery.reason = Recipients(mark->second).reason(definition.id);
    given.push_back(event.id);
  }
  // The queue is read first, because on a server a delivery may move from there to the held rows between two queries.
  for (const Id event : tables.queued_among(definition.id, given)) found[event] = {};
  for (const HeldDelivery& row : tables.held_among(definition.id, given))
    found[row.event] = delivery_of(row, txn.progress(definition.id));
  // A delivery is cancelled with its event, whether a relay has seen that yet or not.
  for (const Event& event : events) {
    const auto one = is_withdrawn(event) ? found.find(event.id) : found.end();
    if (one == found.end() || !one->second.reason.empty()) continue;
    if (one->second.state == State::waiting || one->second.state == State::behind)
      one->second = {.state = State::cancelled, .reason = event.fail_reason.value_or("")};
  }
  return found;
}

// Returns the subscriptions that the events' marks name, those that want an event which is not fanned out yet, and all
// that are still catching up on old events.
std::vector<const SubscriptionDefinition*> possible_recipients(Transaction& txn, std::span<const Event> events,
                                                               FanOutRecords& marks) {
  std::set<Id> ids;
  Ids recipients;
  const auto add_recipients = [&](const Event& event) {
    txn.catalog.find_recipients(event, recipients);
    ids.insert(recipients.begin(), recipients.end());
  };
  for (const Event& event : events) {
    const auto mark = marks.find(event.id);
    if (mark != marks.end() && is_fan_out_record_of(mark->second, event, txn.tables.has_fixed_create_time()))
      for (const Id id : Recipients(mark->second).all()) ids.insert(id);
    else if (!txn.catalog.needs_payloads() || !event.event_payload.empty())
      add_recipients(event);
    else
      for (const Event& whole : read_events_by_ids(txn.tables, {}, std::span(&event.id, 1), true))
        add_recipients(whole);
  }
  Ids with_start;
  for (const SubscriptionDefinition& one : txn.catalog.all())
    if (one.start.from != SubscriptionStart::From::now) with_start.push_back(one.id);
  txn.load_progress(with_start);
  for (const Id id : with_start)
    if (const SubscriptionProgress* progress = txn.progress(id); progress != nullptr && progress->catch_up_end_id)
      ids.insert(id);
  std::vector<const SubscriptionDefinition*> found;
  for (const SubscriptionDefinition& one : txn.catalog.all())
    if (ids.contains(one.id)) found.push_back(&one);
  return found;
}

std::map<Id, Tables::Counts> count_awaiting_fan_out(Transaction& txn) {
  const bool payloads = txn.catalog.needs_payloads();
  const std::size_t at_once = payloads ? 32 : kDeliveriesPerTxn;
  const Ids coming = events_awaiting_fan_out(txn);
  std::map<Id, Tables::Counts> counts;
  Ids recipients;
  for (Tables::IdList rest(coming); !rest.empty(); rest = rest.subspan(std::min(at_once, rest.size()))) {
    const Tables::IdList part = rest.first(std::min(at_once, rest.size()));
    const FanOutRecords marks = read_fan_out_records(txn.tables, part);
    for (const Event& event : read_events_by_ids(txn.tables, {}, part, payloads)) {
      const auto mark = marks.find(event.id);
      if (mark != marks.end() && is_fan_out_record_of(mark->second, event, txn.tables.has_fixed_create_time()))
        continue;
      if (is_withdrawn(event) || !holds_aggregate(event, txn.now)) continue;
      txn.catalog.find_recipients(event, recipients);
      // A create_time that was written in a local time east of UTC lies in the future for hours. The time of a route's
      // claim, if there was one, is by the store's own clock.
      const Timestamp since = std::min(
          {stored_due_time(event).value_or(event.create_time), event.last_publish_time.value_or(txn.now), txn.now});
      for (const Id recipient : recipients) {
        Tables::Counts& one = counts[recipient];
        ++one.waiting;
        one.oldest = std::min(since, one.oldest.value_or(since));
      }
    }
  }
  return counts;
}

void overlay_delivery_state(Event& event, const Delivery& delivery, const Subscription& subscription) {
  using State = Delivery::State;
  DeliveryState state;
  switch (delivery.state) {
    case State::waiting:
    case State::behind:
      break;
    case State::retrying:
    case State::dead:
      state.publish_status = Status::failed;
      break;
    case State::delivered:
      state.publish_status = Status::succeeded;
      break;
    case State::cancelled:
    case State::expired:
      state.publish_status = Status::cancelled;
  }
  state.retry_count = delivery.attempts;
  state.max_retry_count = std::max(attempt_limit(subscription, event, delivery.attempts_of_policy),
                                   delivery.attempts + (delivery.next_try ? 1 : 0));
  state.next_retry_time = delivery.next_try;
  state.last_publish_time = delivery.last_try;
  if (!delivery.reason.empty()) state.fail_reason = delivery.reason;
  if (delivery.state == State::expired) state.fail_reason = kOlderThanMaxAge;
  static_cast<DeliveryState&>(event) = std::move(state);
}

bool matches_state_conditions(const EventFilter& filter, const Event& event, Timestamp now) {
  const auto& statuses = filter.statuses;
  return (statuses.empty() || std::find(statuses.begin(), statuses.end(), event.publish_status) != statuses.end()) &&
         filter.dead.value_or(is_dead(event)) == is_dead(event) && (!filter.due || is_claimable(event, now)) &&
         !filter.lease_expired && event.retry_count >= filter.min_retry_count.value_or(0);
}

bool has_state_conditions(const EventFilter& filter) {
  return !filter.statuses.empty() || filter.dead == true || filter.due || filter.lease_expired ||
         filter.min_retry_count > 0;
}

EventFilter without_state_conditions(EventFilter filter) {
  filter.statuses.clear();
  filter.dead.reset();
  filter.due = filter.lease_expired = false;
  filter.min_retry_count.reset();
  return filter;
}

// Returns the next page of the subscription's deliveries that match the filter. Unfinished deliveries are usually few,
// so they are found through their own queued and held rows, plus `coming`, the events that await fan-out. The events
// themselves are walked instead (`by_event`) if the filter names particular ones or allows finished deliveries, which
// have no rows. `coming` is filled at its first use, and serves the following pages too.
DeliveryPage find_delivery_page(Transaction& txn, const SubscriptionDefinition& definition, const EventFilter& filter,
                                const Page& page, std::optional<Ids>& coming) {
  Tables& tables = txn.tables;
  DeliveryPage found;
  bool by_event = filter.event_no || filter.aggregate_id || filter.trace_id || filter.ids ||
                  filter_allows_status(filter, Status::succeeded) || filter_allows_status(filter, Status::cancelled);
  if (!by_event && filter_allows_status(filter, Status::pending)) {
    // The deliveries that no relay has queued yet can't be listed if there are too many, or while the subscription
    // catches up. The events are walked then too.
    if (!coming) coming = events_awaiting_fan_out(txn);
    const SubscriptionProgress* progress = txn.progress(definition.id);
    by_event = coming->size() == kMaxAwaitingFanOut || (progress != nullptr && progress->catch_up_end_id);
  }
  if (by_event) {
    found.events =
        tables.events(without_state_conditions(filter), {kDeliveriesPerTxn, page.newest_first, page.after_id, false});
    if (found.events.size() == kDeliveriesPerTxn) found.next = found.events.back().id;
  } else {
    const Tables::Walk walk{kDeliveriesPerTxn, page.after_id, page.newest_first};
    const auto in_order = [&](Id a, Id b) {
      return page.newest_first ? tables.is_before(b, a) : tables.is_before(a, b);
    };
    Ids ids = event_ids_of_rows(tables.held(definition.id, walk));
    if (filter_allows_status(filter, Status::pending)) {
      for (const Tables::Queued& one : tables.queued(definition.id, walk)) ids.push_back(one.event);
      std::copy_if(coming->begin(), coming->end(), std::back_inserter(ids),
                   [&](Id id) { return !page.after_id || in_order(*page.after_id, id); });
    }
    keep_first_distinct(ids, kDeliveriesPerTxn, in_order);
    if (ids.size() == kDeliveriesPerTxn) found.next = ids.back();
    found.events = read_events_by_ids(tables, without_state_conditions(filter), ids, false);
    if (page.newest_first) std::reverse(found.events.begin(), found.events.end());
  }
  FanOutRecords marks = read_fan_out_records(tables, event_ids_of(found.events));
  const auto deliveries = deliveries_for_events(txn, definition, found.events, marks);
  for (Event& event : found.events)
    if (const auto one = deliveries.find(event.id); one != deliveries.end())
      overlay_delivery_state(event, one->second, definition.subscription);
  std::erase_if(found.events, [&](const Event& event) {
    return !deliveries.contains(event.id) || !matches_state_conditions(filter, event, txn.now);
  });
  return found;
}

std::vector<Event> query_deliveries(IEventRepository& store, Catalog& catalog, std::string_view name,
                                    const EventFilter& filter, const Page& page) {
  std::vector<Event> events;
  ByteBudget budget(page.max_bytes);
  const auto has_room = [&] { return events.size() < page.limit && !budget.spent(); };
  Page rest = page;
  std::optional<Ids> coming;
  do {
    DeliveryPage found;
    const auto find = [&](Transaction& txn) {
      found = find_delivery_page(txn, txn.catalog.get(name), filter, rest, coming);
    };
    if (!read_txn(store, catalog, find)) (void)Catalog{}.get(name);  // No name is known, so it throws.
    for (auto event = found.events.begin(); event != found.events.end() && has_room(); ++event) {
      if (page.payloads) {
        EventFilter one;
        one.ids = Ids{event->id};
        for (Event& whole : store.query(one, {1, false, std::nullopt}))
          event->event_payload = std::move(whole.event_payload);
      }
      budget.take(events.emplace_back(std::move(*event)));
    }
    rest.after_id = found.next;
  } while (rest.after_id && has_room());
  return events;
}

}  // namespace waybill::subscribed
