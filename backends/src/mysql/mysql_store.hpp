#pragma once
// An open MySQL or MariaDB database: what is tried again, and what a lost COMMIT means.

#include <condition_variable>
#include <mutex>

#include "common/open_store.hpp"
#include "mysql/mysql_claim.hpp"
#include "mysql/mysql_connection.hpp"
#include "mysql/mysql_digits.hpp"

namespace waybill::mysql {

/// The one that the options name. Throws StorageError `schema` when waybill can't work on it.
[[nodiscard]] std::unique_ptr<backends::Table> open_table(Connection& connection, const MysqlOptions& options);

/// Has one connection. In read() each statement sees a moment of its own.
///
/// Every write is one short transaction at READ COMMITTED. A deadlock or a lock wait time-out is repeated here with
/// jitter; a connection that breaks is opened again at once, and by the next call when that fails or the server kept
/// silent for the whole time-out. A COMMIT whose answer was lost is looked up: append by its ids, claim and settle by
/// their tokens. A store that may write leaves a read-only server as soon as its address leads to a writable one.
class Store final : public backends::OpenStore {
 public:
  using Options = MysqlOptions;
  /// Numbers that change when there may be something to claim that the last claim did not see.
  using Signs = std::pair<ClaimScanner::Signs, std::int64_t>;

  /// What the functions over the store keep from call to call, whatever becomes of the connection.
  struct Memory {
    DigitWatch digits;
    /// Events whose settlement lost its COMMIT or waited in vain for a lock, and is not known to be recorded yet.
    std::set<std::int64_t> settled_apart{};
    std::int64_t newest_attempt{0};
    std::int64_t trimmed_at{0};    ///< the newest attempt when the oldest were removed
    bool short_claim{false};       ///< the last claim saw all and brought less than asked for
    std::optional<Signs> signs{};  ///< as of the last claim; empty: look at once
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
  /// The claim index has retry_count as third column.
  [[nodiscard]] bool seed_index() const { return session_->seed_index; }
  backends::Table& table() override { return *session_->table; }
  void start_over() override;
  [[nodiscard]] Signs signs() { return {scanner().signs(), table().sign()}; }
  [[nodiscard]] Timestamp now();
  bool wait_for_work(Duration timeout);
  /// ISubscriptionTables::wait(): the server tells of no commit.
  void wait_for_commit(Duration timeout);
  /// As now(), but it never opens the connection again.
  [[nodiscard]] Timestamp now_in_transaction() { return options_.clock ? options_.clock->now() : connection().now(); }
  /// ISubscriptionTables::commits(). A server does not tell of them.
  [[nodiscard]] static std::optional<std::int64_t> commits() { return std::nullopt; }
  void wake() noexcept;

  /// As write(), for work that can be looked up: after a lost COMMIT it throws LostCommit.
  template <class Work>
  auto transact(const char* doing, Work work) {
    return result_of(work, [&](const Task& task) { run_transaction(doing, task); });
  }
  /// `look` finds out what became of a lost COMMIT. Whatever hinders it, the outcome stays unknown.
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
  /// As write(), for work that is right to do again after a lost COMMIT, whether that was carried out or not.
  template <class Work>
  auto write_repeatable(const char* doing, Work work) {
    try {
      return transact(doing, work);
    } catch (const LostCommit& lost) {
      return look_up(doing, lost, [&] { return transact(doing, work); });
    }
  }

 private:
  /// What is tied to one connection; made anew after it broke.
  struct Session {
    explicit Session(const MysqlOptions& options);
    Connection connection;
    std::unique_ptr<backends::Table> table;
    bool seed_index;
    ClaimScanner scanner;
  };

  /// Repeats as long as the failure allows it: nothing was written then.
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
  bool at_work_{false};    ///< a task is running, which may call the store again
  bool read_only_{false};  ///< the server was, when it was last asked
  std::chrono::steady_clock::time_point ask_role_again_{};
  Memory memory_{DigitWatch(options_.log)};
  // The server's time as of the last answer:
  std::optional<Timestamp> known_time_;
  std::chrono::steady_clock::time_point known_time_at_{};
  std::chrono::steady_clock::time_point ask_time_again_{};
  // Waiting:
  std::mutex wake_mutex_;
  std::condition_variable waking_;
  bool woken_{false};
};

void create_subscription_tables(Store& store);

}  // namespace waybill::mysql
