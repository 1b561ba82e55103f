// Implements PostgresOutbox and PostgresInbox, which append events and record consumed ones on the application's own
// connection, within its transaction.

#include "waybill/backends/postgres_outbox.hpp"

#include "common/requests.hpp"
#include "postgres/postgres_connection.hpp"
#include "sql/inbox_logic.hpp"
#include "sql/raw_value.hpp"
#include "sql/remote/aggregate_locks.hpp"
#include "sql/scheduled_changes.hpp"
#include "sql/schema/schema.hpp"
#include "waybill_sql_postgres.hpp"

namespace waybill {
namespace postgres {

/// Runs Waybill's statements on a connection that the application owns.
class BorrowedConnection {
 public:
  BorrowedConnection(PGconn* connection, const std::string& schema)
      : connection_(connection),
        pipeline_(connection),
        session_values_{.schema_prefix = schema_prefix(schema)},
        statements_(driver_of(pipeline_, session_values_)) {
    require_utf8();
    require_current(statements_, schema.empty() ? "this database" : "the schema '" + schema + "'");
  }

  [[nodiscard]] Statements& statements() noexcept { return statements_; }

  /// Each call begins with this, because the caller may have reset the connection since the last. It sends nothing.
  void revalidate_connection() {
    if (PQstatus(connection_) != CONNECTION_OK) throw lost_connection(PQerrorMessage(connection_));
    require_utf8();
    // A pipeline remembers a lost connection for good. In an aborted transaction it still has to tell the cause.
    if (PQtransactionStatus(connection_) != PQTRANS_INERROR) pipeline_ = Pipeline(connection_);
  }

  void require_transaction(const char* doing) {
    revalidate_connection();
    if (PQtransactionStatus(connection_) == PQTRANS_IDLE) backends::refuse_without_transaction(doing, "BEGIN");
  }

  /// The pipeline refuses every statement in an aborted transaction, but a rollback to a savepoint can mend that.
  void execute(const std::string& sql) {
    if (PQtransactionStatus(connection_) == PQTRANS_INERROR) {
      PQclear(PQexec(connection_, sql.c_str()));
      if (PQtransactionStatus(connection_) == PQTRANS_INTRANS) return;
    }
    pipeline_.execute(sql);
  }

  /// Above READ COMMITTED, a duplicate that the snapshot does not show is an error, so a savepoint is set. It is left
  /// out otherwise, because many subtransactions slow down a whole server. The aggregates of `to_lock` are locked
  /// first.
  template <class Work>
  auto in_transaction(const char* doing, Work work, std::span<const NewEvent> to_lock = {}) {
    require_transaction(doing);
    const bool reads_committed =
        to_lock.empty() ? statements_.integer(sql::postgres::reads_committed) != 0 : lock_aggregates_of(to_lock);
    if (reads_committed) return work();
    pipeline_.execute("SAVEPOINT waybill_append");
    try {
      auto result = work();
      pipeline_.execute("RELEASE waybill_append");
      return result;
    } catch (const StorageError&) {
      if (PQstatus(connection_) == CONNECTION_OK)
        PQclear(PQexec(connection_, "ROLLBACK TO waybill_append; RELEASE waybill_append"));
      throw;
    }
  }

 private:
  /// Returns whether the transaction runs at READ COMMITTED.
  bool lock_aggregates_of(std::span<const NewEvent> events) {
    std::string names;
    for (const std::string& name : remote::lock_names_of(events))
      names += (names.empty() ? "[" : ",") + backends::json_string(name);
    try {
      return first_integer(statements_.get(sql::postgres::lock_aggregates).add(names += ']')) != 0;
    } catch (const StorageError& error) {
      remote::explain_refused_lock(error);
      throw;
    }
  }

  void require_utf8() const {
    const char* encoding = PQparameterStatus(connection_, "client_encoding");
    if (encoding == nullptr || std::string_view(encoding) != "UTF8")
      throw StorageError(ErrorCode::invalid,
                         "the connection is not open with the client encoding UTF8; call "
                         "PQsetClientEncoding(connection, \"UTF8\") after connecting, and after each reset");
  }

  PGconn* connection_;
  Pipeline pipeline_;
  SessionValues session_values_;
  Statements statements_;
};

}  // namespace postgres

struct PostgresOutbox::Impl : postgres::BorrowedConnection {
  using BorrowedConnection::BorrowedConnection;
  Options options{};
};

PostgresOutbox::PostgresOutbox(pg_conn* connection, const Options& options)
    : impl_(std::make_unique<Impl>(connection, options.schema)) {
  impl_->options = options;
}

PostgresOutbox::~PostgresOutbox() = default;
PostgresOutbox::PostgresOutbox(PostgresOutbox&&) noexcept = default;
PostgresOutbox& PostgresOutbox::operator=(PostgresOutbox&&) noexcept = default;

AppendResult PostgresOutbox::append(const NewEvent& event) { return append(std::span(&event, 1)).front(); }

std::vector<AppendResult> PostgresOutbox::append(std::span<const NewEvent> events) {
  const Options& options = impl_->options;
  require_valid(events, options.limits);
  const auto insert = [&] {
    std::vector<NewEvent> copies;
    backends::Batch batch{backends::with_ids(events, options.next_id, copies)};
    return postgres::insert_batch(impl_->statements(), batch);
  };
  const auto to_lock = options.lock_aggregates ? events : std::span<const NewEvent>{};
  return without_conflicts(events, impl_->in_transaction("append", insert, to_lock));
}

ChangeAnswer PostgresOutbox::cancel(std::string_view event_no) {
  return impl_->in_transaction("cancel",
                               [&] { return backends::change_scheduled(impl_->statements(), event_no, std::nullopt); });
}

ChangeAnswer PostgresOutbox::reschedule(std::string_view event_no, Timestamp due) {
  return impl_->in_transaction("reschedule",
                               [&] { return backends::change_scheduled(impl_->statements(), event_no, due); });
}

struct PostgresInbox::Impl : postgres::BorrowedConnection {
  using BorrowedConnection::BorrowedConnection;
};

PostgresInbox::PostgresInbox(pg_conn* connection, const std::string& schema)
    : impl_(std::make_unique<Impl>(connection, schema)) {}

PostgresInbox::~PostgresInbox() = default;

bool PostgresInbox::consume_once(std::string_view consumer, EventIdentity event) {
  backends::require_inbox_key(consumer, event.event_no);
  const auto add = [&](std::string_view key) {
    return impl_->statements().get(sql::postgres::inbox_add).add(consumer, key).run() == 1;
  };
  const auto count = [&](std::string_view first, std::string_view last) {
    return first_integer(impl_->statements().get(sql::postgres::inbox_count).add(consumer, first, last)).value_or(0);
  };
  return impl_->in_transaction("consume_once", [&] { return backends::record_in_inbox(event, add, count); });
}

bool PostgresInbox::consume_once(std::string_view consumer, EventIdentity event, const std::function<void()>& work) {
  impl_->require_transaction("consume_once");
  return backends::consume_under_savepoint(*this, consumer, event, work,
                                           [&](const std::string& sql) { impl_->execute(sql); });
}

std::size_t PostgresInbox::forget(Timestamp before, std::size_t limit) {
  const auto most = std::min<std::uint64_t>(limit, INT64_MAX);
  impl_->revalidate_connection();
  return impl_->statements().get(sql::postgres::inbox_forget).add(before, most).run();
}

}  // namespace waybill
