// Implements Pipeline, which sends several statements over a libpq connection in one round trip, and reads the results.
//
// send() queues the statements in libpq's pipeline mode, with an entry in expected_results_ for each. read_until_sync()
// reads the results in the same order, and then throws the first error. begin() sends nothing: BEGIN travels with the
// first statement of the transaction.
//
// session_ is set on a connection that Waybill owns. On an application's connection it is empty, and no BEGIN,
// savepoint or setting is added.

#include "postgres/postgres_pipeline.hpp"

#include <poll.h>

#include <algorithm>
#include <array>
#include <chrono>
#include <utility>

namespace waybill::postgres {
namespace {

using std::chrono::milliseconds;

constexpr int kBinaryResultFormat = 1;
constexpr milliseconds kMaxEncryptedPollTimeout{100};
constexpr milliseconds kMaxPollTimeout = std::chrono::hours{1};

}  // namespace

void Pipeline::throw_lost_connection(const std::string& why) {
  // The server may have said why before it hung up.
  lost_connection_error_ = lost_connection(error_ ? std::string_view(error_->what()) : why);
  if (error_ && error_->traits().leaves_outcome_open) lost_connection_error_ = error_;
  expected_results_.clear();
  throw ServerError(*lost_connection_error_);
}

void Pipeline::require_alive() {
  if (lost_connection_error_) throw ServerError(*lost_connection_error_);
  // The first read may get only the server's final message, and the second the end of the connection.
  for (int reads = 0; reads < 2; ++reads)
    if (PQconsumeInput(connection_) == 0) throw_lost_connection(PQerrorMessage(connection_));
}

// libpq may read only half of a decrypted record of 16 KiB. The socket does not tell of the rest, and neither does
// libpq. So an encrypted connection is read once more before it sleeps, and now and then while it does, because that
// very read may have begun another record.
void Pipeline::wait_for_socket() {
  using std::chrono::steady_clock;
  const int unsent = PQflush(connection_);
  pollfd file{PQsocket(connection_), static_cast<short>(unsent == 1 ? POLLIN | POLLOUT : POLLIN), 0};
  if (unsent < 0 || file.fd < 0) throw_lost_connection(PQerrorMessage(connection_));
  // The server's own statement_timeout comes first, and tells more.
  const steady_clock::time_point limit =
      session_ ? steady_clock::now() + session_->timeout + session_->timeout / 10 : steady_clock::time_point::max();
  const bool is_encrypted = PQsslInUse(connection_) != 0 || PQgssEncInUse(connection_) != 0;
  for (bool is_first = true;; is_first = false) {
    const milliseconds longest = !is_encrypted ? kMaxPollTimeout
                                 : is_first    ? milliseconds{0}
                                               : kMaxEncryptedPollTimeout;
    const milliseconds left = std::chrono::ceil<milliseconds>(limit - steady_clock::now());
    const int ready = ::poll(&file, 1, static_cast<int>(std::clamp(left, milliseconds{0}, longest).count()));
    if (PQconsumeInput(connection_) == 0) throw_lost_connection(PQerrorMessage(connection_));
    if (ready > 0 || PQisBusy(connection_) == 0) return;
    if (steady_clock::now() >= limit) throw_lost_connection("the server has not answered within the store's timeout");
  }
}

Result Pipeline::receive() {
  while (PQisBusy(connection_) != 0) wait_for_socket();
  Result result(PQgetResult(connection_), PQclear);
  if (PQstatus(connection_) != CONNECTION_OK) throw_lost_connection(PQerrorMessage(connection_));
  return result;
}

// Returns the statements to send before and after a request, and those that clean up if it fails:
// - BEGIN, if a transaction is wanted and not open yet. Behind a pooler, a request outside a transaction gets one of
//   its own, with a COMMIT, because the session's settings must be repeated in each transaction there.
// - A savepoint, so that an error undoes only this request. A transaction first runs without any. If its caller goes on
//   after an error has aborted it, TransactionRetryNeeded is thrown, and the repeated transaction uses savepoints.
// - The switch to the planner's default settings and back, for a request that asks for them.
Pipeline::SurroundingStatements Pipeline::surrounding_statements(bool uses_default_planner) {
  if (lost_connection_error_) throw ServerError(*lost_connection_error_);
  const PGTransactionStatusType status = PQtransactionStatus(connection_);
  if (status == PQTRANS_INERROR && !session_)
    throw StorageError(ErrorCode::invalid, "an error has aborted the transaction; roll it back" + last_failure_text_);
  if (status == PQTRANS_INERROR) {
    uses_savepoints_ = true;
    throw remote::TransactionRetryNeeded{};
  }
  SurroundingStatements surrounding_statements{std::exchange(deferred_statements_, {})};
  if (!session_) return surrounding_statements;
  if (status == PQTRANS_IDLE && (wants_transaction_ || session_->is_pooled)) {
    std::vector<std::string> begin{std::string("BEGIN ISOLATION LEVEL ") + isolation_};
    begin.insert(begin.end(), session_->settings.begin(), session_->settings.end());
    surrounding_statements.before.insert(surrounding_statements.before.begin(), begin.begin(), begin.end());
    if (!wants_transaction_)
      surrounding_statements = {std::move(surrounding_statements.before), {"COMMIT"}, "ROLLBACK"};
  }
  if (wants_transaction_ && uses_savepoints_) {
    surrounding_statements.before.emplace_back("SAVEPOINT waybill");
    surrounding_statements = {
        std::move(surrounding_statements.before), {"RELEASE waybill"}, "ROLLBACK TO waybill; RELEASE waybill"};
  }
  if (uses_default_planner) surrounding_statements.before.push_back(session_->default_planner_sql);
  if (uses_default_planner && wants_transaction_)
    surrounding_statements.after.push_back(session_->restricted_planner_sql);
  return surrounding_statements;
}

// A request is prepared under a name at its second run, so that one that runs only once leaves nothing on the server.
// That is never done behind a pooler, or on an application's connection.
void Pipeline::send_request(StatementRequest& request) {
  std::vector<const char*> values;
  values.reserve(request.parameter_values.size());
  for (const std::optional<std::string>& value : request.parameter_values)
    values.push_back(value ? value->c_str() : nullptr);
  const int count = static_cast<int>(values.size());
  std::string name = request.prepared_name;
  if (std::exchange(request.was_sent, true) && name.empty() && session_ && !session_->is_pooled) {
    name = "waybill_" + std::to_string(++prepared_statement_count_);
    if (PQsendPrepare(connection_, name.c_str(), request.sql.c_str(), count, request.parameter_types.data()) == 0)
      throw_lost_connection(PQerrorMessage(connection_));
    expected_results_.push_back({&request, name});
  }
  const int sent =
      name.empty()
          ? PQsendQueryParams(connection_, request.sql.c_str(), count, request.parameter_types.data(), values.data(),
                              nullptr, nullptr, kBinaryResultFormat)
          : PQsendQueryPrepared(connection_, name.c_str(), count, values.data(), nullptr, nullptr, kBinaryResultFormat);
  if (sent == 0) throw_lost_connection(PQerrorMessage(connection_));
  expected_results_.push_back({&request});
}

void Pipeline::send(std::span<StatementRequest* const> requests, const std::string& first) {
  SurroundingStatements around = surrounding_statements(requests.front()->uses_default_planner);
  if (!first.empty()) around.before.push_back(first);
  error_recovery_sql_ = std::move(around.error_recovery_sql);
  const auto send_all = [&](const std::vector<std::string>& statements) {
    for (const std::string& sql : statements) {
      if (PQsendQueryParams(connection_, sql.c_str(), 0, nullptr, nullptr, nullptr, nullptr, 0) == 0)
        throw_lost_connection(PQerrorMessage(connection_));
      expected_results_.push_back({nullptr});
    }
  };
  if (PQenterPipelineMode(connection_) == 0)
    throw StorageError(ErrorCode::invalid, "the connection has a result that has not been read");
  send_all(around.before);
  for (StatementRequest* request : requests) send_request(*request);
  send_all(around.after);
  if (PQpipelineSync(connection_) == 0) throw_lost_connection(PQerrorMessage(connection_));
}

void Pipeline::store_result(Result result, const ExpectedResult& expected) {
  const ExecStatusType status = PQresultStatus(result.get());
  if (status == PGRES_FATAL_ERROR && !error_) error_ = error_of(result.get());
  if (expected.request == nullptr) return;
  if (expected.prepared_name.empty())
    expected.request->result = std::move(result);
  else if (status == PGRES_COMMAND_OK)
    expected.request->prepared_name = expected.prepared_name;
}

// Reads the expected results up to the rows of `streamed`, or all of them if that is null.
void Pipeline::read_until(const StatementRequest* streamed) {
  for (; !expected_results_.empty(); expected_results_.pop_front()) {
    if (streamed != nullptr && expected_results_.front().request == streamed &&
        expected_results_.front().prepared_name.empty())
      return;
    while (Result result = receive()) store_result(std::move(result), expected_results_.front());
  }
}

// Rows arrive before the commit of an implicit transaction, which can still fail.
void Pipeline::read_until_sync() {
  read_until(nullptr);
  for (Result result = receive(); PQresultStatus(result.get()) != PGRES_PIPELINE_SYNC; result = receive())
    if (result) store_result(std::move(result), {nullptr});
  if (PQexitPipelineMode(connection_) == 0) throw_lost_connection(PQerrorMessage(connection_));
  throw_if_failed();
}

// Notifications on an application's connection belong to the application, and are left alone.
void Pipeline::consume_notifications() noexcept {
  while (PGnotify* notification = session_ ? PQnotifies(connection_) : nullptr) {
    PQfreemem(notification);
    was_notified_ = true;
  }
}

void Pipeline::throw_if_failed() {
  consume_notifications();
  if (!error_) return;
  const ServerError error = *std::exchange(error_, std::nullopt);
  has_statement_failed_ = true;
  last_failure_text_ = std::string(" (") + error.what() + ")";
  if (const std::string recovery = std::exchange(error_recovery_sql_, {});
      !recovery.empty() && PQtransactionStatus(connection_) == PQTRANS_INERROR)
    run_simple(recovery);
  throw ServerError(error);
}

void Pipeline::run(std::span<StatementRequest* const> requests, const std::string& first) {
  send(requests, first);
  read_until_sync();
}

void Pipeline::stream(StatementRequest& request) {
  send(std::array{&request}, {});
  read_until(&request);
  (void)PQsetSingleRowMode(connection_);  // Single-row mode fails after an error, and then there are no rows.
}

bool Pipeline::next_row(StatementRequest& request) {
  if (expected_results_.empty()) return false;
  store_result(receive(), {&request});
  if (PQresultStatus(request.result.get()) == PGRES_SINGLE_TUPLE) return true;
  read_until_sync();
  return false;
}

void Pipeline::drain() noexcept {
  try {
    if (!expected_results_.empty()) read_until_sync();
  } catch (const StorageError&) {
    // The caller has the rows that it wanted. The next statement meets a broken connection or transaction.
  }
}

void Pipeline::run_simple(const std::string& sql) {
  if (lost_connection_error_) throw ServerError(*lost_connection_error_);
  if (PQsendQuery(connection_, sql.c_str()) == 0) throw_lost_connection(PQerrorMessage(connection_));
  while (Result result = receive()) store_result(std::move(result), {nullptr});
  throw_if_failed();
}

void Pipeline::execute(const std::string& sql) {
  SurroundingStatements around = surrounding_statements(false);
  std::string script;
  for (const std::string& statement : around.before) script += statement + ";\n";
  script += sql;
  for (const std::string& statement : around.after) script += "\n;" + statement;
  error_recovery_sql_ = std::move(around.error_recovery_sql);
  run_simple(script);
}

// COMMIT of an aborted transaction would succeed, with the tag ROLLBACK. So surrounding_statements() is called in that
// state, because it throws there.
void Pipeline::commit() {
  if (PQtransactionStatus(connection_) == PQTRANS_INERROR) (void)surrounding_statements(false);
  uses_savepoints_ = uses_savepoints_ && has_statement_failed_;
  wants_transaction_ = has_statement_failed_ = false;
  error_recovery_sql_.clear();
  if (lost_connection_error_ || PQtransactionStatus(connection_) != PQTRANS_IDLE) run_simple("COMMIT");
}

void Pipeline::roll_back() {
  wants_transaction_ = has_statement_failed_ = false;
  error_recovery_sql_.clear();
  if (PQtransactionStatus(connection_) != PQTRANS_IDLE) run_simple("ROLLBACK");
}

bool Pipeline::was_notified() noexcept {
  if (lost_connection_error_ || PQconsumeInput(connection_) == 0) return false;
  consume_notifications();
  return std::exchange(was_notified_, false);
}

}  // namespace waybill::postgres
