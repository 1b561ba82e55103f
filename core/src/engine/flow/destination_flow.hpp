#pragma once
// Flow control (flow_control.hpp) for a destination that may have several endpoints, such as one URL for each topic.
// There is one FlowControl for the whole destination and one for each endpoint. A "window" is a worker's buffer of
// claimed events (window.hpp).

#include <map>

#include "engine/flow/flow_control.hpp"

namespace waybill {

/// What a window already holds when it makes a claim. The limits for the claim take that into account.
struct WindowOccupancy {
  struct EndpointOccupancy {
    std::size_t event_count{0};
    Duration longest_in_flight{0};  ///< The longest time for which one of them has been under way.
  };
  std::size_t slots{kUnlimited};
  std::size_t retry_count{0};
  Duration prefetch_horizon{0};  ///< The window claims the work for this much time in advance.
  /// The most events that the window may hold for one slow endpoint; 0 for no limit.
  std::size_t slow_endpoint_limit{0};
  std::map<Endpoint, EndpointOccupancy> endpoints{};
  bool needs_followers{false};  ///< The claim is for a follower probe, whose events go one at a time in any case.
};

/// Passes each outcome to the FlowControl objects that it concerns, and combines their limits for a claim.
/// Thread-compatible.
///
/// With a single FlowControl, one broken address or topic would hold up the healthy ones. With only one for each
/// endpoint, a host that is down would be probed once for each of thousands of addresses. So there are both. The whole
/// destination learns of all deliveries and failed attempts, but it holds events back for failures at its endpoints
/// only once 16 different endpoints have begun to fail with no delivery in between.
class DestinationFlow {
 public:
  [[nodiscard]] FlowControl& whole_destination() noexcept { return whole_destination_; }
  /// Returns the fields of an event that select its endpoint. None is set if the destination has only one endpoint.
  [[nodiscard]] EndpointFields endpoint_fields() const noexcept { return endpoint_fields_; }
  /// Returns nullptr if the destination has one endpoint, or the event's is not remembered.
  [[nodiscard]] FlowControl* find(const Event& event);
  /// Returns the FlowControl that decides what this outcome costs: that of the event's endpoint if the outcome names
  /// one that is remembered, and otherwise that of the whole destination.
  [[nodiscard]] FlowControl& flow_control_for(const Event& event, const Outcome& outcome);
  /// Returns the unit's FlowControl, and creates it if needed. Returns nullptr if too many endpoints are in trouble, or
  /// if the unit was recorded for an earlier URL of the route.
  [[nodiscard]] FlowControl* find_or_add(const FailureUnit& unit);
  void set_endpoint_fields(EndpointFields fields);

  /// Records one outcome. `load` is the number of deliveries that were under way to the event's endpoint when it began.
  void record_outcome(const Event& event, const Outcome& outcome, const DeliveryStart& tried, std::size_t load,
                      SequencedTime now, const FlowSettings& settings);
  void note_claim(Timestamp now, const FlowSettings& settings);
  void try_now(Timestamp now);

  /// These two return the limits for the next claim, or nullptr if there are none.
  [[nodiscard]] std::shared_ptr<const EndpointLimits> endpoint_limits_for_claim(std::size_t batch,
                                                                                const WindowOccupancy& use,
                                                                                Timestamp now);
  [[nodiscard]] std::shared_ptr<const RetryLimits> retry_limits_for_claim(const WindowOccupancy& use, Timestamp now,
                                                                          const FlowSettings& settings);
  /// Returns the settings for the FlowControl of the whole destination. While only a few endpoints fail, they keep it
  /// from holding back the retries of all endpoints.
  [[nodiscard]] FlowSettings settings_for_whole_destination(FlowSettings settings) const noexcept;
  /// As in FlowControl. An endpoint's trouble counts only while no other has delivered since it began.
  [[nodiscard]] bool yields_to_other_relays(Timestamp now, const FlowSettings& settings) const;
  /// As in FlowControl, for the whole destination or any endpoint.
  [[nodiscard]] bool doubts_oldest_events(Timestamp now) const;
  /// Returns whether retries go only in rounds there, and one may go now.
  [[nodiscard]] bool has_round_of_retries(Timestamp now, const FlowSettings& settings) const;
  /// Returns the largest FlowControl::due_follower_probe_scale() among those whose retries may go now.
  [[nodiscard]] unsigned due_follower_probe_scale(Timestamp now, const FlowSettings& settings) const;
  /// Returns when a claim is next worth making: a pause ends, retries may go, or a condition `down` expires.
  [[nodiscard]] std::optional<Timestamp> next_useful_claim_time(Timestamp now, const FlowSettings& settings) const;

  /// Adds to `news` the endpoints that have gone down, begun to fail or recovered since the last call.
  void report_changes(EndpointChanges& news, const FlowSettings& settings);
  void describe(DestinationState& state, const FlowSettings& settings) const;
  /// Calls `visit` for the whole destination, and for each endpoint in `unhealthy_endpoints_`.
  void for_each_flow_control(const std::function<void(const FailureUnit&, const FlowControl&)>& visit) const;
  [[nodiscard]] bool has_unhealthy_endpoints() const noexcept { return !unhealthy_endpoints_.empty(); }

 private:
  struct EndpointState {
    FlowControl flow{};
    std::string last_error{};
    Timestamp last_outcome_at{};  ///< The time of its last outcome.
    Timestamp slow_until{};
    std::size_t last_claim_limit{kUnlimited};  ///< Its limit in the last claim.
    bool is_in_unhealthy_list{false};          ///< It is in `unhealthy_endpoints_`.
    bool has_last_request_failed{false};
    bool is_reported_down{false};
    bool is_reported_failing{false};
  };
  using EndpointStates = std::map<Endpoint, EndpointState>;

  [[nodiscard]] EndpointStates::value_type* find_or_add_endpoint(const Endpoint& endpoint);
  void mark_unhealthy(EndpointStates::value_type& one);
  [[nodiscard]] PausedEndpoint as_paused_endpoint(const EndpointStates::value_type& one,
                                                  const FlowSettings& settings) const;

  FlowControl whole_destination_;
  EndpointFields endpoint_fields_;
  EndpointStates endpoints_;
  /// The endpoints that fail, are limited or are slow. Claims and views visit only these.
  std::vector<EndpointStates::value_type*> unhealthy_endpoints_;
  /// The number of endpoints that have begun to fail since the last delivery to any.
  std::size_t newly_failing_endpoints_{0};
  bool has_any_delivery_failed_{false};
  /// Rises when a limit is eased, so that the store reconsiders events that it skipped.
  std::uint64_t limit_relaxation_count_{0};
  /// When an endpoint went down, if all outcomes since then were `unavailable`.
  std::optional<Timestamp> unavailable_since_;
};

}  // namespace waybill
