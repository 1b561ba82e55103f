// Takes the place of this folder in a build without subscriptions, whose services then serve none.

#include "features/subscriptions/destinations.hpp"

namespace waybill::transports {

void connect_subscriptions(Connectors& /*connectors*/, const std::shared_ptr<const TransportRegistry>& /*registry*/,
                           const AllowedDestinations& /*allowed*/) {}

}  // namespace waybill::transports
