#pragma once
// Cancels or reschedules a delayed event within the application's transaction, in any SQL database.

#include <functional>

#include "sql/statements.hpp"
#include "waybill/scheduled_change.hpp"

namespace waybill::backends {

/// Locks the row of the event until the transaction ends, and brings `event` up to date with it. Returns the store's
/// time as read after that, or nullopt if the row is gone.
using LockEvent = std::function<std::optional<Timestamp>(Event& event)>;

/// Gives the event with this number the time `due`, or without one cancels it.
[[nodiscard]] ChangeAnswer change_scheduled(Statements& statements, std::string_view event_no,
                                            std::optional<Timestamp> due, const LockEvent& lock);
/// Does the same on a server, whose rows have locks of their own.
[[nodiscard]] ChangeAnswer change_scheduled(Statements& statements, std::string_view event_no,
                                            std::optional<Timestamp> due);

}  // namespace waybill::backends
