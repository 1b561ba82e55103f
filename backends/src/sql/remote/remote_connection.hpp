#pragma once
// The interface to one connection to a database server. The code in sql/remote/ is written against it, and mysql/ and
// postgres/ implement it.

#include <algorithm>
#include <chrono>
#include <memory>
#include <string>

#include "sql/table.hpp"
#include "waybill/registry.hpp"

namespace waybill::remote {

using backends::Query;
using backends::Statement;
using backends::Statements;

/// Times before the year 1, such as MySQL's zero date, are read as this.
inline constexpr Timestamp kFirstTime = std::chrono::sys_days{std::chrono::year{1} / 1 / 1};
inline constexpr Timestamp kLastTime = std::chrono::sys_days{std::chrono::year{10000} / 1 / 1} - Duration{1};

/// An error of a server or of its client library. Within a transaction it undoes only its statement, unless it is
/// `busy` or breaks the connection.
class ServerError : public StorageError {
 public:
  struct Traits {
    bool breaks_connection{false};    ///< The connection is unusable, and must be replaced.
    bool leaves_outcome_open{false};  ///< A COMMIT that fails with this error may have taken effect.
    bool lock_timeout{false};
    bool duplicate{false};          ///< A unique key has refused a row.
    bool refuses_row{false};        ///< A key, a constraint, a trigger or a column's type has refused a row.
    bool row_is_referenced{false};  ///< A foreign key has refused to let a row go.
    bool lacks_right{false};
    bool is_object_missing{false};  ///< The server does not know an object that is no table, such as a publication.
    SchemaFault schema_fault{SchemaFault::other};
  };

  ServerError(ErrorCode code, const std::string& what, Traits traits)
      : StorageError(code, what, traits.schema_fault), traits_(traits) {}
  [[nodiscard]] const Traits& traits() const noexcept { return traits_; }

 private:
  Traits traits_;
};

/// Thrown when a COMMIT was sent and no answer came, so that the transaction may or may not have taken effect.
struct CommitOutcomeUnknown {
  explicit CommitOutcomeUnknown(const ServerError& cause)
      : error(ErrorCode::outcome_unknown, std::string("whether it was committed is not known: ") + cause.what()) {}
  StorageError error;
};

/// Thrown when work went on after a failed statement, although the server had aborted the whole transaction. The store
/// runs the transaction again, and the connection then undoes failed statements one by one.
struct TransactionRetryNeeded {};

/// Returns the options with their statement timeout raised to at least `timeout`.
template <class Options>
[[nodiscard]] Options patient(Options options, Duration timeout) {
  options.timeout = std::max(options.timeout, timeout);
  return options;
}

template <class Options>
[[nodiscard]] Options in_mode(Options options, OpenMode mode) {
  options.mode = mode;
  return options;
}

/// A connection to a server, with its prepared statements, which are dropped when it closes. Thread-confined.
class Connection {
 public:
  /// Says how a store that waits for work is to sleep.
  struct NotificationSource {
    int socket{-1};  ///< The socket becomes readable when the server announces a commit, or is -1.
    std::optional<Duration> longest_sleep{};
  };

  explicit Connection(std::shared_ptr<const IClock> clock) : clock_(std::move(clock)) {}
  virtual ~Connection() = default;
  Connection(const Connection&) = delete;
  Connection& operator=(const Connection&) = delete;

  /// Returns the statements on biz_outbox_event.
  [[nodiscard]] virtual Statements& statements() noexcept = 0;
  /// These begin and end a transaction at READ COMMITTED. Use Transaction.
  virtual void begin() = 0;
  virtual void commit() = 0;
  virtual void roll_back() = 0;
  /// These shorten and restore the time for which a statement waits for a lock. Use ShortLockWait.
  virtual void shorten_lock_wait() = 0;
  virtual void restore_lock_wait() {}
  /// Has the server roll a transaction back when this process has neither sent nor read anything in it for so long, as
  /// when it is frozen or its machine is gone. Until this is called, the limit is the store's timeout.
  virtual void limit_transactions(std::chrono::seconds limit) = 0;

  /// The clock is nullptr if the store uses the server's clock.
  [[nodiscard]] const IClock* clock() const noexcept { return clock_.get(); }
  /// Returns the server's time, or that of the store's own clock. It asks the server at most once a second.
  [[nodiscard]] Timestamp now();
  /// The next now() asks the server, whose clock may have been set.
  void invalidate_server_time() noexcept { server_time_measured_at_ = {}; }
  /// With a clock of its own (tests), makes the time in statements that of the clock.
  virtual void follow_clock() {}
  /// Returns whether the server's list of sessions tells how long a commit has really waited.
  [[nodiscard]] virtual bool can_time_commits() const noexcept { return true; }

  /// Asks whether the server or this session is set read-only, as a replica is. This alone decides whether Waybill may
  /// write, whatever its account may do.
  [[nodiscard]] bool is_read_only();
  /// Throws ServerError `unavailable` if is_read_only().
  void require_writable();
  /// Returns true if the server lets privileged accounts write although it is read-only, so that we have to ask.
  [[nodiscard]] virtual bool exempts_administrators() const noexcept { return false; }
  /// Returns whether other nodes of a cluster take writes too. Their locks are not seen here, so of two conflicting
  /// transactions one is rolled back, at any statement or at its COMMIT.
  [[nodiscard]] virtual bool has_other_primaries() const noexcept { return false; }
  /// If the application, and not Waybill, created the named table (biz_outbox_event or biz_message_event), adapts
  /// statements() to the columns that it really has. Throws StorageError `schema` if the table is not usable.
  virtual void fit_to(const std::string& /*table*/) {}
  /// Returns whether biz_outbox_event keeps the microseconds of a claim's time.
  [[nodiscard]] virtual bool has_exact_times() const noexcept { return true; }
  /// Returns whether the claim index (on status and due time) of the table of `rows` has retry_count before the id.
  [[nodiscard]] virtual bool claim_index_has_tries(Statements& /*rows*/) { return false; }

  /// Asks the server to announce the commits of new events from now on, if it can.
  virtual void listen() {}
  /// Returns the socket to wait on, and for how long at most. Call it once before each sleep.
  [[nodiscard]] virtual NotificationSource notification_source() noexcept { return {}; }

  /// Implements Table::append() for biz_outbox_event.
  [[nodiscard]] virtual std::vector<AppendResult> append(backends::Batch& batch) = 0;
  /// Throws InvalidEvent for an event that no statement can carry.
  virtual void require_room(const NewEvent& /*event*/) {}
  /// Returns the findings for `doctor` that concern biz_outbox_event alone.
  [[nodiscard]] virtual std::vector<Finding> outbox_findings() = 0;
  /// Implements Table::writer_findings() for biz_outbox_event and biz_message_event. Other tables have none.
  [[nodiscard]] virtual std::vector<Finding> writer_findings(Statements& table) = 0;

 private:
  friend class Transaction;

  std::shared_ptr<const IClock> clock_;
  bool was_writable_{false};  ///< The last answer of is_read_only() was no.
  Timestamp server_time_{};
  std::chrono::steady_clock::time_point server_time_measured_at_{};
};

/// BEGIN … COMMIT; rolls back when it goes out of scope before commit().
///
/// It commits nothing on a read-only server. One row that is written on a replica can stop its replication, and a
/// primary can become a replica at any moment, so the server is asked just before each COMMIT. It is also asked before
/// BEGIN unless it took writes the last time, because even work that is rolled back takes locks and uses up ids.
class Transaction {
 public:
  explicit Transaction(Connection& connection);
  ~Transaction();
  Transaction(const Transaction&) = delete;
  Transaction& operator=(const Transaction&) = delete;
  /// Throws CommitOutcomeUnknown when the connection broke at it: the outcome is unknown.
  void commit();
  /// Throws StorageError `outcome_unknown` in that case, for a caller that does not look the outcome up.
  void commit_or_throw_storage_error();

 private:
  Connection& connection_;
  bool needs_rollback_{true};
};

}  // namespace waybill::remote
