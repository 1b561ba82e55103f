#pragma once
// What the readers of all logs share: the rows that were there before, batches, and the position.

#include "log/log_options.hpp"
#include "log/log_table.hpp"
#include "remote/remote_connection.hpp"

namespace waybill::logs {

/// A server frees a reader's lock when its connection has been idle so long, as after its machine has vanished.
inline constexpr std::chrono::seconds kLockIdleLimit{60};

/// A server's reader finds its place and turns the messages of its log into calls of add_row().
class LogReader : public ILogReader {
 public:
  LogReader(std::unique_ptr<remote::Connection> connection, LogOptions options, LogTable::Server server);
  ~LogReader() override;
  LogReader(const LogReader&) = delete;
  LogReader& operator=(const LogReader&) = delete;

  LogBatch read(Duration wait, std::size_t most_bytes) final;

 protected:
  /// Begins to read the log at position_.
  virtual void open_stream() = 0;
  /// Handles the next message of the log. Returns false if none has come within `wait`.
  virtual bool advance(Duration wait) = 0;
  [[nodiscard]] virtual bool is_in_transaction() const = 0;
  /// Brings position_.at up to date, and returns LogBatch::has_caught_up.
  virtual bool note_place() = 0;
  /// Runs a statement on connection_ to keep the lock alive, and throws if the log no longer shows the table.
  virtual void check() = 0;

  /// Has the existing rows read first, in the transaction that this connection has begun. `socket` is its own.
  void read_existing(std::unique_ptr<remote::Connection> connection, int socket);
  /// Says to which transaction the following rows belong. It may be repeated.
  void begin_rows(const std::string& transaction, Timestamp committed);
  /// Takes a row with the columns that table_ is bound to. With a `flaw` it is kept, but gives no event.
  void add_row(std::span<const Value> values, std::string_view flaw = {});
  /// The table was emptied, so its keys may come again.
  void note_truncation(Timestamp time);
  void report_loss(std::string reason);
  /// Reports a gap in the log. What is still in the table is then read as at the first start.
  void begin_again(std::string reason);
  [[noreturn]] void refuse_other_server(const std::string& why) const;
  [[noreturn]] void refuse_rival() const;

  const std::unique_ptr<remote::Connection> connection_;
  const LogOptions options_;
  LogTable table_;
  LogPosition position_;

 private:
  class ExistingRows;

  void read_existing_row();
  void push(LogRow row);

  std::unique_ptr<ExistingRows> existing_;
  LogBatch batch_{.is_milestone = true};
  std::size_t batch_bytes_{0};
  std::string transaction_;
  Timestamp committed_{};
  std::uint64_t ordinal_{0};  ///< The number of the last row within its transaction.
  Duration checked_at_{steady_time()};
  bool is_streaming_{false};
};

/// Throws StorageError for the first finding that is an error.
void require_no_error(const std::vector<Finding>& findings);
/// Returns a finding that is an error, with the advice, unless `is_met`.
[[nodiscard]] Finding requirement(bool is_met, std::string name, std::string seen, std::string advice);

/// The log of a server, to which connections are made with a `Login`.
template <class Reader, class Login>
class ServerLog : public IChangeLog {
 public:
  ServerLog(LogOptions options, Login login) : options_(std::move(options)), login_(std::move(login)) {}

  [[nodiscard]] const Settings& settings() const noexcept final { return options_.settings; }

  [[nodiscard]] std::unique_ptr<ILogReader> connect(PositionKeeper keeper) const final {
    return std::make_unique<Reader>(login_, options_, keeper);
  }

  [[nodiscard]] std::vector<Finding> diagnose() const final {
    std::vector<Finding> findings;
    try {
      examine(findings);
    } catch (const StorageError& error) {
      findings.push_back(requirement(false, "log", error.what(), "fix that, then run `waybill doctor` again"));
    }
    return findings;
  }

 protected:
  /// The findings that it has added before an error are kept.
  virtual void examine(std::vector<Finding>& findings) const = 0;
  [[noreturn]] static void refuse_removal() {
    throw StorageError(ErrorCode::busy, "a relay follows this log; stop it first");
  }

  const LogOptions options_;
  const Login login_;
};

}  // namespace waybill::logs
