#pragma once
// The name by which others tell a store from the rest (waybill/origin.hpp).

#include <string>

#include "waybill/event_repository.hpp"

namespace waybill {

/// The store's origin, which is chosen at random if it has none yet. Empty when its note holds no valid one.
/// Throws StorageError.
[[nodiscard]] std::string store_origin(IEventRepository& store);

}  // namespace waybill
