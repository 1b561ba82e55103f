// Finds places in a MySQL or MariaDB server's binary log, and decides whether a saved position belongs to that log. It
// compares files where it can, because a restored server gives the same GTIDs to other transactions.
//
// A LogPosition is all that a reader has saved. Its `log_coordinate` is the "place" (BinlogPosition): a file with an
// offset, and a set of GTIDs. Its `server_identity` and `server_instance` name the server that it was read from: MySQL
// by its UUID, and MariaDB by its server id, host and port.
//
// A server refuses a place that it can't serve only when the dump is read. So a loop that opens a BinlogStream and just
// waits for its first event is a test of the place.

#include "features/log/mysql/binlog_history.hpp"

#include <set>

#include "features/log/mysql/binlog_stream.hpp"

namespace waybill::mysql {
namespace {

constexpr Duration kEventWait = std::chrono::seconds{1};
constexpr std::uint32_t kFirstEventOffset = 4;

/// Compares the lengths first, because the number at the end of a file's name may gain a digit.
bool is_earlier_binlog_file(const std::string& file, const std::string& other) {
  return std::pair(file.size(), file) < std::pair(other.size(), other);
}

std::string binlog_base_name(const std::string& file) { return file.substr(0, file.rfind('.')); }

/// Reads a log on a connection of its own for its places, its DDL, and the rows that have a handler.
class BinlogScanner final : BinlogParser::Handler {
 public:
  BinlogScanner(const MysqlOptions& login, const BinlogStartPosition& from, const FollowedTable& table,
                BinlogPosition end, BinlogHistory::RowHandlers handlers = {})
      : stream_(login, from.position_to_request()),
        parser_(*this, table, from.position, std::move(end)),
        handlers_(std::move(handlers)) {}

  /// Returns false at the end.
  bool advance() {
    if (!parser_.has_caught_up()) (void)parser_.advance(kEventWait);
    return !parser_.has_caught_up() && goes_on_;
  }
  [[nodiscard]] const BinlogPosition& resume_position() const { return parser_.resume_position(); }
  [[nodiscard]] bool has_seen_column_reorder() const noexcept { return has_seen_column_reorder_; }

 private:
  std::optional<std::string_view> next_event(Duration wait) override { return stream_.next(wait); }
  void on_table_map(const TableMapName& name, std::string_view body) override {
    if (handlers_.on_table_map) handlers_.on_table_map(name, body, has_seen_column_reorder_);
  }
  void on_deleted_rows(EventType type, std::string_view body, Timestamp time) override {
    if (handlers_.on_deleted_rows) goes_on_ = goes_on_ && handlers_.on_deleted_rows(type, body, time);
  }
  void on_inserted_rows(EventType type, std::string_view body, const std::string& /*name*/, Timestamp time) override {
    if (handlers_.on_inserted_rows) goes_on_ = goes_on_ && handlers_.on_inserted_rows(type, body, time);
  }
  void on_table_statement(const EffectOnTables& effect, const std::string& /*name*/, Timestamp /*time*/) override {
    has_seen_column_reorder_ = has_seen_column_reorder_ || effect.may_reorder_columns();
  }

  BinlogStream stream_;
  BinlogParser parser_;
  const BinlogHistory::RowHandlers handlers_;
  bool has_seen_column_reorder_{false};
  bool goes_on_{true};
};

/// Returns whether a row of SHOW BINLOG EVENTS is an insert into the table. `info` is like `table_id: 90 (shop.outbox)`
/// or `table_id: 90 flags: …`. `ids` collects the table's ids from the table maps.
bool is_insert_into(const FollowedTable& table, std::string_view type, std::string_view info,
                    std::set<std::string>& ids) {
  detail::cut_word(info);
  const std::string id(detail::cut_word(info));
  if (type != "Table_map") return type.starts_with("Write_rows") && ids.contains(id);
  std::string_view name = detail::trim(info, "()");
  const std::string_view database = detail::cut_word(name, '.');
  table.matches(database, name) ? void(ids.insert(id)) : void(ids.erase(id));
  return false;
}

}  // namespace

DumpEndReason dump_end_reason_of(const ServerError& error) {
  constexpr unsigned kFatalLogError = 1236;
  const auto says = [text = std::string_view(error.what())](std::string_view words) {
    return text.find(words) != std::string_view::npos;
  };
  if (error.number() != kFatalLogError) return DumpEndReason::other;
  if (says("anonymous transaction")) return DumpEndReason::anonymous_transaction;
  if (says("not in the master's binlog") || says("more GTIDs than")) return DumpEndReason::unknown_position;
  const bool is_gone = says("purged") || says("Could not find first log") || says("position > file size") ||
                       says("Could not find GTID state");
  return is_gone ? DumpEndReason::purged : DumpEndReason::other;
}

BinlogPosition BinlogStartPosition::position_to_request() const {
  BinlogPosition wanted = position;
  wanted.has_gtids = position.has_gtids && !by_file;
  return wanted;
}

// Files can be compared only on the server that wrote the position. There it fits if its file still exists, is long
// enough and was created in the same second, and if the server has executed its GTIDs. If the file has been purged, the
// GTIDs decide. Without GTIDs such a position counts as fitting, and the stream then reports the gap.
FileMatch match_position_by_file(const logs::LogPosition& position, const BinlogPosition& place,
                                 const BinlogServerQueries& server) {
  // MariaDB has no server UUID, and a position of version 0.2 does not identify a MariaDB server at all.
  const bool is_unnamed = server.uuid.empty() && position.server_instance.empty();
  const auto id_in = [](std::string_view node) { return detail::cut_word(node); };
  const bool has_its_id =
      position.server_identity == server.uuid && (is_unnamed || id_in(position.server_instance) == id_in(server.node));
  if (!has_its_id || place.offset == 0) return FileMatch::needs_gtids;

  const std::vector<BinlogServer::File> files = server.files();
  const auto file = std::find_if(files.begin(), files.end(), [&](const auto& one) { return one.name == place.file; });
  if (file != files.end() && file->size >= place.offset &&
      (place.file_created_unix_seconds == 0 ||
       place.file_created_unix_seconds == server.file_creation_time(file->name)) &&
      (!place.has_gtids || server.has_executed(place.gtids)))
    return FileMatch::matches;
  const bool is_purged = binlog_base_name(place.file) != binlog_base_name(files.front().name) ||
                         is_earlier_binlog_file(place.file, files.front().name);
  if (place.has_gtids && (is_purged || is_unnamed)) return FileMatch::needs_gtids;
  return is_purged ? FileMatch::matches : FileMatch::diverged;
}

BinlogHistory::PositionMatch BinlogHistory::match_position(const logs::LogPosition& position) {
  PositionMatch fit{{BinlogPosition::parse(position.log_coordinate)}};
  BinlogPosition& place = fit.start.position;
  place.has_gtids = place.has_gtids && server_.has_gtids();
  fit.is_same_server = position.server_identity == server_.uuid() && position.server_instance == server_.node();
  const FileMatch by_file =
      match_position_by_file(position, place,
                             {server_.uuid(), server_.node(), [&] { return server_.files(); },
                              [&](const std::string& file) { return file_creation_time(file); },
                              [&](const GtidSet& gtids) { return server_.unexecuted_gtids(gtids).empty(); }});
  if (by_file == FileMatch::needs_gtids) return match_position_by_gtids(position, std::move(fit));
  if (by_file == FileMatch::diverged)
    fit.mismatch_reason = "its binary log has not what was read, as after a restore or a reset";
  return fit;
}

// Handles a position of which the files say nothing, as after a failover. If it is from another MySQL server, its GTIDs
// are compared with those that this one has executed, and adjusted. MariaDB has no UUIDs, and gets only the final test
// of whether the server accepts the GTIDs.
BinlogHistory::PositionMatch BinlogHistory::match_position_by_gtids(const logs::LogPosition& position,
                                                                    PositionMatch fit) {
  GtidSet& gtids = fit.start.position.gtids;
  fit.start.by_file = false;
  fit.start.position.offset = 0;  // It may be of another server's file.
  if (!fit.start.position.has_gtids) {
    fit.mismatch_reason = "it is of another server, and without GTIDs";
  } else if (position.server_identity != server_.uuid()) {
    const GtidSet executed = server_.log_end().gtids;
    if (!gtids.shares_source_with(executed))
      fit.mismatch_reason = "it is of a server that has no transaction in common with this one";
    if (!fit.mismatch_reason.empty()) return fit;
    fit.lacks_last_primarys_gtids =
        gtids.has_source(position.server_identity) && !executed.has_source(position.server_identity);
    const std::string unexecuted_gtids = server_.unexecuted_gtids(gtids);
    fit.lacks_commits = !unexecuted_gtids.empty();
    // A writable server that lacks some transactions may use their GTIDs again, so they must not count as read.
    const GtidSet shared = server_.subtract_gtids(gtids.text(), unexecuted_gtids);
    if (!server_.is_read_only()) gtids = shared;
    // If the log still has a transaction that was read, all purged ones lie before the position. They are added to the
    // set, because the server refuses a reader that lacks any of them. Subtracting "" only merges the two lists.
    const std::string purged = server_.purged_gtids();
    if (!server_.subtract_gtids(shared.text(), purged).text().empty())
      gtids = server_.subtract_gtids(gtids.text() + "," + purged, "");
  }
  try {
    if (fit.mismatch_reason.empty())
      for (BinlogStream stream(login_, fit.start.position_to_request()); !stream.next(kEventWait);) continue;
  } catch (const ServerError& error) {
    if (dump_end_reason_of(error) == DumpEndReason::other) throw;
    if (dump_end_reason_of(error) == DumpEndReason::unknown_position)
      fit.mismatch_reason = "its binary log lacks the transactions that were read";
  }
  return fit;
}

std::uint32_t BinlogHistory::file_creation_time(const std::string& file) {
  for (BinlogStream stream(login_, {file, kFirstEventOffset});;)
    if (const auto event = stream.next(kEventWait); event && EventHeader::of(*event).type == EventType::format)
      return EventHeader::of(*event).unix_seconds;
}

BinlogPosition BinlogHistory::start_of_file(const std::string& file) {
  return {file, kFirstEventOffset, file_creation_time(file), server_.has_gtids(), server_.gtids_before(file)};
}

BinlogPosition BinlogHistory::with_file_start_time(BinlogPosition end) {
  end.file_created_unix_seconds = file_creation_time(end.file);
  return end;
}

// Files are compared by their creation times, because their numbers begin again after a reset of the log.
std::optional<BinlogPosition> BinlogHistory::first_file_after(const BinlogPosition& place) {
  const std::vector<BinlogServer::File> files = server_.files();
  auto first = files.end();
  for (; first != files.begin(); --first) {
    const std::uint32_t time = file_creation_time(first[-1].name);
    if (time < place.file_created_unix_seconds ||
        (time == place.file_created_unix_seconds && first[-1].name == place.file))
      break;
  }
  return first == files.end() ? std::nullopt : std::optional(start_of_file(first->name));
}

// `place` is the argument of --seek: `end`, a time, FILE:OFFSET or a set of GTIDs. A time gives the start of the last
// file that was created before it, and an offset within a transaction gives the start of that transaction.
BinlogStartPosition BinlogHistory::resolve_seek_target(const std::string& place) {
  if (place == "end") return {with_file_start_time(server_.log_end())};
  const std::vector<BinlogServer::File> files = server_.files();
  if (const std::optional<Timestamp> time = parse_time(place)) {
    const auto is_earlier = [&](const auto& file) {
      return Timestamp{std::chrono::seconds{file_creation_time(file.name)}} < *time;
    };
    const auto later = std::partition_point(files.begin(), files.end(), is_earlier);
    if (later != files.begin()) return {start_of_file(later[-1].name)};
    throw ConfigError("the binary log begins at " +
                      format_time(Timestamp{std::chrono::seconds{file_creation_time(files[0].name)}}) +
                      "; `--seek table` reads the rows that are in the table");
  }
  const std::string name = place.substr(0, place.rfind(':'));
  if (const auto offset = detail::parse_number<std::uint32_t>(place.substr(place.rfind(':') + 1));
      offset && name.find('.') != std::string::npos) {
    const auto file = std::find_if(files.begin(), files.end(), [&](const auto& one) { return one.name == name; });
    if (file == files.end() || *offset > file->size) throw ConfigError("the server has no binary log at " + place);
    // Only reading the file tells its GTIDs up to there, and where the transaction at that offset begins.
    BinlogStartPosition found{start_of_file(name)};
    BinlogScanner scanner(login_, found, {}, server_.log_end());
    for (bool has_more = true; has_more && found.position.offset < *offset;) {
      has_more = scanner.advance();
      if (scanner.resume_position().file != name || scanner.resume_position().offset > *offset) break;
      found.position = scanner.resume_position();
    }
    return found;
  }
  const GtidSet gtids = GtidSet::parse(detail::folded(place));
  if (!server_.has_gtids() || gtids.text().empty() ||
      gtids.text().find_first_not_of("0123456789abcdefghijklmnopqrstuvwxyz_-:,") != std::string::npos)
    throw ConfigError("'" + place + "' is no place in this log; give " + (server_.has_gtids() ? "GTIDs, " : "") +
                      "FILE:OFFSET, a time, end or table");
  const BinlogStartPosition start{{.has_gtids = true, .gtids = gtids}, false};
  for (BinlogStream stream(login_, start.position_to_request()); !stream.next(kEventWait);) continue;
  return start;
}

// A server with gtid_mode=ON refuses to stream transactions without GTIDs ("anonymous" ones), but SHOW BINLOG EVENTS
// still lists them. This pages through that list up to the first GTID, and throws if an insert into the table would be
// skipped. Of each row it uses column 1 (the event's offset), 2 (its type), 4 (its end) and 5 (its description).
BinlogPosition BinlogHistory::skip_anonymous_transactions(const BinlogPosition& from, const FollowedTable& table) {
  const BinlogPosition end = server_.log_end();
  std::set<std::string> ids;
  for (const BinlogServer::File& file : server_.files()) {
    if (is_earlier_binlog_file(file.name, from.file)) continue;
    for (std::string offset = file.name == from.file ? std::to_string(from.offset) : "4"; !offset.empty();) {
      const BinlogServer::Rows events = server_.events(file.name, std::exchange(offset, {}));
      for (const std::vector<std::string>& event : events) {
        if (event.at(2).starts_with("Gtid"))
          return {file.name, detail::parse_number<std::uint32_t>(event[1]).value_or(0), file_creation_time(file.name),
                  true, from.gtids};
        if (is_insert_into(table, event[2], event.at(5), ids))
          throw StorageError(ErrorCode::schema,
                             "the log has events without GTIDs, which the server does not send now; SET GLOBAL "
                             "gtid_mode = ON_PERMISSIVE until the source has caught up, and then ON again");
        if (event[1] != event[4]) offset = event[4];
      }
    }
  }
  return with_file_start_time(end);
}

BinlogPosition BinlogHistory::read_rows(const BinlogStartPosition& from, const FollowedTable& table,
                                        RowHandlers handlers) {
  BinlogScanner scanner(login_, from, table, server_.log_end(), std::move(handlers));
  while (scanner.advance()) continue;
  return scanner.resume_position();
}

bool BinlogHistory::has_later_column_reorder(const BinlogStartPosition& from, const FollowedTable& table) {
  BinlogScanner scanner(login_, from, table, server_.log_end());
  while (scanner.advance() && !scanner.has_seen_column_reorder()) continue;
  return scanner.has_seen_column_reorder();
}

}  // namespace waybill::mysql
