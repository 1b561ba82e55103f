#pragma once
// The port to a database's log, in which committed inserts into an outbox table are read (docs/log.md).
// waybill/backends/log.hpp opens one, and waybill/transports/sources.hpp makes a source of it.

#include <cstddef>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "waybill/finding.hpp"
#include "waybill/time.hpp"

namespace waybill {

/// An inserted row after the table's mapping. Its values are not checked yet.
struct LogRow {
  /// The field of this name says why the row can't be an event.
  static constexpr const char* kFlaw = "flaw";

  /// Columns of biz_outbox_event, but for the payload, with their values as text. NULL values are left out.
  std::vector<std::pair<std::string, std::string>> fields{};
  std::string payload{};
  std::string place{};  ///< The text is the same whenever the row is read, and no other row has it.
};

struct LogBatch {
  std::vector<LogRow> rows{};         ///< The rows are in the order of their commits.
  std::string position{};             ///< A reader that starts here goes on behind these rows.
  std::vector<std::string> losses{};  ///< Each is a sentence on rows that may have been missed.
  bool has_caught_up{false};          ///< All that was committed when the reader started has been returned.
  bool is_milestone{false};           ///< The position is to be saved before more is read, as the first one is.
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
};

/// Who remembers a reader's position from one run to the next.
enum class PositionKeeper { caller, log };

/// The log of one table. Immutable and thread-safe. All that connects throws StorageError.
class IChangeLog {
 public:
  struct Settings {
    std::string name{};       ///< The source's name, which stays the same on another host.
    std::string shown{};      ///< The URL without secrets.
    std::size_t in_flight{};  ///< The most rows of a batch.
    std::size_t buffer{};     ///< The bytes of undelivered events that a store in memory may hold.
    Duration timeout{};       ///< The longest silence of the server.
  };

  virtual ~IChangeLog() = default;
  [[nodiscard]] virtual const Settings& settings() const noexcept = 0;
  /// Connects. Throws while another reader has this log's name, so the position is best looked up afterwards.
  [[nodiscard]] virtual std::unique_ptr<ILogReader> connect(PositionKeeper keeper) const = 0;
  /// Checks the server's settings and the account's rights, and tells how much log the server holds. Changes nothing.
  [[nodiscard]] virtual std::vector<Finding> diagnose() const = 0;
  /// Removes what readers have left on the server, and returns a name for each such thing.
  [[nodiscard]] virtual std::vector<std::string> remove() const = 0;
};

}  // namespace waybill
