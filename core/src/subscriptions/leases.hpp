#pragma once
// Takes, refills, settles and ends the leases on deliveries, for many subscriptions within one transaction.
//
// Deliveries that meet no trouble share all their statements, whichever subscriptions they are for. Those that fail or
// are held cost a few statements for each subscription, so one transaction serves only so many of these, and the
// customers that are well never wait long for it.

#include "exchange.hpp"
#include "shared_slots.hpp"
#include "worker.hpp"

namespace waybill::subscribed {

/// Returns whether the store still has this lease of that owner.
[[nodiscard]] inline bool holds(const Progress* progress, const OpenLease& lease, const std::string& owner) {
  const BatchLease* const stored = progress != nullptr ? progress->lease_of(owner) : nullptr;
  return stored != nullptr && stored->version == lease.version;
}

/// One transaction claims for so many subscriptions at most, of which only so many are Worker::is_troubled.
inline constexpr std::size_t kMostClaims = 256;
inline constexpr std::size_t kMostTroubledClaims = 16;

/// It must not outlive its transaction. It changes no OpenLease that exists, since the transaction may run again.
class Leases {
 public:
  /// A subscription that may have work.
  struct Ready {
    Id id;
    Worker* worker;
  };

  Leases(Transaction& txn, const RelayOptions& options, const OpenLeases& open, Exchange& done)
      : txn_(txn), options_(options), open_(open), done_(done) {}

  /// Records the outcomes of the open leases, and ends those of which nothing is left. Unless it is to do `all`, it may
  /// leave some to the next transaction.
  void settle(bool all);
  /// Claims what the windows have room for, in this order, for as many of them as a short transaction can serve.
  /// It needs at most `threads` threads for them. `unstepped` is the time of a clock that was not set.
  void claim(std::span<const Ready> ready, std::size_t threads, SharedSlots slots, Timestamp unstepped);

 private:
  struct Plan;

  [[nodiscard]] LeaseChange& change_of(const std::shared_ptr<OpenLease>& lease);
  void settle_one(const std::shared_ptr<OpenLease>& lease, Tables::BySubscription<Id>& arrived);
  [[nodiscard]] bool take_over(const Ready& one, Timestamp unstepped);
  void recover(const Ready& one, const BatchLease& expired);
  void admit(const Ready& one, std::vector<Plan>& plans);
  void pass_over_other_relays(std::vector<Plan>& plans);
  void choose(std::vector<Plan>& plans, SharedSlots& slots);
  [[nodiscard]] bool take(Plan& plan);
  [[nodiscard]] std::shared_ptr<OpenLease> new_lease(Id id, std::shared_ptr<Dispatcher> dispatcher) const;

  Transaction& txn_;
  const RelayOptions& options_;
  const OpenLeases& open_;
  Exchange& done_;
  EventCache cache_{txn_.tables, EventCache::Reads::offered_events_with_payloads};
  std::size_t troubled_{0};  ///< So many of its claims have needed statements of their own.
  std::size_t bytes_{0};     ///< Its claims have so many.
};

}  // namespace waybill::subscribed
