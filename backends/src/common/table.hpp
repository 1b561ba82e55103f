#pragma once
// The table that a store delivers from: waybill's own (own_table.hpp) or one of the user's (adopted_store.hpp).

#include <set>

#include "common/schema.hpp"
#include "common/statements.hpp"
#include "waybill/event_repository.hpp"

namespace waybill::backends {

/// Which rows a question is about. `listed`: those that have an id.
/// `one`: with a number as its parameter; `archived`: the same in the archive; `keyed`: with a key.
enum class View { all, unfinished, listed, listed_unfinished, one, archived, keyed };

struct WrongTimes;

/// Events to append. It outlives a transaction that is repeated, and its connection.
struct Batch {
  std::span<const NewEvent> events;
  std::vector<std::int64_t> given_ids{};  ///< by the last try that inserted the event; 0: by none
  std::uint64_t dropped{0};               ///< by a full buffer, to make room
  bool may_drop{true};                    ///< If not, a full buffer refuses the batch whatever its `on_full` says.
};

/// Tied to one connection; thread-confined. Its methods run within the store's transactions.
class Table {
 public:
  struct Traits {
    std::string name;      ///< that its notes and attempts are kept under; empty for biz_outbox_event
    bool archive;          ///< it has an archive and daily counts
    bool bounded;          ///< the store's bounds hold for it, and its finished events may go to make room
    bool other_writers;    ///< other programs write to rows() with plain SQL
    bool search_writes;    ///< to_change() needs a write transaction
    bool signed_ids;       ///< those of view() are compared as numbers with a sign, whatever the dialect's are
    bool late_ids{false};  ///< an event has the id 0 until a relay has seen it
  };
  enum class Use { archive, daily_counts, replay };
  using Scan = std::function<ClaimResult()>;
  using Ask = std::function<std::vector<Event>(const EventFilter&, const Page&)>;

  explicit Table(Traits traits) : traits_(std::move(traits)) {}
  virtual ~Table() = default;
  Table(const Table&) = delete;
  Table& operator=(const Table&) = delete;

  [[nodiscard]] const Traits& traits() const noexcept { return traits_; }
  /// Adds an event's id to a statement of view() or upkeep(), with or without a sign as the table's key has it.
  Statement& add_key(Statement& statement, std::int64_t id) const {
    return traits_.signed_ids ? statement.add(id) : statement.add_id(id);
  }
  /// Statements on the rows that hold the state of delivery: claims, settlements, leases.
  [[nodiscard]] virtual Statements& rows() = 0;
  /// Statements that read whole events.
  [[nodiscard]] virtual Statements& view(View which) = 0;
  /// Statements on the table that producers write: they look after finished events, and keep its counters.
  [[nodiscard]] virtual Statements& upkeep() = 0;
  /// upkeep(), or StorageError `invalid` that says what to do instead.
  virtual Statements& require(Use /*use*/) { return upkeep(); }

  [[nodiscard]] virtual std::vector<AppendResult> append(Batch& batch) = 0;
  /// In the table, or else in its archive.
  [[nodiscard]] virtual std::optional<Event> find(std::string_view event_no) = 0;
  /// `scan` claims of rows().
  [[nodiscard]] virtual ClaimResult claim(const ClaimRequest& request, const Scan& scan) = 0;
  /// The ids of the events that a command by hand is to change. `ask` lists events.
  [[nodiscard]] virtual std::vector<std::int64_t> to_change(EventFilter filter, Command command, std::size_t limit,
                                                            const Ask& ask) = 0;
  /// What `doctor` says of this kind of table.
  [[nodiscard]] virtual std::vector<Finding> findings() = 0;

  /// Its share of IStoreCare::writer_findings().
  [[nodiscard]] virtual std::vector<Finding> writer_findings() { return {}; }

  /// Locks the rows that a change of these events writes to, without waiting. Returns the events of which another
  /// transaction holds such a lock. A database that has one writer at a time has none.
  [[nodiscard]] virtual std::set<std::int64_t> try_lock_rows(std::span<const std::int64_t> /*ids*/) { return {}; }

  // For a table whose events are not in rows() alone:

  /// Once, when a store is opened for writing. Throws StorageError `schema`.
  virtual void check_at_start(const LogSink& /*log*/) {}
  /// Whether a claim writes to other rows than those of rows().
  [[nodiscard]] virtual bool shows_claims() const { return false; }
  /// These have changed in rows().
  virtual void show(std::span<const std::int64_t> /*ids*/) {}
  virtual void show_settled(std::span<const Settlement> /*settlements*/, std::span<const SettleStatus> /*statuses*/) {}
  virtual void rolled_back() noexcept {}
  /// Another connection has committed since the last claim. Only a store that knows says so; others must be polled.
  virtual void note_commit() noexcept {}
  /// A number that changes when there may be events that are not in rows() yet.
  [[nodiscard]] virtual std::int64_t sign() { return 0; }
  /// Brings new rows into rows() as a claim would. Unless it `waits`, it leaves that to another connection that is at
  /// it. Returns whether there may be more.
  virtual bool discover(bool /*waits*/) { return false; }
  /// Where subscriptions know events by the table's own keys: the first few thousand unfinished rows that have no mark.
  /// Otherwise nullopt, and rows() has the events that subscriptions can know.
  [[nodiscard]] virtual std::optional<std::vector<std::int64_t>> unmarked_rows() { return std::nullopt; }
  /// Purge where there is no archive; how many.
  virtual std::size_t remove_finished(Timestamp /*before*/, std::size_t /*limit*/) { return 0; }
  /// How many of those there are, up to `most`.
  [[nodiscard]] virtual std::size_t count_finished(Timestamp /*before*/, std::size_t /*most*/) { return 0; }
  /// WrongTimesLog::Redate where there is no archive; how many. Only a time that waybill writes is changed.
  virtual std::size_t redate(const WrongTimes& /*wrong*/, Timestamp /*time*/, std::size_t /*most*/) { return 0; }
  /// A time that has come, by its newest events.
  [[nodiscard]] virtual std::optional<Timestamp> latest_change() { return std::nullopt; }
  /// The script that makes what it needs beside the migrations.
  [[nodiscard]] virtual std::string schema() { return {}; }
  /// Those of the parts that it works with.
  [[nodiscard]] virtual std::vector<MissingPart> needed(std::vector<MissingPart> parts) const { return parts; }

 private:
  Traits traits_;
};

}  // namespace waybill::backends
