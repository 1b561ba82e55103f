#pragma once
// Recognises a backup that was put in the store's place, by `waybill restore` or by hand. A backup carries a note
// with its time, which is removed when the file is first opened for writing.

#include "sqlite/sqlite_store.hpp"

namespace waybill::sqlite {

/// Returns when this backup was taken, or nullopt if the file is not a backup or is in use as a store already.
[[nodiscard]] std::optional<std::string> backup_time(Statements& statements);
/// Turns a backup into the store when it is opened for writing, and logs the ids that it lacks and will not reuse.
void activate_restored_backup(Store& store);

}  // namespace waybill::sqlite
