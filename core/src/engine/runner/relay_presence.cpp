// Lets a starting relay take over from write-once relays, which deliver events before they update the rows. It frees
// the partitions of dead ones, waits for running ones to give up their leases, and updates the rows of any delivery
// records, so that no event is sent twice.

#include "engine/runner/relay_presence.hpp"

#include <utility>

#include "core/internal/partition_lease.hpp"
#include "core/internal/relay_list.hpp"
#include "core/internal/store_services.hpp"
#include "engine/write_once/shared.hpp"

namespace waybill {
namespace {

constexpr Duration kConflictPollInterval = std::chrono::milliseconds{100};

/// A write-once relay holds partitions even if its group has no name, as when a program sets up WriteOnce itself.
bool may_hold_partitions(const ListedRelay& relay) {
  return !relay.partition_owner.empty() && (relay.write_once || !relay.partition_group.empty());
}

PartitionLease partition_lease_of(const ListedRelay& relay) {
  return {relay.partition_group, relay.partition_owner, relay.lease, 1, steady_time};
}

ListedRelay with_mode(ListedRelay relay, const WriteOnce* write_once) {
  if (write_once == nullptr) return relay;
  relay.write_once = true;
  relay.partition_group = write_once->shared().options.group;
  relay.partition_owner = write_once->shared().options.owner;
  return relay;
}

// Resigns each dead relay's lease in that relay's name, so that nobody has to wait for it to run out. Here and below,
// `lease.look(store).owner` is true while the relay for which `lease` was made has an unexpired lease.
void free_partitions_of_dead_relays(IEventRepository& store, const LogSink& log) try {
  for (const ListedRelay& relay : listed_relays(store)) {
    PartitionLease lease = partition_lease_of(relay);
    if (!relay.is_dead || !may_hold_partitions(relay) || !lease.look(store).owner) continue;
    lease.resign(store);
    log(LogLevel::info, "the relay " + relay.owner + " has died, so its partitions are free");
  }
} catch (const std::exception&) {
  // The relay's first claim tells what is wrong with the store.
}

bool needs_write_once_handover(IEventRepository& store, const RelayRegistration& relay) try {
  return !relay.conflicting_relays(store).empty() || !write_once::record_names(store).empty();
} catch (const std::exception&) {
  return false;  // A relay that can't read notes goes by the rows.
}

}  // namespace

RelayPresence::RelayPresence(const ListedRelay& relay, IEventRepository& store, const WriteOnce* write_once,
                             Standby::Routes routes, LogSink log)
    : RelayRegistration(with_mode(relay, write_once), store.store_traits(),
                        !relay.routes.empty() && store.services().write_once_table() != nullptr,
                        Standby(std::move(routes), log)),
      has_routes_(!relay.routes.empty()),
      write_once_(write_once != nullptr ? std::optional(*write_once) : std::nullopt),
      log_(std::move(log)) {
  if (write_once_)
    write_once_->yield_to([this](IEventRepository& own) { return yields_to_conflicting_relay(own, log_); });
}

RelayPresence::~RelayPresence() {
  if (write_once_) write_once_->yield_to({});
}

// Registering removes dead relays from the list, so their partitions are freed first.
void RelayPresence::join(IEventRepository& store, bool is_drain, const std::function<void()>& list) {
  if (has_routes_) look_for_holders(store, is_drain);
  if (has_routes_) free_partitions_of_dead_relays(store, log_);
  list();
  if (is_drain && stands_by()) {  // Another relay has registered since the look.
    unregister(store);
    require_no_holder();
  }
  must_await_handover_ =
      has_routes_ && store.services().write_once_table() != nullptr && needs_write_once_handover(store, *this);
}

void RelayPresence::await_handover(const Store& served, const StopFlag& stop) const try {
  if (!must_await_handover_) return;
  const std::unique_ptr<IEventRepository> connection = served.connect();
  IEventRepository& store = *connection;
  for (const ListedRelay& rival : conflicting_relays(store)) {
    if (!rival.write_once) continue;
    PartitionLease lease = partition_lease_of(rival);
    if (!lease.look(store).owner) continue;
    log_(LogLevel::info, "waits until the write-once relay " + rival.owner + " has written what it has delivered");
    while (stop.sleep(kConflictPollInterval) && lease.look(store).owner) free_partitions_of_dead_relays(store, log_);
  }
  if (write_once::record_names(store).empty()) return;
  log_(LogLevel::info, "first writes the rows of the events that a write-once relay has delivered");
  write_once::DeliveryRecordReader records;
  records.start();
  while (records.is_reading() && !stop.is_stopped())
    records.step(store, store.now(), write_once_ && write_once_->shared().options.purge);
} catch (const StorageError& error) {
  log_(LogLevel::warning, std::string(error.what()) + "; events in delivery records may be delivered again");
}

}  // namespace waybill
