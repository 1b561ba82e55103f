#pragma once
// The interface to a database's log (binlog or WAL), from which Waybill reads the committed inserts into an outbox
// table. This is also known as change data capture; see docs/concepts/log.md. waybill/backends/log.hpp opens a log, and
// waybill/transports/sources.hpp turns it into a source of events.

#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <utility>
#include <vector>

#include "waybill/error.hpp"
#include "waybill/event.hpp"
#include "waybill/finding.hpp"
#include "waybill/store_traits.hpp"
#include "waybill/time.hpp"

namespace waybill {

/// An inserted row after the table's mapping. Its values are not checked yet.
struct LogRow {
  /// The name of the entry in `fields` that holds an error message, if the row can't be turned into an event.
  static constexpr const char* kFlaw = "flaw";
  /// The name of the entry in `fields` by which ILogReader::look_up() and erase() find the row again. Its value begins
  /// with the source's name, followed by kDelayed if the application may still cancel the event or change its due time.
  static constexpr const char* kReference = "reference";
  static constexpr const char* kDelayed = " delayed ";
  /// In a reference, LogEvent::home follows this mark, up to the next blank.
  static constexpr const char* kHome = "%%";
  /// The error message for a delayed row that was already deleted at its first lookup, which came after its due time.
  /// It is stored with a row that is kept as a dead event, and compared later, so these words must never change.
  static constexpr const char* kGone = "its row was deleted, before or after it was due";
  /// The prefix of `place` for a row that was read from the table itself and not from the log.
  static constexpr const char* kExisting = "existing ";

  /// Columns of biz_outbox_event, but for the payload, with their values as text. NULL values are left out.
  std::vector<std::pair<std::string, std::string>> fields{};
  std::string payload{};
  std::string place{};  ///< A unique position, which is the same each time that the row is read.
};

/// The same data as a LogRow, but decoded into the members of an event.
struct LogEvent {
  NewEvent event{};
  std::string place{};
  std::string flaw{};       ///< If it is not empty, it says why the row can't be an event.
  std::string reference{};  ///< As the field LogRow::kReference, or empty.
  /// Whether the row has these values. Otherwise the event has their defaults.
  bool has_version{false};
  bool has_max_retry_count{false};
  /// A namespace for the event's number, or empty if no other table can have that number. For a number that is only a
  /// key, which may also recur after TRUNCATE, it is TABLE.CONTENTS: the table, and the source with the table's current
  /// contents. For any other number it is ADDRESS+SOURCE: two names of the table, of which one may change at a time.
  std::string home{};
};

[[nodiscard]] LogEvent to_log_event(LogRow row);
[[nodiscard]] LogRow to_log_row(LogEvent read);

/// How far a reader is from the end of the log, as it was a few seconds ago.
struct LogLag {
  bool is_behind{false};
  std::optional<Duration> age{};              ///< The age of the last commit that was read, by the server's clock.
  std::optional<std::uint64_t> bytes{};       ///< The bytes of unread log, including the changes of other tables.
  std::optional<std::uint64_t> held_bytes{};  ///< The bytes of log that the server retains for this reader.
};

/// The result of one read from the log: the rows, the position after them, and any problems that the reader has seen.
struct LogBatch {
  std::vector<LogRow> rows{};           ///< The rows are in the order of their commits.
  std::string position{};               ///< A reader that starts here goes on behind these rows.
  std::vector<std::string> losses{};    ///< Each is a sentence on rows that may have been missed.
  bool has_caught_up{false};            ///< All that was committed when the reader started has been returned.
  bool is_milestone{false};             ///< The caller must save the position before it reads more.
  std::vector<std::string> warnings{};  ///< Each is a sentence for the source's log.
  std::string trouble{};                ///< Says why new commits do not reach this server's log, or is empty.
  std::optional<LogLag> lag{};          ///< The lag behind these rows is not set if the reader can't measure it.
  std::vector<LogEvent> events{};       ///< ILogReader::read_events() puts the rows here.
  std::string obstacle{};               ///< Says why one of several tables can't be followed, or is empty.
  /// The log shows that these delayed rows were deleted. Only their numbers, references and homes are set. Look their
  /// events up before the position is saved, since a later reader will not know of these deletions.
  std::vector<LogEvent> deleted{};
};

/// Identifies the process that reads a log, and the store into which it copies the events.
struct LogFeed {
  std::string reader{};  ///< No other run of a source has this name.
  std::string store{};   ///< The origin of a store that keeps the position; otherwise it is empty.
  std::string file{};    ///< That store's file, if it has one, for messages.
  bool adopts{false};    ///< Go on even if the log has fed another store, or the position is another database's.
  std::string seek{};    ///< If it is not empty, go on from this place; seek_log() lists the forms.
};

/// The log has a reader already.
class LogInUse : public StorageError {
 public:
  LogInUse(const std::string& what, LogFeed recorded)
      : StorageError(ErrorCode::busy, what), current_reader_(std::move(recorded)) {}
  /// Returns who that is by the log's record. Without a record, the texts are empty.
  [[nodiscard]] const LogFeed& recorded() const noexcept { return current_reader_; }

 private:
  LogFeed current_reader_;
};

/// The current state of a delayed event's row, which the application may have changed since the insert was read.
struct RowState {
  bool is_wanted{true};            ///< The row has been neither cancelled, finished nor deleted.
  std::optional<Timestamp> due{};  ///< Without a time it is due at once.
  /// The row is not in the table. If it is still wanted, it has gone without a DELETE, as with its partition, and `due`
  /// is the time that it had when it was read.
  bool is_gone{false};
  /// The application may still cancel or move the event: it is not due by the database's clock, or an open transaction
  /// holds its row.
  bool is_undecided{false};
};

/// The connections of one reader. Thread-compatible. Throws StorageError, after which it is only good for destruction.
class ILogReader {
 public:
  virtual ~ILogReader() = default;
  /// Call it once, first. Without a position the reader goes on from the one that the log keeps, or else begins anew.
  virtual void start(const std::string& position) = 0;
  /// Waits up to `wait` for a row. A batch ends at about `most_bytes`, also in the midst of a transaction.
  [[nodiscard]] virtual LogBatch read(Duration wait, std::size_t most_bytes) = 0;
  /// Says that nothing before this position of a batch is needed again, so that the server may discard it.
  virtual void confirm(const std::string& position) = 0;

  /// Does the same as read(), but returns the rows as LogBatch::events. A reader that decodes them so saves a copy.
  [[nodiscard]] virtual LogBatch read_events(Duration wait, std::size_t most_bytes) {
    LogBatch batch = read(wait, most_bytes);
    for (LogRow& row : std::exchange(batch.rows, {})) batch.events.push_back(to_log_event(std::move(row)));
    return batch;
  }
  /// Tells the reader which store it feeds. If it is called before start(), that throws if the log feeds another store.
  virtual void introduce(const LogFeed& /*feed*/) {}
  /// Says that the caller's store has finished all events before this position, so that another store could go on
  /// from there.
  virtual void note_delivered(const std::string& /*position*/) {}
  /// Ends the reading at `position`, of which the part up to `delivered` is finished. Returns the position to be saved
  /// and confirmed, which may lie further on, with no row in between.
  [[nodiscard]] virtual std::string sign_off(const std::string& position, const std::string& /*delivered*/) {
    return position;
  }
  /// Returns a state for each reference, or nullopt where the table can't tell.
  [[nodiscard]] virtual std::vector<std::optional<RowState>> look_up(std::span<const std::string> references) {
    return std::vector<std::optional<RowState>>(references.size());
  }
  /// Deletes these rows from the table, unless they have changed since they were read.
  virtual void erase(std::span<const std::string> /*references*/) {}

  /// Returns whether start() has ignored the given position, because another reader has had a turn since.
  [[nodiscard]] virtual bool was_replaced() const { return false; }
  /// Asks the server whether this is still the log's only reader, and throws if not. It may be called before start().
  virtual void renew() {}
  /// Returns an unstarted reader that takes over this one's exclusive hold on the log, or nullptr. Destroying this
  /// reader then ends its stream and its snapshot, which would hinder the server while nothing is read.
  [[nodiscard]] virtual std::unique_ptr<ILogReader> reopen() { return nullptr; }
};

/// Who remembers a reader's position from one run to the next.
enum class PositionKeeper { caller, log };

/// The log of one table. Immutable and thread-safe. All that connects throws StorageError.
class IChangeLog {
 public:
  struct Settings {
    std::string name{};                      ///< The source's name, which stays the same on another host.
    std::string shown{};                     ///< The URL without secrets.
    std::size_t in_flight{};                 ///< The most rows of a batch.
    std::size_t buffer{};                    ///< The bytes of undelivered events that a store in memory may hold.
    Duration timeout{};                      ///< The longest silence of the server.
    std::optional<Duration> delete_after{};  ///< If it is set, rows are deleted so long after their delivery.
    FixedFields fixed_fields{};
  };

  virtual ~IChangeLog() = default;
  [[nodiscard]] virtual const Settings& settings() const noexcept = 0;
  /// Connects. Throws while another reader has this log's name, so the position is best looked up afterwards.
  [[nodiscard]] virtual std::unique_ptr<ILogReader> connect(PositionKeeper keeper) const = 0;
  /// Checks the server's settings and the account's rights, and tells how much log the server holds. Changes nothing.
  [[nodiscard]] virtual std::vector<Finding> diagnose() const = 0;
  /// Removes what readers have left on the server, and returns a name for each such thing.
  [[nodiscard]] virtual std::vector<std::string> remove() const = 0;
  /// Returns named facts on where the source stands. `position` is that of its store, or empty. Changes nothing.
  [[nodiscard]] virtual std::vector<std::pair<std::string, std::string>> describe(const std::string& position) const {
    return {{"position", position}};
  }
};

}  // namespace waybill
