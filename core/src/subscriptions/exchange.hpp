#pragma once
// A relay's leases on the deliveries of subscriptions, and what one of its transactions has done with them.

#include <map>
#include <memory>
#include <utility>
#include <vector>

#include "history.hpp"
#include "queue.hpp"
#include "sender_loop.hpp"

namespace waybill::subscribed {

/// A lease lasts while the subscription's window has deliveries. Only the relay's thread uses it.
struct OpenLease {
  Id subscription{0};
  std::int64_t version{0};  ///< The version is the fencing token, and rises with each change of `claim`.
  std::shared_ptr<Dispatcher> dispatcher{};
  Claim claim{};           ///< All that is not recorded yet, with the time of the last claim.
  Duration claimed_at{0};  ///< That time on the relay's stopwatch.
  Outcomes done{};
  BatchHistory history{};
  Duration heartbeat_at{Duration::min()};
  bool is_lost{false};  ///< Another relay has taken over, or the answer to a commit was lost.

  [[nodiscard]] bool is_over() const { return done.settlements.empty() && dispatcher->held() == 0; }
  /// Has the dispatcher judge the deliveries that have ended.
  void collect(Duration time) { dispatcher->collect(claim.time + (time - claimed_at), done); }
};

using OpenLeases = std::map<Id, std::shared_ptr<OpenLease>>;

/// What a lease will be after the commit. It has ended if `claim` has no rows.
struct LeaseChange {
  std::shared_ptr<OpenLease> lease{};
  std::int64_t version{0};
  Claim claim{};  ///< Its events are those that are new.
  Dispatcher::Passes passes{};
  bool is_lost{false};
  Duration claimed_at{0};
};

/// Collects what a transaction has done. It takes effect in the relay only after the commit.
struct Exchange {
  std::map<Id, LeaseChange> changes{};
  std::set<Id> settled{};  ///< The outcomes of these leases are recorded, or have come too late.
  std::vector<std::pair<Id, Timestamp>> work_at{};
  std::vector<std::pair<const OpenLease*, std::size_t>> died{};
  std::vector<const OpenLease*> fenced{};
  std::vector<std::shared_ptr<OpenLease>> recovered{};  ///< They had run out.
  Ids found{};                                          ///< fan_out() has left these ids for its next call.
  std::size_t unwanted{0};
  std::int64_t turn{0};
  bool more_events{false};
};

}  // namespace waybill::subscribed
