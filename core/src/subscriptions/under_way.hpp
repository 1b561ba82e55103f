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
    /// There are too many followers to see past them, so these must leave the queue.
    std::vector<Held> in_the_way{};
  };

  UnderWay(Ordering ordering, KnownAggregates& known) : ordering_(ordering), known_(known) {}
  /// The aggregate is unknown if the event is gone.
  void add(Id event, std::optional<Id> aggregate);

  /// Returns how many rows of the queue must be read to find `most` deliveries that can go.
  [[nodiscard]] std::size_t rows_for(std::size_t most) const;
  /// Returns the first `most` of those rows that are not known to be under way, or to follow a delivery that is.
  [[nodiscard]] Front first_queued(Tables& tables, std::vector<Tables::Queued> rows, std::size_t most);
  /// As ISubscriptionTables::held_by_time(), with the same exceptions.
  [[nodiscard]] std::vector<Held> first_due(Tables& tables, Id subscription, Timestamp until, std::size_t most) const;
  /// Returns true, and remembers it, if the delivery follows one that is under way.
  [[nodiscard]] bool holds_back(const Held& row);

 private:
  [[nodiscard]] std::size_t followers_to_pass() const;
  void learn_aggregates(Tables& tables, std::span<const Tables::Queued> queued);

  Ordering ordering_;
  std::unordered_set<Id> events_;
  std::unordered_set<Id> aggregates_;  ///< It is empty without ordering.
  KnownAggregates& known_;
};

}  // namespace waybill::subscribed
