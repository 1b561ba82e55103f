#pragma once
// The subscriptions of a store: managing them, and asking what became of events.

#include <functional>
#include <optional>
#include <string_view>
#include <vector>

#include "waybill/subscription.hpp"

namespace waybill {

/// A view on one connection, which must outlive it; the same thread rule and errors. Long work is done in short
/// transactions. Functions that take a name and return no bool throw StorageError `invalid` for an unknown one.
///
/// A filter's statuses, `dead`, `due` and `min_retry_count` are about the subscription's delivery, all else is about
/// the event. Archived events are not seen.
class Subscriptions {
 public:
  explicit Subscriptions(IEventRepository& store) : store_(store) {}

  /// Whether the store has any; as cheap as one note.
  [[nodiscard]] bool any();
  /// By name, with their secrets.
  [[nodiscard]] std::vector<Subscription> all();
  [[nodiscard]] std::optional<Subscription> find(std::string_view name);
  /// By name. Counts what waits, so it takes time in proportion to that.
  [[nodiscard]] std::vector<SubscriptionStats> stats();

  /// Returns false when the name is taken. The subscription gets every event that is committed after the call, and of
  /// the earlier ones those that `start` names. To tell them apart, the first subscription of a store marks all its
  /// events, which takes time in proportion to their number. Makes the tables where they are missing. Throws
  /// ConfigError as require_valid().
  [[nodiscard]] bool add(const Subscription& subscription, SubscriptionStart start = {});
  /// `edit` may be called more than once, and can't change the name. What is queued stays. False: there is none.
  [[nodiscard]] bool change(std::string_view name, const std::function<void(Subscription&)>& edit);
  /// Lifts an operator's pause, and that of `pause_after`, whose event names `by`. Returns whether there was either.
  bool resume(std::string_view name, std::string_view by);
  /// With its history, and all that it has not delivered. False: there is none.
  [[nodiscard]] bool remove(std::string_view name);

  /// One for each subscription that wants the event, by name.
  [[nodiscard]] std::vector<Delivery> deliveries_of(const Event& event);
  /// The attempts to deliver the event that the subscriptions still remember, successes included: by subscription, the
  /// first one first, and of each the newest 50. See docs/subscriptions.md for how far a history reaches.
  [[nodiscard]] std::vector<DeliveryAttempt> history_of(const Event& event);
  /// As IEventQueries::query(), of the events that the subscription was given; each has the DeliveryState of that
  /// delivery in place of its own. Expired ones are cancelled, and their fail_reason says so.
  [[nodiscard]] std::vector<Event> query(std::string_view name, const EventFilter& filter, const Page& page);

  /// Queues the events that match and that it wants, whether it had them or not. Returns how many.
  std::size_t replay(std::string_view name, const EventFilter& filter);
  /// Failed deliveries that match: attempts afresh, due now.
  std::size_t requeue(std::string_view name, const EventFilter& filter);
  /// Unfinished deliveries that match: cancelled.
  std::size_t cancel(std::string_view name, const EventFilter& filter);
  /// The same, with a reason that deliveries_of() and query() show.
  std::size_t cancel(std::string_view name, const EventFilter& filter, std::string_view reason);
  /// Queues new events, and cancels the deliveries of events that were cancelled. A running relay does this by itself.
  void update();
  /// What has waited longer than its subscription's `max_age`. Relays do it once a minute.
  std::size_t expire();
  /// Forgets the attempts that were made before then. IEventUpkeep::purge() does so with its last batch.
  void forget_history(Timestamp before);

 private:
  IEventRepository& store_;
};

}  // namespace waybill
