// Appending, and remembering what was consumed, within the caller's transaction.

#include <sqlite3.h>

#include <map>
#include <mutex>

#include "common/requests.hpp"
#include "core/internal/notes.hpp"
#include "sql/inbox_logic.hpp"
#include "sql/scheduled_changes.hpp"
#include "sql/schema/schema.hpp"
#include "sqlite/recovery/sqlite_mark.hpp"
#include "sqlite/sqlite_connection.hpp"
#include "sqlite/sqlite_errors.hpp"
#include "sqlite/sqlite_rules.hpp"
#include "sqlite/sqlite_writer.hpp"
#include "sqlite/times/sqlite_units.hpp"
#include "waybill_sql_sqlite.hpp"

namespace waybill {
namespace {

std::shared_ptr<const IClock> clock_or_system(std::shared_ptr<const IClock> clock) {
  return clock != nullptr ? std::move(clock) : std::make_shared<const SystemClock>();
}

void require_transaction(sqlite3* db, const char* what) {
  if (sqlite3_get_autocommit(db) != 0) backends::refuse_without_transaction(what, "BEGIN IMMEDIATE");
}

template <class Work>
auto reporting_damage(sqlite3* db, Work work) {
  try {
    return work();
  } catch (const StorageError& error) {
    if (error.code() == ErrorCode::corrupt) sqlite::report_suspected_damage(sqlite3_db_filename(db, "main"));
    throw;
  }
}

void apply_limit_rules(const std::optional<std::string>& note, const std::string& path, SqliteOutbox::Options& outbox) {
  SqliteOptions options;
  options.path = path;
  options.log = outbox.log;
  const StoreRules rules = sqlite::rules_in(note, options);
  const auto copy_limits = [](const auto& from, auto& to) {
    to.max_events = from.max_events;
    to.max_bytes = from.max_bytes;
    to.on_full = from.on_full;
    to.drop_order = from.drop_order;
  };
  copy_limits(outbox, options);
  const backends::OptionRules asked = sqlite::option_rules(options);
  asked.log_differences(rules);
  copy_limits(sqlite::with_values(options, asked.values_by(rules)), outbox);
}

/// What configure() gives a connection. It lives as long as that does.
struct Configuration {
  sqlite::BusyHandler busy{Duration{0}};
  sqlite::CheckpointLimits checkpoints{};
};

/// Thread-safe, though each entry is confined to its connection's thread. A connection's client data would be the
/// place, but SQLite has that only since 3.44.
class Configurations {
 public:
  static Configuration* find(sqlite3* connection) {
    const std::lock_guard lock(instance().mutex_);
    const auto found = instance().all_.find(connection);
    return found == instance().all_.end() ? nullptr : &found->second;
  }

  // The function is never called. It is there for its destructor, which SQLite calls when the connection closes.
  static Configuration& of(sqlite3* connection) {
    if (Configuration* known = find(connection)) return *known;
    const auto nothing = [](sqlite3_context* context, int, sqlite3_value**) { sqlite3_result_null(context); };
    if (sqlite3_create_function_v2(connection, "waybill_busy_handler", 0, SQLITE_UTF8 | SQLITE_DIRECTONLY, connection,
                                   nothing, nullptr, nullptr, &forget) != SQLITE_OK)
      sqlite::throw_last_error(connection, "configure");
    const std::lock_guard lock(instance().mutex_);
    return instance().all_[connection];
  }

 private:
  static Configurations& instance() {
    static auto& one = *new Configurations;
    return one;
  }
  static void forget(void* connection) {
    const std::lock_guard lock(instance().mutex_);
    instance().all_.erase(static_cast<sqlite3*>(connection));
  }

  std::mutex mutex_;
  std::map<sqlite3*, Configuration> all_;
};

/// Undoes an append that fails halfway, and nothing else of the caller's transaction.
class AppendSavepoint {
 public:
  /// SQLite allows none while one of the caller's statements is writing, as in a loop over the rows of a RETURNING.
  explicit AppendSavepoint(sqlite3* db) : db_(db), is_open_(run("SAVEPOINT waybill_append")) {}
  ~AppendSavepoint() {
    if (is_open_) run("ROLLBACK TO waybill_append; RELEASE waybill_append");
  }
  AppendSavepoint(const AppendSavepoint&) = delete;
  AppendSavepoint& operator=(const AppendSavepoint&) = delete;

  [[nodiscard]] bool is_open() const noexcept { return is_open_; }
  void release() {
    if (std::exchange(is_open_, false)) run("RELEASE waybill_append");
  }

 private:
  bool run(const char* sql) { return sqlite3_exec(db_, sql, nullptr, nullptr, nullptr) == SQLITE_OK; }

  sqlite3* db_;
  bool is_open_;
};

}  // namespace

struct SqliteOutbox::Impl {
  sqlite3* connection;
  sqlite::Statements statements;
  Options asked;
  Options options{};  ///< What the store's rules make of `asked`.
  std::optional<std::string> rules_note{};
  std::unique_ptr<const sqlite::DropOrder> drop_order{};
  backends::Drops drops{};  ///< Those of the last append.

  [[nodiscard]] bool is_bounded() const { return options.max_events != 0 || options.max_bytes != 0; }

  void follow_rules() {
    const std::optional<std::string> note = statements.note(notes::kRules);
    if (note.value_or("") == rules_note) return;
    Options ruled = asked;
    apply_limit_rules(note, sqlite3_db_filename(connection, "main"), ruled);
    drop_order = sqlite::DropOrder::of(ruled);
    options = std::move(ruled);
    if (rules_note) statements = sqlite::Statements(sqlite::driver_of(connection));  // They hold the former order.
    rules_note = note.value_or("");
  }

  std::vector<AppendResult> insert(backends::Batch& batch) {
    const sqlite::Bounds bounds{options.max_events, options.max_bytes, options.on_full,
                                drop_order.get(),   connection,        &drops};
    drops = {};
    std::optional<std::uint64_t> held;  // The caller may have changed any event, or rolled back, since the last append.
    return sqlite::insert_events(statements, batch, bounds, options.clock->now(), sqlite::ConnectionOwner::caller,
                                 held);
  }

  std::vector<AppendResult> insert_all_or_none(backends::Batch& batch) {
    AppendSavepoint savepoint(connection);
    try {
      std::vector<AppendResult> results = insert(batch);
      savepoint.release();
      return results;
    } catch (const sqlite::BufferFull&) {
      if (savepoint.is_open()) throw;
      throw StorageError(ErrorCode::full,
                         "the buffer is full; roll the transaction back, because the append can't be undone by itself "
                         "while another of your statements is writing");
    }
  }

  /// The write lock is taken before anything is read, since a transaction that has read can't wait for it.
  ChangeAnswer change(const char* doing, std::string_view event_no, std::optional<Timestamp> due) {
    require_transaction(connection, doing);
    return reporting_damage(connection, [&] {
      statements.get(sql::sqlite::lock_for_writing).run();
      return backends::change_scheduled(statements, event_no, due, [&](Event& event) {
        const Timestamp now = asked.clock->now();
        if (sqlite::put_in_units(event, now)) sqlite::write_times(statements, event);
        return now;
      });
    });
  }

  /// As for a store's own connections, a checkpoint is due at half of the WAL's share, or sooner on a full disk.
  void limit_wal() {
    Configuration* configuration = Configurations::find(connection);
    if (configuration == nullptr) return;
    sqlite::DiskShare disk(sqlite3_db_filename(connection, "main"));
    disk.release_for_wal(sqlite::file_bytes(statements).size);
    std::int64_t& longest = configuration->checkpoints.wal_bytes;
    longest = std::min(sqlite::kUsualLongWal, disk.longest_wal());
    if (options.max_bytes != 0)
      longest = std::min(longest, static_cast<std::int64_t>(sqlite::wal_share(options.max_bytes) / 2));
  }
};

SqliteOutbox::SqliteOutbox(sqlite3* connection, Options options)
    : impl_(std::make_unique<Impl>(
          Impl{connection, sqlite::Statements(sqlite::driver_of(connection)), std::move(options)})) {
  impl_->asked.clock = clock_or_system(std::move(impl_->asked.clock));
  reporting_damage(connection, [&] {
    require_current(impl_->statements, "this database");
    impl_->follow_rules();
  });
}

SqliteOutbox::~SqliteOutbox() = default;
SqliteOutbox::SqliteOutbox(SqliteOutbox&&) noexcept = default;
SqliteOutbox& SqliteOutbox::operator=(SqliteOutbox&&) noexcept = default;

AppendResult SqliteOutbox::append(const NewEvent& event) { return append(std::span(&event, 1)).front(); }

std::vector<AppendResult> SqliteOutbox::append(std::span<const NewEvent> events) {
  require_transaction(impl_->connection, "append");
  require_valid(events, impl_->asked.limits);
  std::vector<NewEvent> copies;
  backends::Batch batch{backends::with_ids(events, impl_->asked.next_id, copies)};
  return reporting_damage(impl_->connection, [&] {
    if (impl_->is_bounded()) {
      impl_->follow_rules();
      impl_->limit_wal();
    }
    // SQLite undoes a single statement by itself.
    auto results = impl_->is_bounded() || events.size() > 1 ? impl_->insert_all_or_none(batch) : impl_->insert(batch);
    impl_->drops.report(impl_->asked.log);
    return without_conflicts(events, std::move(results));
  });
}

ChangeAnswer SqliteOutbox::cancel(std::string_view event_no) { return impl_->change("cancel", event_no, std::nullopt); }

ChangeAnswer SqliteOutbox::reschedule(std::string_view event_no, Timestamp due) {
  return impl_->change("reschedule", event_no, due);
}

void SqliteOutbox::configure(sqlite3* connection, Duration busy_timeout) {
  Configuration& configuration = Configurations::of(connection);
  configuration.busy.set_timeout(busy_timeout);
  configuration.busy.install(connection);
  sqlite::enter_wal_mode(connection, busy_timeout, "configure");
  sqlite::Statements statements(sqlite::driver_of(connection));
  statements.driver().execute("PRAGMA synchronous = FULL", "configure");
  // A connection that is alone on its file may checkpoint as SQLite does.
  if (sqlite::has_exclusive_locking(statements)) return;
  // The pragma answers 0 once the hook is ours.
  if (const std::int64_t frames = statements.integer("PRAGMA wal_autocheckpoint"); frames != 0)
    configuration.checkpoints.attached_frames = static_cast<int>(frames);
  configuration.checkpoints.page_size = statements.integer("PRAGMA main.page_size");
  sqlite::checkpoint_after_commits(connection, configuration.checkpoints);
}

struct SqliteInbox::Impl {
  sqlite3* connection;
  sqlite::Statements statements;
  std::shared_ptr<const IClock> clock;
};

SqliteInbox::SqliteInbox(sqlite3* connection, std::shared_ptr<const IClock> clock)
    : impl_(std::make_unique<Impl>(
          Impl{connection, sqlite::Statements(sqlite::driver_of(connection)), clock_or_system(std::move(clock))})) {
  reporting_damage(connection, [&] { require_current(impl_->statements, "this database"); });
}

SqliteInbox::~SqliteInbox() = default;

bool SqliteInbox::consume_once(std::string_view consumer, EventIdentity event) {
  require_transaction(impl_->connection, "consume_once");
  const auto add = [&](std::string_view key) {
    return impl_->statements.get(sql::sqlite::inbox_add).add(consumer, key, impl_->clock->now()).run() == 1;
  };
  const auto count = [&](std::string_view first, std::string_view last) {
    return first_integer(impl_->statements.get(sql::sqlite::inbox_count).add(consumer, first, last)).value_or(0);
  };
  try {
    return reporting_damage(impl_->connection, [&] { return backends::record_in_inbox(event, add, count); });
  } catch (const StorageError& error) {
    // The table decides, because it also takes keys that are not UTF-8. This only names the field that it refused.
    if (error.code() == ErrorCode::invalid) backends::require_inbox_key(consumer, event.event_no);
    throw;
  }
}

bool SqliteInbox::consume_once(std::string_view consumer, EventIdentity event, const std::function<void()>& work) {
  require_transaction(impl_->connection, "consume_once");  // The savepoint would begin one.
  return backends::consume_under_savepoint(*this, consumer, event, work, [&](const std::string& sql) {
    impl_->statements.driver().execute(sql, "consume_once");
  });
}

std::size_t SqliteInbox::forget(Timestamp before, std::size_t limit) {
  return impl_->statements.get(sql::sqlite::inbox_forget).add(before, limit).run();
}

}  // namespace waybill
