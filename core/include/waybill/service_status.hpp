#pragma once
// How a running service is doing, as RelayService::status() tells it and judge_health() takes it.

#include <string>
#include <vector>

#include "waybill/detail/idle_pace.hpp"
#include "waybill/relay.hpp"
#include "waybill/source.hpp"

namespace waybill {

/// Whether a route of a running service takes events.
struct RouteStatus {
  std::string name{};
  RoutePattern pattern{};
  bool up{true};
  bool paused{false};       ///< An operator has paused it.
  bool auto_paused{false};  ///< The destination is paused because it has been down for DeliveryPolicy::pause_after.
  std::size_t endpoints_paused{0};
  bool failing{false};  ///< It can be reached, but takes no events: see DestinationState::failing_since.
  std::vector<EndpointLimit> limits{};  ///< See DestinationState.
};

/// How a service is doing with one store.
struct StoreStatus {
  /// Why the service does not do its work; empty when it does. A destination that is down is not such a reason.
  std::string problem{};
  Duration since_last_step{0};  ///< See RelayRunner::since_last_step().
  StepResult total{};           ///< What the routes have done so far.
  std::vector<RouteStatus> routes{};
  std::vector<SourceStatus> sources{};
  IdlePace pace{};  ///< See RelayRunner::pace().
};

}  // namespace waybill
