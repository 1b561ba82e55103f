#pragma once
// An open MySQL or MariaDB database, with its retries and its handling of a lost COMMIT.

#include <condition_variable>
#include <mutex>

#include "common/open_store.hpp"
#include "mysql/mysql_claim.hpp"
#include "mysql/mysql_connection.hpp"
#include "mysql/mysql_digits.hpp"

namespace waybill::mysql {

/// Opens the table that the options name. Throws StorageError `schema` if waybill can't work on it.
[[nodiscard]] std::unique_ptr<backends::Table> open_table(Connection& connection, const MysqlOptions& options);

/// One connection to a server. In read(), each statement sees its own snapshot.
///
/// Every write is one short transaction at READ COMMITTED. A deadlock or a lock wait time-out is repeated here with
/// jitter; a connection that breaks is opened again at once, and by the next call when that fails or the server kept
/// silent for the whole time-out. A COMMIT whose answer was lost is looked up: append by its ids, claim and settle by
/// their tokens. A store that may write leaves a read-only server as soon as its address leads to a writable one.
class Store final : public backends::OpenStore {
 public:
  using Options = MysqlOptions;

  /// State that the store's operations keep between calls, even across a reconnect.
  struct Memory {
    DigitWatch digits;
    /// Events whose settlement lost its COMMIT or timed out on a lock, and is not known to be recorded yet.
    std::set<std::int64_t> settled_apart{};
    std::int64_t newest_attempt{0};
    std::int64_t trimmed_at{0};        ///< The value of newest_attempt at the last trim.
    bool short_claim{false};           ///< The last claim saw everything and got fewer events than its limit.
    std::optional<WorkSigns> signs{};  ///< From the last claim or wait. If empty, the next wait ends at once.
    bool slow_replay_told{false};
  };

  explicit Store(MysqlOptions options);

  [[nodiscard]] const MysqlOptions& options() const noexcept { return options_; }
  [[nodiscard]] StoreTraits traits() const {
    return {.has_existing_table = options_.table.has_value(), .limits = options_.limits};
  }
  [[nodiscard]] bool keeps_attempts() const noexcept { return options_.attempts != 0; }
  [[nodiscard]] Memory& memory() noexcept { return memory_; }
  [[nodiscard]] Connection& connection() { return session_->connection; }
  [[nodiscard]] ClaimScanner& scanner() { return session_->scanner; }
  /// Returns whether the claim index has retry_count as its third column.
  [[nodiscard]] bool seed_index() const { return session_->seed_index; }
  backends::Table& table() override { return *session_->table; }
  void start_over() override;
  [[nodiscard]] WorkWatch& watch() { return session_->watch; }
  [[nodiscard]] WorkSigns signs();
  [[nodiscard]] Timestamp now();
  bool wait_for_work(Duration timeout);
  /// Implements ISubscriptionTables::wait() by sleeping, since the server announces no commits.
  void wait_for_commit(Duration timeout);
  /// Like now(), but it never reopens the connection.
  [[nodiscard]] Timestamp now_in_transaction() { return options_.clock ? options_.clock->now() : connection().now(); }
  [[nodiscard]] static std::optional<std::int64_t> commits() { return std::nullopt; }
  void wake() noexcept;

  /// Like write(), but throws LostCommit if the COMMIT gets no answer, so that the caller can look up its outcome.
  template <class Work>
  auto transact(const char* doing, Work work) {
    return result_of(work, [&](const Task& task) { run_transaction(doing, task); });
  }
  /// Calls `look` to find out what became of a lost COMMIT. If that fails, the outcome is reported as unknown.
  template <class Look>
  auto look_up(const char* doing, const LostCommit& lost, Look look) -> decltype(look()) {
    try {
      return look();
    } catch (const LostCommit&) {
      rethrow_with(doing, lost.error);
    } catch (const StorageError& error) {
      throw StorageError(ErrorCode::outcome_unknown, lost.error.what() + std::string("; then ") + error.what());
    }
  }
  /// Like write(), for work that is safe to repeat after a lost COMMIT, whether or not that took effect.
  template <class Work>
  auto write_repeatable(const char* doing, Work work) {
    try {
      return transact(doing, work);
    } catch (const LostCommit& lost) {
      return look_up(doing, lost, [&] { return transact(doing, work); });
    }
  }

 private:
  /// The state of one connection, which is rebuilt after it breaks.
  struct Session {
    explicit Session(const MysqlOptions& options);
    Connection connection;
    std::unique_ptr<backends::Table> table;
    bool seed_index;
    ClaimScanner scanner;
    WorkWatch watch;
  };

  /// Retries the task after failures that are known to have written nothing.
  void run_guarded(const char* doing, const Task& task) override;
  void run_read(const char* doing, const Task& task) override { run_guarded(doing, task); }
  void run_write(const char* doing, const Task& task) override;
  void run_transaction(const char* doing, const Task& task);
  void open();
  void follow_primary();
  void require_primary();
  [[noreturn]] void rethrow_with(const char* doing, const StorageError& error) const;

  MysqlOptions options_;
  std::unique_ptr<Session> session_;
  bool broken_{false};
  int depth_{0};           ///< The number of tasks that are running. A task may call the store again.
  bool read_only_{false};  ///< The server was read-only when it was last asked.
  std::chrono::steady_clock::time_point ask_role_again_{};
  Memory memory_{DigitWatch(options_.log)};
  // The server's time at its last answer.
  std::optional<Timestamp> known_time_;
  std::chrono::steady_clock::time_point known_time_at_{};
  std::chrono::steady_clock::time_point ask_time_again_{};
  std::mutex wake_mutex_;
  std::condition_variable waking_;
  bool woken_{false};
};

void create_subscription_tables(Store& store);

}  // namespace waybill::mysql
