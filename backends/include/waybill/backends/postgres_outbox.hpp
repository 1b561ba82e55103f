#pragma once
// The outbox and the inbox for a program's own PostgreSQL connection. Both work inside the program's transaction, so
// that an event and the data that it describes are committed together.

#include <functional>
#include <memory>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "waybill/event_identity.hpp"
#include "waybill/event_repository.hpp"
#include "waybill/limits.hpp"
#include "waybill/new_event.hpp"
#include "waybill/scheduled_change.hpp"

struct pg_conn;  // libpq calls this type PGconn.

namespace waybill {

/// Appends events within the caller's transaction, which it never begins or ends. Thread-confined, like its connection.
/// The connection must outlive this object, have the client encoding UTF8, not be in pipeline mode, and have no result
/// waiting to be read. No session state is left behind, so it works behind a pooler, and after DISCARD ALL or
/// PQreset().
class PostgresOutbox {
 public:
  struct Options {
    Limits limits{};
    std::string schema{};   ///< The store's `schema`. If it is empty, the connection's search_path decides.
    IdGenerator next_id{};  ///< If it is empty, the database gives the ids.
    /// append() locks the events' aggregates until the transaction ends, so that their events keep the order of the
    /// commits. A writer that always locks the aggregate's own row first can turn that off.
    bool lock_aggregates{true};
  };
  /// Throws StorageError `schema` if the tables are missing (`waybill init`), and `invalid` for another encoding.
  explicit PostgresOutbox(pg_conn* connection) : PostgresOutbox(connection, Options{}) {}
  PostgresOutbox(pg_conn* connection, const Options& options);
  ~PostgresOutbox();
  PostgresOutbox(PostgresOutbox&&) noexcept;
  PostgresOutbox& operator=(PostgresOutbox&&) noexcept;

  /// A duplicate, an EventConflict and an InvalidEvent leave the transaction as it was. So does StorageError `busy`
  /// above READ COMMITTED, for a duplicate that is newer than the transaction's snapshot. Any other error of the server
  /// aborts the transaction, as that of any statement does. Throws StorageError `invalid` if no transaction is open,
  /// and for an id that is taken; other events of the list may then stay in the transaction.
  AppendResult append(const NewEvent& event);
  std::vector<AppendResult> append(std::span<const NewEvent> events);

  /// Cancel a delayed event that is not yet due, or give it another time. The change is part of the caller's
  /// transaction, and errors are as for append().
  ChangeAnswer cancel(std::string_view event_no);
  ChangeAnswer reschedule(std::string_view event_no, Timestamp due);

 private:
  struct Impl;
  std::unique_ptr<Impl> impl_;
};

/// Records the events that a consumer has handled, so that an event which arrives twice takes effect once (the
/// idempotent consumer pattern). It treats the connection and errors as PostgresOutbox does.
class PostgresInbox {
 public:
  explicit PostgresInbox(pg_conn* connection, const std::string& schema = {});
  ~PostgresInbox();
  /// Returns true the first time that this consumer sees the event: do the work then, and commit both.
  [[nodiscard]] bool consume_once(std::string_view consumer, EventIdentity event);
  /// Calls `work` unless this consumer has handled the event, and returns whether it did. If `work` throws, a savepoint
  /// undoes the number and what `work` wrote, and the exception passes through. `work` must not end the transaction.
  bool consume_once(std::string_view consumer, EventIdentity event, const std::function<void()>& work);
  /// Forgets at most `limit` entries that are older than `before`, and returns their number.
  [[nodiscard]] std::size_t forget(Timestamp before, std::size_t limit);

 private:
  struct Impl;
  std::unique_ptr<Impl> impl_;
};

}  // namespace waybill
