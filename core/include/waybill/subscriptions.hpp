#pragma once
// The C++ API for adding, changing and inspecting the subscriptions that a store keeps. See
// docs/concepts/subscriptions.md.

#include <functional>
#include <optional>
#include <string_view>
#include <vector>

#include "waybill/subscription.hpp"

namespace waybill {

/// Manages the subscriptions of a store and tells what became of events. It uses one connection, which must outlive it,
/// and has its thread rule and errors. Long work is done in short transactions. For an unknown name, find(), change()
/// and remove() say so in their result, and the other functions throw StorageError `invalid`.
///
/// A filter's statuses, `dead`, `due` and `min_retry_count` apply to the subscription's delivery, and its other
/// conditions to the event. Archived events are not seen.
class Subscriptions {
 public:
  explicit Subscriptions(IEventRepository& store) : store_(store) {}

  /// Returns whether the store has a subscription. It reads only one note.
  [[nodiscard]] bool any();
  /// Returns all subscriptions sorted by name, including their secrets.
  [[nodiscard]] std::vector<Subscription> all();
  [[nodiscard]] std::optional<Subscription> find(std::string_view name);
  /// Returns statistics sorted by name. It counts the waiting deliveries, so its time grows with the backlog.
  [[nodiscard]] std::vector<SubscriptionStats> stats();

  /// Adds a subscription, or returns false if the name is taken. It gets every event committed after the call, and the
  /// earlier ones that `start` names. To tell them apart, a store's first subscription marks all its events, which
  /// takes time in proportion to their number. Creates missing tables. Throws ConfigError as require_valid() does.
  [[nodiscard]] bool add(const Subscription& subscription, SubscriptionStart start = {});
  /// Applies `edit`, perhaps more than once. The name and the queue stay, and a new `to` makes the retrying
  /// deliveries due with all their attempts. Returns false if the name is unknown.
  [[nodiscard]] bool change(std::string_view name, const std::function<void(Subscription&)>& edit);
  /// Lifts an operator's pause, and that of `pause_after`, whose event names `by`. Returns whether there was either.
  bool resume(std::string_view name, std::string_view by);
  /// Removes a subscription with its history and its unfinished deliveries. Returns false if the name is unknown.
  [[nodiscard]] bool remove(std::string_view name);

  /// Returns one delivery for each subscription that wants the event, sorted by name.
  [[nodiscard]] std::vector<Delivery> deliveries_of(const Event& event);
  /// Returns the remembered attempts to deliver the event, successes included: for each subscription the newest 50,
  /// oldest first. See docs/concepts/subscriptions.md for how far a history reaches.
  [[nodiscard]] std::vector<DeliveryAttempt> history_of(const Event& event);
  /// Works like IEventRepository::query() on the events that the subscription was given. Each has the DeliveryState of
  /// that delivery in place of its own. Expired ones appear as cancelled, and their fail_reason says why.
  [[nodiscard]] std::vector<Event> query(std::string_view name, const EventFilter& filter, const Page& page);

  /// Queues the matching events that the subscription wants, whether it had them before or not. Returns how many.
  std::size_t replay(std::string_view name, const EventFilter& filter);
  /// Makes the matching failed deliveries due now, with all their attempts. Returns how many.
  std::size_t requeue(std::string_view name, const EventFilter& filter);
  /// Cancels the matching unfinished deliveries. Returns how many.
  std::size_t cancel(std::string_view name, const EventFilter& filter);
  /// Does the same, and records a reason that deliveries_of() and query() show.
  std::size_t cancel(std::string_view name, const EventFilter& filter, std::string_view reason);
  /// Queues new events, and cancels the deliveries of events that were cancelled. A running relay does this by itself.
  void update();
  /// Expires the deliveries that have waited longer than `max_age`, and returns how many. Relays do it once a minute.
  std::size_t expire();
  /// Forgets the attempts that were made before then. IEventRepository::purge() does so with its last batch.
  void forget_history(Timestamp before);

 private:
  IEventRepository& store_;
};

}  // namespace waybill
