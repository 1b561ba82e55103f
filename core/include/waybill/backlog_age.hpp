#pragma once
// Measures how long the backlog has been waiting, for health checks and alerts.

#include "waybill/event_repository.hpp"

namespace waybill {

/// Returns backlog(), with `oldest` set to the longest wait among the events of sample_backlog(). A scheduled event
/// waits from its due time. backlog() alone reports the event with the smallest id, but where producers choose the ids,
/// that may be a new event, which would hide older, stuck ones. Throws StorageError.
[[nodiscard]] Backlog aged_backlog(IEventRepository& store);

}  // namespace waybill
