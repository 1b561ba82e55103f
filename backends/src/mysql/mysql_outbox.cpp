// Appending, and remembering what was consumed, within the caller's transaction.

#include "waybill/backends/mysql_outbox.hpp"

#include <algorithm>
#include <bit>
#include <limits>
#include <utility>

#include "common/requests.hpp"
#include "core/internal/notes.hpp"
#include "core/internal/text.hpp"
#include "mysql/mysql_connection.hpp"
#include "mysql/mysql_digits.hpp"
#include "mysql/mysql_writer.hpp"
#include "mysql/mysql_zone.hpp"
#include "sql/inbox_logic.hpp"
#include "sql/remote/aggregate_locks.hpp"
#include "sql/scheduled_changes.hpp"
#include "sql/schema/schema.hpp"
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

bool ends_transaction(const mysql::ServerError& error) noexcept {
  return error.number() == mysql::kDeadlock ||
         (error.code() == ErrorCode::unavailable && error.number() != mysql::kUnreadResult);
}

void lock_aggregates_of(mysql::Statements& statements, std::span<const NewEvent> events) {
  constexpr std::string_view kRow = "(UNHEX(LEFT(SHA2(?, 256), 32)))";
  const std::vector<std::string> names = remote::lock_names_of(events);
  try {
    backends::in_parts(names, [&](std::span<const std::string> part) {
      const std::size_t padded = std::bit_ceil(part.size());  // So few statements serve all lengths.
      backends::Statement& lock = statements.get_rows(texts::lock_aggregates, padded, kRow);
      for (std::size_t at = 0; at < padded; ++at) lock.add(part[std::min(at, part.size() - 1)]);
      lock.run();
    });
  } catch (const mysql::ServerError& error) {
    remote::explain_refused_lock(error);
    throw;
  }
}

/// Sets the library's automatic reconnect, and returns what it was. Oracle's mysql_options() would print a warning.
template <class Handle>
bool exchange_reconnect(Handle& handle, bool is_on) noexcept {
  if constexpr (requires { handle.options.reconnect; }) return std::exchange(handle.options.reconnect, is_on) != 0;
  if constexpr (requires { handle.reconnect; }) return std::exchange(handle.reconnect, is_on);
  return false;
}

/// With autocommit off, a library reconnects silently until the transaction has used a table. The new session would
/// have autocommit on, and commit our row at once.
class WithoutReconnect {
 public:
  explicit WithoutReconnect(MYSQL* connection) : handle_(*connection), was_on_(exchange_reconnect(handle_, false)) {}
  ~WithoutReconnect() { exchange_reconnect(handle_, was_on_); }
  WithoutReconnect(const WithoutReconnect&) = delete;
  WithoutReconnect& operator=(const WithoutReconnect&) = delete;

 private:
  MYSQL& handle_;
  bool was_on_;
};

}  // namespace

namespace mysql {

/// A connection of the caller's, which may have another session or database at each call.
class Borrowed {
 public:
  /// `time_zone` is that of MysqlOutbox::Options. It is unset for the inbox, whose table is always in UTC.
  Borrowed(MYSQL* connection, std::optional<std::string> time_zone)
      : connection_(connection), time_zone_(std::move(time_zone)), statements_(driver_in_utc()) {
    check_database();
  }
  Borrowed(const Borrowed&) = delete;
  Borrowed& operator=(const Borrowed&) = delete;

  [[nodiscard]] MYSQL* handle() const noexcept { return connection_; }
  [[nodiscard]] InsertFacts insert_facts() const noexcept { return InsertFacts(max_packet_); }
  /// Each call begins with this. Its answer says whether a transaction is open, which that of a failure (a deadlock in
  /// a statement of the caller's) does not.
  void execute(const char* sql, const char* doing) const { statements_.driver().execute(sql, doing); }

  /// Gives `work` the statements of the present session. It never repeats the work.
  template <class Work>
  auto with_statements(Work work) {
    const WithoutReconnect in_one_session(connection_);
    try {
      follow_session();
      return work(statements_);
    } catch (const StorageError& error) {
      // A proxy may have lost the statements without the library's knowledge.
      if (error.code() == ErrorCode::unavailable) witness_ = {};
      throw;
    }
  }

 private:
  [[nodiscard]] backends::Driver driver_in_utc() { return driver_of(connection_, &witness_); }
  [[nodiscard]] std::string_view database() const { return connection_->db != nullptr ? connection_->db : ""; }

  void follow_session() {
    if (database() != checked_database_) return check_database();
    if (witness_.is_same_session()) return;
    begin_anew(statements_.driver());
    check_session();
  }

  void begin_anew(backends::Driver driver) {
    statements_ = Statements(std::move(driver));
    witness_ = {};
  }

  /// Returns the two columns of the query's row, with "" for NULL. Preparing it would take three round trips.
  [[nodiscard]] std::pair<std::string, std::string> ask(const std::string& query) const {
    constexpr const char* kDoing = "check the connection";
    execute(query.c_str(), kDoing);
    const std::unique_ptr<MYSQL_RES, void (*)(MYSQL_RES*)> result(mysql_store_result(connection_), mysql_free_result);
    if (result == nullptr) throw_last_error(connection_, kDoing);
    const MYSQL_ROW row = mysql_fetch_row(result.get());
    const auto text = [&](int column) { return row != nullptr && row[column] != nullptr ? row[column] : ""; };
    return {text(0), text(1)};
  }

  /// The server is asked, since its init_connect or a reset may have changed what the client library believes.
  void check_session() {
    const auto [charset, max_packet] = ask(std::string(texts::callers_session));
    if (charset != "utf8mb4")
      throw StorageError(ErrorCode::invalid, "the connection's character set is " +
                                                 (charset.empty() ? "unknown" : charset) +
                                                 ", which can't carry every event; call mysql_set_character_set(mysql, "
                                                 "\"utf8mb4\") after connecting, and after each reset");
    max_packet_ = detail::parse_number<std::size_t>(max_packet).value_or(0);
  }

  /// One query settles the usual case: current tables in UTC. Any other is looked into step by step.
  void check_database() {
    begin_anew(driver_in_utc());
    checked_database_.reset();
    check_session();  // First, since reading a table may begin a snapshot, which a refusal should not leave behind.
    const std::string zone_query =
        backends::replaced_everywhere(std::string(texts::note), "?", "'" + std::string(notes::kTimeZone) + "'");
    const auto [version, zone] = backends::tolerating({ErrorCode::schema, ErrorCode::denied}, [&] {
      return ask(backends::render_sql(texts::callers_tables, {{"schema_version", texts::schema_version},
                                                              {"zone_note", time_zone_ ? zone_query : "NULL"}}));
    });
    const bool is_current = version == std::to_string(statements_.driver().migrations);
    if (!is_current) require_current(statements_, "this database");
    const bool is_in_utc = !time_zone_ || (time_zone_->empty() && is_current && zone.empty());
    begin_anew(is_in_utc ? driver_in_utc() : driver_in_zone(connection_, *time_zone_, SystemClock{}.now(), &witness_));
    checked_database_ = database();
  }

  MYSQL* connection_;
  std::optional<std::string> time_zone_;
  SessionWitness witness_;
  Statements statements_;
  std::optional<std::string> checked_database_;
  std::size_t max_packet_{0};
};

}  // namespace mysql

struct MysqlOutbox::Impl {
  Impl(MYSQL* handle, Options given)
      : options(std::move(given)), connection(handle, options.time_zone), digits(options.log) {}

  Options options;
  mysql::Borrowed connection;
  mysql::DigitWatch digits;
  bool lost{false};  ///< the server took the caller's transaction away

  void require_usable_transaction(const char* doing) const {
    if (lost)
      throw StorageError(ErrorCode::invalid,
                         std::string(doing) +
                             ": a deadlock or a broken connection has rolled this transaction back; roll back, call "
                             "rolled_back() and begin again with everything that was in it");
    require_transaction(connection.handle(), doing);
  }

  /// Work that fails leaves nothing behind, so that the caller's transaction may go on without it.
  template <class Work>
  auto all_or_nothing(const char* doing, Work work) {
    try {
      connection.execute(kSavepoint, doing);
    } catch (const mysql::ServerError& error) {
      lost = ends_transaction(error);
      throw;
    }
    // Once more: a failure (a deadlock in a statement of the caller's) says nothing of the transaction, an answer does.
    require_transaction(connection.handle(), doing);
    try {
      return connection.with_statements(work);
    } catch (const mysql::ServerError& error) {
      lost = ends_transaction(error);
      if (!lost) undo(doing);
      throw;
    } catch (const StorageError&) {
      undo(doing);
      throw;
    }
  }

  void undo(const char* doing) noexcept {
    try {
      connection.execute(kBackToSavepoint, doing);
    } catch (const StorageError&) {
      lost = true;
    }
  }

  ChangeAnswer change(const char* doing, std::string_view event_no, std::optional<Timestamp> due) {
    require_usable_transaction(doing);
    return all_or_nothing(
        doing, [&](mysql::Statements& statements) { return backends::change_scheduled(statements, event_no, due); });
  }
};

MysqlOutbox::MysqlOutbox(MYSQL* connection, Options options)
    : impl_(std::make_unique<Impl>(connection, std::move(options))) {}

MysqlOutbox::~MysqlOutbox() = default;
MysqlOutbox::MysqlOutbox(MysqlOutbox&&) noexcept = default;
MysqlOutbox& MysqlOutbox::operator=(MysqlOutbox&&) noexcept = default;

AppendResult MysqlOutbox::append(const NewEvent& event) { return append(std::span(&event, 1)).front(); }

std::vector<AppendResult> MysqlOutbox::append(std::span<const NewEvent> events) {
  Impl& impl = *impl_;
  impl.require_usable_transaction("append");
  if (events.empty()) return {};
  require_valid(events, impl.options.limits);
  return without_conflicts(events, impl.all_or_nothing("append", [&](mysql::Statements& statements) {
    if (impl.options.lock_aggregates) lock_aggregates_of(statements, events);
    impl.digits.look(statements, events);
    std::vector<NewEvent> copies;
    backends::Batch batch{backends::with_ids(events, impl.options.next_id, copies)};
    return look_and_insert_batch(statements, batch, impl.connection.insert_facts());
  }));
}

ChangeAnswer MysqlOutbox::cancel(std::string_view event_no) { return impl_->change("cancel", event_no, std::nullopt); }

ChangeAnswer MysqlOutbox::reschedule(std::string_view event_no, Timestamp due) {
  return impl_->change("reschedule", event_no, due);
}

void MysqlOutbox::rolled_back() noexcept { impl_->lost = false; }

struct MysqlInbox::Impl : mysql::Borrowed {
  using Borrowed::Borrowed;
};

MysqlInbox::MysqlInbox(MYSQL* connection) : impl_(std::make_unique<Impl>(connection, std::nullopt)) {}

MysqlInbox::~MysqlInbox() = default;

bool MysqlInbox::consume_once(std::string_view consumer, EventIdentity event) {
  impl_->execute("DO 0", "consume_once");
  require_transaction(impl_->handle(), "consume_once");
  backends::require_inbox_key(consumer, event.event_no);
  return impl_->with_statements([&](mysql::Statements& statements) {
    const auto add = [&](std::string_view key) {
      try {
        return statements.get(texts::inbox_add).add(consumer, key).run() == 1;
      } catch (const mysql::ServerError& error) {
        if (error.number() != mysql::kDuplicateEntry) throw;
        return false;  // the server undid this statement only
      }
    };
    return backends::record_in_inbox(event, add, [&](std::string_view first, std::string_view last) {
      return first_integer(statements.get(texts::inbox_count).add(consumer, first, last)).value_or(0);
    });
  });
}

bool MysqlInbox::consume_once(std::string_view consumer, EventIdentity event, const std::function<void()>& work) {
  require_transaction(impl_->handle(), "consume_once");
  return backends::consume_under_savepoint(
      *this, consumer, event, work, [&](const std::string& sql) { impl_->execute(sql.c_str(), "consume_once"); });
}

std::size_t MysqlInbox::forget(Timestamp before, std::size_t limit) {
  const auto most = std::min<std::uint64_t>(limit, std::numeric_limits<std::int64_t>::max());
  impl_->execute("DO 0", "forget");
  return impl_->with_statements([&](mysql::Statements& statements) {
    return statements.get(texts::inbox_forget).add(before).add(static_cast<std::int64_t>(most)).run();
  });
}

}  // namespace waybill
