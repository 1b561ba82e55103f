#pragma once
// Implements detail::IEventWalk for all SQL stores.

#include "common/open_store.hpp"
#include "waybill/detail/event_walk.hpp"

namespace waybill::backends {

void walk_events(OpenStore& store, const EventFilter& filter, const detail::IEventWalk::Visitor& visit);
[[nodiscard]] std::optional<Timestamp> oldest_in_archive(OpenStore& store);

}  // namespace waybill::backends
