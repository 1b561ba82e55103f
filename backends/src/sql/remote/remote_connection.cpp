// The parts of a connection to a database server that MySQL and PostgreSQL share, such as the estimate of the server's
// time and the scope of a transaction.

#include "sql/remote/remote_connection.hpp"

namespace waybill::remote {

Timestamp Connection::now() {
  using std::chrono::steady_clock;
  if (clock_ != nullptr) return clock_->now();
  if (server_time_measured_at_ == steady_clock::time_point{} ||
      steady_clock::now() - server_time_measured_at_ > std::chrono::seconds{1}) {
    server_time_ = first_time(statements().named("server_time")).value_or(server_time_);
    // The result must never be ahead of the server, or a subscription could take an event that can still be cancelled.
    server_time_measured_at_ = steady_clock::now();
  }
  return server_time_ + std::chrono::duration_cast<Duration>(steady_clock::now() - server_time_measured_at_);
}

// The first column of the query `write_settings` is 0 if this session may write.
bool Connection::is_read_only() {
  was_writable_ = statements().integer(statements().text("write_settings")) == 0;
  return !was_writable_;
}

// The error counts as a broken connection, so that the store reconnects and may thereby reach the new primary.
void Connection::require_writable() {
  if (is_read_only())
    throw ServerError(ErrorCode::unavailable, "the server is read-only: a replica, or a failover is under way",
                      {.breaks_connection = true});
}

// MySQL lets a privileged account write even while the server is read-only, and one row written on a replica can stop
// its replication. So such a server is asked just before each COMMIT, and also before BEGIN unless it took writes the
// last time.
Transaction::Transaction(Connection& connection) : connection_(connection) {
  if (connection_.exempts_administrators() && !connection_.was_writable_) connection_.require_writable();
  connection_.follow_clock();
  connection_.begin();
}

Transaction::~Transaction() {
  if (!needs_rollback_) return;
  try {
    connection_.roll_back();
  } catch (const StorageError&) {
    // The original failure is the one to report. If the connection is broken, the server rolls back.
  }
}

void Transaction::commit() {
  if (connection_.exempts_administrators()) connection_.require_writable();
  try {
    connection_.commit();
    needs_rollback_ = false;
  } catch (const ServerError& error) {
    // A refusal that names its reason, such as a server that is read-only by now, means that nothing was written.
    needs_rollback_ = !error.traits().leaves_outcome_open;
    if (needs_rollback_) throw;
    throw CommitOutcomeUnknown(error);
  }
}

void Transaction::commit_or_throw_storage_error() {
  try {
    commit();
  } catch (const CommitOutcomeUnknown& lost) {
    throw StorageError(lost.error);
  }
}

}  // namespace waybill::remote
