#pragma once
// The SQLite store, and what a program calls inside its own SQLite transaction.

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <vector>

#include "waybill/event_identity.hpp"
#include "waybill/event_repository.hpp"
#include "waybill/limits.hpp"
#include "waybill/new_event.hpp"
#include "waybill/registry.hpp"
#include "waybill/routing.hpp"
#include "waybill/scheduled_change.hpp"
#include "waybill/table_model.hpp"
#include "waybill/time.hpp"

struct sqlite3;

namespace waybill {

enum class Durability {
  full,    ///< an acknowledged event survives a power cut (one fsync a commit)
  normal,  ///< survives a crash of the process; a power cut may take the last commits, the file stays sound
};

/// When a bounded buffer has no room.
enum class OnFull {
  reject,       ///< append throws StorageError `full`
  drop_oldest,  ///< the oldest events that are not in progress are removed, counted and reported
};

/// What a store is tuned for. A file of either kind works with the other.
enum class SqliteProfile {
  standard,  ///< speed
  /// Little memory, and flash that wears: small pages in a new file, a small cache, and no write or sync that only
  /// a claim needs. Appends are as durable; after a power cut a relay may deliver its last event again.
  device,
};

struct SqliteOptions {
  std::string path;  ///< a file; relative to the working directory
  OpenMode mode{OpenMode::read_write};
  Durability durability{Durability::full};
  Duration busy_timeout{std::chrono::seconds{5}};  ///< how long a write waits for another process's lock
  Limits limits{};
  std::uint64_t max_events{0};  ///< unsettled events kept; 0: no bound
  std::uint64_t max_bytes{0};   ///< file + WAL on disk; 0: no bound; from 1 MiB
  OnFull on_full{OnFull::reject};
  bool quarantine{false};    ///< `recover=quarantine`: a damaged file is moved to `.corrupt-N`, a fresh one is started
  bool full_indexes{false};  ///< `init --indexes full`: also those for searching big tables
  std::optional<TableModel> table;       ///< deliver from this table of the user's; empty: biz_outbox_event
  std::uint32_t attempts{10000};         ///< failed deliveries remembered; 0: none
  std::uint32_t checkpoint_pages{1000};  ///< WAL size, in 4 KiB, after which a checkpoint runs
  std::shared_ptr<const IClock> clock;   ///< empty: the system clock
  std::string boot_id;                   ///< which run of the machine this is; empty: as the kernel says
  LogSink log;
  std::uint64_t reserve{32U << 20};  ///< bytes of the disk kept back for delivery and purge, at most; 0: none
  SqliteProfile profile{SqliteProfile::standard};
  bool verify{false};  ///< with `quarantine` or `salvage`: read the whole file at each opening, not only with a reason
  /// The zone of times that other programs write as texts without one: `Asia/Shanghai`, `+08:00`; empty: UTC. It is the
  /// default of TableModel::time_zone. Waybill's own tables hold numbers, which have no zone.
  std::string time_zone{};
  /// `recover=salvage`: a damaged file is rebuilt from all that can be read of it, and kept as `.corrupt-N`. Takes
  /// precedence over `quarantine`.
  bool salvage{false};
  /// With `drop_oldest`: the classes of events in the order in which they are dropped. `*` is the place of the events
  /// that match no other pattern, by default the last. Of two patterns that match an event the narrower one counts, or
  /// else the later one. A new event that would push out one of a later class is itself accepted and dropped. Give all
  /// that append to a file the same order, because its index is rebuilt for another. It does not apply to `table`.
  std::vector<RoutePattern> drop_order{};
  /// With OpenMode::create, the store gets this preset (waybill/rules.hpp). By default only a new store gets one,
  /// `production`.
  std::string preset{};
  /// An option that has its default gives way to the store's rule, unless it is among these names of URL options.
  std::vector<std::string> named{};
  /// With `salvage`, this connection does not search a file for damage that all programs had closed cleanly.
  bool trusts_clean_stop{false};
};

/// Throws StorageError: `schema` (no tables, old, future), `corrupt`, `denied`, `unavailable`, `busy`. Throws
/// ConfigError for an in-memory or temporary database.
[[nodiscard]] std::unique_ptr<IEventRepository> open_sqlite(const SqliteOptions& options);
/// `sqlite:PATH?options` -> options. Throws ConfigError.
[[nodiscard]] SqliteOptions sqlite_options(const Url& url, const OpenContext& context);
/// The table of URL options, for help and docs.
[[nodiscard]] std::span<const OptionSpec> sqlite_option_specs() noexcept;
/// The whole schema as SQL text that the plain client runs. With a table of the user's the file is opened to look at
/// it.
[[nodiscard]] std::string sqlite_schema_sql(const SqliteOptions& options);

/// Appends within the caller's transaction: the outbox pattern. Bound to one open connection, thread-confined like it.
/// Never begins, commits or rolls back that transaction. The tables must be there (`waybill init`). If the store has a
/// limit when it is made, it follows the changes of the store's rules; a first limit is seen by the next SqliteOutbox.
class SqliteOutbox {
 public:
  struct Options {
    Limits limits{};
    std::uint64_t max_events{0};
    std::uint64_t max_bytes{0};
    OnFull on_full{OnFull::reject};
    std::shared_ptr<const IClock> clock;
    IdGenerator next_id{};  ///< If it is empty, the database gives the ids.

    std::vector<RoutePattern> drop_order{};  ///< As SqliteOptions::drop_order. append() creates its index.
    LogSink log{};  ///< It is told of drops, and when a limit above differs from the store's rules. It may be empty.
  };
  /// Throws StorageError `schema` when the tables are not there, and ConfigError for a `drop_order` that can't work.
  explicit SqliteOutbox(sqlite3* connection) : SqliteOutbox(connection, Options{}) {}
  SqliteOutbox(sqlite3* connection, Options options);
  ~SqliteOutbox();
  SqliteOutbox(SqliteOutbox&&) noexcept;
  SqliteOutbox& operator=(SqliteOutbox&&) noexcept;

  /// Throws StorageError `invalid` when no transaction is open: an event without its data is what an outbox is to
  /// prevent. Throws InvalidEvent, `full`, `busy` as IEventRepository::append, and then leaves the outbox as it was.
  /// The exception is a call made while another statement of the connection is writing: after that one has thrown, roll
  /// back. Throws EventConflict if another event has the number.
  AppendResult append(const NewEvent& event);
  std::vector<AppendResult> append(std::span<const NewEvent> events);

  /// Cancel a delayed event that is not yet due, or give it another time. The change is part of the caller's
  /// transaction, and errors are as for append().
  ChangeAnswer cancel(std::string_view event_no);
  ChangeAnswer reschedule(std::string_view event_no, Timestamp due);

  /// What a connection that shares the file should have: our busy handler (short naps instead of SQLite's growing
  /// ones), synchronous=FULL, and checkpoints under the write lock in place of the automatic ones (SQLite before 3.51.3
  /// may lose commits when one connection commits while another checkpoints). They take the connection's WAL hook.
  /// Attached files keep their settings and their automatic checkpoints.
  static void configure(sqlite3* connection, Duration busy_timeout = std::chrono::seconds{5});

 private:
  struct Impl;
  std::unique_ptr<Impl> impl_;
};

/// The consumer's side: exactly-once effects. All within the caller's transaction.
class SqliteInbox {
 public:
  explicit SqliteInbox(sqlite3* connection, std::shared_ptr<const IClock> clock = {});
  ~SqliteInbox();
  /// True the first time this consumer sees the event: do the work, then commit both. False: done before, skip it.
  [[nodiscard]] bool consume_once(std::string_view consumer, EventIdentity event);
  /// Calls `work` unless this consumer has handled the event, and returns whether it did. If `work` throws, a savepoint
  /// undoes the number and what `work` wrote, and the exception passes through. `work` must not end the transaction.
  bool consume_once(std::string_view consumer, EventIdentity event, const std::function<void()>& work);
  /// Forgets entries older than `before`, at most `limit`; returns how many.
  [[nodiscard]] std::size_t forget(Timestamp before, std::size_t limit);

 private:
  struct Impl;
  std::unique_ptr<Impl> impl_;
};

}  // namespace waybill
