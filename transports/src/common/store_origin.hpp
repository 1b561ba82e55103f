#pragma once
// The name by which another waybill tells this store's events from those of other stores.

#include <functional>
#include <string>

#include "waybill/registry.hpp"

namespace waybill::transports {

/// Empty when the context has no store. A store without an origin gets a random one at the
/// first call and not at `init`, whose file may be copied to many devices.
[[nodiscard]] std::function<std::string()> origin_of_store(const OpenContext& context);

}  // namespace waybill::transports
