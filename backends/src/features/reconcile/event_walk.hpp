#pragma once
// Reads all events of an SQL store that match a filter, including the archived ones, so that `waybill reconcile` can
// compare them with what a receiver has. It implements StoreServices::walk().

#include "core/internal/store_services.hpp"
#include "sql/open_store.hpp"

namespace waybill::backends {

void walk_events(OpenStore& store, const EventFilter& filter, bool and_deleted,
                 const detail::StoreServices::EventsVisitor& visit);
/// Returns the earliest update_time in the archive, or nullopt if the archive is empty or the table has none.
[[nodiscard]] std::optional<Timestamp> oldest_in_archive(OpenStore& store);

}  // namespace waybill::backends
