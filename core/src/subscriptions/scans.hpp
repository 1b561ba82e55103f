#pragma once
// These scans find the ids that fan_out() must look at but that are neither after the tail nor listed as changed.
//
// Each search reads a bounded part of the store with one step(), within a read transaction, and adds to `found`. It
// returns false at its end, and then begins again. is_within_list() says that a step has read a full page, and
// that the next one goes on behind it.

#include <algorithm>

#include "transaction.hpp"

namespace waybill::subscribed {

/// Finds pending events that were not offered, whatever their ids.
class PendingScan {
 public:
  bool step(Transaction& txn, Ids& found);
  [[nodiscard]] bool is_within_list() const noexcept { return place_.has_value(); }

 private:
  std::optional<Tables::PendingPlace> place_;
};

/// Does the same, but ends at the first page that reaches events whose time has not come.
class DueScan {
 public:
  bool step(Transaction& txn, Ids& found);
  [[nodiscard]] bool is_within_list() const noexcept { return place_.has_value(); }
  /// Returns whether the last search has ended before the last pending event.
  [[nodiscard]] bool has_left_some() const noexcept { return has_left_some_; }

 private:
  std::optional<Tables::PendingPlace> place_;
  bool has_left_some_{false};
};

/// Finds the deliveries that no claim comes across, and whose events were deleted, replaced, cancelled or given another
/// time with plain SQL. Those are the held ones, and all of a subscription that is paused or down.
class DeliveryScan {
 public:
  bool step(Transaction& txn, Ids& found);
  [[nodiscard]] bool is_within_list() const noexcept { return after_.has_value(); }

 private:
  Ids subscriptions_;  ///< These had deliveries when the search began, and are left. The last one is next.
  bool in_queue_{false};
  std::optional<Id> after_;
};

/// Finds events without a mark, and then marks without an event. It reads all ids, so it is the last resort: for rows
/// that another program has finished or deleted.
class TableScan {
 public:
  bool step(Transaction& txn, Ids& found);
  [[nodiscard]] bool is_within_list() const noexcept { return after_.has_value(); }

 private:
  bool in_marks_{false};
  bool has_differed_{false};  ///< If ids and marks were the same throughout, no mark is without an event.
  std::optional<Id> after_;
};

struct ScanStep {
  bool more{false};
  bool was_needed{false};  ///< It has found an id that is not after the tail.
};

/// Runs one step in a transaction of its own.
template <class Scan>
ScanStep scan_step(IEventRepository& store, Catalog& catalog, Scan& scan, Ids& found, bool first = false) {
  Scan next;
  Ids ids;
  ScanStep result;
  const auto step = [&](Transaction& txn) {
    result.more = (next = scan).step(txn, ids = {});
    const auto is_passed = [&](Id id) { return txn.head.tail && !txn.tables.is_before(*txn.head.tail, id); };
    result.was_needed = std::any_of(ids.begin(), ids.end(), is_passed);
  };
  read_txn(store, catalog, step, first);
  scan = next;
  found.insert(found.end(), ids.begin(), ids.end());
  return result;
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
