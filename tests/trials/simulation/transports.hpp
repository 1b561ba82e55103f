#pragma once
// The relays' ways to their receivers.

#include "simulation/destination.hpp"
#include "waybill/relay_service.hpp"

namespace waybill::simulation {

/// Returns the product's own connectors, whose HTTP transport then talks to the receivers of this world.
[[nodiscard]] Connectors connectors_to(World& world);
[[nodiscard]] std::string url_of(const DestinationPlan& plan);

/// The request that the HTTP transport on this thread is about to start. It asks its window for an event and then
/// starts that one's request, so the client needs to parse nothing.
struct NextRequest {
  Destination* destination{nullptr};
  Link* link{nullptr};
  const Event* event{nullptr};
};
[[nodiscard]] NextRequest& next_request();

}  // namespace waybill::simulation
