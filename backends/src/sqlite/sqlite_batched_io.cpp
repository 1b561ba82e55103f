// A VFS (SQLite's interface to the file system) that reduces the number of system calls. It wraps another VFS, joins
// adjacent writes, and reads ahead when small pages are read in sequence.
//
// Each connection has its own VFS, with one write buffer for its database and its WAL. Writes are buffered only while
// the connection has announced a commit or a checkpoint (`current_work_`). Each file has a read-ahead buffer, which is
// valid only while the file's `read_ahead_epoch` equals that of the VFS. So raising the latter discards both buffers.

#include "sqlite/sqlite_batched_io.hpp"

#include <algorithm>
#include <cstring>
#include <new>
#include <utility>

#include "sqlite/sqlite_wal.hpp"

namespace waybill::sqlite {

/// An open database, WAL or temporary file. The underlying VFS's own file object follows it in the same allocation.
struct alignas(8) BatchedIo::File : sqlite3_file {
  /// For larger pages, copying them again costs about as much as the calls that it saves.
  static constexpr int kMaxPageBytesForReadAhead = 1024;
  static constexpr int kReadAheadBytes = 16 << 10;
  static constexpr int kSequentialReadsThreshold = 4;

  BatchedIo& io;
  bool is_wal;
  sqlite3_io_methods methods{};
  std::unique_ptr<char[]> read_ahead_buffer{};
  sqlite3_int64 read_ahead_offset{0};
  std::uint64_t read_ahead_epoch{0};
  sqlite3_int64 last_read_offset{0};
  int sequential_read_count{0};

  static File& of(sqlite3_file* file) { return *static_cast<File*>(file); }
  sqlite3_file* underlying() { return reinterpret_cast<sqlite3_file*>(this + 1); }
  int flush() { return io.buffered_file_ == underlying() ? io.flush() : SQLITE_OK; }

  // Forwards a call to the underlying file. A snapshot begins with a lock or with a read of the WAL's index, and its
  // data does not change while it lasts. So any call but a read or a write discards what was read ahead in both files.
  template <auto kMethod, class Result, class... Arguments>
  static Result forward(sqlite3_file* file, Arguments... arguments) {
    sqlite3_file* underlying = of(file).underlying();
    ++of(file).io.read_ahead_epoch_;
    return (underlying->pMethods->*kMethod)(underlying, arguments...);
  }

  template <auto kMethod, class... Arguments>
  static int flush_and_forward(sqlite3_file* file, Arguments... arguments) {
    const int code = of(file).flush();
    return code != SQLITE_OK ? code : forward<kMethod, int>(file, arguments...);
  }

  template <auto kMethod, class Result, class... Arguments>
  static Result forward_vfs(sqlite3_vfs* vfs, Arguments... arguments) {
    sqlite3_vfs* underlying = static_cast<BatchedIo*>(vfs->pAppData)->underlying_vfs_;
    return (underlying->*kMethod)(underlying, arguments...);
  }

  template <auto... kMethods>
  void forward_file_methods() {
    ((underlying()->pMethods->*kMethods != nullptr ? void(methods.*kMethods = &forward<kMethods>) : void()), ...);
  }

  template <auto... kMethods>
  static void forward_vfs_methods(BatchedIo& io) {
    ((io.underlying_vfs_->*kMethods != nullptr ? void(io.vfs_.*kMethods = &forward_vfs<kMethods>) : void()), ...);
  }

  /// Returns whether `read_ahead_buffer` has the requested bytes. It fills the buffer once several reads in a row have
  /// each moved a little forward. If that fails, as at the end of the file or near a bad sector, the count of such
  /// reads is made negative, so that it does not try again within that stretch.
  bool read_ahead(int size, sqlite3_int64 offset) {
    if (size > kMaxPageBytesForReadAhead) return false;
    const sqlite3_int64 step = offset - std::exchange(last_read_offset, offset);
    if (read_ahead_epoch == io.read_ahead_epoch_ && offset >= read_ahead_offset &&
        offset + size <= read_ahead_offset + kReadAheadBytes)
      return true;
    sequential_read_count = step > 0 && step <= 8 * sqlite3_int64{size}
                                ? std::min(sequential_read_count + 1, kSequentialReadsThreshold)
                                : 0;
    if (sequential_read_count < kSequentialReadsThreshold) return false;
    if (read_ahead_buffer == nullptr) read_ahead_buffer.reset(new (std::nothrow) char[kReadAheadBytes]);
    const bool is_read =
        read_ahead_buffer != nullptr &&
        underlying()->pMethods->xRead(underlying(), read_ahead_buffer.get(), kReadAheadBytes, offset) == SQLITE_OK;
    read_ahead_offset = offset;
    read_ahead_epoch = is_read ? io.read_ahead_epoch_ : 0;
    if (!is_read) sequential_read_count = -kReadAheadBytes / size;
    return is_read;
  }

  static int read(sqlite3_file* file, void* bytes, int size, sqlite3_int64 offset) {
    File& self = of(file);
    if (const int code = self.flush(); code != SQLITE_OK) return code;
    if (self.io.current_work_ == Work::commit || !self.read_ahead(size, offset))
      return self.underlying()->pMethods->xRead(self.underlying(), bytes, size, offset);
    std::memcpy(bytes, self.read_ahead_buffer.get() + (offset - self.read_ahead_offset),
                static_cast<std::size_t>(size));
    return SQLITE_OK;
  }

  /// A write may be buffered only if SQLite is certain to make another call that flushes it, and to heed that call's
  /// error, before others can see the data. In a commit that call is the write of the commit frame. In a checkpoint it
  /// is the truncation of the database, which happens only if the checkpoint copies all frames.
  bool may_buffer_write() {
    if (is_wal) return io.current_work_ == Work::commit;
    return io.current_work_ == Work::checkpoint &&
           (io.buffered_byte_count_ != 0 || will_checkpoint_all_frames(underlying()));
  }

  static int write(sqlite3_file* file, const void* bytes, int size, sqlite3_int64 offset) {
    File& self = of(file);
    BatchedIo& io = self.io;
    self.read_ahead_epoch = 0;
    const bool is_buffered = size <= kMaxBufferedWriteBytes && self.may_buffer_write();
    if (!is_buffered || offset != io.buffered_offset_ + io.buffered_byte_count_ ||
        io.buffered_byte_count_ + size > kMaxBufferedWriteBytes)
      if (const int code = io.flush(); code != SQLITE_OK) return code;
    if (is_buffered && io.write_buffer_ == nullptr)
      io.write_buffer_.reset(new (std::nothrow) char[kMaxBufferedWriteBytes]);
    // SQLite writes a frame's header and its page separately. The header's second word is 0 unless the frame commits.
    // Such a header flushes the buffer, and all that follows it is written at once.
    const bool commits = self.is_wal && size == kWalFrameHeaderBytes &&
                         std::memcmp(static_cast<const char*>(bytes) + 4, "\0\0\0", 4) != 0;
    if (commits) io.current_work_ = Work::other;
    if (!is_buffered || io.write_buffer_ == nullptr) return io.write_through(self.underlying(), bytes, size, offset);
    if (io.buffered_byte_count_ == 0) io.buffered_offset_ = offset;
    io.buffered_file_ = self.underlying();
    std::memcpy(io.write_buffer_.get() + io.buffered_byte_count_, bytes, static_cast<std::size_t>(size));
    io.buffered_byte_count_ += size;
    return commits ? io.flush() : SQLITE_OK;
  }

  // A failed commit releases the write lock, and another writer may then use the same offsets. So its buffer is
  // discarded.
  static int lock(sqlite3_file* file, int first, int count, int flags) {
    if (BatchedIo& io = of(file).io; first == kWalWriteLock && (flags & SQLITE_SHM_UNLOCK) != 0) {
      io.buffered_byte_count_ = 0;
      if (io.before_write_unlock_) std::exchange(io.before_write_unlock_, nullptr)();
    }
    return forward<&sqlite3_io_methods::xShmLock, int>(file, first, count, flags);
  }

  // The WAL's index grows by this call, not by a write.
  static int map(sqlite3_file* file, int block, int size, int may_extend, void volatile** mapped) {
    for (const FreeRoom& free_room = of(file).io.free_room_;;) {
      const int code = forward<&sqlite3_io_methods::xShmMap, int>(file, block, size, may_extend, mapped);
      if (code != SQLITE_IOERR_SHMSIZE || !free_room || !free_room(size)) return code;
    }
  }

  static int close(sqlite3_file* file) {
    of(file).read_ahead_buffer.reset();
    return forward<&sqlite3_io_methods::xClose, int>(file);
  }

  static int open(sqlite3_vfs* vfs, const char* name, sqlite3_file* file, int flags, int* got) {
    using IoMethods = sqlite3_io_methods;
    BatchedIo& io = *static_cast<BatchedIo*>(vfs->pAppData);
    File& self = *new (file) File{{nullptr}, io, (flags & SQLITE_OPEN_WAL) != 0};
    self.underlying()->pMethods = nullptr;
    const int code = io.underlying_vfs_->xOpen(io.underlying_vfs_, name, self.underlying(), flags, got);
    if (self.underlying()->pMethods == nullptr) return code;
    IoMethods& methods = self.methods;
    methods.iVersion = std::min(self.underlying()->pMethods->iVersion, 2);  // Mapped pages would go past this layer.
    methods.xClose = &close;
    methods.xRead = &read;
    methods.xWrite = &write;
    methods.xTruncate = &flush_and_forward<&IoMethods::xTruncate>;
    methods.xSync = &flush_and_forward<&IoMethods::xSync>;
    methods.xFileSize = &flush_and_forward<&IoMethods::xFileSize>;
    self.forward_file_methods<&IoMethods::xLock, &IoMethods::xUnlock, &IoMethods::xCheckReservedLock,
                              &IoMethods::xFileControl, &IoMethods::xSectorSize, &IoMethods::xDeviceCharacteristics>();
    if (methods.iVersion == 2)
      self.forward_file_methods<&IoMethods::xShmMap, &IoMethods::xShmBarrier, &IoMethods::xShmUnmap>();
    if (methods.xShmMap != nullptr) {
      methods.xShmMap = &map;
      methods.xShmLock = &lock;
    }
    self.pMethods = &methods;
    return code;
  }
};

int BatchedIo::write_through(sqlite3_file* file, const void* bytes, int size, sqlite3_int64 offset) noexcept {
  for (;;) {
    const int code = file->pMethods->xWrite(file, bytes, size, offset);
    if (code != SQLITE_FULL || !free_room_ || !free_room_(size)) return code;
  }
}

// After an error the bytes stay, so that the work can't succeed without them.
int BatchedIo::flush() noexcept {
  if (buffered_byte_count_ == 0) return SQLITE_OK;
  const int code = write_through(buffered_file_, write_buffer_.get(), buffered_byte_count_, buffered_offset_);
  if (code == SQLITE_OK) buffered_byte_count_ = 0;
  return code;
}

std::unique_ptr<SQLite::Database> BatchedIo::open(const std::string& path, int flags) {
  using Vfs = sqlite3_vfs;
  underlying_vfs_ = sqlite3_vfs_find(nullptr);
  const std::string name = "waybill-" + std::to_string(reinterpret_cast<std::uintptr_t>(this));
  vfs_.iVersion = std::min(underlying_vfs_->iVersion, 2);
  vfs_.szOsFile = static_cast<int>(sizeof(File)) + underlying_vfs_->szOsFile;
  vfs_.mxPathname = underlying_vfs_->mxPathname;
  vfs_.zName = name.c_str();
  vfs_.pAppData = this;
  vfs_.xOpen = &File::open;
  File::forward_vfs_methods<&Vfs::xDelete, &Vfs::xAccess, &Vfs::xFullPathname, &Vfs::xDlOpen, &Vfs::xDlError,
                            &Vfs::xDlSym, &Vfs::xDlClose, &Vfs::xRandomness, &Vfs::xSleep, &Vfs::xCurrentTime,
                            &Vfs::xGetLastError>(*this);
  if (vfs_.iVersion == 2) File::forward_vfs_methods<&Vfs::xCurrentTimeInt64>(*this);
  // If it stayed in SQLite's list, it could become the application's default when that removes a VFS of its own.
  const auto unlist = [this](Vfs* vfs) {
    sqlite3_vfs_unregister(vfs);
    vfs->zName = underlying_vfs_->zName;  // ATTACH and VACUUM look up this name for their files.
  };
  sqlite3_vfs_register(&vfs_, 0);
  const std::unique_ptr<Vfs, decltype(unlist)> listed(&vfs_, unlist);
  return std::make_unique<SQLite::Database>(path, flags, 0, name);
}

}  // namespace waybill::sqlite
