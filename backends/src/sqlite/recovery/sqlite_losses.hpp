#pragma once
// Detects lost commits, which leave no trace in the file: SQLite considers such a file intact.

#include "sqlite/sqlite_store.hpp"

namespace waybill::sqlite {

/// Returns the id of the machine's current boot, or nothing if the kernel does not provide one.
[[nodiscard]] std::string kernel_boot_id();
/// Returns the highest id that an event has ever had, purged or not.
[[nodiscard]] std::int64_t last_event_id(Statements& statements);
/// Logs lost events once when a store is opened, and records them for `doctor`. `replaced` is the last id of a file
/// that this one has just replaced, or 0.
void report_losses(Store& store, std::int64_t replaced);
[[nodiscard]] Finding loss_finding(Store& store);

}  // namespace waybill::sqlite
