#pragma once
// A relay's lease on its share of each route's partitions, by which several relays divide a store's events.

#include <algorithm>
#include <mutex>

#include "core/internal/partition_lease.hpp"
#include "waybill/write_once.hpp"

namespace waybill {

/// Decides which partitions a relay asks for, and when it renews their lease. It has no thread: the workers renew
/// before their claims. A write-once relay needs the lease to keep others from its events, and adds its own rules
/// (WriteOnce::Shared). A relay that claims rows has one only with `--partitions`, so as not to compete with others.
///
/// Lock `mutex` before using any member other than `options`.
class PartitionHolder {
 public:
  /// How often a relay that is busy, or holds only some partitions, checks whether the holders of the partitions have
  /// changed.
  static constexpr Duration kLeaseCheckInterval = std::chrono::milliseconds{250};

  explicit PartitionHolder(WriteOnceOptions given);

  /// For a relay that claims: renews the lease, unless that was done within check_interval(). It needs a stopwatch.
  /// Throws StorageError.
  void keep_lease(IEventRepository& store);

  const WriteOnceOptions options;
  std::mutex mutex;
  PartitionLease lease;
  /// `--partitions`: the relay keeps its share even while it could do without, and logs each change of it.
  bool always_holds{false};

 protected:
  [[nodiscard]] Duration check_interval() const { return std::min(kLeaseCheckInterval, options.lease / 8); }
  [[nodiscard]] bool wants_partitions_of(std::size_t route, Timestamp now) const;
  /// Asks for a share of each route that the relay can deliver to, and keeps the `busy` and `pinned`
  /// partitions of each (PartitionLease::Demand). Returns whether the relay needs the lease.
  bool renew_lease(IEventRepository& store, Timestamp now, std::span<const Partitions> busy,
                   std::span<const Partitions> pinned);

  std::vector<bool> is_probe_waiting_;  ///< For each route, whether a probe waits for an event.

 private:
  Duration next_check_at_{Duration::min()};
};

}  // namespace waybill
