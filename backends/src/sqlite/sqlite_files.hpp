// What a SQLite store asks of the file system, apart from SQLite's own reads and writes.
#pragma once

#include <cstdint>
#include <string>

namespace waybill::sqlite {

/// The file that SQLite opens for `path`, be it there or not: absolute, and without symbolic links. The WAL and all
/// else that belongs to a store lie beside that one.
[[nodiscard]] std::string real_path_of(const std::string& path);

[[nodiscard]] bool is_on_disk(const std::string& path);
[[nodiscard]] bool is_mounted_read_only(const std::string& path);
/// Returns whether nobody can write there, unlike on a mount that is read-only for one container or service.
[[nodiscard]] bool is_on_read_only_disk(const std::string& path);
/// Returns the file's size in bytes, or 0 if it is not there.
[[nodiscard]] std::int64_t length_of(const std::string& path);

/// Throws a StorageError that begins with `doing` if the file system can't hold a WAL's shared memory.
/// Throws nothing if the probe can't be created: SQLite then says what is wrong with the folder.
void require_shared_memory(const std::string& path, const std::string& doing);

/// Creates the store's file empty, because SQLite would let every user read it. The files beside it get its owner and
/// mode. Errors are ignored, since opening the file reports them.
/// - Its group may read it, as far as the umask allows, and other users may not.
/// - In a folder that a group shares (setgid and group-writable, but not sticky), the group may also write it.
/// - When root creates it in another user's folder, that user owns it.
///
/// It opens no descriptor. Closing one would drop the locks of any other thread that has opened the new file meanwhile.
void create_private_file(const std::string& path);

}  // namespace waybill::sqlite
