#pragma once

#include "waybill/event_repository.hpp"

namespace waybill {

/// Returns backlog() with `oldest` set to the earliest create_time among its first 1,000 events, for checks and alerts.
/// Where producers choose ids, the smallest may be a new event and hide older, stuck ones. Throws StorageError.
[[nodiscard]] Backlog aged_backlog(IEventQueries& store);

}  // namespace waybill
