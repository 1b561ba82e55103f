#include "backends/fault_vfs.hpp"

#include <sqlite3.h>

#include <algorithm>
#include <filesystem>
#include <memory>
#include <string_view>

namespace waybill::test {

/// A file's methods with some of them replaced. `methods` comes first: SQLite holds a pointer to it.
struct FaultVfs::OpenFile {
  sqlite3_io_methods methods{};
  const sqlite3_io_methods* below{nullptr};
  File kind{File::other};
  std::string path;
  bool is_journal{false};  ///< of these a sync syncs the folder, too
};

namespace {

constexpr const char* kName = "waybill-faults";
constexpr std::int64_t kBlock = 4096;

FaultVfs* active = nullptr;
sqlite3_vfs* original = nullptr;
sqlite3_vfs shim;

using OpenFile = FaultVfs::OpenFile;

const OpenFile& known(sqlite3_file* file) { return *reinterpret_cast<const OpenFile*>(file->pMethods); }

int close(sqlite3_file* file) {
  const std::unique_ptr<const OpenFile> mine(&known(file));
  return mine->below->xClose(file);
}

int read(sqlite3_file* file, void* bytes, int size, sqlite3_int64 offset) {
  const int code = active->before_read(known(file), offset, size);
  return code != SQLITE_OK ? code : known(file).below->xRead(file, bytes, size, offset);
}

int write(sqlite3_file* file, const void* bytes, int size, sqlite3_int64 offset) {
  const OpenFile& mine = known(file);
  sqlite3_int64 length = 0;
  mine.below->xFileSize(file, &length);
  const std::string_view text(static_cast<const char*>(bytes), static_cast<std::size_t>(size));
  const int code = active->before_write(mine, offset, text, std::max<sqlite3_int64>(offset + size - length, 0));
  return code != SQLITE_OK ? code : mine.below->xWrite(file, bytes, size, offset);
}

int truncate(sqlite3_file* file, sqlite3_int64 size) {
  const int code = active->before_truncate(known(file), size);
  return code != SQLITE_OK ? code : known(file).below->xTruncate(file, size);
}

int sync(sqlite3_file* file, int flags) {
  const int code = active->before_sync(known(file));
  return code != SQLITE_OK ? code : known(file).below->xSync(file, flags);
}

int shm_lock(sqlite3_file* file, int first, int count, int flags) {
  constexpr int kWriteLock = 0;
  const int code = known(file).below->xShmLock(file, first, count, flags);
  if (first == kWriteLock && flags == (SQLITE_SHM_UNLOCK | SQLITE_SHM_EXCLUSIVE)) active->after_write_unlock();
  return code;
}

int remove(sqlite3_vfs*, const char* name, int sync_folder) {
  active->before_remove(name, sync_folder != 0);
  return original->xDelete(original, name, sync_folder);
}

int open(sqlite3_vfs*, const char* name, sqlite3_file* file, int flags, int* out_flags) {
  const bool is_new = name == nullptr || !std::filesystem::exists(name);
  const int code = original->xOpen(original, name, file, flags, out_flags);
  if (code != SQLITE_OK || file->pMethods == nullptr) return code;
  auto mine = std::make_unique<OpenFile>();
  mine->below = file->pMethods;
  mine->methods = *file->pMethods;
  mine->methods.xClose = &close;
  mine->methods.xRead = &read;
  mine->methods.xWrite = &write;
  mine->methods.xTruncate = &truncate;
  mine->methods.xSync = &sync;
  mine->methods.xShmLock = &shm_lock;
  mine->path = name == nullptr ? "" : name;
  mine->is_journal = (flags & (SQLITE_OPEN_WAL | SQLITE_OPEN_MAIN_JOURNAL)) != 0;
  if ((flags & SQLITE_OPEN_MAIN_DB) != 0) mine->kind = FaultVfs::File::database;
  if ((flags & SQLITE_OPEN_WAL) != 0) mine->kind = FaultVfs::File::wal;
  active->opened(*mine, is_new);
  file->pMethods = &mine.release()->methods;
  return code;
}

}  // namespace

FaultVfs::FaultVfs() {
  active = this;
  original = sqlite3_vfs_find(nullptr);
  shim = *original;
  shim.zName = kName;
  shim.pNext = nullptr;
  shim.xOpen = &open;
  shim.xDelete = &remove;
  sqlite3_vfs_register(&shim, 1);
}

FaultVfs::~FaultVfs() {
  sqlite3_vfs_unregister(&shim);
  sqlite3_vfs_register(original, 1);
  active = nullptr;
}

void FaultVfs::fail(Call call, int nth, int code) {
  failed_ = false;
  code_ = code;
  left_[static_cast<std::size_t>(call)] = nth - 1;
}

void FaultVfs::leave_room(std::int64_t bytes) {
  failed_ = false;
  room_ = bytes;
}

void FaultVfs::heal() {
  for (std::atomic<int>& left : left_) left = kNever;
  failed_ = false;
  room_ = kNever;
}

/// Files without a name are gone after a power cut in any case.
WriteCache* FaultVfs::cache_of(const OpenFile& file) const { return file.path.empty() ? nullptr : cache_; }

int FaultVfs::next(Call call) {
  std::atomic<int>& left = left_[static_cast<std::size_t>(call)];
  if (left == kNever) return SQLITE_OK;
  if (left > 0) {
    --left;
    return SQLITE_OK;
  }
  failed_ = true;
  return code_;
}

void FaultVfs::opened(const OpenFile& file, bool is_new) {
  opens_ += file.kind == File::database ? 1 : 0;
  if (WriteCache* cache = cache_of(file)) cache->opened(file.path, is_new);
}

int FaultVfs::before_read(const OpenFile& file, std::int64_t offset, int size) {
  const auto& [path, block] = bad_block_;
  if (!path.empty() && file.path == path && offset < block + kBlock && offset + size > block)
    return SQLITE_IOERR_CORRUPTFS;
  return next(Call::read);
}

int FaultVfs::before_write(const OpenFile& file, std::int64_t offset, std::string_view bytes, std::int64_t grows) {
  if (file.kind == File::database && hook_) hook_();
  const int code = next(Call::write);
  if (code != SQLITE_OK) return code;
  if (room_ != kNever && grows > room_) {
    failed_ = true;
    return SQLITE_FULL;
  }
  if (room_ != kNever) room_ -= grows;
  if (file.path == bad_block_.first && offset == bad_block_.second && std::ssize(bytes) >= kBlock) bad_block_ = {};
  if (WriteCache* cache = cache_of(file)) cache->written(file.path, static_cast<std::size_t>(offset), bytes);
  changing();
  return SQLITE_OK;
}

int FaultVfs::before_truncate(const OpenFile& file, std::int64_t size) {
  const int code = next(Call::truncate);
  if (code != SQLITE_OK) return code;
  if (WriteCache* cache = cache_of(file)) cache->truncated(file.path, static_cast<std::size_t>(size));
  changing();
  return SQLITE_OK;
}

int FaultVfs::before_sync(const OpenFile& file) {
  const int code = next(Call::sync);
  if (code != SQLITE_OK) {
    if (WriteCache* cache = cache_of(file)) cache->sync_failed(file.path);
    return code;
  }
  changing();
  if (file.kind == File::wal && sync_hook_) sync_hook_();
  if (WriteCache* cache = cache_of(file)) cache->synced(file.path, file.is_journal);
  return SQLITE_OK;
}

void FaultVfs::before_remove(const std::string& path, bool sync_folder) {
  changing();
  if (cache_ != nullptr) cache_->removed(path, sync_folder);
}

}  // namespace waybill::test
