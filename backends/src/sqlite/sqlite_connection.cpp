#include "sqlite/sqlite_connection.hpp"

#include <SQLiteCpp/Exception.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <cstdlib>
#include <map>
#include <thread>
#include <utility>
#include <vector>

#include "core/internal/quoting.hpp"
#include "sql/counters.hpp"
#include "sql/schema/schema.hpp"
#include "sqlite/recovery/sqlite_damage.hpp"
#include "sqlite/sqlite_errors.hpp"
#include "sqlite/times/sqlite_time_forms.hpp"
#include "waybill/backends/sqlite_syncs.hpp"

namespace waybill::sqlite {
namespace {

std::atomic<std::uint64_t> syncs{0};  // of the process, as the kernel counts what it reads and writes

// Beside a tight writer the lock is free for a moment between two of its transactions: who waits long looks more often,
// so that nobody waits for ever.
constexpr std::chrono::microseconds kNap{500};
constexpr std::chrono::microseconds kImpatientNap{50};
constexpr std::chrono::milliseconds kPatience{10};
constexpr std::string_view kBegin = "BEGIN IMMEDIATE";
constexpr std::string_view kBeginRead = "BEGIN";
constexpr std::string_view kCommit = "COMMIT";
constexpr std::string_view kRollback = "ROLLBACK";
constexpr std::string_view kDataVersion = "PRAGMA data_version";
constexpr int kCachePages = -16384;       // KiB: enough for the hot leaves of every index, small enough for a device
constexpr int kSharedCachePages = -4096;  // KiB: for each of several writers
constexpr int kReaderCachePages = -1024;  // KiB: a server has many connections that only read
constexpr int kDeviceCachePages = -1024;  // KiB: a batch of 1,000 small events is written once
constexpr int kDeviceReaderCachePages = -256;
constexpr std::int64_t kUsualPage = 4096;

std::string immutable_uri(const std::string& path) {
  std::string uri = "file:";
  percent_encode(path, PlainCharacters::all_but("?#"), uri);
  return uri + "?immutable=1";
}

// WAL mode needs a -shm beside the file. Where none can be made and no WAL is there, nobody is writing, and the file by
// itself is the whole store.
std::unique_ptr<SQLite::Database> open_read_only(const std::string& path) {
  const int flags = SQLite::OPEN_READONLY | SQLite::OPEN_NOMUTEX;
  auto database = std::make_unique<SQLite::Database>(path, flags);
  const int code = database->tryExec("SELECT count(*) FROM sqlite_schema");
  if ((code != SQLITE_CANTOPEN && code != SQLITE_READONLY) || is_on_disk(real_path_of(path) + "-wal")) return database;
  return std::make_unique<SQLite::Database>(immutable_uri(path), flags | SQLite::OPEN_URI);
}

std::unique_ptr<SQLite::Database> open_database(const SqliteOptions& options, BatchedIo& io) {
  try {
    if (options.mode == OpenMode::read_only) return open_read_only(options.path);
    const int create = options.mode == OpenMode::create ? SQLite::OPEN_CREATE : 0;
    if (create != 0 && !is_on_disk(options.path)) {
      const std::string path = real_path_of(options.path);
      require_shared_memory(path, "open '" + options.path + "'");
      create_private_file(path);
    }
    return io.open(options.path, SQLite::OPEN_READWRITE | SQLite::OPEN_NOMUTEX | create);
  } catch (const SQLite::Exception& error) {
    if (options.mode != OpenMode::create && !is_on_disk(options.path))
      throw StorageError(ErrorCode::schema,
                         "'" + options.path + "' does not exist; create it with `waybill init" +
                             (options.profile == SqliteProfile::device ? " --preset device`" : "`"),
                         SchemaFault::new_store);
    throw_error(error.getExtendedErrorCode(), "open '" + options.path + "'", error.what());
  }
}

/// SQLite calls a file corrupt if it can't load one of its definitions, which a newer SQLite may have written.
void require_readable_definitions(sqlite3* db, const std::string& doing) {
  if (sqlite3_exec(db, "SELECT 1 FROM sqlite_schema LIMIT 1", nullptr, nullptr, nullptr) != SQLITE_CORRUPT) return;
  const std::string message = sqlite3_errmsg(db);
  if (find_damage(db, Check::definitions)) throw_error(SQLITE_CORRUPT, doing, message);
  throw StorageError(ErrorCode::schema, doing + ": " + message + " (SQLite " + sqlite3_libversion() +
                                            " can't read this definition, which a newer one may have written; let "
                                            "waybill use your application's SQLite, or rewrite the definition)");
}

void roll_back(Connection& connection) noexcept {
  if (sqlite3_get_autocommit(connection.handle()) != 0) return;
  try {
    connection.statements().get(kRollback).run();
  } catch (const StorageError&) {
    // The failure that brought us here is the one to tell; closing the connection rolls back as well.
  }
}

}  // namespace

BareHandle open_bare(const std::string& path) {
  sqlite3* opened = nullptr;
  const int code = sqlite3_open_v2(real_path_of(path).c_str(), &opened, SQLITE_OPEN_READWRITE, nullptr);
  BareHandle handle(opened, &sqlite3_close);
  if (code != SQLITE_OK) throw_error(code, "open '" + path + "'", sqlite3_errstr(code));
  return handle;
}

// A commit writes whole pages, one at least of each table and index that it touches: about a dozen in the life of a
// lone event, whatever their size.
std::string new_file_pragmas(const SqliteOptions& options) {
  return std::string(options.profile == SqliteProfile::device ? "PRAGMA page_size = 512;\n" : "") +
         "PRAGMA auto_vacuum = incremental;\n";
}

bool has_exclusive_locking(Statements& statements) {
  return first_text(statements.get("PRAGMA main.locking_mode")) == "exclusive";
}

// SQLite puts a file into WAL mode before it tries shared memory. If that fails, no program can open the file again.
void require_wal_support(sqlite3* db, const std::string& doing) {
  const std::string path = sqlite3_db_filename(db, "main");
  Statements statements(driver_of(db));
  if (path.empty() || has_exclusive_locking(statements)) return;
  sqlite3_exec(db, "PRAGMA schema_version", nullptr, nullptr, nullptr);  // In WAL mode, any read creates that index.
  if (!is_on_disk(path + "-shm")) require_shared_memory(path, doing);
}

// The change begins as a reader, and SQLite asks no busy handler for a reader that wants to write. Without `main`, the
// pragma would change the connection's attached files too.
void enter_wal_mode(sqlite3* db, Duration timeout, const std::string& doing) {
  require_wal_support(db, doing);
  const auto deadline = std::chrono::steady_clock::now() + timeout;
  while (sqlite3_exec(db, "PRAGMA main.journal_mode = WAL", nullptr, nullptr, nullptr) != SQLITE_OK) {
    if (sqlite3_errcode(db) != SQLITE_BUSY || std::chrono::steady_clock::now() >= deadline) throw_last_error(db, doing);
    std::this_thread::sleep_for(kNap);
  }
}

ReadTransaction::ReadTransaction(Connection& connection) : connection_(connection) {
  connection_.statements().get(kBeginRead).run();
}

ReadTransaction::~ReadTransaction() { roll_back(connection_); }

void BusyHandler::install(sqlite3* db) { sqlite3_busy_handler(db, &BusyHandler::nap, this); }

int BusyHandler::nap(void* self, int count) noexcept {
  auto& handler = *static_cast<BusyHandler*>(self);
  const auto now = std::chrono::steady_clock::now();
  if (count == 0) handler.since_ = now;
  if (now - handler.since_ >= handler.timeout_) return 0;
  std::this_thread::sleep_for(now - handler.since_ < kPatience ? kNap : kImpatientNap);
  return 1;
}

std::shared_ptr<WriterQueue> WriterQueue::at(const std::string& path) {
  static std::mutex mutex;
  static auto& queues = *new std::map<std::string, std::weak_ptr<WriterQueue>>;
  const std::lock_guard lock(mutex);
  std::weak_ptr<WriterQueue>& known = queues[path];
  std::shared_ptr<WriterQueue> queue = known.lock();
  if (!queue) known = queue = std::make_shared<WriterQueue>();
  return queue;
}

WriterQueue::Turn::Turn(WriterQueue& queue, Duration timeout) : queue_(queue) {
  std::unique_lock lock(queue_.mutex_);
  if (!std::exchange(queue_.taken_, true)) return;
  Waiter self;
  queue_.waiting_.push_back(&self);
  if (self.called.wait_for(lock, timeout, [&] { return self.has_turn; })) return;
  queue_.waiting_.erase(std::find(queue_.waiting_.begin(), queue_.waiting_.end(), &self));
  throw_error(SQLITE_BUSY, "sqlite", "database is locked");
}

WriterQueue::Turn::~Turn() {
  const std::lock_guard lock(queue_.mutex_);
  queue_.taken_ = !queue_.waiting_.empty();
  if (!queue_.taken_) return;
  Waiter& next = *queue_.waiting_.front();
  queue_.waiting_.pop_front();
  next.has_turn = true;
  next.called.notify_one();  // under the lock: it is gone as soon as it knows
}

WriterQueue::Handle::Handle(const std::string& path) : queue_(at(path)) {
  const std::lock_guard lock(queue_->mutex_);
  queue_->most_handles_ = std::max(queue_->most_handles_, ++queue_->handles_);
}

WriterQueue::Handle::~Handle() {
  const std::lock_guard lock(queue_->mutex_);
  if (--queue_->handles_ == 0) queue_->most_handles_ = 0;
}

int WriterQueue::descriptors() {
  const std::lock_guard lock(mutex_);
  return most_handles_;
}

WriteTransaction::WriteTransaction(Connection& connection) : connection_(connection) {
  connection_.size_cache();
  connection_.statements().get(kBegin).run();
}

WriteTransaction::~WriteTransaction() {
  if (open_) roll_back(connection_);
  connection_.io().before_write_unlock(nullptr);  // If the rollback has failed, the action must not run later.
  connection_.io().on_disk_full(nullptr);
}

void WriteTransaction::commit() {
  try {
    const BatchedIo::Scope batched(connection_.io(), BatchedIo::Work::commit);
    connection_.statements().get(kCommit).run();
  } catch (const StorageError& error) {
    // Still in the transaction: nothing was written, and the destructor rolls back. Else SQLite has ended it itself.
    if (sqlite3_get_autocommit(connection_.handle()) == 0 || error.code() == ErrorCode::full) throw;
    open_ = false;
    connection_.save_unsynced();
    throw StorageError(ErrorCode::outcome_unknown, std::string("commit: ") + error.what());
  }
  open_ = false;
}

Connection::Connection(const SqliteOptions& options)
    : options_(options),
      busy_(options.busy_timeout),
      database_(open_database(options, io_)),
      statements_(with_writers_zone(driver_of(handle(), options.clock.get()), options.time_zone)) {
  counted_.emplace_back(real_path());
  busy_.install(handle());
  try {
    set_pragmas();
  } catch (const StorageError& error) {
    if (error.code() == ErrorCode::corrupt) require_readable_definitions(handle(), "open '" + options.path + "'");
    throw;
  }
  add_time_functions(handle());
}

void Connection::run(const std::string& pragma) {
  statements_.driver().execute(pragma, "open '" + options_.path + "'");
}

// SQLite empties a connection's cache whenever another one has committed. So writers that take turns have no use for
// more than a transaction needs, and each would still fill its own large cache now and then.
void Connection::size_cache() {
  constexpr int kWritesUntilAlone = 16;
  const void* before = counted_.front().queue().last_writer.exchange(this);
  writes_until_alone_ = before != nullptr && before != this ? kWritesUntilAlone : std::max(writes_until_alone_ - 1, 0);
  const int usual = writes_until_alone_ > 0 ? kSharedCachePages : kCachePages;
  const int size = options_.profile == SqliteProfile::device ? kDeviceCachePages : usual;
  if (std::exchange(cache_pages_, size) != size) run("PRAGMA cache_size = " + std::to_string(size));
}

bool Connection::is_immutable() const {
  return sqlite3_uri_boolean(sqlite3_db_filename(handle(), "main"), "immutable", 0) != 0;
}

void Connection::set_durability(Durability durability) {
  run(std::string("PRAGMA synchronous = ") + (durability == Durability::full ? "FULL" : "NORMAL"));
}

void Connection::set_sync(Sync sync) {
  if (sync == sync_) return;
  set_durability(sync == Sync::now ? options_.durability : Durability::normal);
  sync_ = sync;
}

void Connection::save_unsynced() noexcept {
  try {
    const WriteTransaction never_committed(*this);
    write_wal_again(handle(), wal_end());
  } catch (const std::exception&) {
    // The commit's failure is the one to tell.
  }
}

void Connection::set_pragmas() {
  if (options_.mode != OpenMode::read_only && sqlite3_db_readonly(handle(), "main") == 1)
    throw StorageError(ErrorCode::denied, "open '" + options_.path + "': " +
                                              (is_mounted_read_only(real_path())
                                                   ? "its file system is mounted read-only (check and remount it"
                                                   : "the file is read-only (change its permissions") +
                                              "; `list`, `show` and `stats` work all the same)");
  const bool device = options_.profile == SqliteProfile::device;
  run("PRAGMA cache_size = " + std::to_string(device ? kDeviceReaderCachePages : kReaderCachePages));
  if (options_.mode == OpenMode::read_only) {
    run("PRAGMA query_only = 1");
    run("SELECT count(*) FROM sqlite_schema");  // a damaged or missing file shows itself here
    return;
  }
  // WAL mode writes the first page, and so fixes its size: an empty file is left to whoever makes the tables.
  const bool is_empty = statements_.integer("PRAGMA page_count") == 0;
  const std::string doing = "open '" + options_.path + "'";
  if (options_.mode == OpenMode::create) {
    require_wal_support(handle(), doing);
    if (is_empty) run(new_file_pragmas(options_));
  }
  if (is_empty ? options_.mode == OpenMode::create : has_table(statements_, "waybill_schema"))
    enter_wal_mode(handle(), options_.busy_timeout, doing);
  page_size_ = statements_.integer("PRAGMA page_size");
  if (device) run("PRAGMA secure_delete = FAST");  // some builds write zeros over each page that is freed
  zeroes_freed_pages_ = statements_.integer("PRAGMA secure_delete") == 1;
  set_durability(options_.durability);
  // The WAL shrinks to this size when it starts over after a checkpoint; that of a bounded store to what is in it, so
  // that its size on disk is what counts.
  const std::uint64_t wal_limit =
      options_.max_bytes != 0 ? 0 : std::uint64_t{options_.checkpoint_pages} * kUsualPage * 2;
  run("PRAGMA journal_size_limit = " + std::to_string(wal_limit));
  run("PRAGMA wal_autocheckpoint = 0");
  // The table's checks are for plain SQL; what comes through here was checked before (13 % of a whole cycle).
  run("PRAGMA ignore_check_constraints = 1");
  sqlite3_wal_hook(handle(), &Connection::on_wal, this);
}

bool Connection::empty_wal(Duration wait_for_lock, const BatchedIo::FreeRoom& free_room, const TakeRoom& take_room) {
  if (!close_gate(wait_for_lock)) return false;
  // The gate goes on reading until the lock is ours again: else another writer could start the WAL over, and fill it.
  sqlite3_stmt* reading = nullptr;
  sqlite3_prepare_v2(gate_->getHandle(), "SELECT 1 FROM sqlite_schema", -1, &reading, nullptr);
  std::unique_ptr<sqlite3_stmt, int (*)(sqlite3_stmt*)> pin(reading, &sqlite3_finalize);
  sqlite3_step(reading);
  const std::int64_t file_bytes =
      trim_wal(open_file(SQLITE_FCNTL_FILE_POINTER), open_file(SQLITE_FCNTL_JOURNAL_POINTER), page_size_);
  io_.on_disk_full(free_room);
  const auto take_back = [&] {
    io_.on_disk_full(nullptr);
    take_room(file_bytes);
  };
  if (!move_wal(take_back)) return false;
  const WriteTransaction never_committed(*this);
  pin.reset();
  before_write_unlock(take_room);
  // The WAL starts over with the first page that is written to it.
  add_to_counter(statements_, "wal_restarts", 1);
  sqlite3_db_cacheflush(handle());
  return wal_index_of(open_file(SQLITE_FCNTL_FILE_POINTER)).frames == 0;
}

std::int64_t Connection::wal_end() const {
  const WalIndex index = wal_index_of(open_file(SQLITE_FCNTL_FILE_POINTER));
  return index.is_known ? wal_frame_offset(index.frames, page_size_) : 0;
}

void Connection::before_write_unlock(const TakeRoom& take_room) {
  sqlite3_file* database = open_file(SQLITE_FCNTL_FILE_POINTER);
  sqlite3_file* wal = open_file(SQLITE_FCNTL_JOURNAL_POINTER);
  io_.before_write_unlock([=, this] {
    io_.on_disk_full(nullptr);
    take_room(trim_wal(database, wal, page_size_));
  });
}

void Connection::allow_zeroing(bool is_allowed) {
  if (std::exchange(is_zeroing_allowed_, is_allowed) != is_allowed && zeroes_freed_pages_)
    run(is_allowed ? "PRAGMA secure_delete = ON" : "PRAGMA secure_delete = FAST");
}

std::uint32_t Connection::commits() const { return wal_index_of(open_file(SQLITE_FCNTL_FILE_POINTER)).commits; }

int Connection::on_wal(void* self, sqlite3*, const char*, int pages) noexcept {
  auto& connection = *static_cast<Connection*>(self);
  connection.wal_pages_ = pages;
  ++connection.own_commits_;
  if (connection.options_.durability == Durability::full && connection.sync_ == Sync::now) ++syncs;
  return SQLITE_OK;
}

std::int64_t Connection::data_version() { return statements_.integer(kDataVersion); }

void Connection::checkpoint_if_due() noexcept {
  const int due = static_cast<int>(options_.checkpoint_pages * kUsualPage / page_size_);
  if (wal_pages_ < due) checkpoint_at_ = due;
  if (wal_pages_ < checkpoint_at_) return;
  // Beside tight writers the lock may be hard to get: try briefly, and insist when the WAL has grown far.
  const bool insist = wal_pages_ >= 4 * due;
  const bool done = try_checkpoint(insist ? options_.busy_timeout : Duration{std::chrono::milliseconds{20}});
  // A reader that pins the WAL, a busy lock, a disk in trouble: not again for a while.
  checkpoint_at_ = done ? due : wal_pages_ + std::max(due / 4, 1);
}

std::int64_t Connection::unmoved_wal_end() const {
  const WalIndex index = wal_index_of(open_file(SQLITE_FCNTL_FILE_POINTER));
  return index.moved < index.frames ? wal_frame_offset(index.frames, page_size_) : 0;
}

bool Connection::try_checkpoint(Duration wait_for_lock) noexcept {
  try {
    return checkpoint(wait_for_lock);
  } catch (const std::exception&) {
    return false;
  }
}

bool Connection::checkpoint(Duration wait_for_lock) {
  return close_gate(wait_for_lock) && move_wal([] {});
}

bool Connection::close_gate(Duration wait_for_lock) {
  if (gate_ == nullptr) {
    gate_ = std::make_unique<SQLite::Database>(real_path(), SQLite::OPEN_READWRITE | SQLite::OPEN_NOMUTEX);
    counted_.emplace_back(real_path());
    gate_busy_.install(gate_->getHandle());
    gate_->exec("PRAGMA wal_autocheckpoint = 0");
  }
  gate_busy_.set_timeout(wait_for_lock);
  return gate_->tryExec("BEGIN IMMEDIATE") == SQLITE_OK;
}

bool Connection::move_wal(const std::function<void()>& before_opening) {
  int in_wal = 0;
  int moved = 0;
  const int code = [&] {
    const BatchedIo::Scope batched(io_, BatchedIo::Work::checkpoint);
    return sqlite3_wal_checkpoint_v2(handle(), "main", SQLITE_CHECKPOINT_PASSIVE, &in_wal, &moved);
  }();
  const int extended = sqlite3_extended_errcode(handle());
  if (code != SQLITE_OK && extended == SQLITE_IOERR_FSYNC) write_wal_again(handle(), wal_end());
  before_opening();
  gate_->exec("ROLLBACK");
  if (code != SQLITE_OK && code != SQLITE_BUSY) throw_error(extended, "checkpoint", sqlite3_errstr(code));
  syncs += 3;  // the log before its pages are moved, the file behind them, the log's new head
  return code == SQLITE_OK && in_wal == moved;
}

}  // namespace waybill::sqlite

std::uint64_t waybill::sqlite_syncs() noexcept { return sqlite::syncs; }
