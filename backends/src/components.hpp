#pragma once
// Shared code reaches the stores only through this, so that a program links no store that it has not named.

#include "waybill/backends/builtin.hpp"

namespace waybill::backends {

/// Each store adds its schemes, in its function `extern "C" void waybill_component_NAME(Components&)`.
struct Components {
  BackendRegistry& registry;
};

/// Calls that function of each linked store. tools/cmake/WaybillComponents.cmake generates the definition.
extern "C" void waybill_backends_components(Components& components);

}  // namespace waybill::backends
