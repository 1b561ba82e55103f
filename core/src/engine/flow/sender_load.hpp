#pragma once
// What a worker keeps for Gate::begin() and Gate::end(). Deliveries under way are counted for each worker alone, as its
// slots are.

#include <algorithm>
#include <map>

#include "engine/flow/flow_control.hpp"

namespace waybill {

/// One worker's deliveries to one destination.
struct SenderLoad {
  const RetryPolicy* retry{nullptr};  ///< The route's policy.
  Duration timeout{0};                ///< See ISender::timeout().
  std::size_t slots{1};               ///< The most deliveries that the sender can have under way.
  std::size_t largest_batch{1};       ///< The same for a sender that takes whole batches.
  bool probes_followers{false};       ///< See FlowSettings.
  std::size_t in_flight{0};
  std::map<Endpoint, std::size_t> in_flight_by_endpoint{};
  /// If the rate, the slow start or a probe has made an event wait, the earliest time at which such an event may begin.
  /// The worker resets it when it has taken note.
  std::optional<Timestamp> next_paced_start{};

  void wait_until(Timestamp time) noexcept { next_paced_start = std::min(next_paced_start.value_or(time), time); }
};

/// What Gate::begin() has found out about one delivery.
struct DeliveryTicket {
  DeliveryStart start{};
  std::size_t in_flight_at_endpoint{1};              ///< The deliveries under way to its endpoint, including this one.
  std::size_t* endpoint_in_flight_counter{nullptr};  ///< The count that end() must lower, if the route has endpoints.
  std::optional<Duration> retry_after{};  ///< With `give_back`, the delay after which the event is due again.
};

}  // namespace waybill
