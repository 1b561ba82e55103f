#pragma once
// The ways by which the store's events leave it, and which of them are known to reach the other side.

#include <set>
#include <unordered_set>

#include "reconcile/attribution.hpp"

namespace waybill::reconciling {

/// Says how one event has left the store.
struct Way {
  std::uint64_t kind{0};  ///< The hash of its channel, topic and type.
  std::uint32_t route{0};
  Reach reach{Reach::unknown};
  bool has_two_ways{false};
};

/// Gathers the Evidence of one reconciliation. Thread-confined.
class Ways {
 public:
  Ways(IEventRepository& store, const IArrivals& arrivals, const ReconcileRequest& request);

  /// Call it for each event that is compared.
  [[nodiscard]] Way of(const Event& event);
  void note_arrival(const Way& way);
  /// Call it after the last arrival.
  [[nodiscard]] Evidence evidence_for(const Way& way) const;

 private:
  struct Destination {
    RoutePattern pattern{};
    bool has_url{false};  ///< The store knows only the label of a route that has one.
    IArrivals::ReachOf reach_of{};
  };

  void add_routes(IEventRepository& store, const IArrivals& arrivals);

  const ReconcileRequest& request_;
  std::vector<Destination> destinations_;
  std::vector<Interest> subscribed_;    ///< It is empty if the request names a route or a subscription.
  bool has_direct_destination_{false};  ///< One of them is a server like the other side, so the others are no bridges.
  std::set<std::uint32_t> compared_routes_;
  std::set<std::uint32_t> arrived_routes_;
  std::unordered_set<std::uint64_t> arrived_kinds_;
};

}  // namespace waybill::reconciling
