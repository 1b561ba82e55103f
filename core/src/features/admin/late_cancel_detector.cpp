// Finds the events that may still arrive although an operator has cancelled them, because a relay had already taken
// them without changing their rows. The cancel command warns of these "late cancels".
//
// Two kinds of relay do that. One that serves a subscription lists the events in its lease, which is read both before
// and after the cancel. A write-once relay leases only partitions (shares of the aggregates), so nothing shows which
// events it has read. It records a late cancel itself when it notices one, and finish() waits for that.
//
// If `subscription_` is empty, the command cancels events. Otherwise it cancels their deliveries to that subscription.

#include "features/admin/late_cancel_detector.hpp"

#include <algorithm>
#include <thread>

#include "core/internal/notes.hpp"
#include "core/internal/partition_lease.hpp"
#include "core/internal/relay_list.hpp"
#include "core/internal/store_services.hpp"
#include "engine/write_once/late_cancels.hpp"
#include "features/subscriptions/inspection.hpp"
#include "waybill/health.hpp"

namespace waybill {
namespace {

// Returns whether a write-once relay may be reading events now. Any holder of a partition lease counts, unless the list
// of relays shows that it claims its events or is dead. The relays of a group hold all partitions between them, so it
// does not matter who has which.
bool does_write_once_relay_hold_lease(IEventRepository& store) try {
  IWriteOnceTable* table = store.services().write_once_table();
  if (table == nullptr) return false;
  for (const std::string& note : table->note_names(notes::kPartitions))
    for (const PartitionLease::Holder& one :
         PartitionLease::holders(store, note.substr(notes::kPartitions.name.size()), 0)) {
      if (!one.lease.holds_at(store.now())) continue;
      const auto is_harmless = [&](const ListedRelay& relay) {
        return relay.partition_owner == one.owner && (!relay.write_once || relay.is_dead);
      };
      if (const auto relays = listed_relays(store); std::none_of(relays.begin(), relays.end(), is_harmless))
        return true;
    }
  return false;
} catch (const StorageError& error) {
  // A database user with privileges on the events alone goes by the rows.
  if (error.code() != ErrorCode::denied) throw;
  return false;
}

}  // namespace

LateCancelDetector::SubscriptionByEventId LateCancelDetector::read_leased_deliveries() const {
  if (has_readable_subscriptions(store_)) return subscribed::leased_deliveries(store_, subscription_);
  return {};
}

void LateCancelDetector::add_leased_delivery(std::int64_t id, bool is_counted_as_cancelled) {
  EventFilter filter;
  filter.ids = {id};
  for (const Event& event : store_.query(filter, {.limit = 1, .after_id = {}, .payloads = false}))
    late_cancels_[id] = {event.event_no,
                         "a relay has taken it for " + leased_deliveries_.at(id) + ", so it may arrive there",
                         is_counted_as_cancelled};
}

// Notes what relays hold now. For a subscription, it moves the ids of leased deliveries from `ids` to the result.
std::vector<std::int64_t> LateCancelDetector::check_before_cancel(std::vector<std::int64_t>& ids) {
  leased_deliveries_ = read_leased_deliveries();
  had_write_once_lease_ = subscription_.empty() && does_write_once_relay_hold_lease(store_);
  if (subscription_.empty()) return {};
  const auto rest =
      std::stable_partition(ids.begin(), ids.end(), [&](std::int64_t id) { return !leased_deliveries_.contains(id); });
  std::vector<std::int64_t> taken(rest, ids.end());
  ids.erase(rest, ids.end());
  for (const std::int64_t id : taken) add_leased_delivery(id, false);
  return taken;
}

// A relay may have taken an event just before the change, or let go of it just after, so both checks count.
void LateCancelDetector::check_after_cancel(std::span<const std::int64_t> ids) {
  leased_deliveries_.merge(read_leased_deliveries());
  if (!subscription_.empty()) {
    for (const std::int64_t id : ids)
      if (leased_deliveries_.contains(id)) add_leased_delivery(id, true);
    return;
  }
  const bool is_leased = had_write_once_lease_ || does_write_once_relay_hold_lease(store_);
  if (!is_leased && leased_deliveries_.empty()) return;
  std::vector<Event> taken;
  for (Event& event : write_once::read_cancelled_events(store_, ids)) {
    if (event.retry_count != 0) continue;  // Its route has claimed it, and subscriptions go on whatever that does.
    // Only events without a due time are delivered without a claim.
    if (is_leased && !event.next_retry_time) {
      ids_possibly_read_by_relay_.push_back(event.id);
      cancelled_at_ = steady_time();
    }
    if (!leased_deliveries_.contains(event.id)) continue;
    add_leased_delivery(event.id, true);
    taken.push_back(std::move(event));
  }
  write_once::add_late_cancels(store_, taken);
}

std::vector<LateCancelDetector::LateCancellation> LateCancelDetector::finish() {
  if (!ids_possibly_read_by_relay_.empty()) {
    std::this_thread::sleep_for(cancelled_at_ + write_once::kCancelNoticedWithin - steady_time());
    const write_once::LateCancels noted(store_);
    std::erase_if(ids_possibly_read_by_relay_, [&](std::int64_t id) { return !noted.has_id(id); });
    for (const Event& event : write_once::read_cancelled_events(store_, ids_possibly_read_by_relay_))
      if (noted.has(event))
        late_cancels_.try_emplace(
            event.id, LateCancellation{event.event_no, "its delivery had begun, so it may have arrived", true});
  }
  std::vector<LateCancellation> all;
  all.reserve(late_cancels_.size());
  for (auto& [id, one] : late_cancels_) all.push_back(std::move(one));
  return all;
}

}  // namespace waybill
