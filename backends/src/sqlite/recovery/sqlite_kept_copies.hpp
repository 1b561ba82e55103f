#pragma once
// Limits the disk space taken by the copies of damaged files and WALs that salvages keep.
//
// The file `PATH-copies` lists them, each with its size and time, and only a file that still matches its line is ever
// deleted. A quarantined file is not listed, because it is the only place where its rows still exist.
//
// Call these functions with the store's real path, while holding the lock on its folder.

#include <cstdint>
#include <string>

namespace waybill::sqlite {

inline constexpr std::size_t kMaxDamagedFileCopies = 3;

/// Adds a complete copy to the list, and deletes the oldest ones beyond kMaxDamagedFileCopies.
void record_damaged_file_copy(const std::string& store, const std::string& copy);
/// Deletes the oldest copies until `bytes` are freed. Deletes none if all of them would not be enough.
void delete_copies_to_free_bytes(const std::string& store, std::int64_t bytes);

}  // namespace waybill::sqlite
