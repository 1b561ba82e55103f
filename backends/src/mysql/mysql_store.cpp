#include "mysql/mysql_store.hpp"

#include <algorithm>
#include <random>
#include <thread>
#include <utility>

#include "mysql/mysql_schema.hpp"

namespace waybill::mysql {
namespace {

constexpr std::chrono::hours kLongestAlter{24};    ///< Building an index on a large table takes long.
constexpr std::chrono::seconds kNextTimeAfter{1};  ///< The pause after the server failed to tell the time.
constexpr int kMostAttempts = 12;
constexpr std::chrono::seconds kLongestBusy{10};  ///< Retries end after so long, or after the timeout.
constexpr std::chrono::seconds kAskRoleEvery{1};

void pause_before(int attempt) {
  thread_local std::minstd_rand random{std::random_device{}()};
  const int most = 1 << std::min(attempt, 7);  // ms
  std::this_thread::sleep_for(std::chrono::milliseconds{std::uniform_int_distribution<int>{1, most}(random)});
}

}  // namespace

Store::Session::Session(const MysqlOptions& options)
    : connection(options),
      table(open_table(connection, options)),
      seed_index(claim_index_is_the_seeds(table->rows())),
      scanner(connection, *table, seed_index),
      watch(table->rows(), seed_index) {}

Store::Store(MysqlOptions options)
    : options_(std::move(options)), ask_role_again_(std::chrono::steady_clock::now() + kAskRoleEvery) {
  try {
    open();
    if (options_.mode != OpenMode::read_only) table().check_at_start(options_.log);
  } catch (const StorageError& error) {
    rethrow_with("open", error);
  }
}

void Store::open() {
  session_.reset();
  if (options_.mode == OpenMode::create) {
    MysqlOptions patient = options_;
    patient.timeout = std::max<Duration>(options_.timeout, kLongestAlter);
    Connection connection(patient);
    migrate(connection, options_);
    options_.mode = OpenMode::read_write;  // A reconnect must not migrate again.
  }
  session_ = std::make_unique<Session>(options_);
  broken_ = false;
  memory_.signs.reset();
}

// After a failover the old primary still answers reads, so a connection with nothing to write would never notice. The
// old connection is kept until there is a better one: it still serves reads and an administrator's writes.
void Store::follow_primary() {
  const auto now = std::chrono::steady_clock::now();
  if (options_.mode == OpenMode::read_only || now < ask_role_again_) return;
  ask_role_again_ = now + kAskRoleEvery;
  const bool was_read_only = std::exchange(read_only_, connection().is_read_only());
  if (!read_only_) return;
  const auto say = [&](const std::string& what) {
    if (options_.log) options_.log(LogLevel::warning, "the server of '" + options_.database + "' " + what);
  };
  if (!was_read_only) say("is read-only; looking for a primary at its address");
  try {
    if (Connection(options_).is_read_only()) return;
  } catch (const StorageError&) {
    return;  // The address may lead nowhere while it moves.
  }
  open();
  read_only_ = false;
  say("takes writes again, on a new connection");
}

// A relay that waits for work on a server that refuses its writes must not appear healthy.
void Store::require_primary() {
  guarded("wait", [&] {
    if (read_only_) connection().write_nothing();
  });
}

void Store::rethrow_with(const char* doing, const StorageError& error) const {
  if (const auto* invalid = dynamic_cast<const InvalidEvent*>(&error)) throw InvalidEvent(*invalid);
  throw StorageError(error.code(), std::string(doing) + " on '" + options_.database + "': " + error.what());
}

void Store::run_guarded(const char* doing, const Task& task) {
  const auto begun = std::chrono::steady_clock::now();
  bool reopened = false;
  for (int attempt = 1;; ++attempt) {
    try {
      if (broken_ || session_ == nullptr) open();
      const backends::WorkLevel level(depth_);
      if (depth_ == 1) follow_primary();  // A task that is already running must keep its connection.
      connection().follow_clock();
      return task();
    } catch (const ServerError& error) {
      broken_ = broken_ || breaks_connection(error.number());
      // The user's table may have been altered. A new session reads what it is like now.
      if (error.code() == ErrorCode::schema && options_.table) broken_ = true;
      // A node that is cut off reports a lock timeout. A new connection reveals that, or leads to another node.
      if (error.number() == kLockWaitTimeout && session_ != nullptr && connection().in_galera()) broken_ = true;
      const auto passed = std::chrono::steady_clock::now() - begun;
      const bool again =
          error.code() == ErrorCode::busy
              ? attempt < kMostAttempts && passed < std::min<Duration>(kLongestBusy, options_.timeout)
              : broken_ && session_ != nullptr && passed < options_.timeout && !std::exchange(reopened, true);
      if (!again) rethrow_with(doing, error);
    } catch (const LostCommit&) {
      broken_ = true;
      throw;
    } catch (const StorageError& error) {
      rethrow_with(doing, error);
    }
    if (!broken_) pause_before(attempt);
  }
}

void Store::run_transaction(const char* doing, const Task& task) {
  guarded(doing, [&] {
    Transaction transaction(connection());
    try {
      task();
      transaction.commit();
    } catch (...) {
      table().rolled_back();
      throw;
    }
  });
}

void Store::run_write(const char* doing, const Task& task) {
  try {
    run_transaction(doing, task);
  } catch (const LostCommit& lost) {
    rethrow_with(doing, lost.error);
  }
}

// The relay also asks during a delivery, and must not lose its outcomes because the server is away just then.
Timestamp Store::now() {
  using std::chrono::steady_clock;
  if (options_.clock != nullptr) return options_.clock->now();
  if (steady_clock::now() >= ask_time_again_) {
    try {
      known_time_ = guarded("now", [&] { return connection().now(); });
      known_time_at_ = steady_clock::now();
    } catch (const StorageError&) {
      if (!known_time_) throw;
      ask_time_again_ = steady_clock::now() + kNextTimeAfter;
    }
  }
  return *known_time_ + std::chrono::duration_cast<Duration>(steady_clock::now() - known_time_at_);
}

void Store::start_over() {
  scanner().start_over();
  memory_.signs.reset();
}

WorkSigns Store::signs() {
  WorkSigns seen = watch().signs();
  seen.table = table().sign();
  return seen;
}

bool Store::wait_for_work(Duration timeout) {
  const auto until = std::chrono::steady_clock::now() + timeout;
  const auto was_woken = [&] { return std::exchange(woken_, false); };
  for (;;) {
    require_primary();
    const WorkSigns seen = read("wait", [&] { return signs(); });
    const bool changed = !memory_.signs || seen.is_news_after(*memory_.signs);
    memory_.signs = seen;
    std::unique_lock lock(wake_mutex_);
    if (was_woken() || changed) return true;
    const auto next = std::min(until, std::chrono::steady_clock::now() + options_.look_every);
    if (waking_.wait_until(lock, next, [&] { return woken_; })) return was_woken();
    if (next == until) return false;
  }
}

void Store::wait_for_commit(Duration timeout) {
  require_primary();
  std::unique_lock lock(wake_mutex_);
  waking_.wait_for(lock, std::min<Duration>(timeout, options_.look_every), [&] { return woken_; });
  woken_ = false;
}

void create_subscription_tables(Store& store) {
  store.guarded("subscriptions", [&] { make_parts(store.rows(), missing_for_subscriptions(store.rows()), {}); });
}

void Store::wake() noexcept {
  const std::lock_guard lock(wake_mutex_);
  woken_ = true;
  waking_.notify_all();
}

}  // namespace waybill::mysql
