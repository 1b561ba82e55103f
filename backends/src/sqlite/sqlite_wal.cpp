// Reads facts about SQLite's write-ahead log (WAL) and its shared-memory index that SQLite's interface does not expose,
// and runs the checkpoints of an application's connection. The formats are described at sqlite.org/walformat.html.

#include "sqlite/sqlite_wal.hpp"

#include <sqlite3.h>

#include <algorithm>
#include <array>
#include <fstream>
#include <utility>

#include "waybill/error.hpp"

namespace waybill::sqlite {
namespace {

/// Returns a block of the WAL's index (`PATH-shm`) as 32-bit words, or nullptr if it can't be mapped. Other processes
/// write to it at any time.
const volatile std::uint32_t* index_block(sqlite3_file* database, int number) {
  constexpr int kIndexBlockBytes = 32768;
  volatile void* block = nullptr;
  if (database == nullptr || database->pMethods->iVersion < 2 || database->pMethods->xShmMap == nullptr ||
      database->pMethods->xShmMap(database, number, kIndexBlockBytes, 0, &block) != SQLITE_OK)
    return nullptr;
  return static_cast<const volatile std::uint32_t*>(block);
}

// The WAL hook, which SQLite calls after each commit. It checkpoints a long WAL under the write lock, because before
// 3.51.3 SQLite may lose a commit that is made during a checkpoint. It takes that lock itself, since SQLite's own modes
// that take it go on without it when it is busy. If it is busy here, the next commit tries again.
int checkpoint_if_long(void* given, sqlite3* db, const char* name, int frames) noexcept {
  const auto& limits = *static_cast<const CheckpointLimits*>(given);
  if (sqlite3_stricmp(name, "main") != 0) {
    if (limits.attached_frames > 0 && frames >= limits.attached_frames) sqlite3_wal_checkpoint(db, name);
    return SQLITE_OK;
  }
  const std::int64_t end = wal_frame_offset(frames, limits.page_size);
  if (end < limits.wal_bytes) return SQLITE_OK;
  sqlite3_file* file = open_file_of(db, SQLITE_FCNTL_FILE_POINTER);
  if (file->pMethods->xShmLock(file, kWalWriteLock, 1, SQLITE_SHM_LOCK | SQLITE_SHM_EXCLUSIVE) != SQLITE_OK)
    return SQLITE_OK;
  if (sqlite3_wal_checkpoint_v2(db, name, SQLITE_CHECKPOINT_PASSIVE, nullptr, nullptr) != SQLITE_OK &&
      sqlite3_extended_errcode(db) == SQLITE_IOERR_FSYNC)
    write_wal_again(db, end);
  file->pMethods->xShmLock(file, kWalWriteLock, 1, SQLITE_SHM_UNLOCK | SQLITE_SHM_EXCLUSIVE);
  return SQLITE_OK;
}

}  // namespace

// The WAL begins with a magic number, and has the page size as a big-endian word at the offset 8. Unlike the database,
// it may be opened with a descriptor of our own, since SQLite holds no lock on it that closing that would drop.
std::uint32_t wal_page_size(const std::string& wal_path) {
  std::array<char, 12> head{};
  std::ifstream(wal_path, std::ios::binary).read(head.data(), head.size());
  const auto byte = [&](std::size_t at) -> std::uint32_t { return static_cast<unsigned char>(head[at]); };
  return byte(0) == 0x37 && byte(1) == 0x7f ? byte(9) << 16 | byte(10) << 8 : 0;
}

sqlite3_file* open_file_of(sqlite3* db, int which) {
  sqlite3_file* file = nullptr;
  sqlite3_file_control(db, "main", which, &file);
  return file != nullptr && file->pMethods != nullptr ? file : nullptr;
}

std::int64_t size_of(sqlite3_file* file) {
  sqlite3_int64 size = 0;
  return file->pMethods->xFileSize(file, &size) == SQLITE_OK ? size : 0;
}

WalIndex wal_index_of(sqlite3_file* database) {
  constexpr std::uint32_t kVersion = 3007000;
  const volatile std::uint32_t* words = index_block(database, 0);
  if (words == nullptr || words[0] != kVersion) return {};
  // The words iChange, mxFrame, nPage and nBackfill.
  return {.is_known = true, .commits = words[2], .frames = words[4], .page_count = words[5], .moved = words[24]};
}

WalIndex consistent_wal_index_of(sqlite3_file* database) {
  for (WalIndex index = wal_index_of(database);;)
    if (const WalIndex again = wal_index_of(database); std::exchange(index, again) == again) return index;
}

bool will_checkpoint_all_frames(sqlite3_file* database) {
  const WalIndex index = wal_index_of(database);
  return index.is_known && index_block(database, 0)[32] == index.frames;  // The word nBackfillAttempted.
}

// Each block of the index begins with an array that has the page number of each frame. In the first block, the index's
// header takes the first words of that array.
std::vector<std::uint32_t> pages_of_frames(sqlite3_file* database, std::uint32_t first, std::uint32_t end) {
  constexpr std::uint32_t kHeaderWords = 34;
  constexpr std::uint32_t kEntries = 4096;  // A block begins with so many, less the header in the first one.
  std::vector<std::uint32_t> pages;
  const volatile std::uint32_t* block = nullptr;
  for (std::uint32_t at = kHeaderWords + first; at < kHeaderWords + end; ++at) {
    if (block == nullptr || at % kEntries == 0) block = index_block(database, static_cast<int>(at / kEntries));
    if (block == nullptr) throw StorageError(ErrorCode::unavailable, "the index of the WAL can't be read");
    pages.push_back(std::uint32_t{block[at % kEntries]});
  }
  return pages;
}

std::int64_t trim_wal(sqlite3_file* database, sqlite3_file* wal, std::int64_t page_size) {
  const WalIndex index = wal_index_of(database);
  if (index.is_known && wal != nullptr) wal->pMethods->xTruncate(wal, wal_frame_offset(index.frames, page_size));
  return index.page_count * page_size;
}

// After a failed sync, Linux marks the pages as written although they are not. Writing the same bytes again makes the
// next sync include them.
void write_wal_again(sqlite3* db, std::int64_t end) {
  sqlite3_file* wal = open_file_of(db, SQLITE_FCNTL_JOURNAL_POINTER);
  std::int64_t size = wal == nullptr ? 0 : size_of(wal);
  if (end != 0) size = std::min(size, end);
  std::array<char, 65536> bytes{};
  for (std::int64_t at = 0; at < size; at += bytes.size()) {
    const int length = static_cast<int>(std::min<std::int64_t>(size - at, bytes.size()));
    if (wal->pMethods->xRead(wal, bytes.data(), length, at) != SQLITE_OK) return;
    wal->pMethods->xWrite(wal, bytes.data(), length, at);
  }
}

void checkpoint_after_commits(sqlite3* db, CheckpointLimits& limits) {
  sqlite3_wal_hook(db, &checkpoint_if_long, &limits);
}

}  // namespace waybill::sqlite
