#pragma once
// A relay's lease on its share of each route's partitions, by which several relays divide a store's events.

#include <mutex>

#include "waybill/partition_lease.hpp"
#include "waybill/write_once.hpp"

namespace waybill {
namespace write_once {

/// Returns whether `time` is less than `length` from now, on either side, because the clock may have been set.
[[nodiscard]] inline bool is_recent(std::optional<Timestamp> time, Timestamp now, Duration length) {
  return time && std::chrono::abs(now - *time) < length;
}

}  // namespace write_once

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
  virtual ~PartitionHolder() = default;
  PartitionHolder(const PartitionHolder&) = delete;
  PartitionHolder& operator=(const PartitionHolder&) = delete;

  /// Renews the lease, unless that was done within kLeaseCheckInterval. Throws StorageError.
  void keep_lease(IEventRepository& store, Timestamp now);
  /// Takes or renews the lease.
  virtual void renew(IEventRepository& store, Timestamp now);
  virtual void resign(IEventRepository& store);

  const WriteOnceOptions options;
  std::mutex mutex;
  PartitionLease lease;
  /// `--partitions`: the relay keeps its share even while it could do without, and logs each change of it.
  bool always_holds{false};

 protected:
  /// Returns whether the last renewal is so recent that no other relay can have waited long for an answer.
  [[nodiscard]] bool is_checked_lately(Timestamp now) const;
  [[nodiscard]] bool wants_partitions_of(std::size_t route, Timestamp now) const;
  /// Asks for a share of each route that the relay can deliver to, and keeps the `busy` partitions of each. Returns
  /// whether the relay needs the lease. The caller then sets `lease_renewed_at_`, once it may rely on that.
  [[nodiscard]] bool renew_lease(IEventRepository& store, Timestamp now, std::span<const Partitions> busy);

  std::optional<Timestamp> lease_renewed_at_;  ///< The time is empty while the relay can't rely on its lease.
  /// When the lease was last taken or renewed; empty after resign(). Other relays may wait for this one until a lease's
  /// length after this.
  std::optional<Timestamp> leased_at_;
  std::vector<bool> is_probe_waiting_;  ///< For each route, whether a probe waits for an event.
};

}  // namespace waybill
