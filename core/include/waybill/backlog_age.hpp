#pragma once
// How long the backlog has waited, for checks and alerts.

#include "waybill/event_repository.hpp"

namespace waybill {

/// backlog(), for those who watch its age: `oldest` is the earliest create_time among its first 1,000 events. Where
/// producers bring their own ids, the smallest id may be a new event, which would hide older ones that do not move.
[[nodiscard]] Backlog aged_backlog(IEventQueries& store);

}  // namespace waybill
