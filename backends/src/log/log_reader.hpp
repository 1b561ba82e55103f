#pragma once
// What the readers of all logs share: whose position counts, the rows of the table, and batches.

#include <unordered_set>

#include "log/position_record.hpp"
#include "log/row_lookup.hpp"
#include "log/table_read.hpp"

namespace waybill::logs {

/// A server frees a reader's lock when its connection has been idle so long, as after its machine has vanished.
inline constexpr std::chrono::seconds kLockIdleLimit{60};

/// A server's reader finds its place and turns the messages of its log into calls of add_row().
class LogReader : public ILogReader {
 public:
  struct Server {
    LogTable::Server table;
    PositionRecord::Sql record;
  };

  LogReader(std::shared_ptr<remote::Connection> connection, LogOptions options, PositionKeeper keeper, Server server);
  LogReader(const LogReader&) = delete;
  LogReader& operator=(const LogReader&) = delete;

  void introduce(const LogFeed& feed) final { feed_ = feed; }
  void start(const std::string& position) final;
  LogBatch read(Duration wait, std::size_t most_bytes) final;
  LogBatch read_events(Duration wait, std::size_t most_bytes) final;
  void confirm(const std::string& position) final;
  void note_delivered(const std::string& position) final;
  std::string sign_off(const std::string& position, const std::string& delivered) final;
  std::vector<std::optional<RowState>> look_up(std::span<const std::string> references) final;
  void erase(std::span<const std::string> references) final;
  [[nodiscard]] bool was_replaced() const final { return was_replaced_; }
  void renew() override;

 protected:
  /// Finds position_ on this server, calls claim(), and then read_table() if the position says so.
  virtual void locate() = 0;
  /// Begins to read the log at position_.
  virtual void open_stream() = 0;
  /// Handles the next message of the log. Returns false if none has come within `wait`.
  virtual bool advance(Duration wait) = 0;
  [[nodiscard]] virtual bool is_in_transaction() const = 0;
  /// Brings position_ up to date, and returns LogBatch::has_caught_up.
  virtual bool note_place() = 0;
  /// Runs a statement on connection_, which keeps the lock alive. Throws if the log no longer shows the table.
  virtual void check() = 0;
  /// Asks the server where its log ends now. Returns the server's time.
  virtual Timestamp look_at_end() = 0;
  [[nodiscard]] virtual Timestamp server_now() = 0;
  /// Returns for each missing row whether a DELETE is known to have removed it. `has_new` is false if it has answered
  /// for all of them before.
  [[nodiscard]] virtual std::vector<bool> were_deleted(std::span<const Sighting> missing, bool has_new) = 0;
  /// Compares the stream's place with that end, without asking the server. LogLag::age is left to the caller.
  [[nodiscard]] virtual LogLag lag() const = 0;
  /// Returns the time of the last commit that the stream has brought, or the epoch if there was none.
  [[nodiscard]] virtual Timestamp last_commit() const = 0;
  /// Lets the server discard its log before this position.
  virtual void release(const LogPosition& /*safe*/) {}
  /// Returns whether a reader that signs off is to read on to the end of the log. If so, that end is what note_place()
  /// compares with from now on.
  virtual bool aim_at_end() = 0;
  /// Returns when the rows of the transactions that were read can be seen in the table.
  virtual void await_commits() {}
  /// Returns false while the tables lack some of what was read.
  [[nodiscard]] virtual bool can_look_up() const { return true; }
  /// Returns whether locate() has found a gap that the stream has yet to reach.
  [[nodiscard]] virtual bool has_gap_ahead() const { return false; }

  /// Records that this reader has taken over. It follows all checks of the server, so that none that is refused gets a
  /// record. Returns why no record can be kept, or nothing. The caller may know such a reason already.
  [[nodiscard]] std::string claim(std::string refusal = {});
  /// Writes the record, and throws if that is no longer allowed although the position has no other place.
  void keep_record(LogPosition position);
  [[noreturn]] void refuse_without_record(const std::string& why) const;
  /// Returns whether a server with another history has this source's database all the same.
  [[nodiscard]] bool is_same_database() const;
  /// Returns whether the position asks for read_table().
  [[nodiscard]] bool owes_table_rows();
  [[nodiscard]] bool is_reading_table() const noexcept { return table_read_.has_value(); }
  /// The log waits for these rows, unless its stream is open already.
  void read_table(TableRead::Snapshot snapshot, std::string gap_condition = {});
  /// Says to which transaction the following rows belong. It may be repeated.
  void begin_rows(const std::string& transaction, Timestamp committed);
  /// Takes a row with the columns that the table is bound to. With a `flaw` it is kept, but gives no event. Returns
  /// whether it is a delayed event.
  bool add_row(LogTable& table, std::span<const Value> values, std::string_view flaw = {});
  /// Takes a row that was deleted before it was due.
  void add_deleted_row(const LogTable& table, std::span<const Value> values, const MappedRow& row);
  /// Counts a row that another pass over the log takes, so that all rows have the same places in both.
  void skip_row() noexcept { ++ordinal_; }
  /// Keys may come again from this time on, so the event numbers that are made of them get a new suffix.
  void renumber(Timestamp time);
  /// The database has lost commits that were read, as by a restore.
  void note_divergence();
  void note_truncation(const std::string& name, Timestamp time);
  void warn(std::string text) { batch_.warnings.push_back(std::move(text)); }
  void report_loss(std::string reason);
  /// One of LogPosition::strayed is back in the pattern, under this name.
  void report_stray_rows(const std::string& name);
  /// Reports a gap in the log, which is then filled from the table as far as the rows are still there. Throws if
  /// they can't be told from those that the source was to leave out. `onward` is the place behind the gap, for --seek.
  void begin_again(std::string reason, const std::string& onward = "end");
  /// Does only that check. `gap` says what has happened.
  void require_floors(const std::string& gap, const std::string& onward = "end");
  void record_floor(const std::string& name);

  // These are about the tables of a pattern, and log_members.cpp explains them.

  /// Records that a table has appeared, whose first rows are still to be judged.
  void note_fresh(const std::string& name);
  /// Returns false, and sets the table aside, unless the rows that it has can be those of a new shard.
  [[nodiscard]] bool passes_as_new(const std::string& name, const std::optional<RowSample>& logged = {});
  /// Returns whether a followed table other than `name` has that row.
  [[nodiscard]] bool is_copy(const RowSample& sample, const std::string& name);
  void set_aside(const std::string& name, Doubt doubt);
  [[nodiscard]] Doubt doubt_about(const std::string& name) const;
  /// A table has changed one name that fits the pattern for another.
  void follow_rename(const std::string& before, const std::string& after);
  /// Drops all that is recorded of a table.
  void forget_table(const std::string& name);

  [[noreturn]] void refuse_other_server(const std::string& why) const;
  [[noreturn]] void refuse_rival();

  const std::shared_ptr<remote::Connection> connection_;  ///< It has the lock, and reopen() passes it on.
  const LogOptions options_;
  const PositionKeeper keeper_;
  LogFeed feed_;
  LogTables tables_;
  PositionRecord record_;
  std::optional<LogPosition> recorded_;  ///< The record as it was last read or written.
  LogPosition position_;
  bool is_from_record_{false};  ///< position_ was taken from the record, not from the caller.
  bool keeps_record_{false};
  bool has_signed_off_{false};
  std::string trouble_;   ///< For LogBatch::trouble.
  std::string obstacle_;  ///< For LogBatch::obstacle.

 private:
  void choose_position(const std::string& given);
  void require_no_earlier_slot();
  void follow_other_table();
  void follow_other_pattern(const std::string& former);
  [[nodiscard]] std::uint64_t floor_now(const std::string& name);
  void lower_floor(const LogTable& table, const MappedRow& row, Timestamp written);
  void take_answers();
  void judge_newcomers();
  [[nodiscard]] Doubt judge(const std::string& name, const std::optional<RowSample>& logged);
  [[nodiscard]] bool takes_rows_of(LogTable& table, std::span<const Value> values);
  void ask_about(const std::string& name);
  void note_first_row(const std::string& name, const RowSample& row);
  [[nodiscard]] bool was_moved(const RowSample& sample, const std::string& name);
  [[nodiscard]] std::optional<RowSample> first_row_of(const std::string& name);
  void review_tables(bool is_behind);
  [[nodiscard]] std::vector<Sighting> sight(std::span<const std::string> references);
  void fill_batch(Duration wait, std::size_t most_bytes);
  void read_table_row();
  [[nodiscard]] LogLag measure_lag();
  bool push(LogTable& table, std::span<const Value> values, MappedRow& row, Timestamp written);
  [[nodiscard]] const std::string& home_of(const LogTable& table);
  void check_zone(LogTable& table, const MappedRow& row, std::optional<Timestamp> committed);
  void follow_delayed_rows();
  [[nodiscard]] bool read_to_end();

  std::optional<TableRead> table_read_;
  /// The newest rows of a table read, which the log may have too. They are sorted when that read is over.
  std::vector<std::uint64_t> read_from_table_;
  std::uint64_t table_rows_{0};
  LogBatch batch_{.is_milestone = true};
  std::vector<std::size_t> delayed_;            ///< The rows of batch_ that are delayed.
  std::unordered_set<std::uint64_t> vanished_;  ///< Hashes of the references whose rows went without a DELETE.
  std::set<std::string> asked_about_;           ///< This reader has warned of these tables.
  Duration review_at_{Duration::min()};
  std::string question_;  ///< What the source asks about the tables that are set aside.
  std::size_t batch_bytes_{0};
  std::string returned_;                        ///< The position of the last batch.
  std::pair<std::uint64_t, std::string> home_;  ///< What the last home_of() was made of, and its result.
  std::string transaction_;
  Timestamp committed_{};
  std::uint64_t ordinal_{0};  ///< The number of the last row within its transaction.
  Duration checked_at_{steady_time()};
  std::optional<Duration> looked_at_;  ///< When look_at_end() was last called,
  Timestamp server_time_{};            ///< and what it returned.
  bool has_unchecked_rows_{false};
  bool is_streaming_{false};
  bool is_tables_turn_{false};
  bool was_replaced_{false};
  bool has_warned_of_zone_{false};
  bool has_warned_of_order_{false};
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

  [[nodiscard]] std::unique_ptr<ILogReader> connect(PositionKeeper keeper) const override {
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
