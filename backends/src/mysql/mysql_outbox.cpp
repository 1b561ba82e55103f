// Appending, and remembering what was consumed, within the caller's transaction.

#include "waybill/backends/mysql_outbox.hpp"

#include <algorithm>
#include <limits>

#include "common/requests.hpp"
#include "common/schema/schema.hpp"
#include "mysql/mysql_connection.hpp"
#include "mysql/mysql_digits.hpp"
#include "mysql/mysql_writer.hpp"
#include "mysql/mysql_zone.hpp"
#include "waybill_sql_mysql.hpp"

namespace waybill {
namespace {

namespace texts = sql::mysql;

/// One name for all: a further one takes the place of the one before, and the last goes with the transaction.
constexpr const char* kSavepoint = "SAVEPOINT waybill_append";
constexpr const char* kBackToSavepoint = "ROLLBACK TO SAVEPOINT waybill_append";

// Bits of the protocol, which both libraries keep in their structures but name in different headers.
constexpr unsigned kInTransaction = 1;
constexpr unsigned kAutocommit = 2;

void require_transaction(MYSQL* connection, const char* what) {
  const unsigned status = connection->server_status;
  if ((status & kInTransaction) != 0 || (status & kAutocommit) == 0) return;
  backends::refuse_without_transaction(what, "START TRANSACTION");
}

/// The server is asked: its init_connect may have changed what the client library believes.
void require_utf8mb4(mysql::Statements& statements) {
  const mysql::Query row(statements.get(texts::session_charset));
  const std::string_view name = row->next() ? row->text(0) : "unknown";
  if (name != "utf8mb4")
    throw StorageError(ErrorCode::invalid, "the connection's character set is " + std::string(name) +
                                               ", which can't carry every event; call mysql_set_character_set(mysql, "
                                               "\"utf8mb4\") after connecting");
}

}  // namespace

struct MysqlOutbox::Impl {
  MYSQL* connection;
  mysql::Statements statements;
  Limits limits;
  IdGenerator next_id;
  mysql::DigitWatch digits;
  std::optional<mysql::InsertFacts> facts{};
  bool lost{false};  ///< the server took the caller's transaction away

  /// An append that fails leaves nothing behind, so that the caller's transaction may go on without it.
  void undo() noexcept {
    try {
      statements.driver().execute(kBackToSavepoint, "append");
    } catch (const StorageError&) {
      lost = true;
    }
  }
};

MysqlOutbox::MysqlOutbox(MYSQL* connection, Options options)
    : impl_(std::make_unique<Impl>(Impl{connection, mysql::Statements(mysql::driver_of(connection)), options.limits,
                                        std::move(options.next_id), mysql::DigitWatch(std::move(options.log))})) {
  require_utf8mb4(impl_->statements);
  require_current(impl_->statements, "this database");
  impl_->statements = mysql::Statements(mysql::driver_in_zone(connection, options.time_zone, SystemClock{}.now()));
  impl_->facts.emplace(impl_->statements);
}

MysqlOutbox::~MysqlOutbox() = default;
MysqlOutbox::MysqlOutbox(MysqlOutbox&&) noexcept = default;
MysqlOutbox& MysqlOutbox::operator=(MysqlOutbox&&) noexcept = default;

AppendResult MysqlOutbox::append(const NewEvent& event) { return append(std::span(&event, 1)).front(); }

std::vector<AppendResult> MysqlOutbox::append(std::span<const NewEvent> events) {
  Impl& impl = *impl_;
  if (impl.lost)
    throw StorageError(ErrorCode::invalid,
                       "append: a deadlock or a broken connection has rolled this transaction back; roll back, call "
                       "rolled_back() and begin again with everything that was in it");
  require_transaction(impl.connection, "append");
  if (events.empty()) return {};
  std::vector<NewEvent> copies;
  backends::Batch batch{backends::prepared(events, impl.limits, impl.next_id, copies)};
  impl.statements.driver().execute(kSavepoint, "append");
  // Once more: a failure (a deadlock in a statement of the caller's) says nothing of the transaction, an answer does.
  require_transaction(impl.connection, "append");
  try {
    impl.digits.look(impl.statements, events);
    return insert_batch(impl.statements, batch, *impl.facts);
  } catch (const mysql::ServerError& error) {
    impl.lost = error.number() == mysql::kDeadlock || error.code() == ErrorCode::unavailable;
    if (!impl.lost) impl.undo();
    throw;
  } catch (const StorageError&) {
    impl.undo();
    throw;
  }
}

void MysqlOutbox::rolled_back() noexcept { impl_->lost = false; }

struct MysqlInbox::Impl {
  MYSQL* connection;
  mysql::Statements statements;
};

MysqlInbox::MysqlInbox(MYSQL* connection)
    : impl_(std::make_unique<Impl>(Impl{connection, mysql::Statements(mysql::driver_of(connection))})) {
  require_utf8mb4(impl_->statements);
  require_current(impl_->statements, "this database");
}

MysqlInbox::~MysqlInbox() = default;

bool MysqlInbox::consume_once(std::string_view consumer, std::string_view event_no) {
  // Asked afresh: after a failure (a deadlock in a statement of the caller's) the library does not know.
  impl_->statements.driver().execute("DO 0", "consume_once");
  require_transaction(impl_->connection, "consume_once");
  backends::require_inbox_key(consumer, event_no);
  try {
    return impl_->statements.get(texts::inbox_add).add(consumer).add(event_no).run() == 1;
  } catch (const mysql::ServerError& error) {
    if (error.number() != mysql::kDuplicateEntry) throw;
    return false;  // the server undid this statement only
  }
}

std::size_t MysqlInbox::forget(Timestamp before, std::size_t limit) {
  const auto most = std::min<std::uint64_t>(limit, std::numeric_limits<std::int64_t>::max());
  return impl_->statements.get(texts::inbox_forget).add(before).add(static_cast<std::int64_t>(most)).run();
}

}  // namespace waybill
