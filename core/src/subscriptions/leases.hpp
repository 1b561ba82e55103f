#pragma once
// Takes, refills, settles and ends the leases on subscriptions, within a transaction.

#include "exchange.hpp"
#include "worker.hpp"

namespace waybill::subscribed {

/// Returns whether the store still has this lease of that owner.
[[nodiscard]] inline bool holds(const Progress* leased, const OpenLease& lease, const std::string& owner) {
  return leased != nullptr && leased->version == lease.version && leased->owner == owner;
}

/// It must not outlive its transaction. It changes no OpenLease that exists, since the transaction may run again.
class Leases {
 public:
  Leases(Transaction& txn, const RelayOptions& options, Exchange& done)
      : txn_(txn), options_(options), done_(done), cache_(txn.tables) {}

  /// Records the lease's outcomes, and ends it if nothing is left.
  void settle(const std::shared_ptr<OpenLease>& lease);
  /// Returns false while another relay's lease holds. One that has run out is treated as a route's is. `unstepped` is
  /// the time of a clock that was not set.
  [[nodiscard]] bool take_over(Id id, Worker& worker, Timestamp unstepped);
  /// Claims what the subscription's window has room for. `open` is its lease from before the transaction, if any.
  void claim(Id id, Worker& worker, const std::shared_ptr<OpenLease>& open);

 private:
  [[nodiscard]] LeaseChange& change_of(const std::shared_ptr<OpenLease>& lease);
  [[nodiscard]] std::shared_ptr<OpenLease> new_lease(Id id, std::shared_ptr<Dispatcher> dispatcher) const;

  Transaction& txn_;
  const RelayOptions& options_;
  Exchange& done_;
  EventCache cache_;
};

}  // namespace waybill::subscribed
