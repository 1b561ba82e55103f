#pragma once
// The table of optional transports that are linked into this program. Shared code calls them only through this table,
// so that a program links no transport that it has not asked for.

#include <string_view>
#include <vector>

#include "transports/internal/trial.hpp"
#include "waybill/transports/broker_client.hpp"

namespace waybill::transports {

/// Each transport fills in its part, in its function `extern "C" void waybill_component_NAME(Components&)`. A pointer
/// is null if its transport is not linked.
struct Components {
  std::vector<const brokers::Broker*> brokers{};
  void (*register_http)(TransportRegistry&){};
  void (*check_confined_http)(const Url&){};
  void (*register_zmq)(TransportRegistry&, const WouldListen&){};
  void (*refuse_aws_address)(std::string_view, const TransportRegistry&){};
};

/// Calls that function of each linked transport. tools/cmake/WaybillComponents.cmake generates the definition.
extern "C" void waybill_transports_components(Components& components);

[[nodiscard]] inline const Components& linked() {
  static const Components* const kLinked = [] {
    auto* components = new Components;
    waybill_transports_components(*components);
    return components;
  }();
  return *kLinked;
}

/// Throws ConfigError with Waybill's spelling if this is an address as a provider's console shows it.
inline void refuse_pasted_address(std::string_view text, const TransportRegistry& registry) {
  if (const auto refuse = linked().refuse_aws_address) refuse(text, registry);
}

}  // namespace waybill::transports
