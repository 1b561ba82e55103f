#pragma once
// Lets a transport look up its store's origin: the random id that is sent with events, so that a receiving Waybill
// can tell them from those of other stores.

#include <functional>
#include <string>

#include "core/internal/transport_store.hpp"
#include "waybill/registry.hpp"

namespace waybill::transports {

using detail::StoreIdentity;

/// Returns a function that gives the identity, or an empty one if the context has no store. A store gets its random
/// origin at the first call and not at `init`, because that file may be copied to many devices.
[[nodiscard]] std::function<StoreIdentity()> store_identity_reader(const OpenContext& context);

}  // namespace waybill::transports
