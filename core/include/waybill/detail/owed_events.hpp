#pragma once
// What a subscription has yet to get does not show in an event's status.

#include <cstdint>
#include <set>
#include <span>

#include "waybill/event_repository.hpp"

namespace waybill {

/// Returns the ids of those events that have a delivery which is not delivered, cancelled or expired, whether or not a
/// relay has queued it. They need no payloads. A build without subscriptions can't tell, so it returns all ids if the
/// store has a subscription. Throws StorageError.
[[nodiscard]] std::set<std::int64_t> owed_to_subscriptions(IEventRepository& store, std::span<const Event> events);

}  // namespace waybill
