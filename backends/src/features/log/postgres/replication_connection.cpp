// Implements ReplicationConnection, a libpq connection in PostgreSQL's replication protocol: it runs replication
// commands, receives the stream of the log, and reports the reader's progress to the server.

#include "features/log/postgres/replication_connection.hpp"

#include <poll.h>

#include <cstdio>

#include "core/internal/text.hpp"

namespace waybill::postgres {
namespace {

PGconn* connect_for_replication(PostgresOptions& options) {
  options.connection += " replication='database'";
  return connect_to(options);
}

}  // namespace

std::string lsn_text(Lsn lsn) {
  std::array<char, 20> text{};
  (void)std::snprintf(text.data(), text.size(), "%X/%X", static_cast<unsigned>(lsn >> 32U), static_cast<unsigned>(lsn));
  return text.data();
}

Lsn parse_lsn(std::string_view text) {
  const Lsn high = detail::parse_number<std::uint32_t>(detail::cut_word(text, '/'), 16).value_or(0);
  return high << 32U | detail::parse_number<std::uint32_t>(text, 16).value_or(0);
}

ReplicationConnection::ReplicationConnection(PostgresOptions options)
    : handle_(connect_for_replication(options), PQfinish), timeout_(options.timeout) {
  if (PQstatus(handle_.get()) != CONNECTION_OK) throw failed_connection(handle_.get());
  PQsetNoticeProcessor(
      handle_.get(), [](void* /*unused*/, const char* /*notice*/) {}, nullptr);
  // A pooler that ignores replication=database fails here, before any setting reaches a session that it shares.
  run("IDENTIFY_SYSTEM");
  // The stream formats values with this session's settings. A server that is busy with other tables' changes sends a
  // keepalive after half of wal_sender_timeout. lock_timeout limits how long a new slot waits for open transactions.
  const std::int64_t limit = timeout_ / std::chrono::milliseconds{1};
  run("SET TimeZone = 'UTC'; SET DateStyle = 'ISO'; SET bytea_output = 'hex'; SET statement_timeout = 0; "
      "SET idle_session_timeout = 0; SET lock_timeout = " +
      std::to_string(limit * 4 / 5) + "; SET wal_sender_timeout = " + std::to_string(limit));
}

// Ends the stream in order, because a server that finds the connection closed does not read the last status message.
ReplicationConnection::~ReplicationConnection() {
  try {
    if (!is_streaming_ || PQputCopyEnd(handle_.get(), nullptr) != 1) return;
    const Duration until = steady_time() + std::chrono::seconds{1};
    while (steady_time() < until && next(until - steady_time())) continue;
  } catch (const std::exception&) {
    return;  // This is how next() tells that the stream has ended.
  }
}

// Waits for input until that time at most, and hands it to libpq. Throws if the server has been silent for the timeout.
// On an encrypted connection, data may be left in the decryption buffer while the socket shows none, so the wait is
// short there.
void ReplicationConnection::receive(Duration until) {
  PGconn* connection = handle_.get();
  Duration wait = std::min(until, last_received_at_ + timeout_) - steady_time();
  if (PQsslInUse(connection) != 0 || PQgssEncInUse(connection) != 0)
    wait = std::min<Duration>(wait, std::chrono::milliseconds{100});
  pollfd file{PQsocket(connection), POLLIN, 0};
  const int milliseconds = static_cast<int>(std::max<std::int64_t>(0, (wait.count() + 999) / 1000));
  if (::poll(&file, 1, milliseconds) > 0) last_received_at_ = steady_time();
  if (PQconsumeInput(connection) == 0) throw lost_connection(PQerrorMessage(connection));
  if (steady_time() >= last_received_at_ + timeout_)
    throw lost_connection("the server has not answered within the timeout");
}

Result ReplicationConnection::next_result() {
  while (PQisBusy(handle_.get()) != 0) receive(Duration::max());
  return {PQgetResult(handle_.get()), PQclear};
}

std::vector<std::string> ReplicationConnection::run(const std::string& command) {
  last_received_at_ = steady_time();
  if (PQsendQuery(handle_.get(), command.c_str()) == 0) throw lost_connection(PQerrorMessage(handle_.get()));
  std::vector<std::string> row;
  while (const Result one = next_result()) {
    const ExecStatusType status = PQresultStatus(one.get());
    is_streaming_ = status == PGRES_COPY_BOTH;
    if (is_streaming_) break;
    if (status != PGRES_TUPLES_OK && status != PGRES_COMMAND_OK) throw error_of(one.get());
    for (int column = 0; PQntuples(one.get()) > 0 && column < PQnfields(one.get()); ++column)
      row.emplace_back(PQgetvalue(one.get(), 0, column));
  }
  return row;
}

void ReplicationConnection::stream(const std::string& slot, const std::string& publication, Lsn from) {
  run("START_REPLICATION SLOT \"" + slot + "\" LOGICAL " + lsn_text(from) + " (proto_version '1', publication_names " +
      backends::enclosed(backends::enclosed(publication, '"'), '\'') + ")");
}

std::optional<std::string_view> ReplicationConnection::next(Duration wait) {
  const Duration until = steady_time() + wait;
  for (bool has_read = false;; has_read = true) {
    char* message = nullptr;
    const int size = PQgetCopyData(handle_.get(), &message, 1);
    message_.reset(message);
    if (size > 0) return std::string_view(message, static_cast<std::size_t>(size));
    if (size < 0) {
      is_streaming_ = false;
      const Result last = next_result();
      if (PQresultStatus(last.get()) == PGRES_FATAL_ERROR) throw error_of(last.get());
      throw lost_connection("the server has ended the stream, as it does when it shuts down");
    }
    if (has_read && steady_time() >= until) return std::nullopt;
    receive(has_read ? until : Duration{0});
  }
}

// Sends a standby status update: the LSNs that are written, flushed and applied, a time, and whether a reply is wanted.
// The flushed LSN advances the slot, so a `confirmed` of 0 leaves it where it is.
void ReplicationConnection::send_status(Lsn received, Lsn confirmed, bool wants_reply) {
  std::string message = "r";
  for (const Lsn number : {received, confirmed, confirmed, Lsn{0}})  // The last one is a time for statistics.
    for (unsigned shift = 64; shift > 0; shift -= 8) message += static_cast<char>(number >> (shift - 8));
  message += static_cast<char>(wants_reply);
  if (PQputCopyData(handle_.get(), message.data(), static_cast<int>(message.size())) != 1 ||
      PQflush(handle_.get()) != 0)
    throw lost_connection(PQerrorMessage(handle_.get()));
}

}  // namespace waybill::postgres
