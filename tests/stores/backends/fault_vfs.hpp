#pragma once
// Faults of the disk on purpose: SQLite's own file layer with a hand in everything that reads or changes a file.

#include <array>
#include <atomic>
#include <cstdint>
#include <functional>
#include <string>
#include <string_view>
#include <utility>

#include "backends/write_cache.hpp"

namespace waybill::test {

/// While it lives, connections that are opened in this process go through it. Close them before it ends. One at a time.
class FaultVfs {
 public:
  enum class Call { read, write, truncate, sync };
  enum class File { database, wal, other };

  FaultVfs();
  ~FaultVfs();
  FaultVfs(const FaultVfs&) = delete;
  FaultVfs& operator=(const FaultVfs&) = delete;

  /// The `nth` such call from now on (1: the next) and all after it fail with SQLite's `code`, until heal().
  void fail(Call call, int nth, int code);
  /// Files may grow by so many bytes, then writes that need more fail as on a full disk, until heal().
  void leave_room(std::int64_t bytes);
  /// Reads of the 4 KiB at this offset fail as on a bad sector, until all of them are written at once.
  void spoil_block(std::string path, std::int64_t offset) { bad_block_ = {std::move(path), offset}; }
  void heal();
  /// True when some call has failed since then; heal() forgets it.
  [[nodiscard]] bool has_failed() const { return failed_; }
  /// Runs before each write to a database file. In WAL mode only a checkpoint writes there.
  void on_database_write(std::function<void()> hook) { hook_ = std::move(hook); }
  /// Runs before each sync of a WAL.
  void on_wal_sync(std::function<void()> hook) { sync_hook_ = std::move(hook); }
  /// Runs each time that a connection has released the write lock of a WAL, which is when another writer may come in.
  void on_write_unlock(std::function<void()> hook) { unlock_hook_ = std::move(hook); }
  /// Tells `cache` of all files that are opened from now on, and of what changes them; nullptr: nobody.
  void tell(WriteCache* cache) { cache_ = cache; }
  /// Runs before each change of a file takes effect: a write, a truncation, a sync, a removal.
  void on_change(std::function<void()> hook) { change_hook_ = std::move(hook); }
  /// How often a database file was opened.
  [[nodiscard]] int database_opens() const { return opens_; }

  // For the file layer:
  struct OpenFile;
  void opened(const OpenFile& file, bool is_new);
  [[nodiscard]] int before_read(const OpenFile& file, std::int64_t offset, int size);
  [[nodiscard]] int before_write(const OpenFile& file, std::int64_t offset, std::string_view bytes, std::int64_t grows);
  [[nodiscard]] int before_truncate(const OpenFile& file, std::int64_t size);
  [[nodiscard]] int before_sync(const OpenFile& file);
  void before_remove(const std::string& path, bool sync_folder);
  void after_write_unlock() const {
    if (unlock_hook_) unlock_hook_();
  }

 private:
  static constexpr int kNever = -1;
  [[nodiscard]] int next(Call call);
  [[nodiscard]] WriteCache* cache_of(const OpenFile& file) const;
  void changing() const {
    if (change_hook_) change_hook_();
  }

  std::atomic<int> opens_{0};
  std::array<std::atomic<int>, 4> left_{kNever, kNever, kNever, kNever};  ///< calls until the first failure
  std::atomic<std::int64_t> room_{kNever};
  std::atomic<int> code_{0};
  std::atomic<bool> failed_{false};
  std::function<void()> hook_;
  std::function<void()> sync_hook_;
  std::function<void()> change_hook_;
  std::function<void()> unlock_hook_;
  WriteCache* cache_{nullptr};
  std::pair<std::string, std::int64_t> bad_block_;
};

}  // namespace waybill::test
