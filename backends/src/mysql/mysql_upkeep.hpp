#pragma once
// What an operator does, each in transactions of its own. `limit` is above 0.

#include "mysql/mysql_store.hpp"

namespace waybill::mysql {

/// Requeue or cancel; the filter matches only what the command may change.
std::size_t change_events(Store& store, const EventFilter& filter, Command command, std::string_view reason,
                          std::size_t limit);
std::size_t archive_events(Store& store, Timestamp before, std::size_t limit, backends::Manner manner);
std::size_t purge_events(Store& store, Timestamp before, std::size_t limit, backends::Manner manner);
/// The server uses the space of deleted rows again, and gives none back.
inline std::size_t return_unused(Store& /*store*/, std::size_t /*pages*/) { return 0; }
/// `audits`: see AuditSchedule.
RollupResult roll_up(Store& store, std::size_t limit, backends::Manner manner, bool audits);

/// Takes the turn among rollups and purges, to the end of the transaction. Returns the cursor.
[[nodiscard]] std::int64_t lock_rollup_cursor(Statements& statements);

}  // namespace waybill::mysql
