#pragma once
// An adopted table at work in a store: new rows are brought into the delivery table, and the rows say what became of
// their events.

#include "common/adopted/adopted_copies.hpp"
#include "common/adopted/adopted_table.hpp"
#include "common/table.hpp"
#include "common/times/ages.hpp"
#include "waybill/detail/pacer.hpp"

namespace waybill::backends {

/// An adopted table with what `init` has set up for it.
struct ServedTable {
  AdoptedTable table;
  std::string scope;                  ///< FilterState::scope
  std::vector<Finding> findings;      ///< About the filter, and the key in the delivery table.
  std::unique_ptr<RowCopies> copies;  ///< If it is there, `table` is the table of copies.
};

/// Reads what the table is like. Throws StorageError `schema` when waybill can't work on it, or unless `waybill init`
/// has made its delivery table, and for this very table.
[[nodiscard]] ServedTable read_served_table(Statements& statements, const TableModel& model);

/// Returns the model with its layout resolved and its names spelt as in the table, and that table. It needs nothing of
/// `waybill init`. Throws StorageError `schema` if the two do not fit.
[[nodiscard]] std::pair<TableModel, TableFacts> read_fitting_model(Statements& statements, const TableModel& model);
/// Returns whether `init` would refuse the model, because its delivery table serves another table.
[[nodiscard]] bool is_delivery_table_taken(Statements& statements, const TableModel& model);

/// One connection's view of an adopted table; rows() is its delivery table. A dialect adds how it inserts and locks.
///
/// Rows behind the newest known key are looked at with every claim; all rows that say they are not finished, every so
/// often: a late commit carries a smaller key, and a person may have set an old row to pending again. Such a look takes
/// time in proportion to what is unfinished, so the next one waits ten times as long as it took. Where order counts,
/// whatever is new is looked for among all: a late commit may be what comes before it. After note_commit(), claims say
/// when the next look at all rows is due, so that a relay does not sleep beyond it.
class AdoptedStore : public Table {
 public:
  struct Setting {
    bool writable{false};
    bool has_bounds{false};  ///< The store has bounds, which only the job queue can keep.
    LogSink log{};
    const IClock* clock{nullptr};
  };

  /// Throws StorageError `denied` when it is to be writable and the user may not write to the table.
  AdoptedStore(const Driver& driver, ServedTable served, Setting setting);

  Statements& rows() final { return rows_; }
  Statements& view(View which) final;
  Statements& upkeep() final { return upkeep_; }
  Statements& require(Use use) final;
  /// Inserts into the table itself. Throws as AdoptedTable::append_text() and appended().
  std::vector<AppendResult> append(Batch& batch) override;
  std::optional<Event> find(std::string_view event_no) final;
  /// With what is new in the table, and without what was taken back there.
  ClaimResult claim(const ClaimRequest& request, const Scan& scan) final;
  /// Of rows that no relay has seen too. For a requeue they are read anew from their rows, which may have been mended;
  /// those that are still unfit stay dead and are left out.
  std::vector<std::int64_t> to_change(EventFilter filter, Command command, std::size_t limit, const Ask& ask) final;
  /// Those of the table, and the rows that can't be delivered.
  std::vector<Finding> findings() final;
  std::optional<Existing> existing() const final;
  /// Only once, because it walks an index: a row whose status means nothing would never be delivered. Tells `log`, if
  /// it is there, what findings() warns of.
  void check_at_start(const LogSink& log) final;
  std::vector<Finding> writer_findings() override;
  /// An event whose row the database refuses to change is dead, with that as its reason.
  void show(std::span<const std::int64_t> ids) final { (void)show_or_give_up(ids); }
  /// Not of the fenced: their rows may have been changed by hand since.
  void show_settled(std::span<const Settlement> settlements, std::span<const SettleStatus> statuses) final;
  /// What was registered since the last commit is not: the transaction was rolled back.
  void rolled_back() noexcept final {
    complete_ = has_enough_ = false;
    dead_.clear();
    chunk_ = (chunk_ + 3) / 4;  // the disk may have had no room for so many
  }
  void note_commit() noexcept final { may_have_missed_ = true; }
  std::string schema() final { return table_.render_delivery(rows_.text("create_delivery_table")); }
  /// Itself, when it is one of waybill's, its delivery, its archive and counts, and subscriptions.
  std::vector<MissingPart> needed(std::vector<MissingPart> parts) const final;
  bool discover(bool waits) final;
  std::optional<std::vector<std::int64_t>> unmarked_rows() final;
  std::size_t remove_finished(const KeyBounds& range, Timestamp before, std::size_t limit) override;
  std::optional<Timestamp> latest_change() final;
  std::size_t count_finished(const KeyBounds& range, Timestamp before, std::size_t most) final;
  std::size_t bound_columns() const final { return table_.bounded_key().size(); }
  Statement* finish_times(const KeyBounds& range, std::size_t limit) final;
  std::size_t redate(const WrongTimes& wrong, Timestamp time, std::size_t most) final;

 protected:
  [[nodiscard]] const AdoptedTable& table() const noexcept { return table_; }
  /// The dialect's text of that name, a constant, for this table.
  [[nodiscard]] std::string_view text(std::string_view name);
  [[nodiscard]] Statement& named(std::string_view name) { return rows_.get(text(name)); }
  /// named(), of a text about the table's rows that leaves out what subscriptions need.
  [[nodiscard]] Statement& finished_rows(std::string_view name, const KeyBounds& range, Timestamp before,
                                         std::size_t limit);
  [[nodiscard]] std::int64_t newest_key() { return rows_.integer(text("adopted_newest_key")); }

 private:
  [[nodiscard]] virtual Timestamp now() = 0;
  /// Runs the INSERT of the event. False: the number is there.
  virtual bool insert(Statement& row, const NewEvent& event) = 0;

  /// Locks the note, which is there, to the end of the transaction. False: another transaction has locked it. A
  /// database that has one writer at a time has nothing to do.
  [[nodiscard]] virtual bool lock_note(const std::string& /*name*/, bool /*waits*/) { return true; }
  /// The failure of an UPDATE is the fault of a row: a constraint or a trigger has refused it.
  [[nodiscard]] virtual bool is_refusal(const StorageError& error) const { return error.code() == ErrorCode::invalid; }
  /// A refusal may have rolled back more than its statement.
  [[nodiscard]] virtual bool is_in_transaction() const { return true; }

  [[nodiscard]] std::optional<Event> find_archived(std::string_view event_no);
  [[nodiscard]] std::vector<Finding> table_findings();
  /// What may go unsent or be sent in another form than its writer means.
  [[nodiscard]] std::vector<std::string> mapping_warnings();
  /// The status of some row that the model says nothing of.
  [[nodiscard]] std::optional<std::string> unknown_status();
  void forget(std::span<const std::int64_t> ids) { rows_.remove(rows_.text("delete_rows"), ids); }
  /// What is wrong with the first so many unfinished rows.
  [[nodiscard]] Finding row_finding(std::int64_t among);
  [[nodiscard]] ClaimResult finished(ClaimResult claimed, bool more);

  // How rows get into the delivery table, and out of it: adopted_registration.cpp. A result says whether there may be
  // more.
  /// Only where the key is the events' id.
  struct KeyRange {
    std::optional<std::int64_t> behind{};
    std::optional<std::int64_t> last{};
  };
  bool bring_in(const ClaimRequest& request, bool waits);
  bool look_at_all(const ClaimRequest& request);
  [[nodiscard]] bool lock_registration(bool waits);
  /// The key up to which a chunk of pending rows lies behind the registered ones. nullopt: there are not so many.
  [[nodiscard]] std::optional<std::int64_t> end_of_next_part();
  /// Adds the place that {up_to} has, if it has one.
  Statement& add_last_key(Statement& statement, const KeyRange& range) const;
  /// The first unregistered rows in the range; how many.
  std::size_t register_rows(Duration lease, std::size_t most, KeyRange range);
  void tidy();
  /// Returns those that it has forgotten.
  std::vector<std::int64_t> forget_found(const std::function<std::vector<std::int64_t>()>& search);
  void forget_replaced(const KeyRange& range);
  /// What registering or refreshing has marked as unfit, in the same transaction.
  std::vector<Event> give_up_flawed();

  // How rows learn what became of their events: adopted_show.cpp.
  /// Returns those that were refused.
  std::vector<std::int64_t> show_or_give_up(std::span<const std::int64_t> ids, bool are_settled = false);
  /// Why the database refuses to show the event; nullopt: it is shown.
  std::optional<std::string> refusal_of(std::int64_t id);
  void give_up_refused(std::int64_t id, const std::string& why);
  /// A row of adopted_flawed or adopted_given_up.
  [[nodiscard]] static Event read_dead(const Statement& row);

  AdoptedTable table_;
  std::vector<Finding> filter_findings_;
  std::unique_ptr<RowCopies> copies_;
  LogSink log_;
  Pacer searches_;                                 ///< Paces look_at_all().
  Pacer comparisons_;                              ///< Paces forget_replaced().
  std::map<std::string_view, std::string> texts_;  ///< by name; their addresses are the statements' keys
  std::string append_text_;                        ///< made when first needed
  Statements rows_;
  Statements upkeep_;
  std::map<View, Statements> views_;
  std::vector<Event> dead_;      ///< given up without an attempt, for the next claim to tell
  bool complete_{false};         ///< everything up to newest_ was registered once
  std::int64_t newest_{0};       ///< only where the key is the events' id: others do not rise
  bool may_have_missed_{false};  ///< there was a commit since the last look at all rows
  bool has_enough_{false};       ///< the last claim got all that it asked for
  bool was_locked_out_{false};   ///< another connection was registering rows when this one wanted to
  std::size_t chunk_{0};
  std::uint64_t full_scan_{0};  ///< of the last claim
  // A refusal that rolls back the transaction has to be remembered for the next try.
  bool shows_singly_{false};
  std::map<std::pair<std::int64_t, std::int64_t>, std::string> refusals_;  ///< by event and state
};

}  // namespace waybill::backends
