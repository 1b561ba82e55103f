#pragma once
// Detects damage within a WAL. SQLite treats the first bad frame as the end of the WAL, and silently drops all later
// commits. They can't be recovered safely, but the user must be told.

#include <string>

namespace waybill::sqlite {

/// Call it before the file is opened. If nobody has it open, and commits lie behind a bad frame of its WAL, it copies
/// the WAL and returns the loss in words. Otherwise it returns nothing. Throws StorageError.
[[nodiscard]] std::string save_copy_of_damaged_wal(const std::string& real_path);

}  // namespace waybill::sqlite
