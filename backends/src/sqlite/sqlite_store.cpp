// Implements sqlite::Store, an open SQLite file: how it is opened and recovered, how a transaction gets the write lock
// without starving other programs, and how it gets room on a full disk.
//
// "Rules" are settings that are kept in the store itself, in a note, and are merged with the
// options of each process. The "mark" is the file `PATH-mark`, which holds the highest event id so far and the shared
// state of the write pacing. The "reserve" is disk space held in `PATH-reserve`, which a transaction with `draw` may
// use. A damaged file is either "salvaged" (rebuilt in place) or "quarantined" (moved away, for a fresh store).

#include "sqlite/sqlite_store.hpp"

#include <algorithm>
#include <ctime>
#include <thread>
#include <utility>

#include "core/internal/notes.hpp"
#include "sqlite/recovery/sqlite_damage.hpp"
#include "sqlite/recovery/sqlite_losses.hpp"
#include "sqlite/recovery/sqlite_recovery.hpp"
#include "sqlite/schema/sqlite_schema.hpp"
#include "sqlite/space/sqlite_buffer.hpp"
#include "sqlite/sqlite_rules.hpp"
#include "waybill_sql_sqlite.hpp"

namespace waybill::sqlite {
namespace {

SqliteOptions with_clock_and_boot(SqliteOptions options) {
  if (options.clock == nullptr) options.clock = std::make_shared<const SystemClock>();
  if (options.boot_id.empty()) options.boot_id = kernel_boot_id();
  return options;
}

SqliteOptions with_derived_options(SqliteOptions options) {
  // A checkpoint is due at half of the WAL's share, so that one more transaction still fits.
  if (options.max_bytes != 0)
    options.checkpoint_pages = static_cast<std::uint32_t>(
        std::min<std::uint64_t>(options.checkpoint_pages, wal_share(options.max_bytes) / 2 / 4096));
  return options;
}

/// Throws StorageError `schema` unless the tables have this build's version.
std::int64_t read_store_creation_time(Statements& statements, const std::string& path) {
  require_current(statements, "'" + path + "'");
  return statements.integer(sql::sqlite::store_birth);
}

Pace::Time steady_clock_now() {
  return std::chrono::duration_cast<Pace::Time>(std::chrono::steady_clock::now().time_since_epoch());
}

Pace::Time thread_cpu_time() {
  timespec time{};
  ::clock_gettime(CLOCK_THREAD_CPUTIME_ID, &time);
  return std::chrono::duration_cast<Pace::Time>(std::chrono::seconds{time.tv_sec} +
                                                std::chrono::nanoseconds{time.tv_nsec});
}

/// Reports its lifetime to the pacer (sqlite_pace.hpp) as time holding the write lock, so create it once the lock is
/// held. It writes the pacer's state to `PATH-mark` only when other processes need it, so that an idle relay's checks
/// write nothing.
class PacedLockScope {
 public:
  PacedLockScope(WriterQueue& writers, Connection& connection, HighWaterMark& mark)
      : writer_queue_(writers),
        connection_(connection),
        high_water_mark_(mark),
        own_commits_at_start_(connection.own_commits()),
        total_changes_at_start_(sqlite3_total_changes(connection.handle())) {
    const std::uint32_t commits = connection.commits();
    if (writers.pace.has_uncounted_commits(commits)) writers.shares_pace = true;
    const Pace theirs = writers.shares_pace ? mark.pace() : Pace{};
    const Pace::Time now = steady_clock_now();
    if (theirs.supersedes(writers.pace, now)) writers.pace = theirs;
    pause_duration_ = writers.pace.on_lock_taken(now, commits, [&] {
      // The check takes longer the more files are open: with a hundred stores, longer than the work itself.
      constexpr int kCacheTimePerCheck = 100;
      if (now < writers.company_known_until) return writers.shares_pace;
      const Pace::Time begun = thread_cpu_time();
      writers.shares_pace = is_open_elsewhere(connection.real_path(), writers.descriptors());
      writers.company_known_until = now + kCacheTimePerCheck * (thread_cpu_time() - begun);
      return writers.shares_pace;
    });
    if (writers.pace.may_pause_soon()) publish_pacer_state();
  }
  ~PacedLockScope() {
    const bool publishes =
        writer_queue_.shares_pace && (has_published_state_ || connection_.own_commits() != own_commits_at_start_);
    const Pace theirs = publishes ? high_water_mark_.pace() : Pace{};
    const Pace::Time now = steady_clock_now();
    writer_queue_.pace.on_lock_released(now, connection_.own_commits() - own_commits_at_start_);
    // After the commit, the next writer may have the lock already.
    if (publishes && !theirs.supersedes(writer_queue_.pace, now)) high_water_mark_.set_pace(writer_queue_.pace);
  }
  PacedLockScope(const PacedLockScope&) = delete;
  PacedLockScope& operator=(const PacedLockScope&) = delete;

  /// Returns how long the lock must be left to others first.
  [[nodiscard]] Duration pause_duration() const noexcept { return pause_duration_; }
  /// Publishes the pace, or the next holder could take this commit for another program's.
  void before_commit() {
    if (sqlite3_total_changes(connection_.handle()) != total_changes_at_start_) publish_pacer_state();
  }

 private:
  void publish_pacer_state() {
    if (writer_queue_.shares_pace && !std::exchange(has_published_state_, true))
      high_water_mark_.set_pace(writer_queue_.pace);
  }

  WriterQueue& writer_queue_;
  Connection& connection_;
  HighWaterMark& high_water_mark_;
  std::uint64_t own_commits_at_start_;
  int total_changes_at_start_;
  Duration pause_duration_{0};
  bool has_published_state_{false};
};

}  // namespace

Store::Session::Session(const SqliteOptions& options)
    : connection(options),
      high_water_mark(connection.real_path(), read_store_creation_time(connection.statements(), options.path),
                      options.mode != OpenMode::read_only),
      reserve(connection, options),
      table(open_table(connection, options)),
      scanner(table->rows()) {}

// The rules say how to open and recover the file, but are stored in it. So it is first opened under their copy in
// `PATH-rules`, if there is one. Then the real rules are read, and if they give other options, it is opened again.
Store::Store(const SqliteOptions& options)
    : requested_options_(with_clock_and_boot(options)), options_(with_derived_options(requested_options_)) {
  const backends::OptionRules asked = option_rules(options);
  const StoreRules copy = read_copy_of_rules(options);
  rule_values_ = asked.values_by(asked.rules_after_opening(copy, traits(), now()));
  // A store that has lost its tables to damage is not new, and gets its own rules back.
  if (options.mode == OpenMode::create && copy.all().empty()) first_rules_ = asked.first_rules(options.path, now());
  // The last connection to close a file removes its WAL.
  is_clean_stop_trusted_ = options.trusts_clean_stop && !is_on_disk(real_path_of(options.path) + "-wal");
  const auto open_with_values = [&] {
    const backends::NestingDepthGuard level(work_nesting_depth_);
    apply_rule_values();
    open(options_.verify || (options_.salvage && options_.mode == OpenMode::create && !is_clean_stop_trusted_));
  };
  open_with_values();
  first_rules_ = {};
  const bool writes = options_.mode != OpenMode::read_only;
  if (is_recovery_enabled() && !copy.all().empty() && !guarded("note", [&] { return notes::kRules.exists(table()); }))
    notes::kRules.add(*this, copy);  // A recovery has lost the note.
  // The rules that `init` records must outlast a power cut, whatever is asked for events.
  const bool syncs_rules = options_.mode == OpenMode::create && options_.durability != Durability::full;
  if (syncs_rules) guarded("rules", [&] { connection().set_durability(Durability::full); });
  const std::optional<StoreRules> rules = asked.read(*this, traits(), [&] { return now(); });
  if (syncs_rules) guarded("rules", [&] { connection().set_durability(options_.durability); });
  if (rules) {
    asked.log_differences(*rules);
    if (writes) write_copy_of_rules(options, *rules);
    if (const RuleValues ruled = asked.values_by(*rules); std::exchange(rule_values_, ruled) != ruled)
      open_with_values();
  }
  if (writes) run_recovering([&] { table().check_at_start(options_.log); });
}

void Store::apply_rule_values() {
  session_.reset();
  must_reopen_ = true;
  options_ = with_derived_options(with_values(requested_options_, rule_values_));
}

void Store::reload_rules() {
  if ((options_.max_events == 0 && options_.max_bytes == 0) || work_nesting_depth_ != 0) return;
  std::optional<std::string> note = guarded("note", [&] { return table().note(notes::kRules); });
  if (note == rules_note_) return;
  rules_note_ = std::move(note);
  const RuleValues ruled = option_rules(requested_options_).values_by(rules_in(rules_note_, requested_options_));
  if (std::exchange(rule_values_, ruled) == ruled) return;
  apply_rule_values();
  guarded("open", [] {});
}

bool Store::is_recovery_enabled() const noexcept {
  return (options_.salvage || options_.quarantine) && options_.mode != OpenMode::read_only;
}

// With `damage_seen`, recovery checks the whole file first. Without it, an opening that runs into damage is repeated
// that way. Returns true if a fresh store was started.
bool Store::open(bool damage_seen) {
  try {
    return open_once(damage_seen);
  } catch (const StorageError& error) {
    if (damage_seen || error.code() != ErrorCode::corrupt || !is_recovery_enabled()) throw;
  }
  return open_once(true);
}

bool Store::open_once(bool damage_seen) {
  must_reopen_ = true;
  session_.reset();
  const std::string path = real_path_of(options_.path);        // The file may have moved and left a link.
  const bool had_wal_at_open = length_of(path + "-wal") != 0;  // The last connection to close a file removes its WAL.
  make_room_to_open(path);
  Recovery recovery;
  if (is_recovery_enabled()) {
    const DamageSuspicion suspicion = damage_seen || is_damage_suspected(path) ? DamageSuspicion::damage
                                      : had_wal_at_open                        ? DamageSuspicion::not_closed_cleanly
                                                                               : DamageSuspicion::none;
    // The rules of a store that is set aside may have kept its events, so its successor gets no preset.
    recovery = recover_if_damaged(options_, suspicion, [&](bool is_first) {
      create_tables(options_, is_first ? first_rules_ : backends::FirstRules{});
    });
    if (suspicion == DamageSuspicion::damage) clear_suspected_damage(path);
  }
  // `init` without recover=salvage removes the report in `PATH-damage`, which might otherwise stay for ever.
  if (!options_.salvage && options_.mode == OpenMode::create) write_damage_report(path, {});
  if (!recovery.started_fresh_store && options_.mode == OpenMode::create) create_tables(options_, first_rules_);
  session_ = std::make_unique<Session>(options_);
  table_name_ = table().traits().name;
  writer_queue_ = WriterQueue::at(connection().real_path());
  wakeup_.follow(connection().wal_path());  // The path may lead to another file than before.
  must_reopen_ = false;
  session_->had_wal_at_open = had_wal_at_open;
  if (options_.mode != OpenMode::read_only) report_losses(*this, recovery);
  reserve().maintain();
  if (!recovery.started_fresh_store) return false;
  has_appended_ = false;
  if (!recovery.damaged_file_path.empty()) notes::kQuarantined.write(*this, recovery.damaged_file_path);
  if (options_.log)
    options_.log(LogLevel::error, "'" + options_.path + "' was " +
                                      (recovery.damaged_file_path.empty()
                                           ? "empty"
                                           : "damaged; it is kept as '" + recovery.damaged_file_path + "'") +
                                      ", a fresh store was started");
  return true;
}

// Runs the task. If it finds the file damaged, recovers at once, since the next program to open the file would have no
// reason to check it. The task then runs again, unless the caller had appended events to a file that is now
// quarantined: that caller gets the error, to learn that its events are gone. After a salvage, which may have been
// another program's, the task always runs again.
void Store::run_recovering(const Task& task) {
  const backends::NestingDepthGuard level(work_nesting_depth_);
  if (must_reopen_) open(options_.verify);
  try {
    return task();
  } catch (const StorageError& error) {
    const bool had_appended = has_appended_;
    if (work_nesting_depth_ > 1) throw;
    // The user's table may have been altered. A new session reads what it is like now.
    if (error.code() == ErrorCode::schema && options_.table)
      open(false);
    else if (error.code() != ErrorCode::corrupt || !is_recovery_enabled())
      throw;
    else if (const bool is_fresh = open(true); !options_.salvage && (!is_fresh || had_appended))
      throw;
  }
  task();
}

void Store::run_guarded(const char* doing, const Task& task) {
  try {
    run_recovering(task);
  } catch (const StorageError& error) {
    // After a failed sync the kernel may have forgotten which pages were not written: a fresh handle reads what is
    // there. A damaged file may have been replaced. A WAL that SQLite could only open for reading stays so.
    const ErrorCode code = error.code();
    const bool is_refused = code == ErrorCode::denied && options_.mode != OpenMode::read_only;
    const bool disk_failed = is_refused || code == ErrorCode::unavailable || code == ErrorCode::outcome_unknown;
    if (disk_failed || code == ErrorCode::corrupt) must_reopen_ = true;
    // The store was writable when it was opened, so this is an outage and no lack of rights.
    if (disk_failed && work_nesting_depth_ == 0 && options_.mode != OpenMode::read_only &&
        is_mounted_read_only(real_path_of(options_.path)))
      throw StorageError(is_refused ? ErrorCode::unavailable : code,
                         std::string(doing) + " on '" + options_.path +
                             "': the file system has become read-only; work goes on once it is writable (see the "
                             "kernel's log, check it, and remount it)");
    if (dynamic_cast<const InvalidEvent*>(&error) != nullptr) throw;
    throw StorageError(error.code(), std::string(doing) + " on '" + options_.path + "': " + error.what(),
                       error.schema_fault());
  }
}

void Store::run_read(const char* doing, const Task& task) {
  guarded(doing, [&] {
    require_file_not_moved();
    check_integrity_once();
    const ReadTransaction transaction(connection());
    task();
  });
}

// With recover=salvage, checks the file once before this process can hand on any event, because SQLite returns some
// damage as part of an event. A program that only appends, and may start anew for each event, is spared the check.
void Store::check_integrity_once() {
  if (!options_.salvage || !is_recovery_enabled() || work_nesting_depth_ > 1 || is_clean_stop_trusted_ ||
      writer_queue_->is_verified)
    return;
  if (const std::optional<Damage> damage = find_damage(connection().handle(), Check::own_tables))
    throw StorageError(ErrorCode::corrupt, "the file is damaged: " + damage->description);
  writer_queue_->is_verified = true;
}

// A deleted or replaced file would swallow our commits and return stale data.
void Store::require_file_not_moved() {
  int moved = 0;
  if (sqlite3_file_control(connection().handle(), "main", SQLITE_FCNTL_HAS_MOVED, &moved) == SQLITE_OK && moved != 0) {
    throw StorageError(ErrorCode::unavailable, "the file was moved or removed while open");
  }
}

// Runs `work` in one write transaction. The pacer can only be asked once the lock is held. If it demands a pause, the
// empty transaction is rolled back, and begun again after the pause. All pauses together last `patience` at most.
void Store::transact_once(Purpose purpose, bool draw, const Task& work) {
  Duration patience = options_.busy_timeout / 4;  // Other threads wait for this turn, with the same timeout.
  for (Duration rest{0};; patience -= rest) {
    std::this_thread::sleep_for(rest);
    WriteTransaction transaction(connection());
    PacedLockScope hold(*writer_queue_, connection(), session_->high_water_mark);
    rest = std::min(hold.pause_duration(), patience);
    if (rest > Duration{0}) continue;
    try {
      reserve().begin(draw);
      connection().drops() = {};
      work();
      const std::int64_t last_id = last_event_id(rows());
      reserve().check_space_before_commit(purpose);
      hold.before_commit();
      transaction.commit();
      has_appended_ = has_appended_ || purpose == Purpose::append;
      session_->high_water_mark.raise(last_id);
    } catch (...) {
      table().on_rollback();
      throw;
    }
    connection().checkpoint_if_due();
    reserve().maintain();
    return;
  }
}

void Store::transact(Purpose purpose, const Task& work, Sync sync) {
  was_disk_full_ = false;
  require_file_not_moved();
  if (purpose != Purpose::append) check_integrity_once();
  connection().set_sync(sync);
  transact_in_writer_queue(purpose, work);
  connection().drops().report(options_.log);
}

Bounds Store::bounds(const DropOrder* order) {
  return table().traits().bounded ? bounds_of(options_, connection(), order) : Bounds{};
}

// Waits for the other threads of this process, and runs the transaction. If the disk is full, it empties the WAL and
// tries once more, now with the reserve. If that fails too although the WAL is empty, it sets `was_disk_full_`, which
// tells fitting() that a smaller transaction may help. BufferFull is about the store's limits, and is not retried.
void Store::transact_in_writer_queue(Purpose purpose, const Task& work) {
  const WriterQueue::Turn turn(*writer_queue_, options_.busy_timeout);
  for (const bool draw : {false, true}) {
    try {
      // Emptying the WAL first would let plain INSERTs go on, and grow the file, before there is room in it.
      return transact_once(purpose, draw || purpose == Purpose::make_room, work);
    } catch (const BufferFull&) {
      throw;
    } catch (const StorageError& error) {
      if (error.code() != ErrorCode::full || !reserve().is_low()) throw;
      scanner().start_over();  // Its cursors have passed events whose claim was rolled back.
      const bool emptied = reserve().truncate_wal();
      // While a reader pins the WAL, new events would use up the reserve.
      if (!draw && (emptied || purpose != Purpose::append)) continue;
      was_disk_full_ = emptied;
      throw;
    }
  }
}

// Calls `step` with `most`, and with a quarter as many each time that the disk is too full. If not even 1 fits,
// `last_resort` may free space for another try. Returns the count that has fitted.
std::size_t Store::fitting(std::size_t most, LastResort last_resort, const std::function<void(std::size_t)>& step) {
  for (;;) {
    try {
      step(most);
      return most;
    } catch (const StorageError& error) {
      if (error.code() != ErrorCode::full || !consume_disk_full_flag()) throw;
      if (most > 1)
        most = (most + 3) / 4;
      else if (last_resort == nullptr || !last_resort(*this))
        throw;
    }
  }
}

void Store::reset_claim_cursors() {
  scanner().start_over();
  session_->changed_since_last_claim = true;
}

bool Store::wait_for_work(Duration timeout) {
  return guarded("wait", [&] {
    if (std::exchange(session_->changed_since_last_claim, false) || session_->data_version_at_last_claim < 0)
      return true;
    return wakeup_.wait(connection(), session_->data_version_at_last_claim, timeout);
  });
}

void Store::wait_for_commit(Duration timeout) {
  guarded("wait", [&] {
    (void)wakeup_.wait(connection(), session_->data_version_at_last_claim, timeout);
    session_->data_version_at_last_claim = connection().data_version();
  });
}

void create_subscription_tables(Store& store) {
  store.write("subscriptions", [&] {
    store.rows().driver().execute(std::string(sql::sqlite::create_subscription_tables), "create their tables");
  });
}

// The rows of an existing table are also looked for by time, and nobody is woken when a test's clock is moved.
StoreTraits Store::traits() const {
  const bool is_own_layout = !options_.table || *options_.table == *known_table("biz_message_event");
  return {.file = options_.path,
          .spares_flash = options_.profile == SqliteProfile::device,
          .wakes_for_all_work = is_own_layout && dynamic_cast<const SystemClock*>(options_.clock.get()) != nullptr,
          .has_existing_table = options_.table.has_value(),
          .limits = options_.limits,
          .fixed_fields = options_.table ? fixed_fields(*options_.table) : FixedFields{},
          .name_in_file = table_name_,
          .has_own_attempt_limit = options_.table && has_own_attempt_limit(*options_.table)};
}

}  // namespace waybill::sqlite
