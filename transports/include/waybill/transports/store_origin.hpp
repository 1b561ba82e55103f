#pragma once
// A store's origin is the name by which receivers tell it from other stores (waybill/origin.hpp).

#include <string>

#include "waybill/event_repository.hpp"

namespace waybill {

/// Returns the origin, after storing a random one if there is none, or "" if it is invalid. Throws StorageError.
[[nodiscard]] std::string store_origin(IEventRepository& store);

}  // namespace waybill
