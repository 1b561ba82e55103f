#pragma once
// A backup that stands where its store stood, by `restore` or by hand.

#include "sqlite/sqlite_store.hpp"

namespace waybill::sqlite {

/// When the backup was taken that this file is; nullopt: it is none, or has been written to as a store.
[[nodiscard]] std::optional<std::string> backup_time(Statements& statements);
/// When a file is opened for writing: makes a backup the store, and says what it lacks. Ids are not given twice.
void take_backup_into_use(Store& store);

}  // namespace waybill::sqlite
