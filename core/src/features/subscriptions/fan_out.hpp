#pragma once
// Fan-out queues a delivery of each event for every subscription that wants it. Applications write events with plain
// SQL and may change or delete them at any time, so fan-out can't rely on seeing each event once and in order. Instead,
// each event that it has handled gets a fan-out record (a "mark"), and one idempotent rule compares an event with its
// mark and makes the queues agree:
//
//   the event has no mark            it is offered to all subscriptions, and marked
//   it is gone, or is another one    its unfinished deliveries are lost, and its mark is erased
//   it was cancelled                 its deliveries that have not begun are cancelled
//   it is no longer cancelled        those are queued again
//
// The rule may be applied to any id at any time, so it only remains to make sure that no id is overlooked. A pending
// event is found by its status (scans.hpp), and an event that a route has claimed is in the list of changed events. The
// tail (SharedSubscriptionState::fan_out_cursor), the id up to which events were last read, only makes the usual case
// quick.
//
// A scheduled event is left alone until it is due, so there is no copy of it that a change of its row could outdate. A
// second tail, SharedSubscriptionState::due_cursor, follows the due times.

#include <functional>

#include "transaction.hpp"

namespace waybill::subscribed {

/// Returns whether fan_out() has work even without being given any ids.
[[nodiscard]] bool has_fan_out_work(Transaction& txn);
/// Applies the rule to a bounded number of events: those after the tail, the changed ones, and those in `found`. On
/// return, `found` has the ids that are left for the next call. Returns true when there may be more to do.
bool fan_out(Transaction& txn, Ids& found);
/// Adds events to the stored list of changed events, so that the next fan_out() looks at them.
void enqueue_changed(Transaction& txn, Ids events);

/// Queues some of the existing events for a new subscription. Returns true when there are more.
bool catch_up(Transaction& txn, const SubscriptionDefinition& definition);

/// Gives the unfinished events that no subscription has taken, and that no route will send (`is_unsent`), to the
/// subscriptions that want them and have delivered nothing yet. Such events are older than those subscriptions, and
/// would otherwise reach nobody. It works in short transactions, and may be repeated.
void offer_untaken_events(IEventRepository& store, const std::function<bool(const Event&)>& is_unsent);

/// Queues those of the events that the subscription wants, whether it had them or not. Returns how many.
std::size_t requeue_wanted_events(Transaction& txn, const SubscriptionDefinition& definition,
                                  std::vector<Event> events);

}  // namespace waybill::subscribed
