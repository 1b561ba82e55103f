#pragma once
// What an operator does, each in transactions of its own. `limit` is above 0.

#include "sqlite/sqlite_store.hpp"

namespace waybill::sqlite {

/// Requeue or cancel; the filter matches only what the command may change.
std::size_t change_events(Store& store, const EventFilter& filter, Command command, std::string_view reason,
                          std::size_t limit);
std::size_t archive_events(Store& store, Timestamp before, std::size_t limit, backends::Manner manner);
std::size_t purge_events(Store& store, Timestamp before, std::size_t limit, backends::Manner manner);
/// IStoreCare::return_space().
std::size_t return_unused(Store& store, std::size_t pages);
/// `audits`: see AuditSchedule.
RollupResult roll_up(Store& store, std::size_t limit, backends::Manner manner, bool audits);

/// The last resort of Store::fitting(). False when there is no finished event to remove.
bool purge_for_room(Store& store);

}  // namespace waybill::sqlite
