#pragma once
// A settlement is the change to record in the store for one outcome: success, a retry, a dead event, or a release.

#include "engine/store/due_times.hpp"
#include "waybill/relay.hpp"

namespace waybill {

/// Collects the settlements that have yet to be recorded in the store.
struct PendingSettlements {
  /// What metrics and logs need to know about the event of one settlement.
  struct EventInfo {
    const Route* route;  ///< It is nullptr if the event has no route, or release() has added it.
    std::string event_type;
    bool is_superseded{false};  ///< Its id and token have gone to another event, so it must not be recorded.
    bool is_too_old{false};     ///< The event is cancelled because of Route::max_age, and does not count as dead.
    std::string event_no{};     ///< It is set only if the settlement makes the event dead, for the log.
  };
  std::vector<Settlement> settlements{};
  std::vector<EventInfo> event_infos{};  ///< There is one for each settlement.
  StepResult counts{};                   ///< Only delivered, retried, rejected and released are set.
  DueTimes overwritten_due_times{};
  /// If set, it is called with events that took about equally long, their outcomes, when they ended, and that length.
  std::function<void(std::span<const Event>, std::span<const Outcome>, Timestamp, Duration)> observer{};
  /// If set, it is called with each event whose delivery has ended, its settlement, and when it ended.
  std::function<void(const Event&, const Settlement&, Timestamp)> on_settlement{};

  void add(Settlement settlement, const Route* route, const std::string& event_type);
  /// Releases the event without an attempt.
  void release(const Event& event);
};

/// Returns whether events of this type are never cancelled automatically.
[[nodiscard]] bool is_critical(const RelayOptions& options, std::string_view event_type);
/// Returns whether a dead event of this type is cancelled. The route may be nullptr.
[[nodiscard]] bool cancels_dead_event(const RelayOptions& options, const Route* route, std::string_view event_type);

/// Returns how many attempts a row with this `max_retry_count` gets: those of the route's policy if it is not set.
[[nodiscard]] std::int32_t attempt_limit(const Route& route, const StoreTraits& store, std::int64_t id,
                                         std::int32_t stored);
/// Counts an attempt against an event whose lease has run out, so that one which crashes its relay ends up dead. If it
/// has attempts left it is due at once, so that a crash costs no more than one lease. The route may be nullptr.
void settle_expired_lease(const ExpiredLease& lease, const Route* route, const RelayOptions& options, Timestamp now,
                          PendingSettlements& done);

[[nodiscard]] inline std::string_view name_of(const Route* route) {
  return route != nullptr ? route->name : std::string_view{};
}

}  // namespace waybill
