#pragma once
// Lets one of the operator's commands read and change the deliveries of many subscriptions. A "delivery" is one event
// on its way to one subscription. It has a state of its own, apart from the event's status.

#include <map>
#include <memory>
#include <span>
#include <string>
#include <vector>

#include "waybill/admin.hpp"

namespace waybill::subscribed {
class Catalog;
}

namespace waybill::admin {

/// Reads and changes a store's deliveries, with one cache of the subscriptions' definitions. Thread-confined.
///
/// Each call of the public class Subscriptions reads all definitions, so a loop over the subscriptions would take
/// quadratic time. This class reads them once.
class SubscriptionDeliveries {
 public:
  /// The state of one event's delivery to one subscription.
  struct DeliverySummary {
    std::string subscription{};  ///< The name is empty if no relay has offered the event to the subscriptions yet.
    Delivery::State state{Delivery::State::waiting};
    bool has_begun{false};
  };

  explicit SubscriptionDeliveries(IEventRepository& store) : store_(store) {}

  [[nodiscard]] IEventRepository& store() const noexcept { return store_; }

  /// Works like Subscriptions::query().
  [[nodiscard]] std::vector<Event> query(std::string_view name, const EventFilter& filter, const Page& page);
  /// Returns the deliveries of each of a few hundred events, by event id. They need no payloads.
  [[nodiscard]] std::map<std::int64_t, std::vector<DeliverySummary>> deliveries_of(std::span<const Event> events);

  /// Queues the new events for the subscriptions that want them.
  void fan_out_new_events();
  // These take the ids of a few hundred events, and return how many deliveries they have changed.
  /// Makes the failed deliveries due now, and resets their count of attempts.
  std::size_t requeue(std::string_view name, std::span<const std::int64_t> events);
  /// Cancels the unfinished deliveries.
  std::size_t cancel(std::string_view name, std::span<const std::int64_t> events, std::string_view reason);
  /// Works like Subscriptions::replay(), and returns the events that the subscription will get.
  std::vector<std::int64_t> replay(std::string_view name, std::span<const std::int64_t> events, bool dry_run);

 private:
  [[nodiscard]] subscribed::Catalog& catalog();

  IEventRepository& store_;
  /// A shared_ptr, because unlike a unique_ptr it needs no destructor of Catalog in a build without subscriptions.
  std::shared_ptr<subscribed::Catalog> catalog_;
};

/// Returns whether the event has succeeded on the route `subscriptions:`, which sends nothing itself and leaves
/// delivery to the subscriptions.
[[nodiscard]] bool is_handed_to_subscriptions(const std::vector<RouteState>& routes, const Event& event);
/// Like handover_of(), for up to a few hundred events. The result has an entry, by event id, for each event that was
/// handed over.
[[nodiscard]] std::map<std::int64_t, Handover> handovers_of(SubscriptionDeliveries& access,
                                                            std::span<const Event> events);

}  // namespace waybill::admin
