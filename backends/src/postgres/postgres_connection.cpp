// Opens one of Waybill's own connections to PostgreSQL, sets up its session, and listens for the notifications that
// announce commits.
//
// An idle relay runs LISTEN and takes an advisory lock, the "wake lock". The table's trigger sends NOTIFY only while
// that lock is held, so writers do not pay for notifications while the relays are busy.

#include "postgres/postgres_connection.hpp"

#include <algorithm>
#include <cstdlib>
#include <utility>

#include "common/text_lists.hpp"
#include "core/internal/child_process.hpp"
#include "core/internal/lease.hpp"
#include "core/internal/text.hpp"
#include "postgres/postgres_access.hpp"
#include "postgres/postgres_login.hpp"
#include "postgres/postgres_shape.hpp"
#include "postgres/postgres_tls.hpp"
#include "sql/remote/remote_password.hpp"
#include "sql/remote/remote_writer.hpp"
#include "sql/times/time_zone.hpp"
#include "waybill_sql_postgres.hpp"

namespace waybill::postgres {
namespace {

using std::chrono::milliseconds;

/// A statement that waits longer for a lock fails, and is retried.
constexpr milliseconds kMaxLockTimeout{5000};
constexpr std::size_t kMaxStatementBytes = 16U << 20U;

class PostgresBatchWriter final : public remote::BatchWriter {
 public:
  using BatchWriter::BatchWriter;

 private:
  bool run_insert(Statements& statements, Statement& insert, std::span<const std::size_t> rows) override {
    std::unordered_map<std::string, std::int64_t> ids;
    for (const Query row(insert); row->next();) ids.emplace(row->text(0), row->integer(1));
    for (const std::size_t index : rows)
      if (const auto id = ids.find(events_[index].event_no); id != ids.end()) note_inserted(index, id->second);
    // The INSERT's own snapshot would not show an event that was archived while it waited for that number.
    archive_in_use_ = archive_in_use_ || statements.integer(sql::postgres::archive_in_use) != 0;
    return ids.size() == rows.size();
  }
};

}  // namespace

PGconn* connect_to(const PostgresOptions& options) {
  auto settings = effective_settings(options.connection);
  const TlsOverrides tls = tls_overrides(settings);
  const int seconds = detail::parse_number<int>(settings["connect_timeout"]).value_or(5);
  const std::string password =
      remote::fetch_current_password(options, "", std::chrono::seconds{seconds > 0 ? seconds : 5});
  if (password.empty()) detail::withhold_from_programs("PGPASSWORD");
  const bool knows_server = (tls.sslmode.empty() ? settings["sslmode"] : tls.sslmode).starts_with("verify");
  Login login{.connection = options.connection,
              .defaults = {{"fallback_application_name", "waybill"}},
              .overrides = {{"client_encoding", "UTF8"},
                            {"password", password},
                            {"sslmode", tls.sslmode},
                            {"sslrootcert", tls.sslrootcert}},
              .timeout = std::chrono::seconds{std::max(seconds, 0)},
              .allows_cleartext = options.cleartext || knows_server};
  if (std::getenv("PGTARGETSESSIONATTRS") == nullptr)
    login.defaults["target_session_attrs"] = options.mode == OpenMode::read_only ? "any" : "read-write";
  PGconn* connection = log_in(std::move(login));
  // An SQL_ASCII database stores any bytes. With the client encoding UTF8, it would fail each query that meets one row
  // which is not valid UTF-8.
  if (const char* encoding = PQparameterStatus(connection, "server_encoding");
      encoding != nullptr && std::string_view(encoding) == "SQL_ASCII")
    (void)PQsetClientEncoding(connection, encoding);
  return connection;
}

Connection::Connection(const PostgresOptions& options)
    : remote::Connection(options.clock),
      handle_(connect_to(options), PQfinish),
      statements_([&] {
        backends::Driver driver = driver_of(pipeline_, session_values_);
        driver.writers_zone = backends::TimeZone::find_or_throw(options.time_zone);
        return driver;
      }()),
      watched_table_(options.table ? options.table->table : "biz_outbox_event") {
  if (PQstatus(handle()) != CONNECTION_OK) throw failed_connection(handle());
  if (constexpr int kOldest = 140000; PQserverVersion(handle()) < kOldest)
    throw StorageError(ErrorCode::schema, "the server is older than PostgreSQL 14, which waybill needs");
  PQsetNoticeProcessor(
      handle(), [](void* /*unused*/, const char* /*notice*/) {}, nullptr);
  (void)PQsetnonblocking(handle(), 1);  // A server that stops reading must not block a write for ever.
  set_session(options);
}

// Sets the session's timeouts, search_path and planner settings. Sequential scans and some joins are turned off, so
// that plans do not depend on the tables' statistics. The pipeline gets the statements that switch to the default
// planner and back, for the queries that need it. Behind a pooler nothing may stay in the session, so the settings are
// local, and the pipeline repeats them in each transaction.
void Connection::set_session(const PostgresOptions& options) {
  const auto planner = [](bool uses_default_planner, std::string_view local) {
    return render_sql(sql::postgres::set_planner, {{"scans", uses_default_planner ? "on" : "off"},
                                                   {"plans", uses_default_planner ? "custom" : "generic"},
                                                   {"local", local}});
  };
  Pipeline::SessionConfig session{options.timeout, false, {}, planner(true, "true"), planner(false, "true")};
  pipeline_.set_owned_session(session);
  // A pooler makes up the process id that it tells its clients.
  session.is_pooled = is_pooled_ = statements_.integer(sql::postgres::backend_pid) != PQbackendPID(handle());
  const auto timeout = std::chrono::ceil<milliseconds>(options.timeout);
  const std::string lock_wait = std::to_string(std::min(timeout / 2, kMaxLockTimeout).count());
  const std::string_view local = is_pooled_ ? "true" : "false";
  const std::string limit = std::to_string(timeout.count());
  std::vector settings{
      render_sql(sql::postgres::set_session, {{"local", local}, {"lock_wait", lock_wait}, {"timeout", limit}}),
      planner(false, local)};
  session_values_.schema_prefix = schema_prefix(options.schema);
  if (!options.schema.empty()) settings.push_back(search_path_sql(options, is_pooled_));
  if (is_pooled_)
    session.settings = std::move(settings);
  else
    pipeline_.execute(backends::list_of(settings, ";\n"));
  pipeline_.set_owned_session(std::move(session));
}

void Connection::limit_transactions(std::chrono::seconds limit) {
  pipeline_.add_setting(render_sql(sql::postgres::limit_transactions, {{"local", is_pooled_ ? "true" : "false"},
                                                                       {"seconds", std::to_string(limit.count())}}));
}

void Connection::require_claimable_columns(Statements& rows) {
  if (!has_readable_columns_) require_readable_columns(rows);
  has_readable_columns_ = true;
}

void Connection::begin() {
  stop_listening();
  pipeline_.begin();
}

// Asks writers to notify this connection, unless the table has no such trigger or a pooler is in between.
// `take_wake_lock` returns 2 if this session has got the lock, and 1 if another relay has it, so that writers notify
// anyway. It returns 0 while a transaction is open that has written without notifying. No notification will announce
// that commit, so the relay must try again after wake_lock_retry_delay_.
void Connection::listen() {
  if (!watched_table_oid_) {
    Statement& trigger = statements_.get(sql::postgres::wake_trigger).add(watched_table_);
    const std::int64_t oid = is_pooled_ ? 0 : first_integer(trigger).value_or(0);
    if (oid != 0) pipeline_.execute("LISTEN waybill_" + std::to_string(oid));
    watched_table_oid_ = oid;
  }
  if (watched_table_oid_ == 0 || has_wake_lock_) return;
  const auto holder = first_integer(statements_.get(sql::postgres::take_wake_lock).add(*watched_table_oid_));
  has_wake_lock_ = holder == 2;
  // Most writers commit within moments, so the pause starts at 1 ms, and doubles with each failed try.
  const Duration pause =
      std::min<Duration>(2 * wake_lock_retry_delay_.value_or(Duration{500}), std::chrono::seconds{1});
  wake_lock_retry_delay_ = holder == 0 ? std::optional(pause) : std::nullopt;
}

void Connection::stop_listening() {
  if (std::exchange(has_wake_lock_, false)) pipeline_.defer("SELECT pg_advisory_unlock_all()");
}

Connection::NotificationSource Connection::notification_source() noexcept {
  if (watched_table_oid_.value_or(0) == 0) return {};
  return {PQsocket(handle()), pipeline_.was_notified() ? Duration{0} : wake_lock_retry_delay_};
}

std::vector<AppendResult> insert_batch(Statements& statements, backends::Batch& batch) {
  return PostgresBatchWriter(batch, kMaxStatementBytes).run(statements);
}

}  // namespace waybill::postgres
