#pragma once
// Reads facts about a WAL and its shared-memory index that SQLite's interface does not expose, and runs the checkpoints
// of an application's connection. The formats are described at sqlite.org/walformat.html.

#include <cstdint>
#include <string>
#include <vector>

struct sqlite3;
struct sqlite3_file;

namespace waybill::sqlite {

inline constexpr std::int64_t kWalHeaderBytes = 32;
inline constexpr std::int64_t kWalFrameHeaderBytes = 24;
inline constexpr int kWalWriteLock = 0;  ///< Its number for xShmLock.

/// Returns the offset of a frame in the WAL file. The first frame is 0.
[[nodiscard]] constexpr std::int64_t wal_frame_offset(std::int64_t frame, std::int64_t page_size) noexcept {
  return kWalHeaderBytes + frame * (kWalFrameHeaderBytes + page_size);
}
/// Returns the page size in the WAL's header, or 0 if there is no header.
[[nodiscard]] std::uint32_t wal_page_size(const std::string& wal_path);

/// Returns SQLite's own file for SQLITE_FCNTL_FILE_POINTER or SQLITE_FCNTL_JOURNAL_POINTER, or nullptr if not open.
[[nodiscard]] sqlite3_file* open_file_of(sqlite3* db, int which);
/// Returns 0 if the size can't be had.
[[nodiscard]] std::int64_t size_of(sqlite3_file* file);

struct WalIndex {
  bool is_known{false};         ///< There is an index, of a format that this build knows.
  std::uint32_t commits{0};     ///< Counts the commits of all connections, and wraps around.
  std::uint32_t frames{0};      ///< The frames up to the last commit.
  std::uint32_t page_count{0};  ///< The size of the database after that commit.
  std::uint32_t moved{0};       ///< How many frames a checkpoint has copied to the database file.
  bool operator==(const WalIndex&) const = default;
};
/// Call it on a database in WAL mode. Without the write lock, its figures may be of different moments.
[[nodiscard]] WalIndex wal_index_of(sqlite3_file* database);
/// Returns figures of one moment, also while others commit.
[[nodiscard]] WalIndex consistent_wal_index_of(sqlite3_file* database);
/// Returns whether the running checkpoint is going to move all frames. Nobody may commit meanwhile.
[[nodiscard]] bool will_checkpoint_all_frames(sqlite3_file* database);
/// Returns the page of each frame from `first` up to, but without, `end`, as the index has it.
[[nodiscard]] std::vector<std::uint32_t> pages_of_frames(sqlite3_file* database, std::uint32_t first,
                                                         std::uint32_t end);

/// Cuts off what lies behind the WAL's last commit. Call it under the write lock, when no commit is to follow.
/// Returns the size of the database after that commit, or 0 if the WAL does not tell it.
std::int64_t trim_wal(sqlite3_file* database, sqlite3_file* wal, std::int64_t page_size);

/// Rewrites the WAL up to the offset `end` (0: all of it). Call it after a failed sync, when Linux marks the pages as
/// written although they are not. The next sync would succeed without them, and a power cut would then leave a WAL that
/// is older than the database file, which corrupts it. Rewritten pages are included in the next sync.
void write_wal_again(sqlite3* db, std::int64_t end);

inline constexpr std::int64_t kUsualLongWal = std::int64_t{1000} * 4096;
/// When an application's connection runs its checkpoints.
struct CheckpointLimits {
  std::int64_t page_size{0};
  std::int64_t wal_bytes{kUsualLongWal};
  int attached_frames{0};  ///< The connection's own wal_autocheckpoint, which goes on holding for its attached files.
};
/// Makes an application's connection checkpoint after its commits as SQLite would, but its main file under the write
/// lock. `limits` must live as long as the connection, and may be changed between commits.
void checkpoint_after_commits(sqlite3* db, CheckpointLimits& limits);

}  // namespace waybill::sqlite
