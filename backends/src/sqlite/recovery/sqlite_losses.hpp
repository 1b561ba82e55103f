#pragma once
// Detects lost commits, for example after a power cut. They leave no trace in the file, which SQLite considers intact,
// so the file's highest event id is compared with the high-water mark that is kept in `PATH-mark`.

#include "sqlite/recovery/sqlite_recovery.hpp"
#include "sqlite/sqlite_store.hpp"

namespace waybill::sqlite {

/// Returns the id of the machine's current boot, or nothing if the kernel does not provide one.
[[nodiscard]] std::string kernel_boot_id();
/// Returns the highest id that an event has ever had, purged or not.
[[nodiscard]] std::int64_t last_event_id(Statements& statements);
/// Logs lost events once when a store is opened, and records them for `doctor`.
void report_losses(Store& store, const Recovery& recovery);
/// Makes a replay tell subscribers that events may be missing before now. Call it within a write transaction.
void record_gap_for_replay(Statements& statements, Timestamp now);
[[nodiscard]] Finding loss_finding(Store& store);

}  // namespace waybill::sqlite
