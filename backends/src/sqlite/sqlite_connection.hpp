#pragma once
// One open connection of ours: pragmas, busy handler, write transactions, checkpoints.

#include <SQLiteCpp/Database.h>

#include <atomic>
#include <condition_variable>
#include <deque>
#include <functional>
#include <memory>
#include <mutex>
#include <string>

#include "common/buffer_places.hpp"
#include "sqlite/sqlite_batched_io.hpp"
#include "sqlite/sqlite_files.hpp"
#include "sqlite/sqlite_pace.hpp"
#include "sqlite/sqlite_statement.hpp"
#include "sqlite/sqlite_wal.hpp"
#include "waybill/backends/sqlite.hpp"

namespace waybill::sqlite {

using BareHandle = std::unique_ptr<sqlite3, decltype(&sqlite3_close)>;
/// Opens a file that exists for writing, with none of our settings.
[[nodiscard]] BareHandle open_bare(const std::string& path);

/// What a file is given before its first table; later only VACUUM changes it.
[[nodiscard]] std::string new_file_pragmas(const SqliteOptions& options);

/// Returns whether the connection is alone on its file. It may then keep the index of the WAL in its own memory.
[[nodiscard]] bool has_exclusive_locking(Statements& statements);
/// Throws StorageError unless the file is in WAL mode, or its file system has the shared memory that WAL mode needs.
void require_wal_support(sqlite3* db, const std::string& doing);
/// Puts the file into WAL mode. Throws StorageError, `busy` when the lock was not to be had in time.
void enter_wal_mode(sqlite3* db, Duration timeout, const std::string& doing);

/// Waits for a lock in naps of half a millisecond. SQLite's own handler backs off to 100 ms and starves a relay beside
/// a tight writer for seconds (research: 0.6-2.0 s against less than 0.1 s).
class BusyHandler {
 public:
  explicit BusyHandler(Duration timeout) : timeout_(timeout) {}
  void install(sqlite3* db);
  void set_timeout(Duration timeout) { timeout_ = timeout; }

 private:
  static int nap(void* self, int count) noexcept;
  Duration timeout_;
  std::chrono::steady_clock::time_point since_{};
};

/// Where this process's threads wait for each other before they write to a file. At SQLite's own lock each would look
/// again and again, and dozens of them would leave no time to write. Thread-safe.
class WriterQueue {
 public:
  /// The one of this path.
  [[nodiscard]] static std::shared_ptr<WriterQueue> at(const std::string& path);

  /// A turn lasts as long as this lives. Not had within the timeout: throws `busy`, as SQLite's own lock does.
  class Turn {
   public:
    Turn(WriterQueue& queue, Duration timeout);
    ~Turn();
    Turn(const Turn&) = delete;
    Turn& operator=(const Turn&) = delete;

   private:
    WriterQueue& queue_;
  };

  /// Counts a connection of ours to the file, as long as this lives.
  class Handle {
   public:
    explicit Handle(const std::string& path);
    ~Handle();
    Handle(const Handle&) = delete;
    Handle& operator=(const Handle&) = delete;
    [[nodiscard]] WriterQueue& queue() const noexcept { return *queue_; }

   private:
    std::shared_ptr<WriterQueue> queue_;
  };
  /// The most there have been at a time: SQLite keeps the descriptor of a closed connection while others are open.
  [[nodiscard]] int descriptors();

  std::atomic<bool> is_verified{false};           ///< Waybill's tables were read, and found sound.
  std::atomic<const void*> last_writer{nullptr};  ///< The connection that last began a write transaction.

  // For the one whose turn it is:
  Pace pace;
  bool shares_pace{false};  ///< with other processes; alone on the file that would only cost time
  Pace::Time company_known_until{0};

 private:
  struct Waiter {
    std::condition_variable called;
    bool has_turn{false};
  };
  std::mutex mutex_;
  std::deque<Waiter*> waiting_;  ///< first come, first served
  bool taken_{false};
  int handles_{0};
  int most_handles_{0};
};

/// When a commit reaches the disk, with Durability::full.
enum class Sync {
  now,
  later,  ///< with the next commit of anybody that is synced: they share the WAL
};

class Connection;

/// BEGIN IMMEDIATE ... COMMIT; rolls back when it is left without commit(). Immediate, because a deferred transaction
/// that turns into a writer fails at once with BUSY_SNAPSHOT, whatever the timeout.
class WriteTransaction {
 public:
  explicit WriteTransaction(Connection& connection);
  ~WriteTransaction();
  WriteTransaction(const WriteTransaction&) = delete;
  WriteTransaction& operator=(const WriteTransaction&) = delete;
  /// Throws StorageError: nothing was written, unless its code is `outcome_unknown`.
  void commit();

 private:
  Connection& connection_;
  bool open_{true};
};

/// BEGIN ... ROLLBACK: several questions, one snapshot. Short: a reader that stays pins the WAL.
class ReadTransaction {
 public:
  explicit ReadTransaction(Connection& connection);
  ~ReadTransaction();
  ReadTransaction(const ReadTransaction&) = delete;
  ReadTransaction& operator=(const ReadTransaction&) = delete;

 private:
  Connection& connection_;
};

/// Thread-confined.
class Connection {
 public:
  /// Opens the file with our pragmas; does not check the tables. A file that has tables, but not ours, keeps its
  /// journal mode. Throws StorageError.
  explicit Connection(const SqliteOptions& options);
  Connection(const Connection&) = delete;
  Connection& operator=(const Connection&) = delete;

  [[nodiscard]] sqlite3* handle() const noexcept { return database_->getHandle(); }
  [[nodiscard]] BatchedIo& io() noexcept { return io_; }
  /// About biz_outbox_event, whatever table is delivered from.
  [[nodiscard]] Statements& statements() noexcept { return statements_; }
  /// What the running write transaction has dropped. The store logs it after the commit.
  [[nodiscard]] backends::Drops& drops() noexcept { return drops_; }

  /// Changes when another connection has committed; our own commits do not change it.
  [[nodiscard]] std::int64_t data_version();
  /// Call after a commit: runs a checkpoint when the WAL has grown by checkpoint_pages. Never throws.
  void checkpoint_if_due() noexcept;
  /// Moves the WAL into the file while a second connection of ours holds the write lock, so that nobody can commit
  /// meanwhile: SQLite before 3.51.3 may lose commits otherwise. False when the lock was not to be had in time.
  bool checkpoint(Duration wait_for_lock);
  /// Takes back disk space that was released for a write. `file_bytes` is the size that the file has once the WAL is
  /// moved into it. It may run inside SQLite, so it must neither throw nor use the connection.
  using TakeRoom = std::function<void(std::int64_t file_bytes)>;
  /// A checkpoint that also gives the WAL's room back to the disk, unless somebody reads. `free_room` and `take_room`
  /// run under the write lock, so that no other writer gets at that room in between; they must not throw.
  /// Returns whether the WAL was emptied.
  bool empty_wal(Duration wait_for_lock, const BatchedIo::FreeRoom& free_room, const TakeRoom& take_room);
  /// Call it in a write transaction. However that ends, what lies behind the WAL's last commit is cut off and
  /// `take_room` is run, both still under the write lock. That also ends BatchedIo::on_disk_full().
  void before_write_unlock(const TakeRoom& take_room);
  /// Some builds of SQLite, such as Debian's, write zeros over each page that is freed. A deletion then needs as much
  /// room in the WAL as it frees. With `false`, only the pages that are written anyway are cleared.
  void allow_zeroing(bool is_allowed);
  /// While the write lock is held: how many commits there were, of any connection. Wraps around.
  [[nodiscard]] std::uint32_t commits() const;
  [[nodiscard]] std::uint64_t own_commits() const noexcept { return own_commits_; }
  /// As of our last commit.
  [[nodiscard]] int wal_pages() const noexcept { return wal_pages_; }
  /// Absolute, and without symbolic links.
  [[nodiscard]] std::string real_path() const { return sqlite3_db_filename(handle(), "main"); }
  /// Opened without a WAL, because none can be made in the folder.
  [[nodiscard]] bool is_immutable() const;
  /// Before a write: the page cache is small until the first one, and large while no other connection writes.
  void size_cache();
  /// Whether commits from now on are synced.
  void set_durability(Durability durability);
  /// For the commits from now on; outside of a transaction.
  void set_sync(Sync sync);
  /// After a commit that failed, maybe in its sync: earlier commits that waited for it are left to the next one.
  void save_unsynced() noexcept;
  /// After a commit: that stands, whatever becomes of the checkpoint. The next write will meet the disk's trouble.
  bool try_checkpoint(Duration wait_for_lock) noexcept;
  /// Returns where the last commit of anybody ends in the WAL, or 0 if a checkpoint has moved it all.
  [[nodiscard]] std::int64_t unmoved_wal_end() const;
  /// Size of the WAL file on disk.
  [[nodiscard]] std::uint64_t wal_bytes() const { return static_cast<std::uint64_t>(length_of(wal_path())); }
  [[nodiscard]] std::string wal_path() const { return real_path() + "-wal"; }
  /// Returns SQLite's own file for SQLITE_FCNTL_FILE_POINTER or SQLITE_FCNTL_JOURNAL_POINTER, or nullptr if not open.
  [[nodiscard]] sqlite3_file* open_file(int which) const { return open_file_of(handle(), which); }

 private:
  void set_pragmas();
  [[nodiscard]] bool close_gate(Duration wait_for_lock);
  /// Behind close_gate(), which it undoes after `before_opening`.
  bool move_wal(const std::function<void()>& before_opening);
  /// Where the WAL's last commit ends; 0: not known.
  [[nodiscard]] std::int64_t wal_end() const;
  void run(const std::string& pragma);
  static int on_wal(void* self, sqlite3*, const char*, int pages) noexcept;

  const SqliteOptions& options_;
  BusyHandler busy_;
  BatchedIo io_;
  std::unique_ptr<SQLite::Database> database_;
  Statements statements_;
  std::unique_ptr<SQLite::Database> gate_;  ///< holds the write lock during a checkpoint; opened at the first one
  BusyHandler gate_busy_{Duration{0}};
  std::deque<WriterQueue::Handle> counted_;
  backends::Drops drops_;
  std::uint64_t own_commits_{0};
  int cache_pages_{0};  ///< as size_cache() last set it
  int writes_until_alone_{0};
  Sync sync_{Sync::now};
  bool zeroes_freed_pages_{false};  ///< unless allow_zeroing() forbids it
  bool is_zeroing_allowed_{true};
  std::int64_t page_size_{4096};  ///< of a connection that writes; fixed in WAL mode
  int wal_pages_{0};
  int checkpoint_at_{0};
};

}  // namespace waybill::sqlite
