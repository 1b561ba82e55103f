// A VFS (SQLite's interface to the file system) that reduces the number of system calls. It wraps another VFS, joins
// adjacent writes, and reads ahead when small pages are read in sequence.

#include "sqlite/sqlite_batched_io.hpp"

#include <algorithm>
#include <cstring>
#include <new>
#include <utility>

#include "sqlite/sqlite_wal.hpp"

namespace waybill::sqlite {

/// An open database file or WAL. The underlying VFS's own file object follows it in the same allocation.
struct alignas(8) BatchedIo::File : sqlite3_file {
  /// For larger pages, copying them again costs about as much as the calls that it saves.
  static constexpr int kLargestPageAhead = 1024;
  static constexpr int kReadAhead = 16 << 10;
  static constexpr int kReadsInARow = 4;

  BatchedIo& io;
  bool is_wal;
  sqlite3_io_methods methods{};
  std::unique_ptr<char[]> ahead{};
  sqlite3_int64 ahead_at{0};
  std::uint64_t ahead_epoch{0};
  sqlite3_int64 last_read{0};
  int reads_in_a_row{0};

  static File& of(sqlite3_file* file) { return *static_cast<File*>(file); }
  sqlite3_file* below() { return reinterpret_cast<sqlite3_file*>(this + 1); }
  int flush() { return io.buffered_file_ == below() ? io.flush() : SQLITE_OK; }

  // Forwards a call to the underlying file. A snapshot begins with a lock or with a read of the WAL's index, and its
  // data does not change while it lasts. So any call but a read or a write discards what was read ahead in both files.
  template <auto kMethod, class Result, class... Arguments>
  static Result forward(sqlite3_file* file, Arguments... arguments) {
    sqlite3_file* below = of(file).below();
    ++of(file).io.read_ahead_epoch_;
    return (below->pMethods->*kMethod)(below, arguments...);
  }

  template <auto kMethod, class... Arguments>
  static int flush_and_forward(sqlite3_file* file, Arguments... arguments) {
    const int code = of(file).flush();
    return code != SQLITE_OK ? code : forward<kMethod, int>(file, arguments...);
  }

  template <auto kMethod, class Result, class... Arguments>
  static Result forward_vfs(sqlite3_vfs* vfs, Arguments... arguments) {
    sqlite3_vfs* below = static_cast<BatchedIo*>(vfs->pAppData)->underlying_vfs_;
    return (below->*kMethod)(below, arguments...);
  }

  template <auto... kMethods>
  void forward_all() {
    ((below()->pMethods->*kMethods != nullptr ? void(methods.*kMethods = &forward<kMethods>) : void()), ...);
  }

  template <auto... kMethods>
  static void forward_all_of(BatchedIo& io) {
    ((io.underlying_vfs_->*kMethods != nullptr ? void(io.vfs_.*kMethods = &forward_vfs<kMethods>) : void()), ...);
  }

  /// Returns whether `ahead` has these bytes. If more can't be read, as at the end or near a bad sector, it has not.
  bool read_ahead(int size, sqlite3_int64 offset) {
    if (size > kLargestPageAhead) return false;
    const sqlite3_int64 step = offset - std::exchange(last_read, offset);
    if (ahead_epoch == io.read_ahead_epoch_ && offset >= ahead_at && offset + size <= ahead_at + kReadAhead)
      return true;
    reads_in_a_row = step > 0 && step <= 8 * sqlite3_int64{size} ? std::min(reads_in_a_row + 1, kReadsInARow) : 0;
    if (reads_in_a_row < kReadsInARow) return false;
    if (ahead == nullptr) ahead.reset(new (std::nothrow) char[kReadAhead]);
    const bool is_read =
        ahead != nullptr && below()->pMethods->xRead(below(), ahead.get(), kReadAhead, offset) == SQLITE_OK;
    ahead_at = offset;
    ahead_epoch = is_read ? io.read_ahead_epoch_ : 0;
    if (!is_read) reads_in_a_row = -kReadAhead / size;
    return is_read;
  }

  static int read(sqlite3_file* file, void* bytes, int size, sqlite3_int64 offset) {
    File& self = of(file);
    if (const int code = self.flush(); code != SQLITE_OK) return code;
    if (self.io.current_work_ == Work::commit || !self.read_ahead(size, offset))
      return self.below()->pMethods->xRead(self.below(), bytes, size, offset);
    std::memcpy(bytes, self.ahead.get() + (offset - self.ahead_at), static_cast<std::size_t>(size));
    return SQLITE_OK;
  }

  /// A write may be buffered only if SQLite is certain to make another call, and to heed its error, before it publishes
  /// the data. A commit ends with its commit frame. Only a checkpoint that moves all frames ends by truncating the
  /// database.
  bool may_buffer_write() {
    if (is_wal) return io.current_work_ == Work::commit;
    return io.current_work_ == Work::checkpoint && (io.buffered_byte_count_ != 0 || is_checkpoint_whole(below()));
  }

  static int write(sqlite3_file* file, const void* bytes, int size, sqlite3_int64 offset) {
    File& self = of(file);
    BatchedIo& io = self.io;
    self.ahead_epoch = 0;
    const bool is_buffered = size <= kLongestWrite && self.may_buffer_write();
    if (!is_buffered || offset != io.buffered_offset_ + io.buffered_byte_count_ ||
        io.buffered_byte_count_ + size > kLongestWrite)
      if (const int code = io.flush(); code != SQLITE_OK) return code;
    if (is_buffered && io.write_buffer_ == nullptr) io.write_buffer_.reset(new (std::nothrow) char[kLongestWrite]);
    // The second word of a frame's header is 0 unless the frame commits. All that follows it is written at once.
    const bool commits =
        self.is_wal && size == kFrameHead && std::memcmp(static_cast<const char*>(bytes) + 4, "\0\0\0", 4) != 0;
    if (commits) io.current_work_ = Work::other;
    if (!is_buffered || io.write_buffer_ == nullptr)
      return self.below()->pMethods->xWrite(self.below(), bytes, size, offset);
    if (io.buffered_byte_count_ == 0) io.buffered_offset_ = offset;
    io.buffered_file_ = self.below();
    std::memcpy(io.write_buffer_.get() + io.buffered_byte_count_, bytes, static_cast<std::size_t>(size));
    io.buffered_byte_count_ += size;
    return commits ? io.flush() : SQLITE_OK;
  }

  // A failed commit releases the write lock, and another writer may then use the same offsets. So its buffer is
  // discarded.
  static int lock(sqlite3_file* file, int first, int count, int flags) {
    if (BatchedIo& io = of(file).io; first == kWalWriteLock && io.current_work_ == Work::commit)
      io.buffered_byte_count_ = 0;
    return forward<&sqlite3_io_methods::xShmLock, int>(file, first, count, flags);
  }

  static int close(sqlite3_file* file) {
    of(file).ahead.reset();
    return forward<&sqlite3_io_methods::xClose, int>(file);
  }

  static int open(sqlite3_vfs* vfs, const char* name, sqlite3_file* file, int flags, int* got) {
    using M = sqlite3_io_methods;
    BatchedIo& io = *static_cast<BatchedIo*>(vfs->pAppData);
    if ((flags & (SQLITE_OPEN_MAIN_DB | SQLITE_OPEN_WAL)) == 0)
      return io.underlying_vfs_->xOpen(io.underlying_vfs_, name, file, flags, got);
    File& self = *new (file) File{{nullptr}, io, (flags & SQLITE_OPEN_WAL) != 0};
    self.below()->pMethods = nullptr;
    const int code = io.underlying_vfs_->xOpen(io.underlying_vfs_, name, self.below(), flags, got);
    if (self.below()->pMethods == nullptr) return code;
    M& methods = self.methods;
    methods.iVersion = std::min(self.below()->pMethods->iVersion, 2);  // Mapped pages would go past this layer.
    methods.xClose = &close;
    methods.xRead = &read;
    methods.xWrite = &write;
    methods.xTruncate = &flush_and_forward<&M::xTruncate>;
    methods.xSync = &flush_and_forward<&M::xSync>;
    methods.xFileSize = &flush_and_forward<&M::xFileSize>;
    self.forward_all<&M::xLock, &M::xUnlock, &M::xCheckReservedLock, &M::xFileControl, &M::xSectorSize,
                     &M::xDeviceCharacteristics>();
    if (methods.iVersion == 2) self.forward_all<&M::xShmMap, &M::xShmBarrier, &M::xShmUnmap>();
    if (methods.xShmMap != nullptr) methods.xShmLock = &lock;
    self.pMethods = &methods;
    return code;
  }
};

// After an error the bytes stay, so that the work can't succeed without them.
int BatchedIo::flush() noexcept {
  const int code = buffered_byte_count_ == 0 ? SQLITE_OK
                                             : buffered_file_->pMethods->xWrite(buffered_file_, write_buffer_.get(),
                                                                                buffered_byte_count_, buffered_offset_);
  if (code == SQLITE_OK) buffered_byte_count_ = 0;
  return code;
}

std::unique_ptr<SQLite::Database> BatchedIo::open(const std::string& path, int flags) {
  using V = sqlite3_vfs;
  underlying_vfs_ = sqlite3_vfs_find(nullptr);
  const std::string name = "waybill-" + std::to_string(reinterpret_cast<std::uintptr_t>(this));
  vfs_.iVersion = std::min(underlying_vfs_->iVersion, 2);
  vfs_.szOsFile = static_cast<int>(sizeof(File)) + underlying_vfs_->szOsFile;
  vfs_.mxPathname = underlying_vfs_->mxPathname;
  vfs_.zName = name.c_str();
  vfs_.pAppData = this;
  vfs_.xOpen = &File::open;
  File::forward_all_of<&V::xDelete, &V::xAccess, &V::xFullPathname, &V::xDlOpen, &V::xDlError, &V::xDlSym, &V::xDlClose,
                       &V::xRandomness, &V::xSleep, &V::xCurrentTime, &V::xGetLastError>(*this);
  if (vfs_.iVersion == 2) File::forward_all_of<&V::xCurrentTimeInt64>(*this);
  // If it stayed in SQLite's list, it could become the application's default when that removes a VFS of its own.
  const auto unlist = [this](V* vfs) {
    sqlite3_vfs_unregister(vfs);
    vfs->zName = underlying_vfs_->zName;  // ATTACH and VACUUM look up this name for their files.
  };
  sqlite3_vfs_register(&vfs_, 0);
  const std::unique_ptr<V, decltype(unlist)> listed(&vfs_, unlist);
  return std::make_unique<SQLite::Database>(path, flags, 0, name);
}

}  // namespace waybill::sqlite
