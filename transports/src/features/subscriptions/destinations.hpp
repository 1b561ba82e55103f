#pragma once
// Lets a RelayService open the destinations of subscriptions.

#include <memory>

#include "waybill/transports/connectors.hpp"

namespace waybill::transports {

/// Sets the members of `connectors` that are about subscriptions. A build without them leaves those empty.
void connect_subscriptions(Connectors& connectors, const std::shared_ptr<const TransportRegistry>& registry,
                           const AllowedDestinations& allowed);

}  // namespace waybill::transports
