#pragma once
// Damage within a WAL. SQLite takes the first bad frame for its end, and silently drops all commits behind it.

#include <string>

namespace waybill::sqlite {

/// Call it before the file is opened. If nobody has it open, and commits lie behind a bad frame of its WAL, it copies
/// the WAL and returns the loss in words. Otherwise it returns nothing. Throws StorageError.
[[nodiscard]] std::string keep_damaged_wal(const std::string& real_path);

}  // namespace waybill::sqlite
