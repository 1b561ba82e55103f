#pragma once
// Finds the events for which a cancel comes too late, so that the operator can be told that they may still arrive.

#include <map>
#include <span>

#include "waybill/event_repository.hpp"

namespace waybill {

/// Accompanies one cancel command, which cancels either events or their deliveries to `subscription`. Thread-confined.
///
/// A usual claim shows in the event's row, which then can't be cancelled. But a write-once relay and a subscription
/// take events without changing their rows, so the cancel succeeds even though the event is on its way. This class
/// checks what those relays hold, both before and after the change.
class LateCancelDetector {
 public:
  /// An event that may arrive in spite of the cancel.
  struct LateCancellation {
    std::string event_no;
    std::string reason;
    bool is_counted_as_cancelled;  ///< It was passed to check_after_cancel(), so the command has counted it as
                                   ///< cancelled.
  };

  LateCancelDetector(IEventRepository& store, std::string subscription)
      : store_(store), subscription_(std::move(subscription)) {}

  /// Call it before the events with these ids are cancelled. It moves the deliveries that a relay has taken from `ids`
  /// to the result.
  [[nodiscard]] std::vector<std::int64_t> check_before_cancel(std::vector<std::int64_t>& ids);
  /// Call it when some of them have been cancelled.
  void check_after_cancel(std::span<const std::int64_t> ids);
  /// Returns the events that may still arrive. If a write-once relay may have read one of the cancelled events, it
  /// first waits until that relay must have noticed the cancel.
  [[nodiscard]] std::vector<LateCancellation> finish();

 private:
  /// Maps the id of each event that a relay has taken for a subscription to the name of one such subscription.
  using SubscriptionByEventId = std::map<std::int64_t, std::string>;

  [[nodiscard]] SubscriptionByEventId read_leased_deliveries() const;
  void add_leased_delivery(std::int64_t id, bool is_counted_as_cancelled);

  IEventRepository& store_;
  const std::string subscription_;
  SubscriptionByEventId leased_deliveries_;
  bool had_write_once_lease_{false};  ///< A write-once relay held partitions before the change.
  std::vector<std::int64_t>
      ids_possibly_read_by_relay_;  ///< The cancelled events that a write-once relay may have read.
  Duration cancelled_at_{0};        ///< The last of those was cancelled at this steady time.
  std::map<std::int64_t, LateCancellation> late_cancels_;
};

}  // namespace waybill
