// Maintains a SQLite file that the application keeps writing while the relay writes nothing, as when its network is
// down.
//
// Checkpoints and size limits are normally enforced in Waybill's own transactions. An application that inserts with
// plain SQL triggers neither, so its WAL and its file could fill the disk. A thread therefore waits for writes to the
// file, and then checkpoints, makes room and checks for damage.
//
// The "reserve" is disk space that the store holds in the file `PATH-reserve`, and "headroom" is the part of the disk
// that a store with limits leaves to its WAL and that reserve (sqlite_reserve.hpp).

#include <algorithm>
#include <thread>

#include "core/internal/threads.hpp"
#include "sqlite/recovery/sqlite_damage.hpp"
#include "sqlite/sqlite_operations.hpp"

namespace waybill::sqlite {
namespace {

/// The length of the WAL at which a connection of ours checkpoints after its own commit.
std::int64_t checkpoint_threshold_bytes(const SqliteOptions& options) {
  return std::int64_t{options.checkpoint_pages} * 4096;
}

/// Returns that length, or less if the disk of a bounded store has no room for it.
std::int64_t wal_limit_bytes(const SqliteOptions& options, const std::string& path) {
  if (options.max_events == 0 && options.max_bytes == 0) return checkpoint_threshold_bytes(options);
  return std::min(checkpoint_threshold_bytes(options), DiskShare(path).longest_wal());
}

/// Keeps the file and its WAL within their limits. It remembers which attempts did not help, so that it does not repeat
/// them after each write. Thread-confined.
class FileMaintenance {
 public:
  /// Makes room and checkpoints. Without `may_drop`, it only purges finished events. Room is made first, because a
  /// checkpoint on a full disk lets the writers go on.
  void maintain(Store& store, bool may_drop) {
    try {
      make_room(store, may_drop);
      shrink_overgrown_file(store);
    } catch (const StorageError& error) {
      // Even if no room can be made, the WAL must not grow without bound.
      if (error.code() == ErrorCode::busy || error.code() == ErrorCode::full) checkpoint(store);
      throw;
    }
    checkpoint(store);
  }
  /// Returns after how long to look again even if nothing is written, because something had to be put off.
  [[nodiscard]] Duration time_until_retry() const {
    const Duration checkpoint = checkpoint_retry_delay_ > Duration{0} ? checkpoint_retry_delay_ : Duration::max();
    return is_making_room_postponed_ ? std::min(checkpoint, std::max<Duration>(next_room_attempt_at_ - steady_time(),
                                                                               std::chrono::milliseconds{50}))
                                     : checkpoint;
  }
  void cancel_retries() {
    checkpoint_retry_delay_ = Duration{0};
    is_making_room_postponed_ = false;
  }

  /// Runs `work`, and logs a failure unless it is the same as the last one.
  void run_logging_errors(const SqliteOptions& options, const std::function<void()>& work) noexcept {
    try {
      work();
    } catch (const std::exception& error) {
      const auto* storage = dynamic_cast<const StorageError*>(&error);
      const ErrorCode code = storage != nullptr ? storage->code() : ErrorCode::unavailable;
      if (code != ErrorCode::busy && std::exchange(last_error_, error.what()) != error.what() && options.log)
        options.log(code == ErrorCode::corrupt ? LogLevel::error : LogLevel::warning, last_error_);
    }
  }

 private:
  static constexpr std::size_t kMaxRemovalsPerTransaction = 4096;

  /// Checkpoints when the WAL is an eighth beyond its usual limit, or has grown by that much since the last try. The
  /// margin lets our own connections go first, whose checkpoints would otherwise each be followed by one more. A retry
  /// with a doubling delay is scheduled before each try, and cancelled only if that succeeds.
  void checkpoint(Store& store) {
    Connection& connection = store.connection();
    const std::int64_t usual = wal_limit_bytes(store.options(), connection.real_path());
    const std::int64_t end = connection.unmoved_wal_end();
    const bool is_retry = checkpoint_retry_delay_ > Duration{0} && steady_time() >= checkpoint_retry_at_;
    if (end < wal_end_at_last_checkpoint_) wal_end_at_last_checkpoint_ = 0;
    if (!is_retry && end < std::max(usual, wal_end_at_last_checkpoint_) + usual / 8) return;
    wal_end_at_last_checkpoint_ = end;
    checkpoint_retry_delay_ =
        std::clamp<Duration>(2 * checkpoint_retry_delay_, std::chrono::milliseconds{50}, std::chrono::minutes{1});
    checkpoint_retry_at_ = steady_time() + checkpoint_retry_delay_;
    // On a full disk, the file can only grow into the reserve.
    const bool needs_reserve = usual < checkpoint_threshold_bytes(store.options());
    if (!needs_reserve &&
        !connection.checkpoint(std::min<Duration>(store.options().busy_timeout, std::chrono::seconds{1})))
      return;
    // The application's connection starts the WAL over, but does not shorten it.
    const bool is_long = static_cast<std::int64_t>(connection.wal_bytes()) > 2 * usual;
    if (needs_reserve || is_long) {
      if (!store.reserve().truncate_wal()) return;
      wal_end_at_last_checkpoint_ = 0;
    }
    checkpoint_retry_delay_ = Duration{0};
    store.reserve().maintain();
  }

  /// Makes room for the events that plain SQL inserts. It removes events in bounded transactions, which are made
  /// smaller if the disk has no room for their WAL.
  void make_room(Store& store, bool may_drop) {
    if (std::exchange(last_try_could_drop_events_, may_drop) != may_drop) next_room_attempt_at_ = Duration{0};
    is_making_room_postponed_ = steady_time() < next_room_attempt_at_;
    if (is_making_room_postponed_) return;
    const auto is_short = [&] { return is_short_of_space(store.table().upkeep(), store.bounds()); };
    if (!store.bounds().any() || !store.read("make room", is_short)) return;
    // If the disk lacks headroom, finished events are purged to restore it, whichever file has taken the space.
    const auto can_purge_for_headroom = [&] {
      return file_bytes(store.rows()).size > DiskShare(store.connection().real_path()).largest_file() &&
             can_shrink(store) && has_purgeable_events(store.table().upkeep());
    };
    while (store.read("make room", can_purge_for_headroom) && purge_for_room(store)) continue;
    const std::unique_ptr<const DropOrder> order = store.options().table ? nullptr : DropOrder::of(store.options());
    const auto shrink = [&](std::size_t most) {
      const Duration begun = steady_time();
      Bounds bounds = store.bounds(order.get());
      if (!may_drop) bounds.on_full = OnFull::reject;
      if (!Buffer(store.table().upkeep(), bounds, std::nullopt).shrink(most)) return false;
      // A search that was in vain has held the write lock, so the next one waits much longer than it took.
      if (is_short()) next_room_attempt_at_ = steady_time() + 50 * (steady_time() - begun);
      return true;
    };
    bool is_done = false;
    for (std::size_t most = kMaxRemovalsPerTransaction; !is_done;)
      most = store.fitting(most, nullptr, [&](std::size_t count) {
        is_done = store.write_for(Purpose::make_room, "make room", [&] { return shrink(count); });
      });
  }

  /// Plain INSERTs may outrun make_room(), and grow the file until the disk has no room for their WAL. This shrinks the
  /// file by that growth and no more. If another file has taken the headroom, it would also take whatever was freed.
  void shrink_overgrown_file(Store& store) {
    if (!store.bounds().any() || !can_shrink(store)) return;
    const FileBytes file = file_bytes(store.rows());
    const std::int64_t largest = DiskShare(store.connection().real_path()).largest_file();
    allowed_file_bytes_ = std::max(largest, std::min(allowed_file_bytes_, file.size));
    std::int64_t pages =
        std::min(file.size - allowed_file_bytes_, file.unused) / store.rows().integer("PRAGMA page_size");
    for (std::int64_t returned = 1; pages > 0 && returned != 0; pages -= returned)
      returned = static_cast<std::int64_t>(shrink_file(store, pages));
  }

  /// Where the WAL ended at the last try to checkpoint, or 0 if it has started over since.
  std::int64_t wal_end_at_last_checkpoint_{0};
  Duration checkpoint_retry_delay_{0};
  Duration checkpoint_retry_at_{0};
  Duration next_room_attempt_at_{0};  ///< Not enough could be freed, so the next try waits until this time.
  /// The size to which the file may be shrunk back: what it had while the disk had its headroom, or at the start.
  std::int64_t allowed_file_bytes_{INT64_MAX};
  bool is_making_room_postponed_{false};
  bool last_try_could_drop_events_{false};  ///< The last `may_drop`. A change of it ends the postponement.
  std::string last_error_;
};

/// Throwing `corrupt` within guarded() sets off the recovery that the options ask for, and then this runs once more.
void check_file(Store& store, Check check) {
  store.guarded("check", [&] {
    if (const std::optional<Damage> damage = find_damage(store.connection().handle(), check))
      throw StorageError(ErrorCode::corrupt, "the file is damaged: " + damage->description);
    if (check == Check::own_tables) return;
    clear_suspected_damage(store.connection().real_path());
    write_damage_report(store.connection().real_path(), {});
  });
}

/// Returns how to check a file that is suspected of damage. A store that quarantines uses the same check as at its
/// opening.
Check check_kind_for_suspect_file(const SqliteOptions& options) {
  return options.quarantine && !options.salvage ? Check::all_tables : Check::thorough;
}

/// Runs the thread that waits for writes to the file, for as long as this object lives.
class FileWatchThread {
 public:
  explicit FileWatchThread(const Store& relays)
      : options_(relays.options()), requested_options_(relays.requested_options()), path_(real_path_of(options_.path)) {
    requested_options_.mode = OpenMode::read_write;
    requested_options_.verify = false;
    wakeup_.follow(path_ + "-wal");
    thread_ = detail::start_thread([this] { run(); });
  }
  ~FileWatchThread() {
    wakeup_.wake();
    thread_.join();
  }
  FileWatchThread(const FileWatchThread&) = delete;
  FileWatchThread& operator=(const FileWatchThread&) = delete;

 private:
  /// The pause is short, as the WAL may grow unseen meanwhile.
  static constexpr Duration kPauseBetweenRounds = std::chrono::milliseconds{5};
  static constexpr Duration kDamageCheckInterval = std::chrono::hours{24};
  static constexpr Duration kDamageRecheckDelay = std::chrono::minutes{1};

  void run() {
    const auto timeout = [&] {
      return std::min(maintenance_.time_until_retry(),
                      is_damage_suspected(path_) ? kDamageRecheckDelay : kDamageCheckInterval);
    };
    for (Duration rest{0}; wakeup_.wait_for_write(rest, timeout()); rest = kPauseBetweenRounds) {
      maintenance_.run_logging_errors(options_, [&] { check_damage_if_due(); });
      maintenance_.run_logging_errors(options_, [&] { enforce_size_limits(); });
    }
  }

  /// Opens the thread's own connection at its first use, since most relays never need it.
  Store& store() { return store_ ? *store_ : store_.emplace(requested_options_); }

  // Plain SQL reports no damage, and neither do the application's own statements. So with recover=salvage the file is
  // checked once a day. It is also checked, whatever the options, when an append has left the file `PATH-suspect`.
  void check_damage_if_due() {
    const Duration now = steady_time();
    const bool is_suspected = now >= earliest_damage_recheck_ && is_damage_suspected(path_);
    if (!is_suspected && (now < next_damage_check_ || !options_.salvage)) return;
    next_damage_check_ = now + kDamageCheckInterval;
    earliest_damage_recheck_ = now + kDamageRecheckDelay;
    const bool has_reason = is_suspected || !known_damage(path_).empty();
    check_file(store(), has_reason ? check_kind_for_suspect_file(options_) : Check::own_tables);
    earliest_damage_recheck_ = now;
  }

  void enforce_size_limits() {
    const std::int64_t wal = length_of(path_ + "-wal");
    const bool is_large =
        options_.max_bytes != 0 && static_cast<std::uint64_t>(length_of(path_) + wal) > options_.max_bytes / 2;
    const bool is_disk_low = wal_limit_bytes(options_, path_) < checkpoint_threshold_bytes(options_);
    if (wal <= checkpoint_threshold_bytes(options_) && !is_large && !is_disk_low) return maintenance_.cancel_retries();
    Store& open = store();
    open.reload_rules();
    open.guarded("checkpoint", [&] {
      // Events that were already over the limit at the start are not dropped until the file grows further, so that they
      // get a chance to be delivered.
      const std::int64_t pages = open.connection().statements().integer("PRAGMA page_count");
      has_file_grown_ = has_file_grown_ || (last_page_count_ != 0 && pages > last_page_count_);
      last_page_count_ = pages;
      maintenance_.maintain(open, has_file_grown_);
    });
  }

  SqliteOptions options_;
  SqliteOptions requested_options_;
  std::string path_;
  FileMaintenance maintenance_;
  std::optional<Store> store_;
  std::int64_t last_page_count_{0};
  bool has_file_grown_{false};
  Duration next_damage_check_{steady_time() + kDamageCheckInterval};
  Duration earliest_damage_recheck_{0};  ///< A check that has failed is not repeated at each append.
  WakeUp wakeup_;
  std::thread thread_;
};

}  // namespace

void tend_shared_file(Store& store) noexcept {
  if (store.options().mode == OpenMode::read_only) return;
  FileMaintenance maintenance;
  maintenance.run_logging_errors(store.options(), [&] {
    if (is_damage_suspected(real_path_of(store.options().path)))
      check_file(store, check_kind_for_suspect_file(store.options()));
    store.reload_rules();
    store.guarded("checkpoint", [&] { maintenance.maintain(store, true); });
  });
}

std::shared_ptr<void> watch_shared_file(Store& store) {
  if (store.options().mode == OpenMode::read_only) return nullptr;
  return std::make_shared<FileWatchThread>(store);
}

}  // namespace waybill::sqlite
