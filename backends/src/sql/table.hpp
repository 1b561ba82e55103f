#pragma once
// The interface to the table that a store delivers from. That is either Waybill's own outbox (own_table.hpp), or an
// existing table of the application's (adopted_store.hpp).

#include <set>

#include "core/internal/ages.hpp"
#include "sql/schema/schema.hpp"
#include "sql/statements.hpp"
#include "waybill/event_repository.hpp"

namespace waybill::backends {

/// Selects the rows that a query sees. The `listed` views have only rows with an id. `by_event_no` and `archived` take
/// an event number as their parameter, and `by_row_key` takes a key.
enum class View { all, unfinished, listed, listed_unfinished, by_event_no, archived, by_row_key };

struct KeyBounds;

/// The events of one append. It outlives a transaction that is repeated, and a connection that is reopened.
struct Batch {
  std::span<const NewEvent> events;
  std::vector<std::int64_t> given_ids{};  ///< The id from the last attempt that inserted each event, or 0.
  bool may_drop{true};                    ///< If not, a full buffer refuses the batch whatever its `on_full` says.
};

/// Hides where a store keeps its events and their delivery state, so that claims, queries and maintenance are written
/// once. In Waybill's own outbox both are in one row. For an existing table, the state is in a separate delivery table,
/// and rows(), view() and upkeep() refer to different tables.
///
/// A Table belongs to one connection and is thread-confined. Its methods run within the store's transactions.
class Table {
 public:
  struct Traits {
    std::string name;           ///< The name under which its notes and attempts are kept; empty for the outbox.
    bool archive;               ///< The table has an archive and daily counts.
    bool bounded;               ///< The store's size limits apply, and finished events may be purged to make room.
    bool has_external_writers;  ///< Other programs write to rows() with plain SQL.
    bool search_writes;         ///< to_change() needs a write transaction.
    bool signed_ids;            ///< The ids of view() are compared as signed numbers, whatever the dialect does.
    bool assigns_ids_on_discovery{false};  ///< An event has the id 0 until a relay has seen it.
  };
  enum class Use { archive, daily_counts, replay };
  using ClaimScan = std::function<ClaimResult()>;
  using ListEvents = std::function<std::vector<Event>(const EventFilter&, const Page&)>;

  explicit Table(Traits traits) : traits_(std::move(traits)) {}
  virtual ~Table() = default;
  Table(const Table&) = delete;
  Table& operator=(const Table&) = delete;

  [[nodiscard]] const Traits& traits() const noexcept { return traits_; }
  /// Reads a note of this table, without a transaction of its own.
  [[nodiscard]] std::optional<std::string> note(std::string_view name);
  /// Adds an event's id to a statement of view() or upkeep(), signed or unsigned like the table's key.
  Statement& add_key(Statement& statement, std::int64_t id) const {
    return traits_.signed_ids ? statement.add(id) : statement.add_id(id);
  }
  /// Returns the statements on the rows that hold the delivery state: claims, settlements and leases.
  [[nodiscard]] virtual Statements& rows() = 0;
  /// Returns the statements that read whole events.
  [[nodiscard]] virtual Statements& view(View which) = 0;
  /// Returns the statements on the producers' table, which remove finished events and keep its counters.
  [[nodiscard]] virtual Statements& upkeep() = 0;
  /// Returns upkeep(), or throws StorageError `invalid` with advice if the table does not support that use.
  virtual Statements& require(Use /*use*/) { return upkeep(); }

  [[nodiscard]] virtual std::vector<AppendResult> append(Batch& batch) = 0;
  /// Searches the table, and then its archive.
  [[nodiscard]] virtual std::optional<Event> find(std::string_view event_no) = 0;
  /// Calls `scan`, which claims events in rows(), and adds what this kind of table needs.
  [[nodiscard]] virtual ClaimResult claim(const ClaimRequest& request, const ClaimScan& scan) = 0;
  /// Returns the ids of the events that an operator's command is to change. `ask` lists events.
  [[nodiscard]] virtual std::vector<std::int64_t> to_change(EventFilter filter, Command command, std::size_t limit,
                                                            const ListEvents& ask) = 0;
  /// Returns the findings for `doctor` that are specific to this kind of table.
  [[nodiscard]] virtual std::vector<Finding> findings() = 0;

  /// Returns the table's part of StoreServices::writer_findings().
  [[nodiscard]] virtual std::vector<Finding> writer_findings() { return {}; }
  /// Sets the figures that only this kind of store keeps.
  virtual void add_own_counters(Stats& /*stats*/) {}

  /// Locks the rows that a change of these events would write, without waiting. Returns the events that another
  /// transaction has locked, which are none in a database with one writer at a time.
  [[nodiscard]] virtual std::set<std::int64_t> try_lock_rows(std::span<const std::int64_t> /*ids*/) { return {}; }

  // The rest matters only for a table whose events are not stored in rows() alone.

  /// The table that the application writes, if it is none of Waybill's two.
  struct ApplicationTable {
    std::string name;
    std::string column;  ///< The column of the status, or without a status any column.
    bool is_copied;      ///< It has no status, so upkeep() is on copies of its rows.
  };
  [[nodiscard]] virtual std::optional<ApplicationTable> existing() const { return std::nullopt; }
  /// Is called once when a store is opened for writing. Throws StorageError `schema`.
  virtual void check_at_start(const LogSink& /*log*/) {}
  /// Returns whether a claim also writes to rows outside of rows().
  [[nodiscard]] virtual bool writes_back_claims() const { return false; }
  /// Copies the state of these events from rows() to the user's table.
  virtual void show(std::span<const std::int64_t> /*ids*/) {}
  virtual void write_back_settled(std::span<const Settlement> /*settlements*/,
                                  std::span<const SettleStatus> /*statuses*/) {}
  /// Brings the scheduled events that are falling due in line with their rows in the user's table. Returns whether
  /// it has left some to the next call.
  virtual bool reread_due_rows() { return false; }
  virtual void on_rollback() noexcept {}
  /// Reports that another connection has committed since the last claim. Stores that can't tell never call it.
  virtual void on_external_commit() noexcept {}
  /// Returns a change token: a number that changes when there may be events that are not in rows() yet.
  [[nodiscard]] virtual std::int64_t change_token() { return 0; }
  /// Returns a second change token for the events that change_token() misses, such as late commits, or 0 if there are
  /// none. It may take as long as a search of the table.
  [[nodiscard]] virtual std::int64_t late_change_token() { return 0; }
  /// Registers new rows in rows() as a claim would, and returns whether there may be more. Unless it `waits`, it leaves
  /// that to another connection that is already doing so.
  virtual bool discover_new_rows(bool /*waits*/) { return false; }
  /// Where subscriptions know events by the table's own keys, returns the first few thousand unfinished rows that have
  /// not been checked against the subscriptions' filters. Otherwise returns nullopt, and rows() has all events that
  /// subscriptions can know.
  [[nodiscard]] virtual std::optional<std::vector<std::int64_t>> ids_without_fan_out_record() { return std::nullopt; }
  /// Purges finished events from a table without an archive, and returns their number.
  virtual std::size_t remove_finished(const KeyBounds& /*keys*/, Timestamp /*before*/, std::size_t /*limit*/) {
    return 0;
  }
  /// Counts the events that remove_finished() would remove, up to `most`.
  [[nodiscard]] virtual std::size_t count_finished(const KeyBounds& /*keys*/, Timestamp /*before*/,
                                                   std::size_t /*most*/) {
    return 0;
  }
  /// Returns the number of values in a KeyBound, or 0 if the key allows no bounds.
  [[nodiscard]] virtual std::size_t range_key_column_count() const { return 1; }
  /// Returns a query for the first `limit` keys within `keys`, each with the time at which its row finished. Returns
  /// nullptr for a table with an archive, for which the caller uses the standard query.
  [[nodiscard]] virtual Statement* finish_times_query(const KeyBounds& /*keys*/, std::size_t /*limit*/) {
    return nullptr;
  }
  /// Implements WrongTimesLog::FinishTimeCorrector for a table without an archive, and returns how many rows it
  /// changed. It only changes times that Waybill writes.
  virtual std::size_t correct_finish_times(const WrongTimes& /*wrong*/, Timestamp /*time*/, std::size_t /*most*/) {
    return 0;
  }
  /// Returns the latest time among its newest events, which must therefore have passed.
  [[nodiscard]] virtual std::optional<Timestamp> latest_change_time() { return std::nullopt; }
  /// Returns the script that creates what the table needs in addition to the migrations.
  [[nodiscard]] virtual std::string schema() { return {}; }
  /// Returns those of the parts that this table uses.
  [[nodiscard]] virtual std::vector<MissingPart> needed(std::vector<MissingPart> parts) const { return parts; }

 private:
  Traits traits_;
};

}  // namespace waybill::backends
