#pragma once
// The state that all connections of a write-once relay share. Such a relay delivers new events without claiming their
// rows (connection.hpp); a "usual" claim is one that does update the rows.

#include <atomic>

#include "engine/write_once/new_event_queue.hpp"
#include "engine/write_once/partition_holder.hpp"

namespace waybill {
namespace write_once {

/// Returns whether `time` is less than `length` from now, on either side, because the clock may have been set.
[[nodiscard]] inline bool is_recent(std::optional<Timestamp> time, Timestamp now, Duration length) {
  return time && std::chrono::abs(now - *time) < length;
}

}  // namespace write_once

/// Holds a write-once relay's partition lease, its queue of new events and its unfinished work, and decides when the
/// lease is taken, renewed and given up.
///
/// The rows don't show which events a write-once relay is delivering, so two relays could send the same event. Relays
/// of one group prevent that by leasing partitions: a relay chooses events only from partitions that it holds. A relay
/// outside the group that takes the same events (a conflicting relay) knows nothing of that lease. While one runs, this
/// relay gives up its partitions, and claims as usual.
///
/// Lock `mutex` before using any member other than `options`. The mutex may be held while the store is read and while
/// the lease is renewed, but not while a worker writes the rows of its events, so that workers can write in parallel.
class WriteOnce::Shared final : public PartitionHolder {
 public:
  explicit Shared(WriteOnceOptions given);

  /// Returns the route of the lease whose partitions the request needs.
  [[nodiscard]] std::size_t route_of(const ClaimRequest& request) const;
  /// Takes, renews or drops the lease before a claim. If the relay goes without a lease, this returns the text of the
  /// lease's note, and the caller's claim must check that the text is unchanged.
  ///
  /// The relay goes without a lease while events are rare or must_claim_rows() holds, unless another relay holds
  /// partitions or `always_holds` is set. It then claims as usual, which costs no more than taking a lease would, and
  /// lets an idle relay write nothing.
  [[nodiscard]] std::optional<std::string> maintain_lease(IEventRepository& store, const ClaimRequest& request,
                                                          Timestamp now);
  /// Takes or renews the lease. It marks as lost the events in flight whose partitions the relay has not held
  /// throughout. If it has gained partitions, it starts to read the store's delivery records.
  void renew(IEventRepository& store, Timestamp now);
  /// Gives up the partitions if must_claim_rows() holds and no event is in flight without a claim. Returns
  /// whether both conditions hold.
  bool yield_partitions(IEventRepository& store, Timestamp now);
  [[nodiscard]] bool has_lease() const noexcept { return leased_at_.has_value(); }
  /// Gives up at once the partitions of routes whose destination is down. It keeps them while a probe, which is a
  /// single delivery that tests the destination, is due or is still looking for its event.
  void release_down_route_partitions(IEventRepository& store);
  void resign(IEventRepository& store);
  /// Unless the lease is certain to hold, reads it and marks as lost the events in partitions that other relays have
  /// taken.
  void check_lease(IEventRepository& store, Timestamp now);
  /// Returns a restriction under which a claim takes events only if the relay still holds these partitions, indexed by
  /// route. The store checks it in the claim's own transaction.
  [[nodiscard]] ClaimRestriction fenced_restriction(ClaimRestriction::Scope scope,
                                                    std::vector<Partitions> partitions) const;
  /// Records that a claim has returned events, from which the relay tells whether it is busy enough to need a lease.
  void record_claim(const ClaimRequest& request, const ClaimResult& result, Timestamp now);
  /// Returns the claim time for a batch that is chosen without a claim. A replay orders events by that time, so it must
  /// not go back when the clock does.
  [[nodiscard]] Timestamp next_replay_position_time(IWriteOnceTable& table, Timestamp now);
  /// Returns the partitions that the relay holds of any route.
  [[nodiscard]] Partitions partitions_held_by_any_route() const;
  /// Returns whether the relay must claim every event. That is so if a conflicting relay
  /// runs, which sees only the rows, or if deliveries are slow or keep failing, so that holding partitions would keep
  /// work from relays that could do it.
  [[nodiscard]] bool must_claim_rows() const { return has_conflicting_relay_ || would_hold_up_other_relays(); }

  write_once::UnrecordedWork active_work;
  write_once::NewEventQueue queue;
  /// How often the relay has gained partitions that a crashed relay may have held.
  std::uint64_t takeover_count{0};
  bool has_backlog{false};  ///< The last choice has left events that could have been taken.
  std::function<bool(IEventRepository&)> finds_conflicting_relay{};  ///< See WriteOnce::yield_to().

 private:
  [[nodiscard]] bool is_lease_certainly_valid(Timestamp now) const;
  [[nodiscard]] bool is_renewal_due(Timestamp now) const;
  [[nodiscard]] bool is_claiming_often(Timestamp now) const;
  [[nodiscard]] bool is_all_work_in_rows() const;
  [[nodiscard]] bool would_hold_up_other_relays() const;
  void check_for_conflicting_relay(IEventRepository& store, Timestamp now);
  void mark_lost_unless_in_partitions(const std::function<Partitions(std::size_t route)>& partitions_of);

  std::optional<Timestamp> lease_renewed_at_;           ///< The time is empty while the relay can't rely on its lease.
  mutable std::atomic<bool> was_claim_refused_{false};  ///< Since the last renewal. It is set without the lock.
  /// When the lease was last taken or renewed; empty after resign(). Other relays may wait for this one until a lease's
  /// length after this.
  std::optional<Timestamp> leased_at_;
  std::vector<bool> is_in_trouble_;  ///< For each route, whether yield_partitions() last found it left to other relays.
  bool has_conflicting_relay_{false};
  std::optional<Timestamp> conflict_checked_at_;
  bool claimed_last_without_lease_{false};  ///< Its last claim was a usual one, made while nobody held a lease.
  /// The times of the last claim that returned events, and of the one before it. is_claiming_often() goes by them.
  std::optional<Timestamp> last_claim_at_;
  std::optional<Timestamp> previous_claim_at_;
  std::optional<Timestamp> last_replay_position_time_;
};

}  // namespace waybill
