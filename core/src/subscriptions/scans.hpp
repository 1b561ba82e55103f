#pragma once
// These scans find the ids that fan_out() must look at but that are neither after the tail nor listed as changed.
//
// Each search reads a bounded part of the store with one step(), within a read transaction, and adds to `found`. It
// returns false at its end, and then begins again.

#include "transaction.hpp"

namespace waybill::subscribed {

/// Finds pending events that were not offered, whatever their ids.
class PendingScan {
 public:
  bool step(Transaction& txn, Ids& found);
  [[nodiscard]] bool is_at_start() const noexcept { return !place_; }

 private:
  std::optional<Tables::PendingPlace> place_;
};

/// Finds the deliveries that no claim comes across, and whose events were deleted, replaced, cancelled or given another
/// time with plain SQL. Those are the held ones, and all of a subscription that is paused or down.
class DeliveryScan {
 public:
  bool step(Transaction& txn, Ids& found);

 private:
  std::size_t subscription_{0};  ///< The number is an index into the catalog.
  bool in_queue_{false};
  std::optional<Id> after_;
};

/// Finds events without a mark, and then marks without an event. It reads all ids, so it is the last resort: for rows
/// that another program has finished or deleted.
class TableScan {
 public:
  bool step(Transaction& txn, Ids& found);

 private:
  bool in_marks_{false};
  bool has_differed_{false};  ///< If ids and marks were the same throughout, no mark is without an event.
  std::optional<Id> after_;
};

/// Runs one step in a transaction of its own. Returns false at the end of the search.
template <class Scan>
bool scan_step(IEventRepository& store, Catalog& catalog, Scan& scan, Ids& found, bool first = false) {
  Scan next;
  Ids ids;
  bool more = false;
  const auto step = [&](Transaction& txn) { more = (next = scan).step(txn, ids = {}); };
  read_txn(store, catalog, step, first);
  scan = next;
  found.insert(found.end(), ids.begin(), ids.end());
  return more;
}

/// Offers all events that are there now, as a relay would, in short transactions.
void fan_out_all(IEventRepository& store, Catalog& catalog);
/// Marks all events of a store that has no subscription yet, so that the first one can tell old events from new ones.
void mark_existing(IEventRepository& store);
/// Does the same for subscriptions that an earlier release has added (Definition::newest), if `catalog` has any.
void upgrade(IEventRepository& store, Catalog& catalog);

/// Returns the events that were not offered yet, as far as a bounded search finds them: 10,000 at most.
[[nodiscard]] Ids coming_events(Transaction& txn);
inline constexpr std::size_t kMostComing = 10'000;  ///< coming_events() returns no more.

}  // namespace waybill::subscribed
