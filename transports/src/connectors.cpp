// Builds the Connectors through which a RelayService opens routes and subscriptions.
//
// Connectors is a struct of functions, which keeps the core library from depending on the transports.

#include "waybill/transports/connectors.hpp"

#include <algorithm>

#include "components.hpp"
#include "features/subscriptions/destinations.hpp"
#include "waybill/transports/exec.hpp"

namespace waybill {

Connectors builtin_connectors(const AllowedDestinations& allowed, std::shared_ptr<const HandlerMap> handlers) {
  TransportRegistry transports{"transport"};
  register_builtin_transports(transports, handlers);
  Connectors connectors = connectors_of(std::move(transports), allowed);
  connectors.event_types_of = [all = std::move(handlers)](const std::string& url) {
    return all && url.starts_with("handler:") ? all->event_types() : std::set<std::string>{};
  };
  return connectors;
}

Connectors connectors_of(TransportRegistry transports, const AllowedDestinations& allowed) {
  const auto shared = std::make_shared<const TransportRegistry>(std::move(transports));
  Connectors connectors;
  connectors.open_route = [shared](const std::string& url, const OpenContext& context) {
    return shared->open(url, context);
  };
  connectors.check_url = [shared](const std::string& url) {
    transports::refuse_pasted_address(url, *shared);
    shared->check(url);
  };
  connectors.check_address = [shared](const std::string& url, const Event& event) {
    shared->check_address(url, event);
  };
  connectors.timeout_of = timeout_of;
  transports::connect_subscriptions(connectors, shared, allowed);
  return connectors;
}

Duration timeout_of(std::string_view url) {
  const Duration given = given_timeout(url);
  return given == Duration{0} && url.starts_with("exec:") ? ExecOptions{}.time_limit : given;
}

Duration given_timeout(std::string_view url) {
  Duration longest{0};
  try {
    for (const auto& [option, value] : Url::parse(url).query)
      if (option == "timeout" || option == "connect_timeout")
        longest = std::max(longest, parse_duration(value).value_or(longest));
  } catch (const ConfigError&) {
    return longest;  // Whoever opens the destination says what is wrong with its URL.
  }
  return longest;
}

}  // namespace waybill
