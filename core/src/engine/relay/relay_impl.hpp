#pragma once
// The state of a Relay. relay.cpp has its step, and relay_routes.cpp what it does for each route of a claim.

#include <deque>

#include "engine/relay/age_limit.hpp"
#include "engine/relay/lane.hpp"
#include "engine/relay/running.hpp"
#include "engine/relay/undelivered_log.hpp"
#include "waybill/outage.hpp"

namespace waybill {

class Relay::Impl {
 public:
  Impl(IEventRepository& repository, std::vector<Route> given_routes, RelayOptions options,
       std::function<double()> random, ITelemetry& telemetry, LogSink log);

  [[nodiscard]] StepResult step();
  StepResult finish();
  [[nodiscard]] bool is_settled() {
    return unsettled_.settlements.empty() && locked_settlements_.settlements.empty() && held_event_count() == 0;
  }

  [[nodiscard]] const RelayOptions& options() const noexcept { return options_; }

  std::vector<Route> routes;
  std::deque<Lane> lanes;  ///< There is one for each route that has a transport.
  /// Another thread runs the sender of the only lane, while steps go on. Otherwise a step sends what it has claimed.
  bool delivers_beside_steps{false};
  InFlight in_flight;
  std::uint64_t full_scan_requests{0};  ///< The number of calls of Relay::look_everywhere().

 private:
  [[nodiscard]] Timestamp last_known_time() noexcept {
    return last_store_time_ = store_time_or(repository_, last_store_time_);
  }
  /// Returns the store's time, read anew only while the windows hold events. Their deliveries advance a gate's time, so
  /// the gate would then mistake an old reading for a clock that was set back.
  [[nodiscard]] Timestamp time_for_gates() { return held_event_count() > 0 ? last_known_time() : last_store_time_; }
  [[nodiscard]] std::size_t held_event_count() {
    std::size_t sum = 0;
    for (Lane& lane : lanes) sum += lane.held_event_count();
    return sum;
  }
  [[nodiscard]] const Route* route_of(std::string_view channel, const std::optional<std::string>& topic) const {
    const std::size_t at = first_match(routes, channel, topic);
    return at < routes.size() ? &routes[at] : nullptr;
  }
  /// One lane's part in a claim.
  struct Share {
    Lane* lane;
    Gate::Pass pass;
    std::vector<Event> events{};
  };
  [[nodiscard]] std::vector<Share> admit(ClaimRequest& request);
  void divide(std::vector<Event> claimed, std::span<Share> shares, PendingSettlements& done);
  void dispatch(std::vector<Event> claimed, std::vector<Share> shares);
  [[nodiscard]] PendingSettlements new_settlements();
  void recover_expired_leases(Timestamp now, StepResult& result);
  void collect_settlements();
  void settle_claim_and_dispatch(StepResult& result);
  void queue_for_settlement(PendingSettlements done);
  void mark_superseded(std::span<const Event> claimed);
  void drop_superseded(PendingSettlements& outcomes);
  void count_fenced(const Settlement& settlement, const PendingSettlements::EventInfo& origin, StepResult& result);
  [[nodiscard]] std::vector<Event> settle_and_claim(const ClaimRequest& request, StepResult& result);
  void settle(PendingSettlements& outcomes, StepResult& result);
  void retry_locked_settlements(StepResult& result);
  void schedule_locked_retry(StepResult& result) const;
  void apply_settle_statuses(PendingSettlements& outcomes, std::span<const SettleStatus> statuses, StepResult& result);
  [[nodiscard]] StepResult finalize_step_result(StepResult result);
  void log(LogLevel level, const std::string& line) const;

  IEventRepository& repository_;
  const StoreTraits traits_{repository_.store_traits()};
  RelayOptions options_;
  std::function<double()> random_;
  ITelemetry& telemetry_;
  LogSink log_;
  PendingSettlements unsettled_;  ///< The outcomes that the next call of the store records.
  /// Outcomes whose rows another transaction has locked. They stay in flight, and are tried apart from the others.
  PendingSettlements locked_settlements_;
  Timestamp last_locked_retry_at_{};
  Duration locked_retry_delay_{0};
  StepResult unreported_counts_;  ///< The counts of outcomes that no step has returned yet.
  /// Deliveries have become slow or outlasted kMaxWaitInWindow, so claim_slow_events() must not wait until the relay is
  /// idle.
  bool has_slow_events_{false};
  std::optional<Timestamp> next_lease_recovery_at_;
  Timestamp last_store_time_{};
  UndeliveredLog undelivered_log_;
  AgeLimit age_limit_{traits_};
  std::size_t claim_count_{0};
  double waste_limit_{0};                   ///< See Lane::Context.
  std::optional<OutageWatch> own_outages_;  ///< See RelayOptions::outages.
};

}  // namespace waybill
