#pragma once
// A reconciliation compares the delivered events with those that one receiver (the "other side") has. But a store may
// deliver to many receivers, so an absent event need not be lost. This header tracks by which route or subscription
// each event has left the store, and which of those are known to lead to that receiver.

#include <set>
#include <unordered_set>

#include "features/reconcile/attribution.hpp"

namespace waybill::reconciling {

/// Says how one event has left the store.
struct DeliveryPath {
  std::uint64_t event_kind_hash{0};  ///< The hash of its channel, topic and type.
  std::uint32_t route_index{0};
  Reach reach{Reach::unknown};
  bool has_route_and_subscription{false};
};

/// Finds the path of each compared event, and remembers the routes and kinds of the events that have arrived. From
/// these it makes the evidence about an absent event. Thread-confined.
class DeliveryPaths {
 public:
  DeliveryPaths(IEventRepository& store, const IArrivals& arrivals, const ReconcileRequest& request);

  /// Call it for each event that is compared.
  [[nodiscard]] DeliveryPath path_of(const Event& event);
  void record_arrival(const DeliveryPath& path);
  /// Call it after the last arrival.
  [[nodiscard]] AbsentEventEvidence evidence_for(const DeliveryPath& path) const;

 private:
  struct Destination {
    RoutePattern pattern{};
    bool has_url{false};  ///< The store knows only the label of a route that has one.
    IArrivals::ReachOf reach_of{};
  };

  void add_routes(IEventRepository& store, const IArrivals& arrivals);

  const ReconcileRequest& request_;
  std::vector<Destination> destinations_;
  /// The subscriptions' filters. The list is empty if the request names a route or a subscription.
  std::vector<SubscriptionFilter> subscription_filters_;
  /// Some route sends directly to a server of the other side's kind, so routes to other kinds are assumed not to lead
  /// there.
  bool has_direct_destination_{false};
  std::set<std::uint32_t> compared_routes_;
  std::set<std::uint32_t> routes_with_arrivals_;
  std::unordered_set<std::uint64_t> arrived_event_kind_hashes_;
};

}  // namespace waybill::reconciling
