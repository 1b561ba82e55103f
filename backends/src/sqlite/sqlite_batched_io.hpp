#pragma once
// A VFS (SQLite's interface to the file system) that reduces the number of system calls. SQLite makes one call for each
// page, and two for each frame of the WAL. This layer joins adjacent writes, and reads ahead when small pages are read
// in sequence.

#include <SQLiteCpp/Database.h>
#include <sqlite3.h>

#include <cstdint>
#include <functional>
#include <memory>
#include <string>

namespace waybill::sqlite {

/// The VFS of one connection, on top of the process's default VFS. It must outlive the connection, and is confined to
/// its thread. The files get the same bytes in the same order, and the same syncs.
class BatchedIo {
 public:
  /// Call it once. Throws SQLite::Exception.
  [[nodiscard]] std::unique_ptr<SQLite::Database> open(const std::string& path, int flags);

  /// Runs `action` once, just before the connection next releases the WAL's write lock. Only a VFS sees that moment,
  /// since SQLite rolls a transaction back by itself when a statement or a commit finds the disk full. `action` runs
  /// inside SQLite, so it must neither throw nor use the connection, except for the methods of its open files.
  void before_write_unlock(std::function<void()> action) { before_write_unlock_ = std::move(action); }

  /// Frees about so many bytes of the disk, or returns false if it has no more to give.
  using FreeRoom = std::function<bool(std::int64_t bytes)>;
  /// A write that finds the disk full is repeated for as long as `free_room` returns true. It runs inside SQLite, as
  /// the action above does. nullptr ends that.
  void on_disk_full(FreeRoom free_room) { free_room_ = std::move(free_room); }

  /// What the connection is doing. Writes are joined only during a commit or a checkpoint, because there a delayed
  /// error still fails the whole work before others can see it.
  enum class Work {
    other,
    commit,
    checkpoint,  ///< Another connection must hold the write lock meanwhile.
  };

  /// Tells the VFS, for its lifetime, which work is running.
  class Scope {
   public:
    Scope(BatchedIo& io, Work work) : io_(io) { io_.current_work_ = work; }
    ~Scope() {
      io_.current_work_ = Work::other;
      io_.buffered_byte_count_ = 0;  // Only work that has failed leaves any.
    }
    Scope(const Scope&) = delete;
    Scope& operator=(const Scope&) = delete;

   private:
    BatchedIo& io_;
  };

 private:
  struct File;
  static constexpr int kMaxBufferedWriteBytes = 64 << 10;  ///< SQLite's largest page. A VFS need not take more at once.

  [[nodiscard]] int flush() noexcept;
  [[nodiscard]] int write_through(sqlite3_file* file, const void* bytes, int size, sqlite3_int64 offset) noexcept;

  sqlite3_vfs vfs_{};
  sqlite3_vfs* underlying_vfs_{nullptr};
  Work current_work_{Work::other};
  std::function<void()> before_write_unlock_;
  FreeRoom free_room_;
  /// Its first `buffered_byte_count_` bytes have yet to be written to `buffered_file_`, at `buffered_offset_`.
  std::unique_ptr<char[]> write_buffer_;
  int buffered_byte_count_{0};
  sqlite3_int64 buffered_offset_{0};
  sqlite3_file* buffered_file_{nullptr};
  std::uint64_t read_ahead_epoch_{1};  ///< Data that was read ahead is stale once this has changed.
};

}  // namespace waybill::sqlite
