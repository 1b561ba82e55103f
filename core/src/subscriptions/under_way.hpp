#pragma once
// What a claim must pass over while a subscription has deliveries under way.

#include <unordered_map>
#include <unordered_set>

#include "records.hpp"
#include "waybill/event_repository.hpp"

namespace waybill::subscribed {

/// The aggregates of queued deliveries, by event. It spares claims reading the same followers again and again.
using KnownAggregates = std::unordered_map<Id, Id>;

/// A claim writes no row, so the tables can't tell which deliveries are under way, or wait for one that is.
class UnderWay {
 public:
  struct Front {
    std::vector<Tables::Queued> queued;
    bool has_more;
    std::optional<Id> last_seen;  ///< It is set if the queue goes on behind this event.
  };

  UnderWay(std::span<const Held> rows, Ordering ordering, KnownAggregates& known);

  /// Returns the first `most` queued deliveries that are not known to be under way, or to follow one that is.
  [[nodiscard]] Front first_queued(Tables& tables, Id subscription, std::size_t most);
  /// As ISubscriptionTables::held_by_time(), with the same exceptions.
  [[nodiscard]] std::vector<Held> first_due(Tables& tables, Id subscription, Timestamp until, std::size_t most) const;
  /// Returns true, and remembers it, if the delivery follows one that is under way.
  [[nodiscard]] bool holds_back(const Held& row);

 private:
  void learn_aggregates(Tables& tables, std::span<const Tables::Queued> queued);

  std::unordered_set<Id> events_;
  std::unordered_set<Id> aggregates_;  ///< It is empty without ordering.
  KnownAggregates& known_;
};

}  // namespace waybill::subscribed
