#pragma once
// The types that describe the health of a destination and its endpoints.

#include <cstddef>
#include <optional>
#include <string>
#include <vector>

#include "waybill/breaker.hpp"
#include "waybill/transport.hpp"

namespace waybill {

struct PausedEndpoint {
  std::string name;  ///< The name is the result of Endpoint::name().
  Timestamp since{};
  Timestamp next_try{};  ///< The endpoint is not probed before this time.
  std::string error;
  bool operator==(const PausedEndpoint&) const = default;
};

/// Says how far the relay has lowered the load on an endpoint, and why.
struct EndpointLimit {
  std::string endpoint{};  ///< The name is empty for the destination as a whole.
  /// `overloaded` lowers the rate. `queueing`, `timeouts` and `outage` lower the concurrency of each worker.
  std::string reason{};
  std::size_t value{0};

  /// Returns whether the value is deliveries a second. Otherwise it is deliveries at once.
  [[nodiscard]] bool is_rate() const noexcept { return reason == "overloaded"; }
  bool operator==(const EndpointLimit&) const = default;
};

/// Describes the health of a destination, as one relay has seen it.
struct DestinationState {
  /// The time is empty if the destination is believed to be up. It is also set while endpoints are paused and no other
  /// has delivered or refused an event since.
  std::optional<Timestamp> down_since;
  std::optional<Timestamp> next_try;  ///< The time is set while the destination is down.
  std::string last_error;             ///< The text is the reason of the last failure, or empty if there was none.
  std::optional<Timestamp> last_error_time;
  std::size_t endpoints_paused{0};
  std::vector<PausedEndpoint> endpoints{};  ///< Only the first 20 paused endpoints are listed.
  /// The time is set once three different events have failed or been rejected, until the next delivery.
  std::optional<Timestamp> failing_since{};
  /// The percentage of the last 100 attempts that succeeded. It is 0 only if none did, and empty before the first.
  std::optional<unsigned> success_percent{};
  /// If only some endpoints or handlers are failing, this names the first of them, whose time `failing_since` then is.
  std::string failing_endpoint{};
  bool has_ceased_failing{false};       ///< It was failing, and that has ended without a delivery of this relay.
  std::vector<EndpointLimit> limits{};  ///< The first 20 that are lowered. That of the whole comes first.
  bool operator==(const DestinationState&) const = default;
};

/// Names what the flow control judges: an endpoint or a handler, or the whole destination if no field is set.
struct FailureUnit {
  EndpointFields fields{};
  Endpoint endpoint{};

  [[nodiscard]] static FailureUnit of(const Event& event, const Outcome& outcome);
  [[nodiscard]] bool has(const Event& event) const { return Endpoint::of(fields, event) == endpoint; }
  bool operator==(const FailureUnit&) const = default;
};

/// Says which endpoints of a destination have changed their state through the outcomes of one batch.
struct EndpointChanges {
  std::vector<PausedEndpoint> paused{};   ///< These endpoints were up before the batch.
  std::vector<std::string> back{};        ///< The names of the endpoints that are up again.
  std::vector<PausedEndpoint> failing{};  ///< These were not failing before the batch.
  std::vector<std::string> recovered{};   ///< These were failing before the batch, and no longer are.
};

}  // namespace waybill
