#pragma once
// Flow control (flow_control.hpp) for a destination that may have several endpoints, such as one URL for each topic.
// There is one FlowControl for the whole destination and one for each endpoint. A "window" is a worker's buffer of
// claimed events (window.hpp).

#include <map>

#include "relay/flow_control.hpp"

namespace waybill {

/// What a window already holds when it makes a claim. The limits for the claim take that into account.
struct WindowUse {
  struct OfEndpoint {
    std::size_t events{0};
    Duration longest{0};  ///< The longest time for which one of them has been under way.
  };
  std::size_t slots{kUnlimited};
  std::size_t retries{0};
  Duration ahead{0};     ///< The window claims the work for this much time in advance.
  std::size_t share{0};  ///< The most events that the window may hold for one slow endpoint; 0 for no limit.
  std::map<Endpoint, OfEndpoint> endpoints{};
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
  [[nodiscard]] FlowControl& whole() noexcept { return whole_destination_; }
  /// Returns the fields of an event that select its endpoint. None is set if the destination has only one endpoint.
  [[nodiscard]] EndpointFields fields() const noexcept { return endpoint_fields_; }
  /// Returns nullptr if the destination has one endpoint, or the event's is not remembered.
  [[nodiscard]] FlowControl* find(const Event& event);
  /// Returns the FlowControl that decides what this outcome costs: that of the event's endpoint if the outcome names
  /// one that is remembered, and otherwise that of the whole destination.
  [[nodiscard]] FlowControl& flow_control_for(const Event& event, const Outcome& outcome);
  /// Returns the unit's FlowControl, and creates it if needed. Returns nullptr if too many endpoints are in trouble, or
  /// if the unit was recorded for an earlier URL of the route.
  [[nodiscard]] FlowControl* open(const FailureUnit& unit);
  void set_fields(EndpointFields fields);

  /// Records one outcome. `load` is the number of deliveries that were under way to the event's endpoint when it began.
  void record(const Event& event, const Outcome& outcome, const Try& tried, std::size_t load, Moment now,
              const FlowSettings& settings, std::optional<FailureWeight> weight = {});
  void note_claim(Timestamp now, const FlowSettings& settings);
  void try_now(Timestamp now);

  /// These two return the limits for the next claim, or nullptr if there are none.
  [[nodiscard]] std::shared_ptr<const EndpointLimits> limit_endpoints(std::size_t batch, const WindowUse& use,
                                                                      Timestamp now);
  [[nodiscard]] std::shared_ptr<const RetryLimits> limit_retries(const WindowUse& use, Timestamp now,
                                                                 const FlowSettings& settings);
  /// Returns the settings as they hold for the whole.
  [[nodiscard]] FlowSettings settings_for_whole_destination(FlowSettings settings) const noexcept;
  /// As in FlowControl. An endpoint's trouble counts only while no other has delivered since it began.
  [[nodiscard]] bool gives_way(Timestamp now, const FlowSettings& settings) const;
  /// Returns the next time at which a claim may take more, or has a condition to end.
  [[nodiscard]] std::optional<Timestamp> next_probe(Timestamp now, const FlowSettings& settings) const;

  /// Adds to `news` the endpoints that have gone down, begun to fail or recovered since the last call.
  void report_changes(EndpointBreakers::News& news, const FlowSettings& settings);
  void describe(DestinationState& state, const FlowSettings& settings) const;
  /// Calls `visit` for the whole destination, and for each endpoint in `troubled_endpoints_`.
  void for_each(const std::function<void(const FailureUnit&, const FlowControl&)>& visit) const;
  [[nodiscard]] bool has_trouble_at_endpoints() const noexcept { return !troubled_endpoints_.empty(); }

 private:
  struct Entry {
    FlowControl flow{};
    std::string error{};
    Timestamp last_outcome_at{};  ///< The time of its last outcome.
    Timestamp slow_until{};
    std::size_t last_limit{kUnlimited};  ///< Its limit in the last claim.
    bool is_listed{false};               ///< It is in `troubled_endpoints_`.
    bool is_reported_down{false};
    bool is_reported_failing{false};
  };
  using Entries = std::map<Endpoint, Entry>;

  [[nodiscard]] Entries::value_type* entry_of(const Endpoint& endpoint);
  void mark_troubled(Entries::value_type& one);
  [[nodiscard]] PausedEndpoint as_paused_endpoint(const Entries::value_type& one, const FlowSettings& settings) const;

  FlowControl whole_destination_;
  EndpointFields endpoint_fields_;
  Entries endpoints_;
  /// The endpoints that fail, are limited or are slow. Claims and views visit only these.
  std::vector<Entries::value_type*> troubled_endpoints_;
  std::size_t newly_failing_endpoints_{
      0};  ///< The number of endpoints that have begun to fail since the last delivery to any.
  bool has_failed_{false};
  std::uint64_t eased_limit_count_{
      0};  ///< Rises when a limit is eased, so that the store reconsiders events that it skipped.
  /// When an endpoint went down, if all outcomes since then were `unavailable`.
  std::optional<Timestamp> unavailable_since_;
};

}  // namespace waybill
