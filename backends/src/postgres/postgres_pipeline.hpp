#pragma once
// Sends statements over a libpq connection, several in one round trip, and reads their results.

#include <deque>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "postgres/postgres_errors.hpp"

namespace waybill::postgres {

using Result = std::unique_ptr<PGresult, decltype(&PQclear)>;

/// A statement with its parameters as text. Its results are binary, so no setting of the session changes them.
/// Waybill's sessions turn sequential scans and some joins off, so that a plan does not depend on the table's
/// statistics. A "report" is a statement that is exempt from that, because its SQL has the comment `report`.
struct StatementRequest {
  std::string sql{};
  std::vector<Oid> parameter_types{};
  std::vector<std::optional<std::string>> parameter_values{};
  bool uses_default_planner{false};  ///< A report runs with the planner's defaults.
  bool was_sent{false};
  std::string prepared_name{};  ///< From its second run on, the server keeps it under this name.
  Result result{nullptr, PQclear};
};

/// Runs statements in libpq's pipeline mode, so that BEGIN, settings and savepoints travel with the statement that
/// needs them and cost no round trip of their own. Thread-confined. It does not own the connection, and throws
/// ServerError.
///
/// In PostgreSQL a failed statement aborts the whole transaction, but the shared code expects to go on after some
/// errors, as it can on MySQL. To avoid a savepoint for every statement, a transaction first runs without any. If work
/// goes on after an error, TransactionRetryNeeded is thrown, and the repeated transaction uses savepoints.
class Pipeline {
 public:
  /// The settings of a connection that Waybill owns. An application's connection has none, and is left as it is between
  /// calls.
  struct SessionConfig {
    Duration timeout;
    bool is_pooled;                     ///< Each transaction may get another server session.
    std::vector<std::string> settings;  ///< Behind a pooler, these statements begin each transaction.
    std::string default_planner_sql;
    std::string restricted_planner_sql;
  };

  explicit Pipeline(PGconn* connection) : connection_(connection) {}
  /// Declares that Waybill owns the connection, and sets or replaces its settings.
  void set_owned_session(SessionConfig session) { session_ = std::move(session); }
  /// Makes a setting hold from now on, in a session that is ours. No transaction may be open.
  void add_setting(const std::string& sql) { session_->is_pooled ? session_->settings.push_back(sql) : execute(sql); }

  /// Runs the requests in one round trip and, outside of a transaction, as one. `first` is run before them.
  void run(std::span<StatementRequest* const> requests, const std::string& first = {});
  /// Runs the request for its rows one by one. Call next_row() until it returns false, or else drain().
  void stream(StatementRequest& request);
  [[nodiscard]] bool next_row(StatementRequest& request);
  void drain() noexcept;
  /// Runs any number of statements without parameters.
  void execute(const std::string& sql);

  /// Sends nothing. BEGIN goes out with the next statement.
  void begin(const char* isolation = "READ COMMITTED") noexcept {
    wants_transaction_ = true;
    isolation_ = isolation;
  }
  /// Makes failed statements undo only themselves from the start, so that TransactionRetryNeeded is never thrown.
  void use_savepoints() noexcept { uses_savepoints_ = true; }
  void commit();
  void roll_back();
  /// Has the statement run with the next request.
  void defer(std::string sql) { deferred_statements_.push_back(std::move(sql)); }
  /// Reads what has arrived, and returns whether a notification has since the last call.
  [[nodiscard]] bool was_notified() noexcept;
  /// Throws if the connection is known to be broken, so that nothing is sent on it.
  void require_alive();

 private:
  /// The statements that are sent before and after a request, and the ROLLBACK that replaces `after` if it fails.
  struct SurroundingStatements {
    std::vector<std::string> before{};
    std::vector<std::string> after{};
    std::string error_recovery_sql{};
  };
  struct ExpectedResult {
    StatementRequest* request;
    std::string prepared_name{};  ///< If it is not empty, the result is that of preparing the request under it.
  };

  [[nodiscard]] SurroundingStatements surrounding_statements(bool uses_default_planner);
  void send(std::span<StatementRequest* const> requests, const std::string& first);
  void send_request(StatementRequest& request);
  void read_until(const StatementRequest* streamed);
  void read_until_sync();
  void store_result(Result result, const ExpectedResult& expected);
  void consume_notifications() noexcept;
  void throw_if_failed();
  void run_simple(const std::string& sql);
  [[nodiscard]] Result receive();
  void wait_for_socket();
  [[noreturn]] void throw_lost_connection(const std::string& why);

  PGconn* connection_;
  std::optional<SessionConfig> session_;
  std::vector<std::string> deferred_statements_;
  std::deque<ExpectedResult> expected_results_;
  std::string error_recovery_sql_;
  std::optional<ServerError> error_;  ///< The first error of this round trip.
  std::optional<ServerError> lost_connection_error_;
  std::string last_failure_text_;
  const char* isolation_{"READ COMMITTED"};
  std::uint64_t prepared_statement_count_{0};
  bool wants_transaction_{false};
  bool uses_savepoints_{false};       ///< The use of savepoints lasts until a transaction has no failed statement.
  bool has_statement_failed_{false};  ///< A statement of this transaction has failed.
  bool was_notified_{false};
};

}  // namespace waybill::postgres
