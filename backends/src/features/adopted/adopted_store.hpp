#pragma once
// Delivers from an application's existing ("adopted") table; see docs/contributing/existing-tables.md.
//
// Such a table lacks the columns for leases and retries. So each new row is "registered": it gets a row in a table of
// Waybill's, the delivery table, and is claimed from there. The outcome is then written back to the application's row.

#include <array>

#include "core/internal/ages.hpp"
#include "core/internal/pacer.hpp"
#include "features/adopted/adopted_copies.hpp"
#include "features/adopted/adopted_table.hpp"
#include "sql/table.hpp"

namespace waybill::backends {

/// An adopted table with what `init` has set up for it.
struct InitializedTable {
  AdoptedTable table;
  std::string note_scope;             ///< FilterStateLocation::note_scope
  std::vector<Finding> findings;      ///< About the filter, and the key in the delivery table.
  std::unique_ptr<RowCopies> copies;  ///< If it is there, `table` is the table of copies.
};

/// Reads the table's definition. Throws StorageError `schema` if Waybill can't deliver from it, or if `waybill init`
/// has not created a delivery table for this very table.
[[nodiscard]] InitializedTable read_initialized_table(Statements& statements, const TableModel& model);

/// Returns the model with its layout resolved and its names spelt as in the table, and that table. It needs nothing of
/// `waybill init`. Throws StorageError `schema` if the two do not fit.
[[nodiscard]] std::pair<TableModel, TableFacts> resolve_model_and_table(Statements& statements,
                                                                        const TableModel& model);
/// Returns whether `init` would refuse the model, because its delivery table serves another table.
[[nodiscard]] bool is_delivery_table_taken(Statements& statements, const TableModel& model);

/// Implements Table for an existing table on one connection. rows() is the delivery table. Each database derives from
/// it to add how it inserts and locks.
///
/// Every claim searches for rows above the highest known key. That misses a late commit with a lower key, and an old
/// row that was set to pending again, so from time to time a full scan reads all unfinished rows. Its cost grows with
/// the backlog, so the next one waits ten times as long as it took. With ordered delivery, any new row causes a full
/// scan, because a late commit may have to go first. After on_external_commit(), claims report when the next full scan
/// is due, so that a relay does not sleep beyond it.
class AdoptedStore : public Table {
 public:
  struct OpenOptions {
    bool writable{false};
    bool has_size_limits{false};  ///< The store has bounds, which only the job queue can keep.
    LogSink log{};
    const IClock* clock{nullptr};
  };

  /// Throws StorageError `denied` when it is to be writable and the user may not write to the table.
  AdoptedStore(const Driver& driver, InitializedTable served, OpenOptions setting);

  Statements& rows() final { return rows_; }
  Statements& view(View which) final;
  Statements& upkeep() final { return upkeep_; }
  Statements& require(Use use) final;
  /// Inserts into the table itself. Throws as AdoptedTable::insert_event_sql() and append_result_of().
  std::vector<AppendResult> append(Batch& batch) override;
  std::optional<Event> find(std::string_view event_no) final;
  /// Registers new rows first, and leaves out the events whose rows were deleted or finished by the application.
  ClaimResult claim(const ClaimRequest& request, const ClaimScan& scan) final;
  /// Also finds rows that are not registered yet. For a requeue, the events are read again from their rows, which may
  /// have been corrected. Those that are still invalid stay dead and are left out.
  std::vector<std::int64_t> to_change(EventFilter filter, Command command, std::size_t limit,
                                      const ListEvents& ask) final;
  /// Checks the table's indexes and times, and reports the rows that can't be delivered.
  std::vector<Finding> findings() final;
  std::optional<ApplicationTable> existing() const final;
  /// Throws if a row has a status that the mapping does not know, since it would never be delivered. That check walks
  /// an index, so it runs only once. The warnings of findings() go to `log`, if that is set.
  void check_at_start(const LogSink& log) final;
  std::vector<Finding> writer_findings() override;
  /// An event whose row the database refuses to change is dead, with that as its reason.
  void show(std::span<const std::int64_t> ids) final { (void)write_back_or_mark_dead(ids); }
  /// Skips fenced settlements, whose rows may have been changed by hand since.
  void write_back_settled(std::span<const Settlement> settlements, std::span<const SettleStatus> statuses) final;
  bool reread_due_rows() final;
  /// Forgets what was registered since the last commit, because the transaction was rolled back.
  void on_rollback() noexcept final {
    is_backlog_registered_ = was_last_claim_full_ = false;
    unreported_dead_events_.clear();
    reread_until_ = {};
    registration_chunk_rows_ = (registration_chunk_rows_ + 3) / 4;  // the disk may have had no room for so many
  }
  void on_external_commit() noexcept final { may_have_missed_rows_ = true; }
  std::string schema() final { return table_.render_delivery(rows_.text("create_delivery_table")); }
  /// Keeps the parts of the table itself, its delivery table, its archive and daily counts, and the subscriptions.
  std::vector<MissingPart> needed(std::vector<MissingPart> parts) const final;
  bool discover_new_rows(bool waits) final;
  std::optional<std::vector<std::int64_t>> ids_without_fan_out_record() final;
  std::size_t remove_finished(const KeyBounds& range, Timestamp before, std::size_t limit) override;
  std::optional<Timestamp> latest_change_time() final;
  std::size_t count_finished(const KeyBounds& range, Timestamp before, std::size_t most) final;
  std::size_t range_key_column_count() const final { return table_.range_key_columns().size(); }
  Statement* finish_times_query(const KeyBounds& range, std::size_t limit) final;
  std::size_t correct_finish_times(const WrongTimes& wrong, Timestamp time, std::size_t most) final;

 protected:
  [[nodiscard]] const AdoptedTable& table() const noexcept { return table_; }
  /// Returns the dialect's query of that name with this table's fragments filled in. `name` must be a constant.
  [[nodiscard]] std::string_view query_text(std::string_view name);
  [[nodiscard]] Statement& named_statement(std::string_view name) { return rows_.get(query_text(name)); }
  /// Binds a query for the finished rows within `range`, leaving out those that a subscription still needs.
  [[nodiscard]] Statement& finished_rows_query(std::string_view name, const KeyBounds& range, Timestamp before,
                                               std::size_t limit);
  [[nodiscard]] std::int64_t newest_key() { return rows_.integer(query_text("adopted_newest_key")); }

 private:
  [[nodiscard]] virtual Timestamp now() = 0;
  /// Runs the INSERT of the event. Returns false if its event number exists already.
  virtual bool insert(Statement& row, const NewEvent& event) = 0;

  /// Locks an existing note until the transaction ends. Returns false if another transaction holds it. A
  /// database that has one writer at a time has nothing to do.
  [[nodiscard]] virtual bool lock_note(const std::string& /*name*/, bool /*waits*/) { return true; }
  /// Returns whether an UPDATE has failed because a constraint or a trigger refused a row.
  [[nodiscard]] virtual bool is_refusal(const StorageError& error) const { return error.code() == ErrorCode::invalid; }
  /// Returns false if a refusal has rolled back the whole transaction, and not only its statement.
  [[nodiscard]] virtual bool is_in_transaction() const { return true; }

  [[nodiscard]] std::optional<Event> find_archived(std::string_view event_no);
  [[nodiscard]] std::vector<Finding> table_findings();
  /// Warns of a mapping under which rows may stay unsent, or be sent in another form than their writer means.
  [[nodiscard]] std::vector<std::string> mapping_warnings();
  /// Returns the status of some row that the mapping does not know, or nullopt if there is no such row.
  [[nodiscard]] std::optional<std::string> find_unknown_status();
  void delete_delivery_rows(std::span<const std::int64_t> ids) { rows_.remove(rows_.text("delete_rows"), ids); }
  /// Reports the invalid rows within the first `among` unfinished ones.
  [[nodiscard]] Finding undeliverable_rows_finding(std::int64_t among);
  [[nodiscard]] ClaimResult finalize_claim(ClaimResult claimed, bool more);

  /// Limits a search to some keys. It applies only where the key is the event id.
  struct KeyRange {
    std::optional<std::int64_t> after_key{};
    std::optional<std::int64_t> last{};
  };
  /// The functions from here to mark_invalid_rows_dead() add rows to the delivery table and remove them.
  /// The first two return whether unregistered rows may remain.
  bool register_before_claim(const ClaimRequest& request, bool waits);
  bool scan_all_and_register(const ClaimRequest& request);
  [[nodiscard]] bool lock_registration(bool waits);
  /// Returns the last key of the next chunk of unregistered pending rows, or nullopt if less than a chunk is left.
  [[nodiscard]] std::optional<std::int64_t> last_key_of_next_chunk();
  /// Binds the parameter of the fragment {up_to}, if that has one.
  Statement& bind_upper_key_bound(Statement& statement, const KeyRange& range) const;
  /// Registers the first `most` unregistered rows in the range, and returns how many there were.
  std::size_t register_rows(Duration lease, std::size_t most, KeyRange range);
  void delete_obsolete_deliveries();
  /// Deletes the delivery rows whose ids `search` returns, and returns the ids that it has deleted.
  std::vector<std::int64_t> lock_and_delete_deliveries(const std::function<std::vector<std::int64_t>()>& search);
  void delete_replaced_deliveries(const KeyRange& range);
  /// Does the work of reread_due_rows() for the due times in a range. It compares just those times unless `all_fields`
  /// is set. Returns how many rows it found changed, and how many of those nobody had locked.
  std::pair<std::size_t, std::size_t> reread_rows(Timestamp from, Timestamp until, bool all_fields);
  /// Marks as dead, and returns, the rows that this transaction has found invalid while registering or refreshing them.
  std::vector<Event> mark_invalid_rows_dead();

  /// Writes the state of these events to their rows. An event whose row the
  /// database refuses to change becomes dead, and its id is returned.
  std::vector<std::int64_t> write_back_or_mark_dead(std::span<const std::int64_t> ids, bool are_settled = false);
  /// Writes one event's state back. Returns the database's reason if it refuses that, and otherwise nullopt.
  std::optional<std::string> try_write_back(std::int64_t id);
  void mark_refused_row_dead(std::int64_t id, const std::string& why);
  /// Reads a row of the query adopted_flawed or adopted_given_up.
  [[nodiscard]] static Event read_dead_event(const Statement& row);

  AdoptedTable table_;
  std::vector<Finding> filter_findings_;
  std::unique_ptr<RowCopies> copies_;
  LogSink log_;
  Pacer full_scan_pacer_;           ///< Paces scan_all_and_register().
  Pacer replaced_row_check_pacer_;  ///< Paces delete_replaced_deliveries().
  /// The results of query_text(). They must stay in place, because Statements caches by the address of a text.
  std::map<std::string_view, std::string> rendered_sql_by_name_;
  std::string insert_event_sql_;                 ///< It is made when it is first needed.
  std::array<std::string, 2> changed_rows_sql_;  ///< So are these, by `all_fields`.
  Timestamp reread_until_{};  ///< The rows that were due before this time have been read again since then.
  Statements rows_;
  Statements upkeep_;
  std::map<View, Statements> views_;
  std::vector<Event> unreported_dead_events_;  ///< Events that died without an attempt. The next claim reports them.
  bool is_backlog_registered_{false};          ///< The last search has left no pending row unregistered.
  std::int64_t highest_registered_key_{0};     ///< It is used only if the key is the event id.
  bool may_have_missed_rows_{false};           ///< There was a commit since the last full scan.
  bool was_last_claim_full_{false};            ///< The last claim got all that it asked for.
  bool was_registration_locked_{false};        ///< Another connection was registering rows when this one tried.
  std::size_t registration_chunk_rows_{0};     ///< The most rows that one search registers. It grows in a backlog.
  std::uint64_t last_full_scan_request_{0};    ///< The last claim's ClaimRequest::full_scan.
  // A refusal that rolls back the transaction has to be remembered for the next try.
  bool writes_back_row_by_row_{false};
  /// The database's reasons for such refusals, by the event's id and a number for the state that was to be written.
  std::map<std::pair<std::int64_t, std::int64_t>, std::string> refusal_reasons_;
};

}  // namespace waybill::backends
