#include "mysql/mysql_errors.hpp"

#include <algorithm>
#include <charconv>
#include <iterator>
#include <string_view>

namespace waybill::mysql {
namespace {

struct Row {
  unsigned number;
  ErrorCode meaning;
  const char* advice;
  SchemaFault fault{SchemaFault::other};
};

constexpr const char* kExpired = "the password has expired; give the user a new one: ALTER USER … IDENTIFIED BY";
constexpr const char* kLockedOut = "the account is locked; ALTER USER … ACCOUNT UNLOCK";

constexpr Row kRows[] = {
    {1020, ErrorCode::busy,
     "changed since this transaction's snapshot (innodb_snapshot_isolation): the server rolled it back; try again"},
    {1205, ErrorCode::busy,
     "another session holds the lock; try again, or look for a long transaction, LOCK TABLES or a dump"},
    {1213, ErrorCode::busy, "deadlock: the server rolled the transaction back; try again"},
    {3101, ErrorCode::busy, "the cluster rolled the transaction back; try again"},
    {3572, ErrorCode::busy, "another session holds the lock; try again"},
    {1317, ErrorCode::busy, "the statement was stopped (KILL QUERY); try again"},
    {1969, ErrorCode::busy, "the statement took longer than the server's max_statement_time"},
    {3024, ErrorCode::busy, "the statement took longer than the server's max_execution_time"},
    {1040, ErrorCode::unavailable, "the server has no connection left; raise max_connections or run fewer relays"},
    {1129, ErrorCode::unavailable,
     "the server blocks this machine after many failed connections; there, on MySQL: TRUNCATE TABLE "
     "performance_schema.host_cache, on MariaDB: FLUSH HOSTS"},
    {1461, ErrorCode::unavailable, "the server has no prepared statement left; raise max_prepared_stmt_count"},
    {1203, ErrorCode::unavailable, "this user has no connection left (max_user_connections)"},
    {1226, ErrorCode::unavailable, "this user has used up a quota"},
    {1053, ErrorCode::unavailable, "the server is shutting down"},
    {1927, ErrorCode::unavailable, "the connection was killed"},
    {4031, ErrorCode::unavailable, "the server closed the idle connection (wait_timeout)"},
    {1290, ErrorCode::unavailable, "the server is read-only: a replica, or a failover is under way"},
    {1792, ErrorCode::unavailable, "the server is read-only: a replica, or a failover is under way"},
    {1836, ErrorCode::unavailable, "the server is read-only: a replica, or a failover is under way"},
    {1047, ErrorCode::unavailable,
     "the cluster's node is not ready: it is joining, or cut off from the majority; use another node, or see SHOW "
     "STATUS LIKE 'wsrep_cluster_status' there"},
    {2002, ErrorCode::unavailable, "no server answers there; check that it runs, and host, port or socket"},
    {2003, ErrorCode::unavailable, "no server answers there; check that it runs, and host and port"},
    {2005, ErrorCode::unavailable, "the host is unknown; check its name"},
    {2006, ErrorCode::unavailable, "the connection is gone"},
    {kServerLost, ErrorCode::unavailable, "the connection was lost, or the server did not answer in time"},
    {kTlsError, ErrorCode::unavailable, "TLS failed; check tls= and tls_ca=, and that the server runs"},
    {1045, ErrorCode::denied,
     "check user and password, and whether the user or the server demands TLS or a client certificate"},
    {1130, ErrorCode::denied, "the server admits nobody from this machine; create the user for it"},
    {1698, ErrorCode::denied, "check user and password"},
    {1820, ErrorCode::denied, kExpired},
    {1862, ErrorCode::denied, kExpired},
    {3118, ErrorCode::denied, kLockedOut},
    {3955, ErrorCode::denied, kLockedOut},
    {4151, ErrorCode::denied, kLockedOut},
    {2059, ErrorCode::denied, "the client library lacks the plugin that this user logs in with; install it"},
    {kPluginNotAllowed, ErrorCode::denied,
     "the server may ask for the password itself only with tls=verify or cleartext=yes"},
    {3159, ErrorCode::denied, "the server demands TLS (require_secure_transport); write tls=required"},
    {kStatementLog, ErrorCode::denied,
     "waybill writes at READ COMMITTED, which needs ROW or MIXED: SET GLOBAL binlog_format = 'ROW', on replicas first, "
     "and in the server's configuration"},
    {1044, ErrorCode::denied, "the user may not use this database; GRANT it"},
    {1142, ErrorCode::denied,
     "the user lacks this right, GRANT it; delivery needs SELECT, INSERT, UPDATE and DELETE, making the tables also "
     "CREATE, ALTER and INDEX"},
    {1143, ErrorCode::denied, "the user lacks a right on this column"},
    {1227, ErrorCode::denied, "the user lacks a right"},
    {1419, ErrorCode::denied, "with a binary log, a trigger needs SUPER or log_bin_trust_function_creators"},
    {1049, ErrorCode::schema, "the database does not exist; create it: CREATE DATABASE"},
    {1046, ErrorCode::schema, "name the database in the URL"},
    {1146, ErrorCode::schema, "a table is missing; create it with `waybill init`", SchemaFault::missing_table},
    {1054, ErrorCode::schema, "a column is missing; run `waybill init`, then `waybill doctor`", SchemaFault::outdated},
    {1176, ErrorCode::schema, "an index is missing; run `waybill init`, then `waybill doctor`", SchemaFault::outdated},
    {1267, ErrorCode::schema, "a table's collation has changed; run `waybill init`, then `waybill doctor`",
     SchemaFault::outdated},
    {1364, ErrorCode::schema,
     "the column id needs AUTO_INCREMENT; run `waybill init`. In a table that you made, INSERT with ids of your own, "
     "or add convert=true to the URL of `init`",
     SchemaFault::outdated},
    {1114, ErrorCode::full, "the table is full; nothing was written"},
    {1021, ErrorCode::full, "the server's disk is full; free some and try again"},
    {3, ErrorCode::full, "the server could not write; look at its disk"},
    {1026, ErrorCode::full, "the server could not write; look at its disk"},
    {1197, ErrorCode::full, "the transaction is larger than max_binlog_cache_size; raise it, or take smaller batches"},
    {1153, ErrorCode::invalid, "larger than the server's max_allowed_packet"},
    {1406, ErrorCode::invalid, "too long for its column"},
    {1366, ErrorCode::invalid, "the column's character set can't hold it; waybill's tables are utf8mb4"},
    {3140, ErrorCode::invalid, "the server does not take it for JSON"},
    {3157, ErrorCode::invalid, "the JSON nests too deep for the server"},
    {4025, ErrorCode::invalid,
     "a CHECK of the table is broken; MariaDB takes JSON of at most 31 levels, and no half of a surrogate pair"},
    {3819, ErrorCode::invalid, "a CHECK of the table is broken"},
    {1264, ErrorCode::invalid, "out of the column's range"},
};

Row row_of(unsigned number) noexcept {
  for (const Row& row : kRows)
    if (row.number == number) return row;
  return {number, ErrorCode::unavailable, ""};
}

bool is_of_the_client(unsigned number) noexcept { return number >= 2000 && number < 3000; }

/// What the server says before the TLS handshake ends (that it is full, say) MariaDB's library wraps as an error of its
/// own: the number within, or `number`.
unsigned number_within(unsigned number, std::string_view message) noexcept {
  constexpr std::string_view kBefore = "error cannot be verified: ";
  const std::size_t at = message.find(kBefore);
  if (at == std::string_view::npos) return number;
  unsigned within = number;
  (void)std::from_chars(message.data() + at + kBefore.size(), message.data() + message.size(), within);
  return within;
}

/// MySQL gives the second number to an account that may not see the table with the foreign key.
bool says_row_is_referenced(unsigned number) noexcept { return number == 1451 || number == 1217; }

/// A key, a constraint, a trigger or a column's type has refused a row. Only the statement is undone.
bool refuses_row(unsigned number) noexcept {
  // A NULL, two kinds of duplicates, a value that does not convert, two kinds of foreign keys, no partition for the
  // value, and a trigger's SIGNAL.
  constexpr unsigned kOthers[] = {1048, kDuplicateEntry, 1586, 1265, 1292, 1452, 1761, 1526, 1644};
  return row_of(number).meaning == ErrorCode::invalid || says_row_is_referenced(number) ||
         std::count(std::begin(kOthers), std::end(kOthers), number) != 0;
}

/// Only another connection can do better after every client error, what a server says before it hangs up, and a
/// denial, since a session keeps the settings and the rights on its database that it began with.
bool breaks_connection(unsigned number) noexcept {
  const ErrorCode code = row_of(number).meaning;
  if (refuses_row(number)) return false;
  return is_of_the_client(number) || code == ErrorCode::unavailable || code == ErrorCode::denied;
}

/// A COMMIT may have been carried out if the connection was lost or killed, or the server cut off from its cluster.
bool leaves_outcome_open(unsigned number) noexcept {
  constexpr unsigned kShutdown = 1053;
  constexpr unsigned kInterrupted = 1317;
  constexpr unsigned kKilled = 1927;
  constexpr unsigned kDuringCommit = 1180;  // a Galera node lost the others, which may have got the transaction
  return is_of_the_client(number) || number == kShutdown || number == kInterrupted || number == kKilled ||
         number == kDuringCommit;
}

/// Connector/C calls each failed read or write of an encrypted connection an error of TLS, even a timeout. After the
/// login no option of TLS is at fault.
[[noreturn]] void throw_in_session(unsigned number, const std::string& doing, const std::string& message) {
  if (number == kTlsError) throw_error(kServerLost, doing, "Lost connection to server during query");
  throw_error(number, doing, message);
}

}  // namespace

std::string advice_of(unsigned number) { return row_of(number).advice; }

ServerError::ServerError(unsigned number, const std::string& what)
    : remote::ServerError(row_of(number).meaning, what,
                          {.breaks_connection = breaks_connection(number),
                           .leaves_outcome_open = leaves_outcome_open(number),
                           .lock_timeout = number == kLockWaitTimeout,
                           .duplicate = number == kDuplicateEntry,
                           .refuses_row = refuses_row(number),
                           .row_is_referenced = says_row_is_referenced(number),
                           .lacks_right = row_of(number).meaning == ErrorCode::denied && number != kStatementLog,
                           .schema_fault = row_of(number).fault}),
      number_(number) {}

void throw_error(unsigned number, const std::string& doing, const std::string& message) {
  std::string text = doing.empty() ? "" : doing + ": ";
  text += message + " [" + std::to_string(number) + "]";
  if (const std::string advice = advice_of(number); !advice.empty()) text += " (" + advice + ")";
  throw ServerError(number, text);
}

void throw_last_error(MYSQL* mysql, const std::string& doing) {
  throw_in_session(mysql_errno(mysql), doing, mysql_error(mysql));
}

void throw_login_error(MYSQL* mysql, const std::string& doing) {
  throw_error(number_within(mysql_errno(mysql), mysql_error(mysql)), doing, mysql_error(mysql));
}

void throw_last_error(MYSQL_STMT* statement, const std::string& doing) {
  // An error in the midst of streamed rows MariaDB's library notes on the connection only.
  if (mysql_stmt_errno(statement) == 0 && statement->mysql != nullptr) throw_last_error(statement->mysql, doing);
  throw_in_session(mysql_stmt_errno(statement), doing, mysql_stmt_error(statement));
}

}  // namespace waybill::mysql
