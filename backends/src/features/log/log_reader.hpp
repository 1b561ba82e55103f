#pragma once
// The part of following a database's log (change data capture) that is the same for PostgreSQL's WAL and MySQL's
// binlog. docs/contributing/log.md explains the design.

#include <unordered_set>

#include "features/log/position_record.hpp"
#include "features/log/row_lookup.hpp"
#include "features/log/table_read.hpp"
#include "sql/remote/aggregate_locks.hpp"

namespace waybill::logs {

/// The server ends a reader's connection after this idle time, which frees the lock of a reader whose machine is gone.
inline constexpr std::chrono::seconds kLockIdleLimit{60};

/// Turns a database's log into batches of events, each with the position at which a later reader can continue.
/// Thread-compatible. A subclass for each server speaks its protocol, and calls add_row() for each inserted row.
///
/// Streaming the log from a saved place is not enough, for three reasons:
/// - Two copies of the position may exist: the caller's, and the record in the database (PositionRecord). Another relay
///   may have advanced the record, so start() chooses between them. Each takeover raises the fencing token, and a
///   position with an earlier token is never confirmed, so a former reader can't move the record back.
/// - Some rows are only in the table: those from before the first start, and those of a part of the log that the server
///   has discarded (a "gap"). TableRead reads them before the log continues. It leaves out the rows that the log will
///   bring, because those would pass the rows that only the log has. A few may come from both all the same, so the
///   reader remembers the latest ones from the table and drops them when they come again.
/// - The application may cancel or delete the row of a delayed event. Such rows are looked up before their batch is
///   returned.
///
/// The reader may repeat rows. If it finds that rows may have been missed, it reports a loss in the batch, or throws.
class LogReader : public ILogReader {
 public:
  /// The SQL and the behaviour that differ between the servers.
  struct ServerTraits {
    LogTable::ServerTraits table;
    PositionRecord::SqlTexts record_sql;
  };

  LogReader(std::shared_ptr<remote::Connection> connection, LogOptions options, PositionKeeper keeper,
            ServerTraits server);
  LogReader(const LogReader&) = delete;
  LogReader& operator=(const LogReader&) = delete;

  void introduce(const LogFeed& feed) final { feed_ = feed; }
  /// Chooses the position, applies --seek and the options about tables to it, and has the subclass find it in the log.
  /// If the tables' present rows are to be skipped, it sets their floors. Those are read twice, before and after the
  /// place in the log is chosen; LogPosition::initial_skip_floors says why.
  void start(const std::string& position) final;
  LogBatch read(Duration wait, std::size_t most_bytes) final;
  LogBatch read_events(Duration wait, std::size_t most_bytes) final;
  void confirm(const std::string& position) final;
  void note_delivered(const std::string& position) final;
  std::string sign_off(const std::string& position, const std::string& delivered) final;
  std::vector<std::optional<RowState>> look_up(std::span<const std::string> references) final;
  void erase(std::span<const std::string> references) final;
  [[nodiscard]] bool was_replaced() const final { return was_position_replaced_; }
  void renew() override;

 protected:
  /// Finds position_ in this server's log, calls register_reader(), and then begin_table_read() if the position
  /// requires it.
  virtual void locate_start_position() = 0;
  /// Begins to read the log at position_.
  virtual void open_stream() = 0;
  /// Handles the next message of the log. Returns false if none has come within `wait`.
  virtual bool process_next_message(Duration wait) = 0;
  [[nodiscard]] virtual bool is_in_transaction() const = 0;
  /// Writes the stream's current place into position_, and returns whether the stream has caught up.
  virtual bool update_position() = 0;
  /// Is called every few seconds. It runs a statement on connection_, which keeps the lock alive, and throws if the log
  /// no longer gets the table's rows.
  virtual void check_server() = 0;
  /// Asks the server where its log ends now. Returns the server's time.
  virtual Timestamp query_end_of_log() = 0;
  [[nodiscard]] virtual Timestamp server_now() = 0;
  /// Returns for each missing row whether a DELETE is known to have removed it. `has_new` is false if an earlier call
  /// has already answered for all of these rows.
  [[nodiscard]] virtual std::vector<bool> were_deleted(std::span<const RowLookupResult> missing, bool has_new) = 0;
  /// Compares the stream's place with the end from query_end_of_log(), without a query. It leaves LogLag::age unset.
  [[nodiscard]] virtual LogLag lag() const = 0;
  /// Returns the time of the last commit that the stream has brought, or the epoch if there was none.
  [[nodiscard]] virtual Timestamp last_commit_time() const = 0;
  /// Lets the server discard its log before this position.
  virtual void release_log_before(const LogPosition& /*safe*/) {}
  /// Makes the current end of the log the place at which update_position() reports that the stream has caught up.
  /// Returns false if a reader that is stopping should not read on to there.
  virtual bool target_end_of_log() = 0;
  /// Returns when the rows of the transactions that were read can be seen in the table.
  virtual void await_commits_visible() {}
  /// Returns false while the tables lack rows that were already read, as on a replica that is behind the position.
  [[nodiscard]] virtual bool can_look_up() const { return true; }
  /// Returns whether locate_start_position() has found a gap that the stream has yet to reach.
  [[nodiscard]] virtual bool has_gap_ahead() const { return false; }

  /// Writes into the position record that this reader has taken over. Call it after all checks of the server, so that a
  /// server which is refused gets no record. Returns why the record can't be written, or an empty text. If the caller
  /// already knows such a reason, it passes it as `refusal`, and nothing is written.
  [[nodiscard]] std::string register_reader(std::string refusal = {});
  /// Updates the record, if this reader keeps one. Throws if the write is refused and no store keeps the position.
  void write_position_record(LogPosition position);
  [[noreturn]] void throw_record_not_writable(const std::string& why) const;
  /// Returns whether a server with another history holds this source's database nevertheless: it has the source's
  /// record, or the operator has said so with --adopt.
  [[nodiscard]] bool is_same_database() const;
  /// Refuses a server that lacks the record which the position's database had. Call it unless the position is known to
  /// be from this very server.
  void require_record_of_position() const;
  /// Returns whether the position asks for begin_table_read().
  [[nodiscard]] bool needs_table_read();
  [[nodiscard]] bool is_reading_table() const noexcept { return table_read_.has_value(); }
  /// Begins to read the tables. The log is not read until that is done, unless its stream is already open.
  void begin_table_read(TableRead::Snapshot snapshot, std::string gap_condition = {});
  /// Takes a row that was found by reading ahead in the log, so that the table read, which has not returned a row yet,
  /// leaves it to the log. Pass only rows that the stream will take. Returns false if no more can be remembered.
  bool leave_row_to_log(LogTable& table, std::span<const Value> values, Timestamp committed);
  /// Begins to read only these rows. Call it only while needs_table_read() is false.
  void begin_part_read(TableRead::Snapshot snapshot, TableRead::Part part);
  /// Names the transaction to which the following rows belong. It may be called repeatedly for one transaction.
  void set_current_transaction(const std::string& transaction, Timestamp committed);
  /// Takes an inserted row, whose values are in the order given to LogTable::bind_columns(). A row with a `flaw` is
  /// passed on with that reason, and gives no event. Returns whether the row is a delayed event.
  bool add_row(LogTable& table, std::span<const Value> values, std::string_view flaw = {});
  /// Takes a row that was deleted before it was due.
  void add_deleted_row(const LogTable& table, std::span<const Value> values, const MappedRow& row);
  /// Counts a row that another pass over the log takes, so that each row has the same ordinal number in both passes.
  void skip_row() noexcept { ++row_ordinal_; }
  /// Gives a new suffix to the event numbers that are made of keys, because keys may be used again from this time on.
  void start_new_key_generation(Timestamp time);
  /// Notes that the database has lost commits that were already read, as after a restore.
  void handle_lost_commits();
  void handle_truncation(const std::string& name, Timestamp time);
  void warn(std::string text) { batch_.warnings.push_back(std::move(text)); }
  void report_loss(std::string reason);
  /// Reports a loss for a table of LogPosition::stray_shards that matches the pattern again, under this name.
  void report_stray_rows(const std::string& name);
  /// Reports a gap in the log as a loss, and marks the position so that the gap is filled from the rows still in the
  /// table. Throws if those can't be told from rows that were skipped on purpose. `onward` is the place after the gap,
  /// which that error suggests for --seek.
  void recover_from_gap(std::string reason, const std::string& onward = "end");
  /// Throws unless each table's floor separates the missed rows from the skipped ones. `gap` begins the message.
  void require_skip_floors(const std::string& gap, const std::string& onward = "end");
  /// Sets the table's floor above all rows that it has now; see LogPosition::skip_floors.
  void record_skip_floor(const std::string& name);

  // The next methods manage the tables of a pattern. The source explains "unverified" and "suspended".

  /// Records that a table has appeared whose first rows are still to be checked.
  void mark_unverified(const std::string& name);
  /// Returns true if the table's rows can be those of a new shard. Otherwise it suspends the table and returns false.
  [[nodiscard]] bool verify_or_suspend(const std::string& name, const std::optional<RowSample>& logged = {});
  /// Returns whether a followed table other than `name` has that row.
  [[nodiscard]] bool is_row_in_other_followed_table(const RowSample& sample, const std::string& name);
  void suspend_table(const std::string& name, SuspensionReason reason);
  [[nodiscard]] SuspensionReason suspension_reason_of(const std::string& name) const;
  /// Notes that a table was renamed, and that both of its names match the pattern.
  void follow_rename(const std::string& before, const std::string& after);
  /// Removes the table from the members, and from the unverified, suspended, deferred and unread tables.
  void forget_table(const std::string& name);

  [[noreturn]] void refuse_other_server(const std::string& why) const;
  [[noreturn]] void throw_log_in_use();

  const std::shared_ptr<remote::Connection> connection_;  ///< It holds the reader's lock, and reopen() passes it on.
  const LogOptions options_;
  const PositionKeeper position_keeper_;
  LogFeed feed_;  ///< Who reads, for which store, and any --seek or --adopt.
  LogTables tables_;
  PositionRecord position_record_;
  std::optional<LogPosition> recorded_position_;  ///< The record as it was last read or written.
  LogPosition position_;
  bool is_position_from_record_{false};    ///< position_ was taken from the record, not from the caller.
  bool can_write_position_record_{false};  ///< register_reader() was able to write the record.
  bool has_signed_off_{false};
  std::string trouble_;   ///< For LogBatch::trouble.
  std::string obstacle_;  ///< For LogBatch::obstacle.

 private:
  /// Sets position_ to the caller's position or to the record. The record wins if the caller has none, or if another
  /// reader has had a turn since and either fed another store or the log keeps the position (PositionKeeper::log).
  /// Throws if the record names another durable store, unless the operator has given --adopt.
  void choose_position(const std::string& given);
  void require_no_earlier_slot();
  void adapt_to_changed_table();
  void apply_late_skip();
  void adapt_to_changed_pattern(const std::string& former);
  [[nodiscard]] std::uint64_t current_skip_floor_of(const std::string& name);
  void lower_skip_floor(const LogTable& table, const MappedRow& row, Timestamp written);
  void apply_table_options();
  void verify_unseen_tables();
  [[nodiscard]] SuspensionReason find_suspension_reason(const std::string& name,
                                                        const std::optional<RowSample>& logged);
  [[nodiscard]] bool should_emit_row(LogTable& table, std::span<const Value> values);
  void report_suspension(const std::string& name);
  void record_first_row(const std::string& name, const RowSample& row);
  [[nodiscard]] bool was_moved_from_followed_table(const RowSample& sample, const std::string& name);
  [[nodiscard]] std::optional<RowSample> first_row_of(const std::string& name);
  void review_tables(bool is_behind);
  [[nodiscard]] std::vector<RowLookupResult> look_up_with_deletes(std::span<const std::string> references);
  void fill_batch(Duration wait, std::size_t most_bytes);
  void read_table_row();
  [[nodiscard]] LogLag measure_lag();
  bool add_to_batch(LogTable& table, std::span<const Value> values, MappedRow& row, Timestamp written);
  /// Returns LogEvent::home, which tells apart the events of different rows that have equal numbers.
  [[nodiscard]] std::string home_of(const LogTable& table, const MappedRow& row);
  void check_zone(LogTable& table, const MappedRow& row, std::optional<Timestamp> committed);
  void recheck_delayed_rows();
  [[nodiscard]] bool read_to_end();

  std::optional<TableRead> table_read_;
  /// The fingerprints of the latest rows from a table read, which the log may repeat. During the read this is a ring
  /// buffer, and at its end it is sorted, so that add_row() can search it.
  std::vector<std::uint64_t> table_read_fingerprints_;
  std::uint64_t fingerprint_overwrite_count_{0};
  LogBatch batch_{.is_milestone = true};
  std::vector<std::size_t> delayed_event_indexes_;  ///< The indexes of the delayed events in batch_.
  /// Hashes of the references whose rows went without a DELETE, so that each is warned of once.
  std::unordered_set<std::uint64_t> vanished_row_hashes_;
  std::set<std::string> reported_suspensions_;  ///< The suspended tables of which this reader has warned.
  Duration next_table_review_at_{Duration::min()};
  std::string suspension_message_;  ///< The advice about a suspended table, for LogBatch::obstacle.
  std::size_t batch_bytes_{0};
  std::string last_returned_position_;  ///< The position of the last batch.
  /// The cache of home_of(): a hash of its inputs, and its result.
  std::pair<std::uint64_t, std::string> home_cache_;
  std::string transaction_;
  Timestamp commit_time_{};
  std::uint64_t row_ordinal_{0};  ///< The number of the last row within its transaction.
  Duration server_checked_at_{steady_time()};
  std::optional<Duration> end_queried_at_;  ///< When query_end_of_log() was last called.
  Timestamp server_time_{};                 ///< The server's time that it returned.
  bool has_unchecked_rows_{false};          ///< Rows were read since the last check_server().
  bool is_streaming_{false};
  bool is_table_read_next_{false};
  bool was_position_replaced_{false};
  bool has_warned_of_zone_{false};
  bool has_warned_of_order_{false};
  remote::LockTableTrimmer lock_trimmer_;
};

/// Throws StorageError for the first finding that is an error.
void require_no_error(const std::vector<Finding>& findings);
/// Returns a finding that is an error, with the advice, unless `is_met`.
[[nodiscard]] Finding requirement_finding(bool is_met, std::string name, std::string seen, std::string advice);

/// The base class of each server's IChangeLog. It makes a `Reader` for each connection, and connects with a `Login`.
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
      add_doctor_findings(findings);
    } catch (const StorageError& error) {
      findings.push_back(requirement_finding(false, "log", error.what(), "fix that, then run `waybill doctor` again"));
    }
    return findings;
  }

 protected:
  /// Adds the findings of `waybill doctor`. If it throws, the findings that it has added so far are kept.
  virtual void add_doctor_findings(std::vector<Finding>& findings) const = 0;
  [[noreturn]] static void throw_removal_while_in_use() {
    throw StorageError(ErrorCode::busy, "a relay follows this log; stop it first");
  }

  const LogOptions options_;
  const Login login_;
};

}  // namespace waybill::logs
