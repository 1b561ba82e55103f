#pragma once
// Claims deliveries to subscriptions under a lease, and records their outcomes, for many subscriptions within one
// transaction. A "held" delivery is one that has failed or must wait (queue.hpp), and a subscription's "window" is its
// buffer of claimed events.
//
// Deliveries that succeed at once share all their SQL statements, whichever subscriptions they are for. Deliveries that
// fail or are held need a few statements for each subscription. One transaction therefore serves only a few
// subscriptions of that kind, so that healthy subscriptions never wait long behind failing ones.

#include "exchange.hpp"
#include "shared_slots.hpp"
#include "worker.hpp"

namespace waybill::subscribed {

/// Returns whether the store still has this lease of that owner.
[[nodiscard]] inline bool is_lease_still_stored(const SubscriptionProgress* progress, const OpenLease& lease,
                                                const std::string& owner) {
  const BatchLease* const stored = progress != nullptr ? progress->lease_of(owner) : nullptr;
  return stored != nullptr && stored->version == lease.version;
}

/// One transaction claims for at most this many subscriptions. Of those, at most kMaxUnbatchedClaims may need SQL
/// statements of their own (Worker::needs_unbatched_claim).
inline constexpr std::size_t kMaxClaimsPerTxn = 256;
inline constexpr std::size_t kMaxUnbatchedClaims = 16;

/// The lease operations of one transaction, which this object must not outlive.
///
/// A claim writes no row for each delivery. It lists the deliveries in the relay's lease, which is part of the
/// subscription's state. Each claim and settlement raises the lease's version, and outcomes are recorded only if the
/// stored version is the one that the relay knows. That fences a relay whose lease was taken over.
///
/// The transaction may run again, so no existing OpenLease is changed here. All changes are collected in an
/// ExchangeOutcome.
class LeaseUpdater {
 public:
  /// A subscription that may have work.
  struct DueSubscription {
    Id id;
    Worker* worker;
  };

  LeaseUpdater(Transaction& txn, const RelayOptions& options, const OpenLeases& open, ExchangeOutcome& done)
      : txn_(txn), options_(options), open_leases_(open), exchange_outcome_(done) {}

  /// Records the outcomes of the open leases, and ends the leases that have no deliveries left. Unless `all` is set, it
  /// may leave leases with failures to the next transaction.
  void settle(bool all);
  /// Claims what the subscriptions' windows have room for, in the given order, for as many as a short transaction can
  /// serve. Delivering the claims will need at most `threads` threads. `unstepped` is the time that the clock would
  /// show had it not been set.
  void claim(std::span<const DueSubscription> ready, std::size_t threads, SharedSlots slots, Timestamp unstepped);

 private:
  struct ClaimPlan;

  [[nodiscard]] LeaseChange& pending_change_of(const std::shared_ptr<OpenLease>& lease);
  void settle_lease(const std::shared_ptr<OpenLease>& lease, Tables::BySubscription<Id>& arrived);
  [[nodiscard]] bool prepare_claim(const DueSubscription& one, Timestamp unstepped);
  void recover_expired_lease(const DueSubscription& one, const BatchLease& expired);
  void add_plan_if_admitted(const DueSubscription& one, std::vector<ClaimPlan>& plans);
  void exclude_other_relays_deliveries(std::vector<ClaimPlan>& plans);
  void choose_candidates(std::vector<ClaimPlan>& plans, SharedSlots& slots);
  [[nodiscard]] bool execute_claim(ClaimPlan& plan);
  [[nodiscard]] std::shared_ptr<OpenLease> new_lease(Id id, std::shared_ptr<Lane> lane) const;

  Transaction& txn_;
  const RelayOptions& options_;
  const OpenLeases& open_leases_;
  ExchangeOutcome& exchange_outcome_;
  EventCache event_cache_{txn_.tables, EventCache::ReadMode::offered_events_with_payloads};
  /// The number of claims so far that have needed SQL statements of their own.
  std::size_t unbatched_claim_count_{0};
  /// The total size of the events claimed so far.
  std::size_t claimed_bytes_{0};
};

}  // namespace waybill::subscribed
