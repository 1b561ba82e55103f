#pragma once
// Reads and changes the deliveries of many subscriptions within one command.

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

/// Gives access to a store's deliveries. Each call of Subscriptions reads all definitions, so a loop over subscriptions
/// would cost the square of their number; this class reads them once. Only a build with subscriptions may call more
/// than store(). Thread-confined.
class DeliveryAccess {
 public:
  struct Brief {
    std::string subscription{};  ///< The name is empty if no relay has offered the event to the subscriptions yet.
    Delivery::State state{Delivery::State::waiting};
    bool has_begun{false};
  };

  explicit DeliveryAccess(IEventRepository& store) : store_(store) {}

  [[nodiscard]] IEventRepository& store() const noexcept { return store_; }

  /// Works like Subscriptions::query().
  [[nodiscard]] std::vector<Event> query(std::string_view name, const EventFilter& filter, const Page& page);
  /// Returns the deliveries of each of a few hundred events, by event id. They need no payloads.
  [[nodiscard]] std::map<std::int64_t, std::vector<Brief>> deliveries_of(std::span<const Event> events);

  /// Queues the new events for the subscriptions that want them.
  void update();
  // These take the ids of a few hundred events, and return how many deliveries they have changed.
  /// Makes the failed deliveries due now, with all their attempts.
  std::size_t requeue(std::string_view name, std::span<const std::int64_t> events);
  /// Cancels the unfinished deliveries.
  std::size_t cancel(std::string_view name, std::span<const std::int64_t> events, std::string_view reason);
  /// Works like Subscriptions::replay(), and returns the events that the subscription will get.
  std::vector<std::int64_t> replay(std::string_view name, std::span<const std::int64_t> events, bool dry_run);

 private:
  [[nodiscard]] subscribed::Catalog& catalog();

  IEventRepository& store_;
  std::shared_ptr<subscribed::Catalog> catalog_;  ///< A build without subscriptions links no destructor for it.
};

/// Returns whether the route `subscriptions:` has finished the event, as far as these routes can tell.
[[nodiscard]] bool is_handed_over(const std::vector<RouteState>& routes, const Event& event);
/// Returns handover_of() each of a few hundred events that has one, by event id.
[[nodiscard]] std::map<std::int64_t, Handover> handovers_of(DeliveryAccess& access, std::span<const Event> events);

}  // namespace waybill::admin
