// Looks after a file that the application writes while the relay has nothing to write, as when its link is down.

#include <algorithm>
#include <thread>

#include "sqlite/recovery/sqlite_damage.hpp"
#include "sqlite/sqlite_operations.hpp"
#include "waybill/detail/wording.hpp"

namespace waybill::sqlite {
namespace {

/// The length of the WAL at which a connection of ours checkpoints after its own commit.
std::int64_t usual_wal(const SqliteOptions& options) { return std::int64_t{options.checkpoint_pages} * 4096; }

/// Thread-confined. It remembers what has not helped, so that it is not tried again at each write.
class FileCare {
 public:
  /// Checkpoints a little later than our own connections, which would otherwise each be followed by one more.
  void checkpoint(Store& store) {
    const std::int64_t usual = usual_wal(store.options());
    Connection& connection = store.connection();
    const std::int64_t end = connection.unmoved_wal_end();
    const bool is_retry = retry_in_ > Duration{0} && steady_time() >= retry_at_;
    if (end < tried_at_) tried_at_ = 0;
    if (!is_retry && end < std::max(usual, tried_at_) + usual / 8) return;
    tried_at_ = end;
    retry_in_ = std::clamp<Duration>(2 * retry_in_, std::chrono::milliseconds{50}, std::chrono::minutes{1});
    retry_at_ = steady_time() + retry_in_;
    if (!connection.checkpoint(std::min<Duration>(store.options().busy_timeout, std::chrono::seconds{1}))) return;
    // The application's connection starts the WAL over, but does not shorten it.
    if (static_cast<std::int64_t>(connection.wal_bytes()) > 2 * usual && !store.reserve().empty_wal()) return;
    retry_in_ = Duration{0};
    store.reserve().tend();
  }
  /// Returns after how long to call checkpoint() even if nothing is written, because a reader or writer was in its way.
  [[nodiscard]] Duration retry_in() const { return retry_in_ > Duration{0} ? retry_in_ : Duration::max(); }
  void give_up_checkpoint() { retry_in_ = Duration{0}; }

  void keep_bound(Store& store) {
    const SqliteOptions& options = store.options();
    const auto size = static_cast<std::uint64_t>(length_of(store.connection().real_path()));
    if (options.max_bytes == 0 || size < next_size_ || !store.table().traits().bounded) return;
    const std::unique_ptr<const DropOrder> order = options.table ? nullptr : DropOrder::of(options);
    const Bounds bounds{0, options.max_bytes, options.on_full, order.get(), store.connection().handle()};
    if (!store.read("max_bytes", [&] { return is_over_bound(store.table().upkeep(), bounds); })) return;
    dropped_ += store.write_for(Purpose::remove, "max_bytes", [&] {
      Buffer buffer(store.table().upkeep(), bounds, std::nullopt);
      next_size_ = buffer.shrink() ? 0 : size + options.max_bytes / 8;
      return buffer.dropped();
    });
    if (steady_time() >= next_warning_) warn_of_drops(options);
  }

  void warn_of_drops(const SqliteOptions& options) {
    if (dropped_ == 0 || !options.log) return;
    options.log(LogLevel::warning, "the buffer is full: " + counted(std::exchange(dropped_, 0), "undelivered event") +
                                       " dropped, because the file has outgrown max_bytes");
    next_warning_ = steady_time() + std::chrono::minutes{1};
  }

  /// Runs `work`, and logs a failure unless it is the same as the last one.
  void attempt(const SqliteOptions& options, const std::function<void()>& work) noexcept {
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
  std::int64_t tried_at_{0};    ///< The WAL ended here at the last checkpoint, and has not started over since.
  std::uint64_t next_size_{0};  ///< Nothing could be freed, so the next try waits until the file has this size.
  Duration retry_in_{0};
  Duration retry_at_{0};
  std::uint64_t dropped_{0};
  Duration next_warning_{0};
  std::string last_error_;
};

/// Throwing `corrupt` within guarded() sets off the recovery that the options ask for, and then this runs once more.
void check_file(Store& store, Check check) {
  store.guarded("check", [&] {
    if (const std::optional<Damage> damage = find_damage(store.connection().handle(), check))
      throw StorageError(ErrorCode::corrupt, "the file is damaged: " + damage->words);
    if (check == Check::routine) return;
    clear_suspected_damage(store.connection().real_path());
    set_known_damage(store.connection().real_path(), {});
  });
}

/// A quarantine is not set off by more than its own check would find.
Check check_for_suspicion(const SqliteOptions& options) {
  return options.quarantine && !options.salvage ? Check::whole : Check::thorough;
}

class FileWatch {
 public:
  explicit FileWatch(const Store& relays)
      : options_(relays.options()), asked_(relays.asked_options()), path_(real_path_of(options_.path)) {
    asked_.mode = OpenMode::read_write;
    asked_.verify = false;
    wakeup_.follow(path_ + "-wal");
    thread_ = std::thread([this] { run(); });
  }
  ~FileWatch() {
    wakeup_.wake();
    thread_.join();
  }
  FileWatch(const FileWatch&) = delete;
  FileWatch& operator=(const FileWatch&) = delete;

 private:
  static constexpr Duration kRest = std::chrono::milliseconds{5};  // Short, as the WAL may grow unseen meanwhile.
  static constexpr Duration kCheckEvery = std::chrono::hours{24};
  static constexpr Duration kCheckAgain = std::chrono::minutes{1};

  void run() {
    const auto timeout = [&] {
      return std::min(care_.retry_in(), is_damage_suspected(path_) ? kCheckAgain : kCheckEvery);
    };
    for (Duration rest{0}; wakeup_.wait_for_write(rest, timeout()); rest = kRest) {
      care_.attempt(options_, [&] { look_for_damage(); });
      care_.attempt(options_, [&] { look_at_sizes(); });
    }
    care_.warn_of_drops(options_);
  }

  /// Most relays never need this connection.
  Store& store() { return store_ ? *store_ : store_.emplace(asked_); }

  // Plain SQL reports no damage, and neither do the application's own statements.
  void look_for_damage() {
    const Duration now = steady_time();
    const bool is_suspected = now >= not_before_ && is_damage_suspected(path_);
    if (!is_suspected && (now < next_check_ || !options_.salvage)) return;
    next_check_ = now + kCheckEvery;
    not_before_ = now + kCheckAgain;
    const bool has_reason = is_suspected || !known_damage(path_).empty();
    check_file(store(), has_reason ? check_for_suspicion(options_) : Check::routine);
    not_before_ = now;
  }

  void look_at_sizes() {
    const std::int64_t wal = length_of(path_ + "-wal");
    const bool is_large =
        options_.max_bytes != 0 && static_cast<std::uint64_t>(length_of(path_) + wal) > options_.max_bytes / 2;
    if (wal <= usual_wal(options_) && !is_large) return care_.give_up_checkpoint();
    Store& open = store();
    open.follow_rules();
    open.guarded("checkpoint", [&] {
      care_.checkpoint(open);
      // What lies beyond the bound at the start gets its chance to be delivered, until the file grows further.
      const std::int64_t pages = open.connection().statements().integer("PRAGMA page_count");
      if (first_pages_ == 0) first_pages_ = pages;
      if (pages > first_pages_) care_.keep_bound(open);
      first_pages_ = std::min(first_pages_, pages);
    });
  }

  SqliteOptions options_;
  SqliteOptions asked_;
  std::string path_;
  FileCare care_;
  std::optional<Store> store_;
  std::int64_t first_pages_{0};
  Duration next_check_{steady_time() + kCheckEvery};
  Duration not_before_{0};  ///< A check that has failed is not repeated at each append.
  WakeUp wakeup_;
  std::thread thread_;
};

}  // namespace

void tend_shared_file(Store& store) noexcept {
  if (store.options().mode == OpenMode::read_only) return;
  FileCare care;
  care.attempt(store.options(), [&] {
    if (is_damage_suspected(real_path_of(store.options().path)))
      check_file(store, check_for_suspicion(store.options()));
    store.follow_rules();
    store.guarded("checkpoint", [&] {
      care.checkpoint(store);
      care.keep_bound(store);
    });
  });
}

std::shared_ptr<void> watch_shared_file(Store& store) {
  if (store.options().mode == OpenMode::read_only) return nullptr;
  return std::make_shared<FileWatch>(store);
}

}  // namespace waybill::sqlite
