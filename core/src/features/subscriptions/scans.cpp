// Background scans that find the events which fan-out (queueing each event for the subscriptions that want it) would
// otherwise miss, because they were committed late or changed with plain SQL. A "mark" is the record that an event has
// been fanned out, or "offered". The "tail" is the id up to which fan-out has read events.
//
// Each scan's step() reads a bounded part of the store, adds the ids that fan-out should look at to `found`, and
// returns false at the end of the scan. The parameter `first` lets a transaction run while the store has no
// subscription yet.

#include "scans.hpp"

#include <algorithm>
#include <unordered_set>
#include <utility>

#include "fan_out.hpp"
#include "queue.hpp"

namespace waybill::subscribed {
namespace {

constexpr std::size_t kRowsPerScanStep = 1000;
constexpr std::size_t kDueScanFirstPageRows = 32;  ///< Usually few events are due, and delayed ones fill the page.
constexpr std::size_t kIdsPerTableScanStep = 2000;
constexpr std::size_t kSubscriptionsPerScanStep = 32;

void fan_out_event_ids(IEventRepository& store, Catalog& catalog, Ids& found, bool first) {
  while (!found.empty()) {
    Ids left;
    const auto step = [&](Transaction& txn) { (void)fan_out(txn, left = found); };
    write_txn(store, catalog, step, first);
    found = std::move(left);
  }
}

template <class Scan>
void scan_all(IEventRepository& store, Catalog& catalog, bool first = false) {
  while (tables_of(store).discover(true)) continue;
  Scan scan;
  for (bool more = true; more;) {
    Ids found;
    more = scan_step(store, catalog, scan, found, first).has_more;
    fan_out_event_ids(store, catalog, found, first);
  }
}

bool is_paused_or_down(Transaction& txn, Id subscription) {
  const SubscriptionDefinition* const definition = txn.catalog.find(subscription);
  const SubscriptionProgress* const progress = txn.progress(subscription);
  return definition != nullptr && progress != nullptr && (definition->subscription.paused || progress->down_since);
}

bool needs_upgrade(const SubscriptionDefinition& definition) { return definition.legacy_last_event_id.has_value(); }

}  // namespace

// Walks the pending events in the order of their due times, and ends at the first page that reaches the future. A scan
// begins with a small page, and reads a full one only if that is not enough. Events without a time come first, and
// their empty `due` compares as less than any time.
bool DueScan::step(Transaction& txn, Ids& found) {
  const auto read_page = [&](std::size_t rows) {
    const Ids ids = txn.tables.unoffered(resume_position_, rows);
    found.insert(found.end(), ids.begin(), ids.end());
    if (resume_position_ && resume_position_->due <= txn.now) return true;
    resume_position_.reset();
    return false;
  };
  return (resume_position_ || read_page(kDueScanFirstPageRows)) && read_page(kRowsPerScanStep);
}

// Looks for deliveries whose events are gone, cancelled or rescheduled, among those that no claim would come across.
// For each subscription it walks the held deliveries, and then the queue if the subscription is paused or down. A step
// ends with the first page that has any rows.
bool DeliveryScan::step(Transaction& txn, Ids& found) {
  if (subscriptions_to_scan_.empty())
    for (const auto& [id, oldest] : txn.subscriptions_with_backlog()) subscriptions_to_scan_.push_back(id);
  std::vector<HeldDelivery> rows;
  for (std::size_t asked = 0; !subscriptions_to_scan_.empty() && asked < kSubscriptionsPerScanStep && rows.empty();
       ++asked) {
    const Id id = subscriptions_to_scan_.back();
    const Tables::Walk walk{kRowsPerScanStep, resume_after_id_};
    if (!is_scanning_queue_) {
      rows = txn.tables.held(id, walk);
    } else if (is_paused_or_down(txn, id)) {
      for (const Tables::Queued& queued : txn.tables.queued(id, walk)) rows.push_back({.event = queued.event});
    }
    resume_after_id_ = rows.size() == kRowsPerScanStep ? std::optional(rows.back().event) : std::nullopt;
    if (resume_after_id_) continue;
    if (is_scanning_queue_) subscriptions_to_scan_.pop_back();
    is_scanning_queue_ = !is_scanning_queue_;
  }
  const Ids ids = event_ids_of_rows(rows);
  EventCache cache(txn.tables, EventCache::ReadMode::offered_events);
  const std::vector<const Event*> events = cache.read(ids, 0);
  for (std::size_t at = 0; at < events.size(); ++at)
    if (is_gone_or_withdrawn(events[at], rows[at]) || is_rescheduled(rows[at], *events[at], txn.now))
      found.push_back(ids[at]);
  return !subscriptions_to_scan_.empty();
}

// Compares the ids of all events with those of all marks, page by page. The first pass walks the events, and finds
// those without a mark. Only if any page differed does a second pass walk the marks, to find those without an event.
bool TableScan::step(Transaction& txn, Ids& found) {
  Tables& tables = txn.tables;
  const Tables::Walk walk{kIdsPerTableScanStep, resume_after_id_};
  const Ids rows = tables.event_ids(walk);
  const Ids marked = tables.marked(walk);
  const Ids& ids = is_scanning_fan_out_records_ ? marked : rows;
  const bool differ = rows != marked;
  has_found_mismatch_ = has_found_mismatch_ || differ;
  if (differ && !ids.empty() && is_scanning_fan_out_records_) {
    // The page of events may end before the page of marks, so the ids that it lacks are looked up to be sure.
    std::unordered_set<Id> orphans(ids.begin(), ids.end());
    for (const Id id : rows) orphans.erase(id);
    for (const Event& event : read_events_by_ids(tables, {}, Ids(orphans.begin(), orphans.end()), false))
      orphans.erase(event.id);
    found.insert(found.end(), orphans.begin(), orphans.end());
  } else if (differ && !ids.empty()) {
    // A row that is marked as deleted is not an event and gets no mark, so it is offered if it is ever restored.
    for (const Event& event :
         read_events_by_ids(tables, {}, tables.unmarked(ids.front(), ids.back(), kIdsPerTableScanStep), false))
      if (holds_aggregate(event, txn.now)) found.push_back(event.id);
  }
  resume_after_id_ = ids.size() == kIdsPerTableScanStep ? std::optional(ids.back()) : std::nullopt;
  if (!resume_after_id_)
    is_scanning_fan_out_records_ = std::exchange(has_found_mismatch_, false) && !is_scanning_fan_out_records_;
  return resume_after_id_ || is_scanning_fan_out_records_;
}

void fan_out_all(IEventRepository& store, Catalog& catalog) {
  if (!read_catalog(store, catalog)) return;
  upgrade_old_subscriptions(store, catalog);
  scan_all<DueScan>(store, catalog);
  bool more = false;
  read_txn(store, catalog, [&](Transaction& txn) { more = has_fan_out_work(txn); });
  for (Ids found; more;) {
    Ids left;
    if (!write_txn(store, catalog, [&](Transaction& txn) { more = fan_out(txn, left = found); })) return;
    found = std::move(left);
  }
}

void record_existing_events(IEventRepository& store) {
  Catalog catalog;
  scan_all<TableScan>(store, catalog, true);
}

// Earlier releases did not mark the existing events when a subscription was added, but stored the highest id as
// SubscriptionDefinition::legacy_last_event_id. This marks them, and then removes that id. Relays of those releases
// marked the old events in the order of their ids, so all are marked already if the newest one is.
void upgrade_old_subscriptions(IEventRepository& store, Catalog& catalog) {
  if (std::none_of(catalog.all().begin(), catalog.all().end(), needs_upgrade)) return;
  bool are_marked = true;
  read_txn(store, catalog, [&](Transaction& txn) {
    are_marked = std::all_of(catalog.all().begin(), catalog.all().end(), [&](const SubscriptionDefinition& one) {
      return !one.legacy_last_event_id || !txn.tables.marks({&*one.legacy_last_event_id, 1}).empty();
    });
  });
  if (!are_marked) scan_all<TableScan>(store, catalog);
  write_txn(store, catalog, [&](Transaction& txn) {
    for (SubscriptionDefinition one : catalog.all())
      if (std::exchange(one.legacy_last_event_id, std::nullopt)) txn.tables.define(one.id, one.text());
    ++txn.shared_state.catalog_revision;
    txn.has_written = true;
  });
}

Ids events_awaiting_fan_out(Transaction& txn) {
  constexpr std::size_t kMostSteps = kMaxAwaitingFanOut / kRowsPerScanStep;
  Ids ids = event_ids_of_rows(txn.tables.queued(Tables::kChanged, {kMaxAwaitingFanOut}));
  const Ids after_tail = txn.tables.event_ids({kMaxAwaitingFanOut, txn.shared_state.fan_out_cursor});
  ids.insert(ids.end(), after_tail.begin(), after_tail.end());
  for (const Tables::Timed& one : txn.tables.timed_after(txn.shared_state.due_cursor, kRowsPerScanStep))
    if (one.due <= txn.now && !one.is_offered) ids.push_back(one.event);
  DueScan scan;
  for (std::size_t steps = 1; scan.step(txn, ids) && steps < kMostSteps; ++steps) continue;
  keep_first_distinct(ids, kMaxAwaitingFanOut, txn.queue_order());
  return ids;
}

}  // namespace waybill::subscribed
