#pragma once
// A relay's in-memory view of its leases on deliveries, and the changes that one transaction makes to them. The two are
// kept apart because a transaction may fail or run again, so the view must change only after the commit.

#include <map>
#include <memory>
#include <utility>
#include <vector>

#include "history.hpp"
#include "queue.hpp"
#include "sender_loop.hpp"

namespace waybill::subscribed {

/// The relay's side of its lease on deliveries of one subscription; BatchLease is the stored side. The lease lasts
/// while the subscription's window has deliveries. Only the relay's thread uses it.
struct OpenLease {
  Id subscription{0};
  std::int64_t version{0};  ///< The version is the fencing token, and rises with each change of `claim`.
  std::shared_ptr<Lane> lane{};
  /// The deliveries whose outcomes are not recorded yet, with the time of the last claim.
  ClaimedDeliveries claim{};
  /// The time of the last claim on the relay's stopwatch.
  Duration claimed_at{0};
  /// The outcomes that the next transaction records, and their lines for the subscription's history of attempts.
  PendingSettlements pending_settlements{};
  BatchHistory history{};
  Duration next_heartbeat_at{Duration::min()};
  bool is_lost{false};  ///< Another relay has taken over, or the answer to a commit was lost.

  [[nodiscard]] bool is_fully_settled() const {
    return pending_settlements.settlements.empty() && lane->held_event_count() == 0;
  }
  /// Has the lane turn the deliveries that have ended into settlements in `pending_settlements`.
  void collect_outcomes(Duration time) {
    lane->take_settlements(claim.time + (time - claimed_at), pending_settlements);
  }
};

using OpenLeases = std::map<Id, std::shared_ptr<OpenLease>>;

/// What a lease will be after the commit. It has ended if `claim` has no rows.
struct LeaseChange {
  std::shared_ptr<OpenLease> lease{};
  std::int64_t version{0};
  /// Its `events` are only the newly claimed ones.
  ClaimedDeliveries claim{};
  Gate::Pass pass{};  ///< The flow control's permit under which those events were claimed.
  bool is_lost{false};
  Duration claimed_at{0};
};

/// The result of one transaction that settles, fans out and claims. The relay applies it to its own state only after
/// the commit.
struct ExchangeOutcome {
  std::map<Id, LeaseChange> lease_changes{};
  std::set<Id> settled_subscriptions{};  ///< The outcomes of these leases are recorded, or have come too late.
  /// When each of these subscriptions next has something to deliver.
  std::vector<std::pair<Id, Timestamp>> next_work_at{};
  /// The deliveries that are now dead, each as its lease and the index of its settlement.
  std::vector<std::pair<const OpenLease*, std::size_t>> dead_lettered{};
  /// The leases whose outcomes were not recorded, because the store no longer has the lease in that version.
  std::vector<const OpenLease*> fenced_leases{};
  /// Other relays' leases that had expired and were ended.
  std::vector<std::shared_ptr<OpenLease>> recovered_leases{};
  /// The event ids that fan_out() has left for its next call.
  Ids fan_out_ids_left{};
  std::size_t unmatched_event_count{0};  ///< The number of new events that no subscription wanted.
  /// SharedSubscriptionState::write_txn_count, the count of write transactions, after this one.
  std::int64_t write_txn_count{0};
  bool has_more_to_fan_out{false};
};

}  // namespace waybill::subscribed
