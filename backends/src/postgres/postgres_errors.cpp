// Translates the errors of PostgreSQL and libpq, by their SQLSTATE, into ServerError, whose code tells the caller what
// to do next.

#include "postgres/postgres_errors.hpp"

#include <algorithm>
#include <array>

namespace waybill::postgres {
namespace {

struct SqlStateMeaning {
  std::string_view sqlstate_prefix;  ///< The SQLSTATE, or its class.
  ErrorCode code;
  std::string_view advice;
  SchemaFault fault{SchemaFault::other};
};

constexpr std::string_view kRunInitAdvice = "run `waybill init`, then `waybill doctor`";
// The first row that matches counts.
constexpr std::array<SqlStateMeaning, 19> kSqlStateMeanings{{
    {"40", ErrorCode::busy, "another transaction was in the way; try again"},
    {"55P03", ErrorCode::busy, "another session holds the lock; try again"},
    {"57014", ErrorCode::busy, "raise timeout= in the store's URL if the statement needs longer"},
    {"25006", ErrorCode::unavailable, "the server is read-only: a standby, or a failover is under way"},
    {"26000", ErrorCode::unavailable, "a pooler has moved the session to another server connection"},
    {"42501", ErrorCode::denied, "GRANT it; docs/reference/postgres.md lists what each role needs"},
    {"42P01", ErrorCode::schema, "create it with `waybill init`", SchemaFault::missing_table},
    {"42703", ErrorCode::schema, kRunInitAdvice, SchemaFault::outdated},
    {"42883", ErrorCode::schema, kRunInitAdvice, SchemaFault::outdated},
    {"42804", ErrorCode::schema, kRunInitAdvice, SchemaFault::outdated},
    {"42P10", ErrorCode::schema, kRunInitAdvice, SchemaFault::outdated},
    {"3F000", ErrorCode::schema, "name an existing schema with schema= in the store's URL"},
    {"53100", ErrorCode::full, "the server's disk is full; free some and try again"},
    {"XX001", ErrorCode::corrupt, "restore the table from a backup"},
    {"XX002", ErrorCode::corrupt, "run REINDEX"},
    {"22", ErrorCode::invalid, ""},
    {"23", ErrorCode::invalid, ""},
    {"54", ErrorCode::invalid, ""},
    {"P0", ErrorCode::invalid, ""},  // A trigger has raised an exception.
}};

/// libpq's messages have several lines, and end with a line feed.
std::string joined_into_one_line(std::string_view message) {
  std::string line;
  for (const char c : message.substr(0, message.find_last_not_of("\n ") + 1))
    if (c != '\t') line += c == '\n' ? std::string("; ") : std::string(1, c);
  return line;
}

}  // namespace

ServerError lost_connection(std::string_view message) {
  return {ErrorCode::unavailable,
          "the connection was lost: " + joined_into_one_line(message),
          {.breaks_connection = true, .leaves_outcome_open = true}};
}

ServerError error_of(const PGresult* result) {
  const char* field = PQresultErrorField(result, PG_DIAG_SQLSTATE);
  const char* message = PQresultErrorField(result, PG_DIAG_MESSAGE_PRIMARY);
  if (field == nullptr || message == nullptr) return lost_connection(PQresultErrorMessage(result));
  const std::string_view state = field;
  // The server or a pooler ends the session with these, at any point of a commit.
  if (state.starts_with("08") || state.starts_with("57P")) return lost_connection(message);
  const auto* found = std::find_if(kSqlStateMeanings.begin(), kSqlStateMeanings.end(),
                                   [&](const SqlStateMeaning& one) { return state.starts_with(one.sqlstate_prefix); });
  // A trigger may raise any SQLSTATE.
  const char* source = PQresultErrorField(result, PG_DIAG_SOURCE_FUNCTION);
  const bool was_raised = source != nullptr && std::string_view(source) == "exec_stmt_raise";
  const SqlStateMeaning other{state, was_raised ? ErrorCode::invalid : ErrorCode::unavailable, ""};
  const SqlStateMeaning meaning = found != kSqlStateMeanings.end() ? *found : other;
  std::string text = joined_into_one_line(message) + " [" + std::string(state) + "]";
  if (!meaning.advice.empty()) text.append(" (").append(meaning.advice).append(")");
  return {meaning.code,
          text,
          {.breaks_connection = meaning.code == ErrorCode::unavailable,
           .lock_timeout = state == "55P03",
           .duplicate = state == "23505",
           .refuses_row = meaning.code == ErrorCode::invalid || (was_raised && meaning.code == ErrorCode::denied),
           .row_is_referenced = state == "23503" || state == "23001",
           .lacks_right = meaning.code == ErrorCode::denied,
           .is_object_missing = state == "42704",
           .schema_fault = meaning.fault}};
}

// libpq tells no SQLSTATE here. A server that answers in another language counts as unavailable.
ServerError failed_connection(PGconn* connection) {
  const std::string message = joined_into_one_line(PQerrorMessage(connection));
  const auto says = [&](std::string_view words) { return message.find(words) != std::string::npos; };
  const ServerError::Traits broken{.breaks_connection = true};
  if (PQconnectionNeedsPassword(connection) != 0 || says("authentication failed") || says("pg_hba.conf") ||
      says("authentication method requirement") || says("permission denied for") || says("FATAL:  role "))
    return {ErrorCode::denied, message + " (check the user, the password and the server's pg_hba.conf)", broken};
  if (says("FATAL:  database ") && says("does not exist"))
    return {ErrorCode::schema, message + " (create it: CREATE DATABASE)", broken};
  return {ErrorCode::unavailable, message, broken};
}

}  // namespace waybill::postgres
