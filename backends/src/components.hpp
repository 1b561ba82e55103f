#pragma once
// The hook through which each store registers its URL schemes. Shared code reaches the stores only through it, so that
// a program links only the stores that it has named.

#include "waybill/backends/builtin.hpp"

namespace waybill::backends {

/// Each store adds its schemes, in its function `extern "C" void waybill_component_NAME(Components&)`.
struct Components {
  BackendRegistry& registry;
};

/// Calls that function of each linked store. tools/cmake/WaybillComponents.cmake generates the definition.
extern "C" void waybill_backends_components(Components& components);

}  // namespace waybill::backends
