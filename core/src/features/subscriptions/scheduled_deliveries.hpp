#pragma once
// Gives the deliveries of scheduled events their places in their aggregates (aggregate_order.hpp), for a subscription
// with ordering.
//
// All other deliveries go by their ids. So a scheduled one is first held apart from its aggregate, under the inverted
// hash, and joins it only once its id puts it in the right place: when the deliveries that must go before it have
// lower ids or have ended. Until then, claims hold back those that must follow it.
//
// A queue can't be searched by aggregate. So the place is decided when the claims have come past the "horizon", the
// newest event at some time after the due time. Whatever is left of the earlier deliveries is then held or in flight.
//
// A delivery that has to wait for others is "parked": it loses its due time, so that claims do not read it again. Its
// aggregate then has a held delivery, or another one apart that is due. The end of either wakes the next.

#include <unordered_map>

#include "core/internal/aggregate_order.hpp"
#include "transaction.hpp"
#include "under_way.hpp"

namespace waybill::subscribed {

/// All events that were written or due by `time` have been fanned out, and have ids up to `last_id`.
struct Horizon {
  Timestamp time{Timestamp::min()};
  std::optional<Id> last_id{};
};

/// Under DeadHead::skip, a scheduled delivery does not wait for such a one with a higher id; see kClaimsOfBadEvent.
[[nodiscard]] inline bool keeps_failing(const HeldDelivery& row) {
  return row.attempts > 0 && row.changed - row.queued >= std::chrono::minutes{10};
}

/// It works within one transaction, and writes nothing: the caller stores the rows that it returns.
class ScheduledDeliveries {
 public:
  ScheduledDeliveries(Transaction& txn, Id subscription) : txn_(txn), subscription_id_(subscription) {}

  struct Changes {
    std::vector<HeldDelivery> rows{};
    std::set<Id> aggregates{};  ///< In these, a delivery may be free to go.
    bool must_look_again{false};
  };
  /// Places or parks those among the first `most` due deliveries that are apart. `horizon` lasts from claim to claim.
  [[nodiscard]] Changes place_due(std::size_t most, DeadHead dead_head, const InFlightDeliveries& under_way,
                                  const InFlightDeliveries::QueueFront& front, Horizon& horizon);
  /// Returns those of a claim's candidates that must wait for a delivery that is apart.
  [[nodiscard]] std::unordered_set<Id> followers_among(std::span<const Event* const> candidates, DeadHead dead_head);
  /// Returns the rows that wake the first parked delivery of each aggregate.
  [[nodiscard]] std::vector<HeldDelivery> wake_first(const std::set<Id>& aggregates);

 private:
  struct Apart {
    std::vector<HeldDelivery> due{};  ///< They are in the order in which they go.
    bool may_hide_parked{false};      ///< Deliveries for later have filled the read.
  };
  [[nodiscard]] Apart read_apart(Id aggregate);
  /// Returns the held deliveries of the aggregate by id, and whether it may have more.
  [[nodiscard]] std::pair<std::vector<OrderKey>, bool> read_held(Id aggregate, DeadHead dead_head);
  [[nodiscard]] Ids with_deliveries_apart(const std::set<Id>& aggregates);
  /// Returns how many of the first of `due` can join their aggregate now, and whether that has held deliveries.
  [[nodiscard]] std::pair<std::size_t, bool> count_joining(const std::vector<HeldDelivery>& due, DeadHead dead_head,
                                                           Timestamp until);
  void arrange(std::span<const HeldDelivery> awake, DeadHead dead_head, std::optional<Timestamp> until,
               Changes& changes);

  Transaction& txn_;
  Id subscription_id_;
};

}  // namespace waybill::subscribed
