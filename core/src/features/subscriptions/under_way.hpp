#pragma once
// Keeps a claim for a subscription from taking deliveries that are already in flight, or that would overtake one. A
// delivery is "queued" until it fails or must wait, and is then "held" with a due time (queue.hpp).

#include <unordered_map>
#include <unordered_set>

#include "records.hpp"
#include "waybill/event_repository.hpp"

namespace waybill::subscribed {

/// Maps the event ids of queued deliveries to their aggregates. It is kept between claims, so that they need not read
/// the same events again and again.
using AggregateByEventId = std::unordered_map<Id, Id>;

/// The deliveries of one subscription that are in flight, at any relay, during one claim.
///
/// A claim writes no row, so the tables can't tell which deliveries are in flight, or which are followers: later
/// deliveries of the same aggregate, which must wait. This class filters both out of the rows that the claim reads.
/// Followers normally stay queued, since their wait is short. Only if there are too many to see past are they reported,
/// so that the claim can make them held.
class InFlightDeliveries {
 public:
  struct QueueFront {
    std::vector<Tables::Queued> queued;
    bool has_more;
    std::optional<Id> last_read_id;  ///< It is set if the queue goes on behind this event.
    /// Followers that must become held, because there are too many to see past them.
    std::vector<HeldDelivery> followers_to_hold{};
  };

  InFlightDeliveries(Ordering ordering, AggregateByEventId& known) : ordering_(ordering), known_aggregates_(known) {}
  /// Adds a delivery that is in flight. Pass no aggregate if its event is gone, as when a full store has dropped it.
  /// With ordering, all deliveries then wait for its end, since any of them may follow it.
  void add(Id event, std::optional<Id> aggregate);

  /// Returns how many rows of the queue must be read to find `most` deliveries that can go.
  [[nodiscard]] std::size_t rows_to_read_for(std::size_t most) const;
  /// Returns the first `most` of those rows that are not known to be under way, or to follow a delivery that is.
  [[nodiscard]] QueueFront claimable_front(Tables& tables, std::vector<Tables::Queued> rows, std::size_t most);
  /// Like ISubscriptionTables::held_by_time(), but leaves out deliveries that are in flight or follow one that is, and
  /// with ordering those that are due and still held apart from their aggregates.
  [[nodiscard]] std::vector<HeldDelivery> read_due_deliveries(Tables& tables, Id subscription, Timestamp now,
                                                              Timestamp until, std::size_t most) const;
  /// Returns whether the delivery is in flight, or may follow one that is.
  [[nodiscard]] bool is_busy(const HeldDelivery& row) const;
  /// Returns how many of the due deliveries may be so: those in flight, and in each of their aggregates the first
  /// follower and one that is held apart.
  [[nodiscard]] std::size_t most_busy_rows() const {
    return in_flight_events_.size() + 2 * in_flight_aggregates_.size();
  }
  /// Returns true, and remembers it, if the delivery follows one that is under way.
  [[nodiscard]] bool must_wait(const HeldDelivery& row);

 private:
  [[nodiscard]] std::size_t followers_to_skip() const;
  void learn_aggregates(Tables& tables, std::span<const Tables::Queued> queued);

  Ordering ordering_;
  std::unordered_set<Id> in_flight_events_;
  std::unordered_set<Id> in_flight_aggregates_;  ///< It is empty without ordering.
  bool may_any_be_follower_{false};
  AggregateByEventId& known_aggregates_;
};

}  // namespace waybill::subscribed
