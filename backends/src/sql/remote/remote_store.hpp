#pragma once
// The part of a store that MySQL, MariaDB and PostgreSQL share: retries, reconnecting, failover and waiting for work.

#include <mutex>

#include "common/file_descriptor.hpp"
#include "core/internal/pacer.hpp"
#include "sql/open_store.hpp"
#include "sql/remote/aggregate_locks.hpp"
#include "sql/remote/remote_claim.hpp"
#include "sql/remote/remote_connection.hpp"
#include "waybill/registry.hpp"

namespace waybill::remote {

/// The options that all stores on a server have.
struct Settings {
  template <class Options>
  Settings(std::string name, const Options& options)
      : database(std::move(name)),
        mode(options.mode),
        limits(options.limits),
        attempts(options.attempts),
        table(options.table),
        timeout(options.timeout),
        look_every(options.look_every),
        clock(options.clock),
        log(options.log) {}

  std::string database;  ///< The name for messages.
  OpenMode mode;
  Limits limits;
  std::uint32_t attempts;           ///< How many failed attempts the history keeps; 0 turns it off.
  std::optional<TableModel> table;  ///< The table to deliver from, unless that is biz_outbox_event.
  Duration timeout;
  Duration look_every;  ///< How often a wait for work polls.
  std::shared_ptr<const IClock> clock;
  LogSink log;
};

/// Opens the table that the settings name. Throws StorageError `schema` if waybill can't work on it.
[[nodiscard]] std::unique_ptr<backends::Table> open_table(Connection& connection, const Settings& settings);

/// A store on a database server, with one connection. In read(), each statement sees its own snapshot.
///
/// Every write is one short transaction at READ COMMITTED. After a deadlock or a lock timeout, the work is repeated
/// following a random pause. A broken connection is reopened at once. If that fails, or the server was silent for the
/// whole timeout, the next call tries again. When a COMMIT gets no answer, its outcome is looked up: an append by its
/// ids, and a claim or a settlement by its tokens. A store that may write leaves a read-only server as soon as its
/// address leads to a writable one.
///
/// Stores on different threads may share their connection, so that a relay with many workers does not use up the
/// server's connections. They take turns for each piece of work, and each keeps its own cursors. So connection() and
/// table() may be used only within such work, or after lock_connection(): at any other time another thread may use or
/// replace them.
class Store : public backends::OpenStore {
 public:
  /// State that the store's operations keep between calls, even across a reconnect.
  struct StateBetweenCalls {
    /// Events whose settlement lost its COMMIT or timed out on a lock, and is not known to be recorded yet.
    std::set<std::int64_t> ids_to_settle_separately{};
    std::int64_t newest_attempt_id{0};
    std::int64_t attempt_id_at_last_trim{0};  ///< The value of newest_attempt_id at the last trim.
    bool last_claim_was_exhaustive{false};    ///< The last claim saw everything and got fewer events than its limit.
    /// The hashes that the last claim or wait has read, and with which the next wait compares to detect new work
    /// (remote_watch.hpp). If there are none, the next wait ends at once.
    std::optional<ChangeTokens> change_tokens{};
    bool has_tried_replay_index{false};
    /// Table::late_change_token() as has_news() last read it, or 0 after a claim that brought events.
    std::int64_t late_change_token{0};
    LockTableTrimmer lock_trimmer{};
  };

  [[nodiscard]] const Settings& settings() const noexcept { return settings_; }
  [[nodiscard]] StoreTraits traits() const {
    return {.has_existing_table = settings_.table.has_value(),
            .limits = settings_.limits,
            .fixed_fields = settings_.table ? fixed_fields(*settings_.table) : FixedFields{},
            .has_own_attempt_limit = settings_.table && has_own_attempt_limit(*settings_.table)};
  }
  [[nodiscard]] bool keeps_attempts() const noexcept { return settings_.attempts != 0; }
  [[nodiscard]] StateBetweenCalls& state_between_calls() noexcept { return state_between_calls_; }
  [[nodiscard]] Connection& connection() { return *shared_connection_->session->connection; }
  [[nodiscard]] ClaimScanner& scanner() { return scan_state_->scanner; }
  /// Returns whether the claim index has retry_count as its third column.
  [[nodiscard]] bool index_has_retry_count() const { return shared_connection_->session->index_has_retry_count; }
  backends::Table& table() override { return *shared_connection_->session->table; }
  void reset_claim_cursors() override;
  [[nodiscard]] NewWorkDetector& new_work_detector() { return scan_state_->new_work_detector; }
  [[nodiscard]] Timestamp now();
  /// Returns true as soon as there may be something to claim or wake() is called, and false after the timeout.
  bool wait_for_work(Duration timeout);
  /// Implements ISubscriptionTables::wait() by sleeping, unless the server announces a commit.
  void wait_for_commit(Duration timeout);
  /// These two implement the methods of StoreServices with the same names. doze() sleeps until the server announces
  /// a commit or the timeout ends, and has_news() returns whether anything has changed that calls for a claim.
  void doze(Duration timeout);
  [[nodiscard]] bool has_news();
  /// Like now(), but it never reopens the connection.
  [[nodiscard]] Timestamp now_in_transaction() { return settings_.clock ? settings_.clock->now() : connection().now(); }
  /// A server has no cheap counter of other connections' commits, as SQLite has.
  [[nodiscard]] static std::optional<std::int64_t> commits() { return std::nullopt; }
  void wake() noexcept;
  /// Has the server roll back a transaction of ours that stays silent for `lease` or the timeout, whichever is shorter,
  /// so that a frozen relay does not keep its locks. The limit is only ever lowered.
  void limit_transactions(Duration lease);
  /// Returns a handle to this store's connection. Given another store's handle, it first switches to that connection.
  [[nodiscard]] std::shared_ptr<void> share_connection(std::shared_ptr<void> other);
  /// While the result lives, no other store uses the connection.
  [[nodiscard]] std::unique_lock<std::recursive_mutex> lock_connection() {
    return std::unique_lock(shared_connection_->connection_mutex);
  }

  /// Is called in the transaction of each append.
  virtual void before_append(std::span<const NewEvent> /*events*/) {}
  /// Reads a page from a table that has waybill's indexes.
  [[nodiscard]] virtual std::vector<Event> read_indexed(Statements& view, const EventFilter& filter, const Page& page,
                                                        std::string_view columns) = 0;
  /// Returns whether the statement `count_backlog_by_index` is right for a table that has waybill's indexes.
  [[nodiscard]] virtual bool has_indexed_backlog(Statements& /*view*/) { return true; }
  /// Returns the statement that creates the index for replays, or nothing if that exists.
  [[nodiscard]] virtual std::string_view missing_replay_index_ddl() = 0;
  /// Builds it on a connection of its own, and holds up no writer for more than a second. Throws StorageError.
  virtual void build_replay_index() = 0;

  /// Like write(), but throws CommitOutcomeUnknown if the COMMIT gets no answer, so that the caller can look up its
  /// outcome.
  template <class Work>
  auto transact(const char* doing, Work work) {
    return result_of(work, [&](const Task& task) { run_transaction(doing, task); });
  }
  /// Calls `check` to find out what became of a lost COMMIT. If that fails, the outcome is reported as unknown.
  template <class Check>
  auto resolve_unknown_commit(const char* doing, const CommitOutcomeUnknown& lost, Check check) -> decltype(check()) {
    try {
      return check();
    } catch (const CommitOutcomeUnknown&) {
      rethrow_with_context(doing, lost.error);
    } catch (const StorageError& error) {
      throw StorageError(ErrorCode::outcome_unknown, lost.error.what() + std::string("; then ") + error.what());
    }
  }
  /// Like write(), for work that is safe to repeat after a lost COMMIT, whether or not that took effect.
  template <class Work>
  auto write_idempotent(const char* doing, Work work) {
    try {
      return transact(doing, work);
    } catch (const CommitOutcomeUnknown& lost) {
      return resolve_unknown_commit(doing, lost, [&] { return transact(doing, work); });
    }
  }

 protected:
  explicit Store(Settings settings);
  /// Opens the store. The constructor of the derived class calls it last. Throws StorageError.
  void start();
  /// Returns false after a reconnect has failed. The caller must hold the lock of lock_connection().
  [[nodiscard]] bool is_connected() const noexcept { return shared_connection_->session != nullptr; }

 private:
  /// The state of one connection, which is rebuilt after it breaks.
  struct Session {
    Session(std::unique_ptr<Connection> opened, const Settings& settings);
    std::unique_ptr<Connection> connection;
    std::unique_ptr<backends::Table> table;
    bool index_has_retry_count;  ///< See Store::index_has_retry_count().
    bool is_broken{false};
  };
  /// What the stores have in common that share a connection. `connection_mutex` guards the other members.
  struct SharedConnectionState {
    std::recursive_mutex connection_mutex;
    std::unique_ptr<Session> session;
    std::uint64_t session_generation{0};                         ///< How many sessions have been opened so far.
    std::optional<std::chrono::seconds> idle_transaction_limit;  ///< See Connection::limit_transactions().
    bool is_read_only{false};                                    ///< The server was read-only when it was last asked.
    std::chrono::steady_clock::time_point read_only_checked_at{std::chrono::steady_clock::now()};
  };
  /// This store's own view of the events. It refers to one session, and must run no statement once that is gone.
  struct ScanState {
    explicit ScanState(const SharedConnectionState& shared);
    std::uint64_t session;  ///< SharedConnectionState::session_generation at that time.
    ClaimScanner scanner;
    NewWorkDetector new_work_detector;
  };

  [[nodiscard]] virtual std::unique_ptr<Connection> connect() = 0;
  /// Creates the tables or brings them up to date, on a connection of its own.
  virtual void migrate() = 0;
  /// Applies the store's rules to the options, and returns true if that takes a new connection.
  [[nodiscard]] virtual bool apply_rules() = 0;
  /// Is called before each piece of work. Throws StorageError if the server would show it wrong rows without an error.
  virtual void check_access(std::string_view /*doing*/) {}
  /// With true, scans begin at the very start of their indexes, where they also find rows that were committed late.
  /// With false, they may skip the start again.
  virtual void set_scans_from_index_start(bool /*does*/) {}

  /// Retries the task after failures that are known to have written nothing.
  void run_guarded(const char* doing, const Task& task) override;
  void run_read(const char* doing, const Task& task) override { run_guarded(doing, task); }
  void run_write(const char* doing, const Task& task) override;
  void run_transaction(const char* doing, const Task& task);
  void open();
  void reset_scan_state();
  [[nodiscard]] bool needs_new_connection(const ServerError& error);
  void reconnect_after_failover(Duration every);
  void require_primary(const char* doing);
  /// Reads the change tokens, and returns whether they indicate new work.
  bool refresh_change_tokens();
  /// Sleeps until then, or until the server sends something. Returns true if wake() was called.
  bool sleep_until(std::chrono::steady_clock::time_point until);
  [[noreturn]] void rethrow_with_context(const char* doing, const StorageError& error) const;

  Settings settings_;
  std::shared_ptr<SharedConnectionState> shared_connection_{std::make_shared<SharedConnectionState>()};
  std::optional<ScanState> scan_state_;
  int task_nesting_depth_{0};  ///< The number of tasks that are running. A task may call the store again.
  StateBetweenCalls state_between_calls_;
  Pacer full_check_pacer_{Pacing{10, Duration{0}, std::chrono::seconds{5}}, steady_time};
  // The server's time at its last answer, from which now() extrapolates while the server is unreachable.
  std::optional<Timestamp> last_server_time_;
  std::chrono::steady_clock::time_point last_server_time_read_at_{};
  std::chrono::steady_clock::time_point retry_server_time_at_{};
  backends::FileDescriptor wake_eventfd_;  ///< An eventfd, so that one call waits for wake() and for the server.
};

}  // namespace waybill::remote
