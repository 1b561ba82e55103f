#pragma once
// A connection in PostgreSQL's replication protocol.

#include "postgres/postgres_connection.hpp"

namespace waybill::postgres {

/// A place in the write-ahead log.
using Lsn = std::uint64_t;

[[nodiscard]] std::string lsn_text(Lsn lsn);
/// Returns 0 if the text is not an LSN.
[[nodiscard]] Lsn parse_lsn(std::string_view text);

/// A libpq connection that runs replication commands and then streams a slot. Thread-confined. Throws ServerError, also
/// when the server has been silent for the options' timeout.
class ReplicationConnection {
 public:
  explicit ReplicationConnection(PostgresOptions options);
  ~ReplicationConnection();
  ReplicationConnection(const ReplicationConnection&) = delete;
  ReplicationConnection& operator=(const ReplicationConnection&) = delete;

  /// Runs a command, and returns its first row. START_REPLICATION returns when the stream has begun.
  std::vector<std::string> run(const std::string& command);
  /// Begins to stream the transactions whose commits lie at `from` or behind it.
  void stream(const std::string& slot, const std::string& publication, Lsn from);
  [[nodiscard]] bool is_streaming() const noexcept { return is_streaming_; }
  /// Returns the next message of the stream, which is valid until the next call, or nullopt after `wait`.
  [[nodiscard]] std::optional<std::string_view> next(Duration wait);
  /// Tells the server what has arrived, and up to where the slot may move. With 0 the slot stays.
  void send_status(Lsn received, Lsn confirmed, bool wants_reply);

 private:
  /// Reads what the server has sent, after waiting for it if `until` has not come.
  void receive(Duration until);
  [[nodiscard]] Result next_result();

  std::unique_ptr<PGconn, decltype(&PQfinish)> handle_;
  std::unique_ptr<char, decltype(&PQfreemem)> message_{nullptr, PQfreemem};
  Duration timeout_;
  Duration last_received_at_{};
  bool is_streaming_{false};
};

}  // namespace waybill::postgres
