#pragma once
// A RelayService knows no transport itself. It opens destinations through a set of functions, its Connectors. This
// header makes those functions for the transports of this build.

#include <memory>
#include <string>
#include <string_view>

#include "waybill/relay_service.hpp"
#include "waybill/transports/confined.hpp"

namespace waybill {

/// Opens routes and subscriptions as `waybill relay` does. `allowed` says where the subscriptions that the store keeps
/// may go, as `--allow-destination` does; by default they may go nowhere. `handlers` serve the URL `handler:`.
[[nodiscard]] Connectors builtin_connectors(const AllowedDestinations& allowed = {},
                                            std::shared_ptr<const HandlerMap> handlers = {});
/// The same with a registry of the caller's, which may have further schemes.
[[nodiscard]] Connectors connectors_of(TransportRegistry transports, const AllowedDestinations& allowed = {});

/// Opens the destination of a subscription. A webhook is signed with the secrets that hold at `now`. Unless the
/// subscription is `configured`, it can reach only what `allowed` allows. Throws ConfigError and TransportError.
[[nodiscard]] std::unique_ptr<ITransport> open_subscription(const TransportRegistry& transports,
                                                            const Subscription& subscription, Timestamp now,
                                                            const AllowedDestinations& allowed, OpenContext context);

/// Returns the longer of the `timeout` and `connect_timeout` that a destination's URL gives, or 0 without any.
[[nodiscard]] Duration given_timeout(std::string_view url);
/// Returns the given timeout, or for a program its default, because a program loses its work when it is cut short.
[[nodiscard]] Duration timeout_of(std::string_view url);

}  // namespace waybill
