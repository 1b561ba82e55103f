// Reads and writes the position record: a copy of a log reader's position that stays with the followed database, as a
// row of its table waybill_log_position, or else in the file that the option `position_file` names.
//
// The row's key is the source's "slot", the name that identifies it. stored_text_ is the record as it was last read or
// written. An update succeeds only if the row still has that text, so a reader that another has replaced can't
// overwrite its successor's record. The statements that write are the server's own, and come in `sql_`.

#include "features/log/position_record.hpp"

#include <filesystem>

#include "core/internal/text_file.hpp"
#include "features/backup/backups.hpp"

namespace waybill::logs {
namespace {

constexpr std::string_view kReadPositions = "SELECT /* report */ slot, position FROM waybill_log_position";
constexpr std::string_view kDeletePosition = "DELETE FROM waybill_log_position WHERE slot = ?";

/// In a Galera cluster, DDL aborts the statements that use its table. So does another source's CREATE TABLE IF NOT
/// EXISTS, even if it creates nothing. Each statement here is a transaction of its own, and can be repeated.
template <class Work>
auto retry_on_cluster_conflict(const remote::Connection& connection, const Work& work) {
  constexpr int kMostTries = 10;
  for (int tries = 1;; ++tries) {
    try {
      return work();
    } catch (const remote::ServerError& error) {
      const bool is_conflict = connection.has_other_primaries() && error.code() == ErrorCode::busy &&
                               !error.traits().lock_timeout && !error.traits().leaves_outcome_open;
      if (!is_conflict || tries == kMostTries) throw;
    }
  }
}

}  // namespace

PositionRecord::PositionRecord(remote::Connection& connection, const LogOptions& options, SqlTexts sql)
    : connection_(connection),
      slot_(options.slot),
      file_(options.url_options.text("position_file")),
      publication_(options.publication),
      sql_(sql) {}

// The catalogue is asked first, because a query of a missing table would leave an error in the server's log.
std::map<std::string, std::string> PositionRecord::read_all_rows() {
  backends::Statements& statements = connection_.statements();
  std::map<std::string, std::string> all;
  const auto read_all = [&] {
    all.clear();
    lacks_table_ = !statements.driver().has_table(statements, "waybill_log_position");
    if (lacks_table_) return;
    for (const backends::Query row(statements.get(kReadPositions)); row->next();)
      all.emplace(row->text(0), row->text(1));
  };
  backends::tolerating({ErrorCode::denied}, [&] { retry_on_cluster_conflict(connection_, read_all); });
  return all;
}

std::optional<LogPosition> PositionRecord::read() {
  stored_text_.reset();
  if (!is_in_database() && std::filesystem::exists(file_)) stored_text_ = read_text_file(file_, "position_file");
  // The file is overwritten by each save and deleted with the source, so a file with other contents is refused.
  if (stored_text_ && !stored_text_->empty() && !LogPosition::is_position(*stored_text_))
    throw ConfigError("position_file: '" + file_ + "' holds something else than a position; name another file");
  if (is_in_database())
    if (auto row = read_all_rows().extract(slot_)) stored_text_ = std::move(row.mapped());
  return stored_text_ ? std::optional(LogPosition::parse(*stored_text_)) : std::nullopt;
}

std::map<std::string, LogPosition> PositionRecord::read_other_sources() {
  std::map<std::string, LogPosition> all;
  for (const auto& [slot, text] : read_all_rows())
    if (slot != slot_) all.emplace(slot, LogPosition::parse(text));
  return all;
}

std::string PositionRecord::creation_obstacle() {
  if (!is_in_database() || !lacks_table_ || sql_.creation_obstacle.empty()) return {};
  return backends::first_text(connection_.statements().get(sql_.creation_obstacle).add(publication_)).value_or("");
}

std::string PositionRecord::write(LogPosition position) {
  position.written_at = SystemClock{}.now();
  const std::string text = position.text();
  if (is_in_database()) {
    if (std::string refusal = write_row(text); !refusal.empty()) return refusal;
  } else {
    backends::AtomicFileWriter draft({.path = file_, .replace = true});
    draft.write(text);
    draft.commit();
  }
  stored_text_ = text;
  return {};
}

// Inserts or updates the row, and creates the table if necessary. Returns why this server or account does not allow
// that, or an empty text on success.
//
// Nothing is written to a read-only server, even if it would let an administrator do so, because it would then have a
// transaction that its primary lacks.
std::string PositionRecord::write_row(const std::string& text) try {
  constexpr const char* kReadOnly = "the server is read-only";
  backends::Statements& statements = connection_.statements();
  if (!stored_text_ && connection_.is_read_only()) return kReadOnly;
  if (lacks_table_) {
    if (std::string why = creation_obstacle(); !why.empty()) return why;
    sql_.change_schema(connection_, [&] {
      statements.driver().execute(std::string(sql_.create), "create the table waybill_log_position");
    });
    lacks_table_ = false;
  }
  const std::size_t changed = retry_on_cluster_conflict(connection_, [&] {
    return stored_text_ ? statements.get(sql_.update).add(text, slot_, *stored_text_).run()
                        : statements.get(sql_.insert).add(text, slot_).run();
  });
  if (changed != 0) return {};
  if (connection_.is_read_only()) return kReadOnly;
  throw StorageError(ErrorCode::busy, "another relay has taken over this log with slot=" + slot_);
} catch (const remote::ServerError& error) {
  if (error.traits().lacks_right) return "the account lacks the rights";
  if (error.code() == ErrorCode::unavailable && connection_.is_read_only()) return "the server is read-only";
  throw;
}

std::string PositionRecord::remove() {
  if (!read()) return {};
  if (!is_in_database()) return std::filesystem::remove(file_) ? "the file " + file_ : "";
  connection_.require_writable();
  retry_on_cluster_conflict(connection_, [&] { connection_.statements().get(kDeletePosition).add(slot_).run(); });
  return "its row in waybill_log_position";
}

// The level is `ok`, because a source also works without the record.
Finding missing_record_finding(const std::string& why) {
  return {Finding::Level::ok,
          "log-record",
          "the table waybill_log_position is not created, since " + why +
              "; a second store or a slot that is made anew may then go unnoticed (docs/concepts/log-position.md)",
          {}};
}

std::vector<std::pair<std::string, std::string>> describe_position(
    PositionRecord& record, const std::string& stored, const std::function<std::string(const std::string&)>& place_of) {
  const std::optional<LogPosition> recorded = record.read();
  const LogPosition position = stored.empty() ? recorded.value_or(LogPosition{}) : LogPosition::parse(stored);
  std::vector<std::pair<std::string, std::string>> facts;
  facts.emplace_back("position", position.log_coordinate.empty() ? "none" : place_of(position.log_coordinate));
  if (position.last_commit_time != Timestamp{})
    facts.emplace_back("last_commit", format_time(position.last_commit_time));
  if (position.seek_time != Timestamp{}) facts.emplace_back("not_before", format_time(position.seek_time));
  if (!position.log_coordinate.empty())
    facts.emplace_back("table_read", !position.reads_existing_rows ? "done"
                                     : position.fills_gap          ? "filling a gap"
                                                                   : "not finished");
  if (!recorded) return facts;
  if (!stored.empty() && !recorded->log_coordinate.empty())
    facts.emplace_back("delivered_to", place_of(recorded->log_coordinate));
  facts.emplace_back("store", recorded->store_origin.empty() ? "memory:"
                              : recorded->store_file.empty() ? recorded->store_origin
                                                             : recorded->store_origin + " in " + recorded->store_file);
  facts.emplace_back("reader", recorded->reader_run_id.empty() ? "none" : recorded->reader_run_id);
  if (recorded->written_at != Timestamp{}) facts.emplace_back("recorded", format_time(recorded->written_at));
  return facts;
}

}  // namespace waybill::logs
