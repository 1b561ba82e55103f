#pragma once
// Declares sqlite::Store, one open connection to a SQLite file, which runs the transactions of all store operations
// (sqlite_operations.hpp). It shares the write lock fairly with other programs, keeps working on a full disk, and
// reopens or recovers the file after an error.

#include "sql/open_store.hpp"
#include "sql/schema/first_notes.hpp"
#include "sqlite/recovery/sqlite_mark.hpp"
#include "sqlite/schema/sqlite_schema.hpp"
#include "sqlite/space/sqlite_buffer.hpp"
#include "sqlite/space/sqlite_reserve.hpp"
#include "sqlite/sqlite_claim.hpp"
#include "sqlite/sqlite_connection.hpp"
#include "sqlite/sqlite_wakeup.hpp"
#include "waybill/rules.hpp"

namespace waybill::sqlite {

/// Opens the table that the options name. Throws StorageError `schema` if waybill can't work on it.
[[nodiscard]] std::unique_ptr<backends::Table> open_table(Connection& connection, const SqliteOptions& options);

/// Returns the limits of the options, for the transactions of this connection.
[[nodiscard]] inline Bounds bounds_of(const SqliteOptions& options, Connection& connection, const DropOrder* order) {
  return {options.max_events, options.max_bytes, options.on_full, order, connection.handle(), &connection.drops()};
}

/// Holds the writes that one connection has deferred under SqliteProfile::device. Each sync costs a disk block or more.
struct DeferredWrites {
  /// A claim that was handed out without being written: see ClaimRequest::probe.
  struct UnwrittenClaim {
    Token token;
    DeliveryState claimed_state;
  };

  std::optional<UnwrittenClaim> unwritten_claim{};
  /// The id of the newest event when a settlement was last left unsynced. Appending a newer event syncs it.
  std::int64_t newest_id_at_unsynced_settlement{0};
};

/// A store on one connection to a SQLite file. Any number of them may share the file, within and across processes.
///
/// SQLite has one write lock, and a full disk or a damaged file fails every statement. So all writes go through
/// transact(), which takes turns with other writers (sqlite_pace.hpp) and keeps enough disk space for delivery to go on
/// (space/sqlite_reserve.hpp). After an I/O error the file is reopened, and after damage it is recovered if the options
/// ask for that.
class Store final : public backends::OpenStore {
 public:
  using Options = SqliteOptions;

  /// The state of one open file, which is rebuilt after a failure that broke the handle.
  struct Session {
    explicit Session(const SqliteOptions& options);
    Connection connection;
    HighWaterMark high_water_mark;
    DiskReserve reserve;
    std::unique_ptr<backends::Table> table;
    ClaimScanner scanner;
    std::int64_t data_version_at_last_claim{-1};     ///< The data_version at the last claim.
    int total_changes_at_last_claim{0};              ///< The rows that this connection had changed by then.
    std::size_t claim_limit_on_full_disk{SIZE_MAX};  ///< On a full disk, a few more events than fitted last time.
    bool published_index{false};                     ///< The index for replays is known to exist.
    OptionalIndex replay_index{"idx_outbox_published"};
    bool changed_since_last_claim{true};  ///< This connection has changed something since its last claim.
    bool had_wal_at_open{false};          ///< The file had a WAL when it was opened, so it had not been closed.
    DeferredWrites deferred{};
    DropRisk drop_risk{};
  };

  explicit Store(const SqliteOptions& options);

  [[nodiscard]] const SqliteOptions& options() const noexcept { return options_; }
  /// Returns the options before the store's rules were applied to them.
  [[nodiscard]] const SqliteOptions& requested_options() const noexcept { return requested_options_; }
  /// Rereads and applies the rules if the store has limits, since those make it delete events. Call it outside of other
  /// work.
  void reload_rules();
  [[nodiscard]] StoreTraits traits() const;
  [[nodiscard]] Session& session() { return *session_; }
  [[nodiscard]] Connection& connection() { return session_->connection; }
  [[nodiscard]] DiskReserve& reserve() { return session_->reserve; }
  /// Returns the limits that hold for the table. Call it within guarded().
  [[nodiscard]] Bounds bounds(const DropOrder* order = nullptr);
  /// Returns whether attempts are recorded now. On a nearly full disk, delivery needs the space.
  [[nodiscard]] bool keeps_attempts() { return options_.attempts != 0 && !reserve().may_lack_room_to_deliver(); }
  [[nodiscard]] ClaimScanner& scanner() { return session_->scanner; }
  backends::Table& table() override { return *session_->table; }
  void reset_claim_cursors() override;
  [[nodiscard]] Timestamp now() const { return options_.clock->now(); }
  bool wait_for_work(Duration timeout);
  void wait_for_commit(Duration timeout);
  [[nodiscard]] Timestamp now_in_transaction() { return now(); }
  /// Returns a number that changes whenever another connection commits.
  [[nodiscard]] std::optional<std::int64_t> commits() {
    return guarded("subscriptions", [&] { return connection().data_version(); });
  }
  void wake() noexcept { wakeup_.wake(); }

  /// Like write(), which uses Purpose::change, but with a choice of the purpose and of when to sync.
  template <class Work>
  auto write_for(Purpose purpose, const char* doing, Work work, Sync sync = Sync::now) {
    return guarded(doing, [&] { return result_of(work, [&](const Task& task) { transact(purpose, task, sync); }); });
  }
  /// Runs one write transaction, and then a checkpoint if one is due. Call it within guarded().
  void transact(Purpose purpose, const Task& work, Sync sync = Sync::now);
  /// Returns true, and clears that state, if the last write did not fit even with the reserve and an empty WAL.
  [[nodiscard]] bool consume_disk_full_flag() noexcept { return std::exchange(was_disk_full_, false); }
  /// Frees space when not even one event can be changed, and returns false if it can't. It may be nullptr.
  using LastResort = bool (*)(Store&);
  /// Calls `step(most)`, and again with smaller counts while the disk is too full. Returns the count that fitted.
  std::size_t fitting(std::size_t most, LastResort last_resort, const std::function<void(std::size_t)>& step);

 private:
  void run_guarded(const char* doing, const Task& task) override;
  void run_read(const char* doing, const Task& task) override;
  void run_write(const char* doing, const Task& task) override { write_for(Purpose::change, doing, task); }
  /// Both return true if a fresh store has replaced a damaged one.
  bool open(bool damage_seen);
  bool open_once(bool damage_seen);
  /// Closes the file, so that the next work opens it with `rule_values_`.
  void apply_rule_values();
  [[nodiscard]] bool is_recovery_enabled() const noexcept;
  void check_integrity_once();
  void run_recovering(const Task& task);
  void require_file_not_moved();
  void transact_in_writer_queue(Purpose purpose, const Task& work);
  /// With `draw`, the transaction may use the disk space of the reserve.
  void transact_once(Purpose purpose, bool draw, const Task& work);

  SqliteOptions requested_options_;
  backends::FirstRules first_rules_;       ///< Only the first opening of an `init` has them.
  RuleValues rule_values_;                 ///< The option values after the rules were applied.
  std::optional<std::string> rules_note_;  ///< The rules' note as reload_rules() last read it.
  SqliteOptions options_;
  bool is_clean_stop_trusted_{false};  ///< See SqliteOptions::trusts_clean_stop.
  std::unique_ptr<Session> session_;
  std::string table_name_;  ///< The name that the table's notes are kept under. It outlasts a failed reopening.
  WakeUp wakeup_;
  std::shared_ptr<WriterQueue> writer_queue_;
  bool was_disk_full_{false};
  bool must_reopen_{false};    ///< The next work reopens the file.
  int work_nesting_depth_{0};  ///< The nesting of guarded work: see NestingDepthGuard.
  bool has_appended_{false};   ///< This store has appended to the file that is open.
};

void create_subscription_tables(Store& store);

}  // namespace waybill::sqlite
