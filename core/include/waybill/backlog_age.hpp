#pragma once

#include "waybill/event_repository.hpp"

namespace waybill {

/// Returns backlog() with `oldest` set to the time since which an event of sample_backlog() has waited longest, for
/// checks and alerts. A scheduled event waits from its due time. Where producers choose ids, the smallest may be a new
/// event and hide older, stuck ones. Throws StorageError.
[[nodiscard]] Backlog aged_backlog(IEventQueries& store);

}  // namespace waybill
