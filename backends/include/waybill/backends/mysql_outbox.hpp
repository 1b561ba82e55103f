#pragma once
// What a program calls inside its own MySQL or MariaDB transaction. The one public header that needs <mysql.h>.

#include <mysql.h>

#include <cstddef>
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
#include "waybill/telemetry.hpp"

// The CMake package says which client library Waybill was built with. A MYSQL* of the other has another layout.
#if defined(WAYBILL_MYSQL_OF_MARIADB) && !defined(MARIADB_PACKAGE_VERSION)
#error "This <mysql.h> is Oracle's, but Waybill was built with MariaDB's client library. Build both with the same."
#elif defined(WAYBILL_MYSQL_OF_ORACLE) && defined(MARIADB_PACKAGE_VERSION)
#error "This <mysql.h> is MariaDB's, but Waybill was built with Oracle's client library. Build both with the same."
#endif

namespace waybill {

/// Appends within the caller's transaction: the outbox pattern. Bound to one open connection, thread-confined like it.
/// Never begins, commits or rolls back. The tables must be there (`waybill init`). The connection needs utf8mb4
/// (`SET NAMES utf8mb4`), no result may be waiting to be read, and it must outlive this object.
///
/// Keep one with each connection of a pool. Between two transactions the connection may be reset, reconnected, or
/// changed to another user or database: the next call checks it as the constructor does, and prepares again.
class MysqlOutbox {
 public:
  struct Options {
    Limits limits{};
    LogSink log{};  ///< hears of the first payload with a number that MySQL's JSON type rounds
    /// The store's MysqlOptions::time_zone. It is only needed by a user who may not read waybill_note.
    std::string time_zone{};
    IdGenerator next_id{};  ///< If it is empty, the database gives the ids.
    /// append() locks the events' aggregates until the transaction ends, so that their events keep the order of the
    /// commits. A writer that always locks the aggregate's own row first can turn that off.
    bool lock_aggregates{true};
  };
  /// Throws StorageError `schema` when the tables are not there, `invalid` for another character set.
  explicit MysqlOutbox(MYSQL* connection) : MysqlOutbox(connection, Options{}) {}
  MysqlOutbox(MYSQL* connection, Options options);
  ~MysqlOutbox();
  MysqlOutbox(MysqlOutbox&&) noexcept;
  MysqlOutbox& operator=(MysqlOutbox&&) noexcept;

  /// A duplicate or an EventConflict leaves the transaction as it was, and so does a failure but for the one below (by
  /// SAVEPOINT waybill_append). Throws StorageError `invalid` when no transaction is open: an event without its data is
  /// what an outbox is to prevent. Throws InvalidEvent as IEventRepository::append.
  ///
  /// After a deadlock (`busy`) the server has rolled the whole transaction back, and what is written next would be
  /// committed without what came before. So every further append is refused until rolled_back() is called. The same
  /// holds after a lost connection (`unavailable`).
  AppendResult append(const NewEvent& event);
  std::vector<AppendResult> append(std::span<const NewEvent> events);

  /// Cancel a delayed event that is not yet due, or give it another time. The change is part of the caller's
  /// transaction, and errors are as for append().
  ChangeAnswer cancel(std::string_view event_no);
  ChangeAnswer reschedule(std::string_view event_no, Timestamp due);

  /// The caller has rolled back and begins again.
  void rolled_back() noexcept;

 private:
  struct Impl;
  std::unique_ptr<Impl> impl_;
};

/// The consumer's side: exactly-once effects. All within the caller's transaction. It follows a reset or a reconnect as
/// MysqlOutbox does.
class MysqlInbox {
 public:
  explicit MysqlInbox(MYSQL* connection);
  ~MysqlInbox();
  /// True the first time this consumer sees the event: do the work, then commit both. False: done before, skip it.
  [[nodiscard]] bool consume_once(std::string_view consumer, EventIdentity event);
  /// Calls `work` unless this consumer has handled the event, and returns whether it did. If `work` throws, a savepoint
  /// undoes the number and what `work` wrote, and the exception passes through. `work` must not end the transaction.
  bool consume_once(std::string_view consumer, EventIdentity event, const std::function<void()>& work);
  /// Forgets entries older than `before`, at most `limit`; returns how many.
  [[nodiscard]] std::size_t forget(Timestamp before, std::size_t limit);

 private:
  struct Impl;
  std::unique_ptr<Impl> impl_;
};

}  // namespace waybill
