#pragma once
// The state that all connections of a write-once relay share, and the rules of its lease.

#include <mutex>

#include "waybill/partition_lease.hpp"
#include "waybill/write_once.hpp"
#include "write_once/new_event_queue.hpp"

namespace waybill {

/// Whoever uses a member other than `options` holds `mutex`. It may be held while the store is read and while the lease
/// is renewed, but never while rows are written, so that workers write side by side.
class WriteOnce::Shared {
 public:
  /// A relay that holds only some partitions looks for changes among the holders so often.
  static constexpr Duration kLeaseLook = std::chrono::milliseconds{250};

  explicit Shared(WriteOnceOptions given);

  /// Takes, renews or leaves the lease before a claim. Returns the note's text if the relay goes without a lease.
  ///
  /// It does so while events are rare and no other relay holds partitions. Claims are then made as usual, which costs
  /// no more than taking a lease would, and an idle relay writes nothing.
  [[nodiscard]] std::optional<std::string> keep_lease(IEventRepository& store, Timestamp now);
  void renew(IEventRepository& store, Timestamp now);
  void resign(IEventRepository& store);
  /// Marks the flights of partitions that others have taken, unless the lease is certain to hold.
  void check_lease(IEventRepository& store, Timestamp now);
  /// Returns what lets a claim take events only while the relay holds these partitions.
  [[nodiscard]] ClaimRestriction fenced(ClaimRestriction::Scope scope, Partitions partitions) const;
  /// Counts a claim that has brought events.
  void note_taken(const ClaimRequest& request, const ClaimResult& result, Timestamp now);
  /// Returns the time of a new choice. Like that of a claim, it is a replay position and must not go back.
  [[nodiscard]] Timestamp position_time(IWriteOnceTable& table, Timestamp now);

  const WriteOnceOptions options;
  std::mutex mutex;
  PartitionLease lease;
  write_once::Underway underway;
  write_once::NewEventQueue queue;
  bool has_whole_share{false};
  std::uint64_t takeovers{0};  ///< How often it has got partitions that a crashed relay may have had.
  bool is_behind{false};       ///< The last choice has left events that could have been taken.
  std::optional<Timestamp> crowded_at{};

 private:
  [[nodiscard]] bool is_valid(Timestamp now) const;
  [[nodiscard]] bool is_busy(Timestamp now) const;
  void lose_all_but(Partitions partitions);

  std::optional<Timestamp> renewed_at_;
  bool must_load_{false};
  bool follows_own_claims_{false};  ///< Its last claim was a usual one, made while nobody held a lease.
  std::optional<Timestamp> last_taken_;
  std::optional<Timestamp> taken_before_;
  std::optional<Timestamp> last_position_;
};

}  // namespace waybill
