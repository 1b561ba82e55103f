#pragma once
// Background scans for the events that fan-out (fan_out.hpp) would miss. By itself, fan_out() looks only at events that
// are listed as changed or come after the "tail", the id up to which it has read. That misses late commits and changes
// with plain SQL. A "mark" is the record that an event has been fanned out.
//
// All scans have the same interface. step() reads a bounded part of the store within a read transaction, and adds ids
// to `found`. It returns false at the end of the scan, and the next call starts over. has_next_page() returns whether
// the last step read a full page, so that the next one continues after that page.

#include <algorithm>

#include "transaction.hpp"

namespace waybill::subscribed {

/// Finds the pending events that are due and were not fanned out, whatever their ids. It ends at the first page that
/// reaches the future, and so stays cheap however many scheduled events there are.
class DueScan {
 public:
  bool step(Transaction& txn, Ids& found);
  [[nodiscard]] bool has_next_page() const noexcept { return resume_position_.has_value(); }

 private:
  std::optional<Tables::PendingPlace> resume_position_;
};

/// Finds the deliveries that no claim comes across, and whose events were deleted, replaced, cancelled or given another
/// time with plain SQL. Those are the held ones, and all of a subscription that is paused or down.
class DeliveryScan {
 public:
  bool step(Transaction& txn, Ids& found);
  [[nodiscard]] bool has_next_page() const noexcept { return resume_after_id_.has_value(); }

 private:
  /// The subscriptions that had deliveries when the scan began and are still to be scanned. The last one is next.
  Ids subscriptions_to_scan_;
  bool is_scanning_queue_{false};
  std::optional<Id> resume_after_id_;
};

/// Finds events without a mark, and then marks without an event. It reads all ids, so it is the last resort: for rows
/// that another program has finished or deleted.
class TableScan {
 public:
  bool step(Transaction& txn, Ids& found);
  [[nodiscard]] bool has_next_page() const noexcept { return resume_after_id_.has_value(); }

 private:
  bool is_scanning_fan_out_records_{false};
  /// If ids and marks were the same throughout, no mark is without an event, and the walk over the marks is skipped.
  bool has_found_mismatch_{false};
  std::optional<Id> resume_after_id_;
};

struct ScanStep {
  bool has_more{false};
  /// The step found an id at or before the tail, which fan_out() would have missed.
  bool found_missed_event{false};
};

/// Runs one step of a scan in a read transaction of its own. The transaction may run again, so the step works on a copy
/// of the scan. With `first`, it runs even though the store has no subscription yet.
template <class Scan>
ScanStep scan_step(IEventRepository& store, Catalog& catalog, Scan& scan, Ids& found, bool first = false) {
  Scan next;
  Ids ids;
  ScanStep result;
  const auto step = [&](Transaction& txn) {
    result.has_more = (next = scan).step(txn, ids = {});
    const auto is_passed = [&](Id id) {
      return txn.shared_state.fan_out_cursor && !txn.tables.is_before(*txn.shared_state.fan_out_cursor, id);
    };
    result.found_missed_event = std::any_of(ids.begin(), ids.end(), is_passed);
  };
  read_txn(store, catalog, step, first);
  scan = next;
  found.insert(found.end(), ids.begin(), ids.end());
  return result;
}

/// Fans out all events that exist now, as a relay would, in short transactions.
void fan_out_all(IEventRepository& store, Catalog& catalog);
/// Marks all events of a store that has no subscription yet, so that the first one can tell old events from new ones.
void record_existing_events(IEventRepository& store);
/// Marks the existing events for subscriptions that an earlier release has added
/// (SubscriptionDefinition::legacy_last_event_id), if `catalog` has any.
void upgrade_old_subscriptions(IEventRepository& store, Catalog& catalog);

/// Returns the events that may still need fan-out, as far as a bounded search finds them.
[[nodiscard]] Ids events_awaiting_fan_out(Transaction& txn);
inline constexpr std::size_t kMaxAwaitingFanOut = 10'000;  ///< events_awaiting_fan_out() returns no more.

}  // namespace waybill::subscribed
