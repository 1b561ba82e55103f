#pragma once
// What is gone without a trace in the file: SQLite finds one that lost its last commits sound.

#include "sqlite/sqlite_store.hpp"

namespace waybill::sqlite {

/// Which run of the machine this is; empty when the kernel does not say.
[[nodiscard]] std::string kernel_boot_id();
/// The highest id an event has ever had, purged or not.
[[nodiscard]] std::int64_t last_event_id(Statements& statements);
/// When a store is opened: says once what is lost, and keeps it for `doctor`. `replaced`: the last id of a file
/// that has just given way to this one, or 0.
void report_losses(Store& store, std::int64_t replaced);
[[nodiscard]] Finding loss_finding(Store& store);

}  // namespace waybill::sqlite
