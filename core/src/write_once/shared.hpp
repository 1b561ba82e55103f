#pragma once
// The state that all connections of a write-once relay share, and when the relay holds a lease.

#include <mutex>

#include "waybill/partition_lease.hpp"
#include "waybill/write_once.hpp"
#include "write_once/new_event_queue.hpp"

namespace waybill {
namespace write_once {

/// Returns whether `time` is less than `length` from now, on either side, because the clock may have been set.
[[nodiscard]] inline bool is_recent(std::optional<Timestamp> time, Timestamp now, Duration length) {
  return time && std::chrono::abs(now - *time) < length;
}

}  // namespace write_once

/// Whoever uses a member other than `options` holds `mutex`. It may be held while the store is read and while the lease
/// is renewed, but never while rows are written, so that workers write side by side.
class WriteOnce::Shared {
 public:
  /// A relay that is busy, or holds only some partitions, looks for changes among the holders so often.
  static constexpr Duration kLeaseLook = std::chrono::milliseconds{250};

  explicit Shared(WriteOnceOptions given);

  /// Returns the route of the lease whose partitions the request needs.
  [[nodiscard]] std::size_t route_of(const ClaimRequest& request) const;
  /// Takes, renews or leaves the lease before a claim. Returns the note's text if the relay goes without a lease.
  ///
  /// It does so while events are rare or must_claim() holds, unless another relay holds partitions. Claims are then
  /// made as usual, which costs no more than taking a lease would, and an idle relay writes nothing.
  [[nodiscard]] std::optional<std::string> keep_lease(IEventRepository& store, const ClaimRequest& request,
                                                      Timestamp now);
  void renew(IEventRepository& store, Timestamp now);
  /// Gives up the partitions if must_claim() holds and the rows say all that the relay has done. Returns whether so.
  bool give_way(IEventRepository& store, Timestamp now);
  [[nodiscard]] bool has_lease() const noexcept { return leased_at_.has_value(); }
  /// Gives up at once the partitions of routes that have gone down, or whose probe has found its event.
  void leave_routes_that_are_down(IEventRepository& store);
  void resign(IEventRepository& store);
  /// Marks the flights of partitions that others have taken, unless the lease is certain to hold.
  void check_lease(IEventRepository& store, Timestamp now);
  /// Returns what lets a claim take events only while the relay holds these partitions, which are given by route.
  [[nodiscard]] ClaimRestriction fenced(ClaimRestriction::Scope scope, std::vector<Partitions> partitions) const;
  /// Counts a claim that has brought events.
  void note_taken(const ClaimRequest& request, const ClaimResult& result, Timestamp now);
  /// Returns the time of a new choice. Like that of a claim, it is a replay position and must not go back.
  [[nodiscard]] Timestamp position_time(IWriteOnceTable& table, Timestamp now);
  /// Returns the partitions that the relay holds of any route.
  [[nodiscard]] Partitions held_of_any_route() const;
  /// Returns whether no new event may be taken without a claim, and all rows must be written at once: a rival goes by
  /// the rows, or the work is so slow that partitions would keep it from relays with free slots.
  [[nodiscard]] bool must_claim() const { return has_rival_ || is_slow(); }
  /// Sets how rivals are found, unless the options say so. Unlike the other methods, it takes the mutex itself.
  void set_default_rival_search(std::function<bool(IEventRepository&)> search);

  const WriteOnceOptions options;
  std::mutex mutex;
  PartitionLease lease;
  write_once::Underway underway;
  write_once::NewEventQueue queue;
  std::uint64_t takeovers{0};  ///< How often it has got partitions that a crashed relay may have had.
  bool is_behind{false};       ///< The last choice has left events that could have been taken.
  std::optional<Timestamp> crowded_at{};

 private:
  [[nodiscard]] bool is_valid(Timestamp now) const;
  [[nodiscard]] bool is_busy(Timestamp now) const;
  [[nodiscard]] bool is_idle() const;
  [[nodiscard]] bool is_slow() const;
  [[nodiscard]] bool wants(std::size_t route, Timestamp now) const;
  [[nodiscard]] bool is_renewal_due(Timestamp now) const;
  void look_for_rival(IEventRepository& store, Timestamp now);
  void lose_all_but(const std::function<Partitions(std::size_t route)>& partitions_of);

  std::optional<Timestamp> renewed_at_;  ///< The time is empty while the relay can't rely on its lease.
  std::optional<Timestamp> leased_at_;   ///< Others wait for the relay until one lease after this.
  std::vector<bool> probes_;             ///< For each route, whether a probe waits for an event.
  std::function<bool(IEventRepository&)> finds_rival_{options.has_rival};
  bool has_rival_{false};
  std::optional<Timestamp> rival_sought_at_;
  bool must_load_{false};
  Timestamp loaded_at_{};
  bool follows_own_claims_{false};  ///< Its last claim was a usual one, made while nobody held a lease.
  std::optional<Timestamp> last_taken_;
  std::optional<Timestamp> taken_before_;
  std::optional<Timestamp> last_position_;
};

}  // namespace waybill
