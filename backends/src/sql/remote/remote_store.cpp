// Implements remote::Store, the part of a store that MySQL, MariaDB and PostgreSQL share: running and retrying
// transactions, reconnecting, following a failover, and waiting for work.
//
// Several stores may share one connection, under its mutex. A "session" is that connection together with the table that
// was opened on it, and is replaced as a whole after an error. Each store has its own claim cursors (ScanState), which
// it rebuilds when it finds that the session has been replaced. "Change tokens" are hashes of the first claimable
// events (remote_watch.hpp), which a wait polls to learn whether a claim is worthwhile.

#include "sql/remote/remote_store.hpp"

#include <poll.h>
#include <sys/eventfd.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <random>
#include <thread>
#include <utility>

#include "sql/referenced_rows.hpp"
#include "sql/remote/remote_sessions.hpp"

namespace waybill::remote {
namespace {

constexpr std::chrono::seconds kServerTimeRetryDelay{1};  ///< The pause after the server failed to tell the time.
constexpr int kMaxAttemptsWhenBusy = 12;
constexpr std::chrono::seconds kMaxRetryTimeWhenBusy{10};  ///< Retries end after so long, or after the timeout.
constexpr std::chrono::seconds kReadOnlyCheckInterval{1};
constexpr std::chrono::seconds kIdleReadOnlyCheckInterval{10};
constexpr const char* kIdleWaitOperationName = "idle wait";

/// Sleeps for a random time, whose upper bound doubles with each attempt up to 128 ms.
void sleep_before_retry(int attempt) {
  thread_local std::minstd_rand random{std::random_device{}()};
  const int most = 1 << std::min(attempt, 7);  // ms
  std::this_thread::sleep_for(std::chrono::milliseconds{std::uniform_int_distribution<int>{1, most}(random)});
}

}  // namespace

Store::Session::Session(std::unique_ptr<Connection> opened, const Settings& settings)
    : connection(std::move(opened)),
      table(open_table(*connection, settings)),
      index_has_retry_count(connection->claim_index_has_tries(table->rows())) {}

Store::ScanState::ScanState(const SharedConnectionState& shared)
    : session(shared.session_generation),
      scanner(*shared.session->connection, *shared.session->table, shared.session->index_has_retry_count),
      new_work_detector(shared.session->table->rows(), shared.session->index_has_retry_count) {}

Store::Store(Settings settings)
    : settings_(std::move(settings)), wake_eventfd_(::eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK)) {
  if (!wake_eventfd_.is_open())
    throw StorageError(ErrorCode::unavailable, "open: this process has no file descriptor left");
}

void Store::start() {
  try {
    open();
    if (apply_rules()) open();
    if (settings_.mode != OpenMode::read_only) table().check_at_start(settings_.log);
  } catch (const StorageError& error) {
    rethrow_with_context("open", error);
  }
}

void Store::open() {
  shared_connection_->session.reset();
  if (settings_.mode == OpenMode::create) {
    migrate_reporting_lock_holders([&] { migrate(); }, [&] { return connect(); },
                                   settings_.table ? settings_.table->table : "");
    settings_.mode = OpenMode::read_write;  // A reconnect must not migrate again.
  }
  std::unique_ptr<Connection> opened = connect();
  if (settings_.mode != OpenMode::read_only) require_no_stuck_commit(*opened, settings_.timeout);
  if (shared_connection_->idle_transaction_limit)
    opened->limit_transactions(*shared_connection_->idle_transaction_limit);
  shared_connection_->session = std::make_unique<Session>(std::move(opened), settings_);
  ++shared_connection_->session_generation;
  reset_scan_state();
}

void Store::reset_scan_state() {
  scan_state_.emplace(*shared_connection_);
  state_between_calls_.change_tokens.reset();
}

// Servers count this limit in whole seconds.
void Store::limit_transactions(Duration lease) {
  using std::chrono::seconds;
  const seconds limit = std::max(std::chrono::floor<seconds>(std::min(lease, settings_.timeout)), seconds{1});
  const auto turn = lock_connection();
  if (shared_connection_->idle_transaction_limit && *shared_connection_->idle_transaction_limit <= limit) return;
  shared_connection_->idle_transaction_limit = limit;
  guarded("open", [&] { connection().limit_transactions(limit); });
}

std::shared_ptr<void> Store::share_connection(std::shared_ptr<void> other) {
  if (other == nullptr) return shared_connection_;
  shared_connection_ = std::static_pointer_cast<SharedConnectionState>(std::move(other));
  scan_state_->session = 0;  // No session has this number, so the next work rebuilds the scan state.
  return shared_connection_;
}

// After a failover the old primary still answers reads, so a connection with nothing to write would never notice. The
// old connection is kept until there is a better one, since it still serves reads.
void Store::reconnect_after_failover(Duration every) {
  const auto now = std::chrono::steady_clock::now();
  if (settings_.mode == OpenMode::read_only || now < shared_connection_->read_only_checked_at + every) return;
  shared_connection_->read_only_checked_at = now;
  const bool was_read_only = std::exchange(shared_connection_->is_read_only, connection().is_read_only());
  if (!shared_connection_->is_read_only) return;
  const auto say = [&](const std::string& what) {
    if (settings_.log) settings_.log(LogLevel::warning, "the server of '" + settings_.database + "' " + what);
  };
  if (!was_read_only) say("is read-only; looking for a primary at its address");
  try {
    if (connect()->is_read_only()) return;
  } catch (const StorageError&) {
    return;  // The address may lead nowhere while it moves.
  }
  open();
  shared_connection_->is_read_only = false;
  say("takes writes again, on a new connection");
}

// A relay that waits for work on a server that refuses its writes must not appear healthy.
void Store::require_primary(const char* doing) {
  guarded(doing, [&] {
    if (shared_connection_->is_read_only) connection().require_writable();
  });
}

void Store::rethrow_with_context(const char* doing, const StorageError& error) const {
  if (const auto* invalid = dynamic_cast<const InvalidEvent*>(&error)) throw InvalidEvent(*invalid);
  const std::string text = std::string(doing) + " on '" + settings_.database + "': " + error.what();
  const auto* server = dynamic_cast<const ServerError*>(&error);
  if (server != nullptr && server->traits().row_is_referenced) throw backends::RowReferencedError(error.code(), text);
  if (server != nullptr && server->traits().refuses_row) throw backends::RowRefusedError(error.code(), text);
  throw StorageError(error.code(), text, error.schema_fault());
}

// Runs the task under the connection's mutex, and repeats it after two kinds of ServerError:
// - After `busy` (a deadlock or a lock timeout) it tries again until the attempts or the time are used up. It pauses in
//   between, and other stores may use the connection meanwhile.
// - After another error that calls for a new connection it reconnects and tries again, but only once, and only if the
//   timeout has not passed.
//
// A COMMIT without an answer is never repeated here, since it may have taken effect.
void Store::run_guarded(const char* doing, const Task& task) {
  auto turn = lock_connection();
  const std::unique_ptr<Session>& session = shared_connection_->session;
  const auto begun = std::chrono::steady_clock::now();
  bool reopened = false;
  for (int attempt = 1;; ++attempt) {
    try {
      if (session == nullptr || session->is_broken) open();
      if (scan_state_->session != shared_connection_->session_generation) reset_scan_state();
      const backends::NestingDepthGuard level(task_nesting_depth_);
      // A task that is already running must keep its connection.
      if (task_nesting_depth_ == 1)
        reconnect_after_failover(std::string_view{doing} == kIdleWaitOperationName && !shared_connection_->is_read_only
                                     ? kIdleReadOnlyCheckInterval
                                     : kReadOnlyCheckInterval);
      if (task_nesting_depth_ == 1) check_access(doing);
      connection().follow_clock();
      return task();
    } catch (const ServerError& error) {
      if (session != nullptr && needs_new_connection(error)) session->is_broken = true;
      const auto passed = std::chrono::steady_clock::now() - begun;
      const bool again =
          error.code() == ErrorCode::busy
              ? attempt < kMaxAttemptsWhenBusy && passed < std::min<Duration>(kMaxRetryTimeWhenBusy, settings_.timeout)
              : session != nullptr && session->is_broken && passed < settings_.timeout &&
                    !std::exchange(reopened, true);
      if (!again) rethrow_with_context(doing, error);
    } catch (const CommitOutcomeUnknown&) {
      if (session != nullptr) session->is_broken = true;
      throw;
    } catch (const StorageError& error) {
      rethrow_with_context(doing, error);
    }
    if (session != nullptr && session->is_broken) continue;
    turn.unlock();
    sleep_before_retry(attempt);
    turn.lock();
  }
}

bool Store::needs_new_connection(const ServerError& error) {
  // The user's table may have been altered. A new session reads what it is like now.
  if (error.code() == ErrorCode::schema && settings_.table) return true;
  // A node that is cut off reports a lock timeout. A new connection reveals that, or leads to another node.
  return error.traits().breaks_connection || (error.traits().lock_timeout && connection().has_other_primaries());
}

// PostgreSQL aborts the whole transaction when one statement fails. If the task goes on after such a failure, as it may
// after a duplicate key, the connection throws TransactionRetryNeeded, and the task is run a second time.
void Store::run_transaction(const char* doing, const Task& task) {
  const auto is_committed = [&] {
    Transaction transaction(connection());
    try {
      task();
      transaction.commit();
      return true;
    } catch (const TransactionRetryNeeded&) {
      table().on_rollback();
      return false;
    } catch (...) {
      table().on_rollback();
      throw;
    }
  };
  guarded(doing, [&] {
    if (is_committed()) return;
    // The connection now undoes failed statements one by one.
    if (!is_committed()) throw StorageError(ErrorCode::unavailable, "the server has aborted the transaction twice");
  });
}

void Store::run_write(const char* doing, const Task& task) {
  try {
    run_transaction(doing, task);
  } catch (const CommitOutcomeUnknown& lost) {
    rethrow_with_context(doing, lost.error);
  }
}

// Returns the server's time. While the server is unreachable, it extrapolates from the last answer, because the relay
// also asks during a delivery and must not lose its outcomes over that.
Timestamp Store::now() {
  using std::chrono::steady_clock;
  if (settings_.clock != nullptr) return settings_.clock->now();
  if (steady_clock::now() >= retry_server_time_at_) {
    try {
      last_server_time_ = guarded("now", [&] { return connection().now(); });
      last_server_time_read_at_ = steady_clock::now();
    } catch (const StorageError&) {
      if (!last_server_time_) throw;
      retry_server_time_at_ = steady_clock::now() + kServerTimeRetryDelay;
    }
  }
  return *last_server_time_ + std::chrono::duration_cast<Duration>(steady_clock::now() - last_server_time_read_at_);
}

void Store::reset_claim_cursors() {
  scanner().start_over();
  state_between_calls_.change_tokens.reset();
}

// Sleeps until `until`, a notification from the server, or wake(), and returns true only for wake(). Another store that
// shares the connection may consume the notification first. The next poll then finds the work.
bool Store::sleep_until(std::chrono::steady_clock::time_point until) {
  using std::chrono::nanoseconds;
  Connection::NotificationSource notification_source;
  if (const auto turn = lock_connection(); is_connected()) notification_source = connection().notification_source();
  nanoseconds left = std::max<nanoseconds>(until - std::chrono::steady_clock::now(), nanoseconds{0});
  if (notification_source.longest_sleep) left = std::min<nanoseconds>(left, *notification_source.longest_sleep);
  timespec span{};
  span.tv_sec = static_cast<decltype(span.tv_sec)>(left / std::chrono::seconds{1});
  span.tv_nsec = static_cast<decltype(span.tv_nsec)>((left % std::chrono::seconds{1}).count());
  std::array<pollfd, 2> files{{{wake_eventfd_.get(), POLLIN, 0}, {notification_source.socket, POLLIN, 0}}};
  (void)::ppoll(files.data(), files.size(), &span, nullptr);  // After a signal, the caller merely looks early.
  eventfd_t count = 0;
  return ::eventfd_read(wake_eventfd_.get(), &count) == 0;
}

bool Store::refresh_change_tokens() {
  ChangeTokens seen = new_work_detector().change_tokens();
  seen.table_change_token = table().change_token();
  const std::optional<ChangeTokens> before = std::exchange(state_between_calls_.change_tokens, seen);
  return !before || seen.indicates_work_since(*before);
}

bool Store::wait_for_work(Duration timeout) {
  const auto until = std::chrono::steady_clock::now() + timeout;
  for (;;) {
    require_primary("wait");
    const bool changed = read("wait", [&] {
      if (timeout > Duration{0} && state_between_calls_.change_tokens) connection().listen();
      return refresh_change_tokens();
    });
    const auto now = std::chrono::steady_clock::now();
    if (sleep_until(changed ? now : std::min(until, now + settings_.look_every)) || changed) return true;
    if (std::chrono::steady_clock::now() >= until) return false;
  }
}

void Store::wait_for_commit(Duration timeout) {
  require_primary("wait");
  guarded("wait", [&] { connection().listen(); });
  (void)sleep_until(std::chrono::steady_clock::now() + std::min<Duration>(timeout, settings_.look_every));
}

void Store::doze(Duration timeout) {
  const auto until = std::chrono::steady_clock::now() + timeout;
  require_primary(kIdleWaitOperationName);
  guarded(kIdleWaitOperationName, [&] { connection().listen(); });
  (void)sleep_until(until);
}

// Returns whether an idle relay has a reason to claim. Such a relay makes no claims, and so none of their periodic
// rescans that find rows which were committed late. Instead, the check is now and then made from the very start of the
// indexes. After that it pauses for ten times as long as it took, and for five seconds at most.
bool Store::has_news() {
  return read(kIdleWaitOperationName, [&] {
    // No token changes when a due event stops waiting for a lock, or for an event that another relay delivers. So any
    // due event counts as a change.
    const auto check = [&] {
      return refresh_change_tokens() || state_between_calls_.change_tokens->due_events_hash != 0 ||
             new_work_detector().has_changes_beyond_tokens();
    };
    if (!full_check_pacer_.is_due()) return check();
    full_check_pacer_.begin();
    set_scans_from_index_start(true);
    const bool has_changed = check();
    set_scans_from_index_start(false);
    const std::int64_t late = table().late_change_token();
    full_check_pacer_.end();
    return (std::exchange(state_between_calls_.late_change_token, late) != late && late != 0) || has_changed;
  });
}

void Store::wake() noexcept { (void)::eventfd_write(wake_eventfd_.get(), 1); }

}  // namespace waybill::remote
