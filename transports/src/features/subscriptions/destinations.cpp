#include "features/subscriptions/destinations.hpp"

namespace waybill {

void transports::connect_subscriptions(Connectors& connectors, const std::shared_ptr<const TransportRegistry>& registry,
                                       const AllowedDestinations& allowed) {
  connectors.open_subscription = [registry, allowed](const Subscription& one, Timestamp now,
                                                     const OpenContext& context) {
    return open_subscription(*registry, one, now, allowed, context);
  };
  connectors.expects_subscriptions = !allowed.empty();
}

std::unique_ptr<ITransport> open_subscription(const TransportRegistry& transports, const Subscription& subscription,
                                              Timestamp now, const AllowedDestinations& allowed, OpenContext context) {
  context.sign_secrets = subscription.secrets(now);
  // Given the store, a ZeroMQ publisher would replay the events that routes have delivered, which are not this
  // subscription's. Other transports use the store only to read its origin.
  if (subscription.to.starts_with("zmq+")) context.open_store = nullptr;
  return subscription.configured ? transports.open(subscription.to, context)
                                 : open_confined(transports, subscription.to, allowed, std::move(context));
}

}  // namespace waybill
