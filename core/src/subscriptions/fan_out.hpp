#pragma once
// Fan-out gives events to subscriptions. One rule compares an event with its mark and makes the queues agree:
//
//   the event has no mark            it is offered to all subscriptions, and marked
//   it is gone, or is another one    its unfinished deliveries are lost, and its mark is erased
//   it was cancelled                 its deliveries that have not begun are cancelled
//   it is no longer cancelled        those are queued again
//
// The rule may be applied to any id at any time, so all that is needed besides is that no id is overlooked. A pending
// event is found by its status (scans.hpp), and one that a route has claimed is in the list of changed events. The tail
// only makes the usual case quick.

#include "transaction.hpp"

namespace waybill::subscribed {

/// Returns whether fan_out() has work even without being given any ids.
[[nodiscard]] bool has_news(Transaction& txn);
/// Applies the rule to a bounded number of events: those behind the tail, the changed ones, and `found`, which keeps
/// the ids that are left for the next call. Returns true when there may be more to do.
bool fan_out(Transaction& txn, Ids& found);
/// Puts events into the list of changed ones.
void note_changed(Transaction& txn, Ids events);

/// Queues some of the existing events for a new subscription. Returns true when there are more.
bool catch_up(Transaction& txn, const Definition& definition);

/// Queues those of the events that the subscription wants, whether it had them or not. Returns how many.
std::size_t queue_again(Transaction& txn, const Definition& definition, std::vector<Event> events);

}  // namespace waybill::subscribed
