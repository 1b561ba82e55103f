#include "mysql/mysql_connection.hpp"

#include <algorithm>
#include <cstdio>
#include <tuple>

#include "backends/internal/mysql_login.hpp"
#include "mysql/mysql_application_table.hpp"
#include "mysql/mysql_zone.hpp"
#include "sql/schema/drift.hpp"
#include "waybill_sql_mysql.hpp"

namespace waybill::mysql {
namespace {

namespace texts = sql::mysql;

/// Waiting for a lock longer than this is answered by trying again: a deadlock that the server did not see. Shorter
/// than the time-out of the answer, or a lock would look like a lost server.
constexpr unsigned kLockWait = 5;  // s
constexpr const char* kWriteNothing = "UPDATE waybill_note SET value = value LIMIT 0";
constexpr const char* kIsolation = "SET SESSION TRANSACTION ISOLATION LEVEL READ COMMITTED";
/// BEGIN and each SELECT outside of a transaction wait until this node has applied what the cluster has committed. Else
/// an event could get a lower id than one that was accepted before it elsewhere, and a lost COMMIT be looked up too
/// early.
constexpr const char* kCatchUpFirst = "SET wsrep_sync_wait = @@wsrep_sync_wait | 1";

bool is_galera_node(Statements& statements) {
  const Query row(statements.get(texts::galera_switch));
  return row->next() && row->text(1) == "ON";
}

}  // namespace

unsigned whole_seconds(Duration duration) {
  return static_cast<unsigned>(std::max<std::int64_t>(1, std::chrono::ceil<std::chrono::seconds>(duration).count()));
}

Connection::Connection(const MysqlOptions& options)
    : remote::Connection(options.clock),
      handle_(log_in(on_primary(options))),
      statements_(driver_of(handle_.get())),
      limit_(whole_seconds(options.timeout)) {
  set_session(options);
  read_zone(options);
}

void Connection::read_zone(const MysqlOptions& options) {
  backends::Driver driver =
      driver_in_zone(handle_.get(), options.time_zone, clock() ? clock()->now() : SystemClock{}.now());
  // DDL is the one kind of write that no Transaction covers.
  if (options.mode != OpenMode::read_only)
    driver.execute = [this, run = std::move(driver.execute)](const std::string& sql, const std::string& doing) {
      require_writable();
      run(sql, doing);
    };
  statements_ = Statements(std::move(driver));
}

void require_writable(const MysqlOptions& options) {
  Connection(remote::in_mode(options, OpenMode::read_only)).require_writable();
}

MysqlOptions on_primary(MysqlOptions options) {
  if (options.other_hosts.empty()) return options;
  auto hosts = std::exchange(options.other_hosts, {});
  hosts.emplace(hosts.begin(), options.host, options.port);
  std::optional<MysqlOptions> replica;
  std::optional<ErrorCode> code;
  std::string errors;
  for (const auto& host : hosts) {
    std::tie(options.host, options.port) = host;
    try {
      if (!Connection(remote::in_mode(options, OpenMode::read_only)).is_read_only()) return options;
      if (!replica) replica = options;
    } catch (const StorageError& error) {
      // While one host is only away, waiting may help.
      if (code != ErrorCode::unavailable) code = error.code();
      errors.append(errors.empty() ? "" : "; ").append(error.what());
    }
  }
  if (replica) return *replica;
  throw remote::ServerError(*code, errors, {.breaks_connection = true});
}

void Connection::set_session(const MysqlOptions& options) {
  const std::string lock_wait = std::to_string(std::clamp(whole_seconds(options.timeout) / 2, 1U, kLockWait));
  // The server must end a wait behind LOCK TABLES or DDL before we give up on its answer. Otherwise the lock looks like
  // a lost server, and each try leaves a session behind that still waits.
  const std::string table_wait =
      std::to_string(whole_seconds(std::chrono::floor<std::chrono::seconds>(options.timeout / 5 * 4)));
  if (!attempt(backends::render_sql(texts::set_session, {{"lock_wait", lock_wait}, {"table_wait", table_wait}})))
    throw_last_error(handle_.get(), "begin a session (the server ends it here if its init_connect fails)");
  execute(kIsolation);
  if (is_mariadb(handle())) {
    // A parameter has the client's collation and a literal the connection's, and MariaDB can't compare two that differ.
    // They do in 11.8, whose default for utf8mb4 is another. Only SET NAMES gives both the same.
    execute("SET NAMES utf8mb4");
    // Our statements check a row again once it is locked. Older servers don't know the variable.
    (void)attempt("SET innodb_snapshot_isolation = OFF");
  }
  in_galera_ = is_galera_node(statements_);
  if (in_galera_) {
    execute("DO 0");  // a node that is not ready says so now; later it would speak of a lock
    execute(kCatchUpFirst);
  }
  // Not changed for the session, even with the right to: a replica that logs statements would stop at our rows.
  if (options.mode != OpenMode::read_only && refusal_under_statement_log() == kStatementLog)
    throw_error(kStatementLog, "", "the server's binlog_format is STATEMENT");
  if (options.clock != nullptr) follow_clock();
}

void Connection::fit_to(const std::string& table) {
  const std::optional<backends::TableShape> theirs = applications_table(statements_, table);
  if (!theirs) return;
  if (table == backends::kOutboxName) {
    require_usable(*theirs);
    has_exact_times_ = theirs->column("last_publish_time")->type == "datetime(6)";
  }
  // MySQL would round, and so write times that lie ahead. MariaDB cuts fractions off by itself.
  if (!is_mariadb(handle())) execute("SET sql_mode = CONCAT(@@sql_mode, ',TIME_TRUNCATE_FRACTIONAL')");
  statements_ = Statements(fitted_to(*theirs, statements_.driver()));
}

unsigned Connection::refusal_under_statement_log() {
  const bool refused = statements_.integer(texts::logs_statements) != 0 && !attempt(kWriteNothing);
  return refused ? mysql_errno(handle_.get()) : 0;
}

// A snapshot locks no rows, so none of the server's limits for slow statements and clients is needed. The hour only
// ends the snapshot of a client that has frozen.
void Connection::begin_snapshot() {
  execute(std::string("SET net_write_timeout = 3600, wait_timeout = 3600, ") +
          (is_mariadb(handle()) ? "max_statement_time = 0, idle_transaction_timeout = 0, "
                                  "idle_readonly_transaction_timeout = 0"
                                : "max_execution_time = 0"));
  execute("SET TRANSACTION ISOLATION LEVEL REPEATABLE READ");
  execute("START TRANSACTION WITH CONSISTENT SNAPSHOT, READ ONLY");
}

// MySQL has no limit for a client that is silent in a transaction, only wait_timeout, which would also close a
// connection that is merely idle. So that one is shortened for the time of each transaction.
void Connection::begin() {
  const std::string seconds = std::to_string(limit_.count());
  const bool has_own_limit = is_mariadb(handle());
  if (session_limit_ != limit_) {
    execute("SET net_read_timeout = " + seconds + ", net_write_timeout = " + seconds +
            (has_own_limit ? ", idle_transaction_timeout = " + seconds
                           : ", @waybill_wait_timeout = COALESCE(@waybill_wait_timeout, @@wait_timeout)"));
    session_limit_ = limit_;
  }
  if (!has_own_limit) execute("SET wait_timeout = " + seconds);
  execute("BEGIN");
}

void Connection::end_transaction(const std::string& sql) {
  execute(sql);
  // The transaction has ended, whatever becomes of this. The next statement notices a connection that is lost.
  if (!is_mariadb(handle())) (void)attempt("SET wait_timeout = CAST(@waybill_wait_timeout AS UNSIGNED)");
}

// MySQL allows no less than 1 s, and with 0 MariaDB 10.11 fails a SKIP LOCKED that meets a lock (error 1180).
void Connection::shorten_lock_wait() {
  execute("SET @waybill_lock_wait = @@innodb_lock_wait_timeout, innodb_lock_wait_timeout = 1");
}

void Connection::restore_lock_wait() { execute("SET innodb_lock_wait_timeout = @waybill_lock_wait"); }

bool Connection::attempt(std::string_view sql) noexcept {
  return mysql_real_query(handle_.get(), sql.data(), static_cast<unsigned long>(sql.size())) == 0;
}

void Connection::execute(const std::string& sql) {
  if (!attempt(sql)) throw_last_error(handle_.get(), "");
}

void Connection::follow_clock() {
  if (clock() == nullptr || clock()->now() == followed_) return;
  followed_ = clock()->now();
  // A little more than the microsecond, because MariaDB cuts the product of a double.
  const std::int64_t count = followed_.time_since_epoch().count();
  char text[64];
  std::snprintf(text, sizeof text, "SET timestamp = %lld.%06lld2", static_cast<long long>(count / 1000000),
                static_cast<long long>(count % 1000000));
  execute(text);
}

}  // namespace waybill::mysql
