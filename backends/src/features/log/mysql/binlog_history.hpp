#pragma once
// Finds places in a server's binary log, and decides whether a saved position belongs to that log.
//
// GTIDs alone can't decide that, because a restored server gives the same GTIDs to other transactions. So on the server
// that wrote the position, its file must still exist, be long enough, and have been created in the same second. GTIDs
// are used on other servers, and when the file has been purged.

#include <functional>

#include "features/log/mysql/binlog_parser.hpp"
#include "features/log/mysql/binlog_server.hpp"

namespace waybill::mysql {

/// Why the server has ended a binlog dump. It uses error 1236 for all these reasons, so only its text tells them apart.
enum class DumpEndReason { other, purged, unknown_position, anonymous_transaction };
[[nodiscard]] DumpEndReason dump_end_reason_of(const ServerError& error);

/// The place from which to request the log. The file and the offset are valid only on the server that wrote them.
struct BinlogStartPosition {
  BinlogPosition position{};
  bool by_file{true};

  /// Returns the place for BinlogStream, which requests the log by GTIDs only if `has_gtids` is set.
  [[nodiscard]] BinlogPosition position_to_request() const;
};

/// What the comparison of a position with a server's files needs to know. Each function asks the server.
struct BinlogServerQueries {
  std::string uuid;
  std::string node;
  std::function<std::vector<BinlogServer::File>()> files;
  /// Returns the file's creation time, as in BinlogPosition::file_created_unix_seconds.
  std::function<std::uint32_t(const std::string& file)> file_creation_time;
  std::function<bool(const GtidSet&)> has_executed;
};

/// The result of comparing a position with the server's files.
enum class FileMatch {
  matches,      ///< The reader may ask for the file and the offset. The server tells if they are purged.
  needs_gtids,  ///< The files say nothing of this position.
  diverged,     ///< The log is not the one that was read, as after a restore or a reset.
};

/// `place` is that of the position, without GTIDs if the server has none.
[[nodiscard]] FileMatch match_position_by_file(const logs::LogPosition& position, const BinlogPosition& place,
                                               const BinlogServerQueries& server);

/// Answers questions about a server's log by reading parts of it, on short connections of its own. Thread-confined.
/// Throws StorageError.
class BinlogHistory {
 public:
  /// Whether a position belongs to this server's log, and where to continue if it does.
  struct PositionMatch {
    BinlogStartPosition start{};
    std::string mismatch_reason{};  ///< Says why the position is not of this log, or is empty.
    bool is_same_server{false};     ///< The position is from this very server, whatever has happened to its log.
    bool lacks_commits{false};      ///< The position has transactions that the server lacks.
    bool lacks_last_primarys_gtids{false};  ///< The server has no transaction of the server that was followed last.
  };

  BinlogHistory(const MysqlOptions& login, BinlogServer& server) : login_(login), server_(server) {}

  /// Compares a saved position with this server's log, by files if possible and otherwise by GTIDs.
  [[nodiscard]] PositionMatch match_position(const logs::LogPosition& position);
  [[nodiscard]] BinlogPosition log_start() { return start_of_file(server_.files().front().name); }
  /// Returns the end of the log with the time at which its file was begun.
  [[nodiscard]] BinlogPosition with_file_start_time(BinlogPosition end);
  /// Returns the start of the files that were begun after the one of that place, if there are any.
  [[nodiscard]] std::optional<BinlogPosition> first_file_after(const BinlogPosition& place);
  /// Resolves the argument of --seek: `end`, a time, FILE:OFFSET or a set of GTIDs. For a time it returns the start of
  /// the file that was being written then. Throws ConfigError if the text names no place in this log.
  [[nodiscard]] BinlogStartPosition resolve_seek_target(const std::string& place);
  /// Returns the place after the transactions without GTIDs that follow `from`, which a server with gtid_mode=ON
  /// refuses to send. Throws with advice if they insert into the table, since skipping them would lose events.
  [[nodiscard]] BinlogPosition skip_anonymous_transactions(const BinlogPosition& from, const FollowedTable& table);
  /// Returns whether a statement behind `from` may change the order of the table's columns.
  [[nodiscard]] bool has_later_column_reorder(const BinlogStartPosition& from, const FollowedTable& table);

  /// Takes a statement's rows, and returns whether to read on.
  using RowsHandler = std::function<bool(EventType type, std::string_view body, Timestamp time)>;
  /// The callbacks of read_rows(), which correspond to those of BinlogParser::Handler, and may be empty. `has_moved`
  /// says that a statement since `from` may have changed the order of columns.
  struct RowHandlers {
    std::function<void(const TableMapName& name, std::string_view body, bool has_moved)> on_table_map;
    RowsHandler on_inserted_rows;
    RowsHandler on_deleted_rows;
  };
  /// Reads the log from `from` to its end, and returns the place that it has reached.
  [[nodiscard]] BinlogPosition read_rows(const BinlogStartPosition& from, const FollowedTable& table,
                                         RowHandlers handlers);

 private:
  [[nodiscard]] PositionMatch match_position_by_gtids(const logs::LogPosition& position, PositionMatch fit);
  [[nodiscard]] std::uint32_t file_creation_time(const std::string& file);
  [[nodiscard]] BinlogPosition start_of_file(const std::string& file);

  const MysqlOptions& login_;
  BinlogServer& server_;
};

}  // namespace waybill::mysql
