#pragma once
// The order of the aggregates in which an SQL store's claim comes to a scheduled event that is due.

#include <deque>

#include "sql/claim/holding_events.hpp"

namespace waybill::backends {

/// Reads which events of an aggregate go next (ids_in_order()). Other aggregates go by their ids, and need none of
/// this.
///
/// No index has an aggregate's events by their times, so all that are unfinished must be read. Mostly they are few. The
/// order of a large aggregate is kept for a while, and claims then only check which of its first events have ended.
/// Events that are written or fall due meanwhile belong behind the known ones anyway.
///
/// Thread-confined. Its methods run within the claim's transaction.
class ScheduledOrder {
 public:
  using Ids = std::vector<std::int64_t>;

  ScheduledOrder(Statements& statements, HoldingEvents& holding) : statements_(statements), holding_(holding) {}

  /// The request must outlive the claim.
  void begin_claim(const ClaimRequest& request, Timestamp now);
  /// Call it when an event may have come back, as after a requeue.
  void forget() noexcept { known_.clear(); }

  /// Sets the first ids of each aggregate in their order: those that this claim has taken, and as many as it could
  /// take. SQLite's smaller index lacks the new events, so with that, pass one aggregate and the ids of those.
  void read(std::map<AggregateKey, Ids>& aggregates, const Ids* new_ids = nullptr);

 private:
  using Wanted = std::pair<const AggregateKey, Ids>;
  struct KnownOrder {
    std::deque<std::int64_t> ids;
    Timestamp read_at;
    Duration lifetime;
  };

  void drop_ended_events(const std::map<AggregateKey, Ids>& aggregates);
  /// The aggregates must be of one type. Returns false, and sets nothing, if they have `most_rows` or more.
  bool read_by_aggregate(std::span<Wanted* const> aggregates, std::size_t most_rows, const Ids* new_ids);
  void set_order(Wanted& aggregate, std::span<const OrderKey> events);
  [[nodiscard]] std::size_t most_ids() const noexcept { return 2 * request_->limit; }

  Statements& statements_;
  HoldingEvents& holding_;
  const ClaimRequest* request_{nullptr};
  Timestamp now_{};
  std::map<AggregateKey, KnownOrder> known_;
};

}  // namespace waybill::backends
