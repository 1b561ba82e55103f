#pragma once
// Finds the events that some subscription has not received yet. An event's own status does not show that, because each
// subscription tracks its deliveries separately.

#include <cstdint>
#include <set>
#include <span>

#include "waybill/event_repository.hpp"

namespace waybill {

/// Returns the ids of the events that have an unfinished delivery (one that is not delivered, cancelled or expired),
/// whether or not a relay has queued it. The events need no payloads. A build without subscriptions can't tell, so it
/// returns all ids if the store has a subscription. Throws StorageError.
[[nodiscard]] std::set<std::int64_t> owed_to_subscriptions(IEventRepository& store, std::span<const Event> events);

}  // namespace waybill
