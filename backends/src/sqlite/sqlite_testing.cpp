// Implements SqliteTestRelay, with which an application's tests deliver the events in their own SQLite connection.
//
// An ordinary relay would not do: no second connection can reach a `:memory:` database, and the test's rows have
// times of the system clock instead of the test's clock. So the test relay works on an in-memory copy of the outbox,
// and changes are synchronised in both directions between its steps.

#include "waybill/backends/sqlite_testing.hpp"

#include "core/internal/notes.hpp"
#include "memory/memory_database.hpp"
#include "sql/counters.hpp"
#include "sql/event_row.hpp"
#include "sql/schema/schema.hpp"
#include "sqlite/space/sqlite_drop_order.hpp"
#include "sqlite/sqlite_errors.hpp"
#include "sqlite/sqlite_statement.hpp"
#include "waybill/forwarding_repository.hpp"

namespace waybill::testing {
namespace {

// These temporary triggers list the ids of the rows that the connection changes, so that a step reads only those. An
// update hook would do the same, but would replace one that the program has installed. They also note what both
// clocks showed, since the test may move its clock before the next step.
constexpr const char* kCreateChangeTriggersSql = R"(
CREATE TEMP TABLE IF NOT EXISTS waybill_test_changes (id INTEGER, test_time INTEGER, machine_time INTEGER);
CREATE TEMP TRIGGER IF NOT EXISTS waybill_test_insert AFTER INSERT ON main.biz_outbox_event
  BEGIN INSERT INTO waybill_test_changes VALUES (NEW.id, waybill_test_now(), waybill_machine_now()); END;
CREATE TEMP TRIGGER IF NOT EXISTS waybill_test_update AFTER UPDATE ON main.biz_outbox_event
  BEGIN INSERT INTO waybill_test_changes VALUES (OLD.id, NULL, NULL),
    (NEW.id, CASE WHEN NEW.next_retry_time IS NOT OLD.next_retry_time THEN waybill_test_now() END,
     waybill_machine_now()); END;
CREATE TEMP TRIGGER IF NOT EXISTS waybill_test_delete AFTER DELETE ON main.biz_outbox_event
  BEGIN INSERT INTO waybill_test_changes VALUES (OLD.id, NULL, NULL); END;)";
constexpr std::string_view kUpdateDeliveryStateSql = R"(
UPDATE biz_outbox_event SET publish_status = ?, retry_count = ?, max_retry_count = ?, version = ?, next_retry_time = ?,
  locked_by = ?, lock_until = ?, last_publish_time = ?, published_time = ?, fail_reason = ?, update_time = ?
WHERE id = ?)";

/// Defines an SQL function that reads the clock. The connection shares the clock, since the triggers outlive the relay.
void define_clock(sqlite3* connection, const char* name, const std::shared_ptr<const IClock>& clock) {
  using SharedClock = std::shared_ptr<const IClock>;
  const auto now = [](sqlite3_context* call, int, sqlite3_value**) {
    sqlite3_result_int64(call, (*static_cast<SharedClock*>(sqlite3_user_data(call)))->now().time_since_epoch().count());
  };
  const auto release = [](void* shared) { delete static_cast<SharedClock*>(shared); };  // Also called after a failure.
  if (sqlite3_create_function_v2(connection, name, 0, SQLITE_UTF8 | SQLITE_INNOCUOUS, new SharedClock(clock), now,
                                 nullptr, nullptr, release) != SQLITE_OK)
    sqlite::throw_last_error(connection, "watch the outbox");
}

/// Keeps an in-memory store equal to a connection's outbox. If both have changed an event, the outbox's row wins. It
/// holds no prepared statement between its calls, since that would keep the connection from closing.
class OutboxMirror {
 public:
  OutboxMirror(sqlite3* connection, std::shared_ptr<MemoryDatabase> copy)
      : connection_(connection), memory_copy_(std::move(copy)) {
    define_clock(connection_, "waybill_test_now", memory_copy_->options.clock);
    define_clock(connection_, "waybill_machine_now", std::make_shared<SystemClock>());
    sqlite::driver_of(connection_).execute(kCreateChangeTriggersSql, "watch the outbox");
    memory_copy_->table.changed_ids.emplace();
  }

  /// Does nothing within a transaction, of which a real relay with its own connection would see nothing.
  void sync() {
    if (sqlite3_get_autocommit(connection_) == 0) return;
    const std::lock_guard lock(memory_copy_->mutex);
    in_transaction([&] {
      sqlite::Statements statements(sqlite::driver_of(connection_));
      sync_rules(statements);
      read_rows(statements);
      write_rows(statements);
      statements.get("DELETE FROM waybill_test_changes").run();
    });
    memory_copy_->table.changed_ids.emplace();
    synced_unsettled_count_ = memory_copy_->table.unsettled_count();
    synced_total_changes_ = sqlite3_total_changes(connection_);
  }

  /// Synchronises before a step of the relay, but only if the database has changed, or if an event has finished or was
  /// purged, which makes room for an append. An outage has thousands of probes, and a commit for each would take
  /// seconds.
  void prepare_step() {
    if (sqlite3_get_autocommit(connection_) == 0)
      throw StorageError(ErrorCode::invalid, "a transaction is still open; commit or roll back before the relay runs");
    if (synced_total_changes_ != sqlite3_total_changes(connection_) ||
        synced_unsettled_count_ != memory_copy_->table.unsettled_count() ||
        synced_purged_count_ != memory_copy_->purged ||
        synced_data_version_ != sqlite::Statements(sqlite::driver_of(connection_)).integer("PRAGMA data_version"))
      sync();
  }

  /// The table gives the ids, and its limits apply.
  std::vector<AppendResult> append(std::span<const NewEvent> events) {
    sync();
    std::vector<AppendResult> results;
    in_transaction([&] { results = SqliteOutbox(connection_, {.clock = memory_copy_->options.clock}).append(events); });
    sync();
    return results;
  }

 private:
  /// When a row was inserted, and when its due time was last set.
  struct WriteTimes {
    detail::ClockReadings inserted;
    detail::ClockReadings scheduled;
  };

  void in_transaction(const std::function<void()>& work) {
    const backends::Driver driver = sqlite::driver_of(connection_);
    if (sqlite3_get_autocommit(connection_) == 0) return work();
    driver.execute("BEGIN", "begin");
    try {
      work();
      driver.execute("COMMIT", "commit");
    } catch (...) {
      sqlite3_exec(connection_, "ROLLBACK", nullptr, nullptr, nullptr);
      throw;
    }
  }

  void sync_rules(sqlite::Statements& statements) {
    std::string& own = memory_copy_->notes[std::string{notes::kRules}];
    if (std::string stored = statements.note(notes::kRules).value_or(""); stored != synced_rules_)
      own = std::move(stored);
    else if (own != synced_rules_)
      statements.set_note(notes::kRules, own);
    synced_rules_ = own;
  }

  void read_rows(sqlite::Statements& statements) {
    const detail::ClockReadings now{.test = memory_copy_->options.clock->now()};
    std::map<std::int64_t, WriteTimes> changes;
    constexpr std::string_view kChangesSql =
        "SELECT id, test_time, machine_time FROM waybill_test_changes ORDER BY rowid";
    for (const backends::Query rows(statements.get(kChangesSql)); rows->next();) {
      const bool sets_time = !rows->is_null(1);
      const auto clocks = sets_time ? detail::ClockReadings{rows->time(1), rows->time(2)} : now;
      WriteTimes& times = changes.try_emplace(rows->integer(0), WriteTimes{clocks, clocks}).first->second;
      if (sets_time) times.scheduled = clocks;
    }
    // Another connection has committed, and fired none of the triggers.
    if (const auto version = statements.integer("PRAGMA data_version");
        std::exchange(synced_data_version_, version) != version) {
      for (const std::int64_t id : integers(statements.get("SELECT id FROM biz_outbox_event")))
        changes.try_emplace(id, WriteTimes{now, now});
      for (const auto& known : synced_rows_) changes.try_emplace(known.first, WriteTimes{now, now});
    }
    if (changes.empty()) return;
    for (const auto& [id, times] : changes) read_row(statements, id, times);
    memory_copy_->dropped = static_cast<std::uint64_t>(counter(statements, "dropped"));
    for (const DroppedClass& one : sqlite::dropped_by_class(statements))
      memory_copy_->dropped_by_class[one.pattern] = one.events;
    memory_copy_->announce();
  }

  /// Brings the copy of one event up to date with its row, unless that is as the last sync() left it. The copy has
  /// all times on the test's clock.
  void read_row(sqlite::Statements& statements, std::int64_t id, const WriteTimes& written) {
    std::optional<Event> row =
        first_event(statements.get("SELECT {columns} FROM biz_outbox_event WHERE id = ? AND deleted = 0").add(id));
    if (const auto known = synced_rows_.find(id); known != synced_rows_.end() && row == known->second) return;
    const Timestamp now = memory_copy_->options.clock->now();
    const Event* old = memory_copy_->table.find(id);
    if (!row) return forget(id);
    const Timestamp created = old != nullptr ? old->create_time : create_time_of(*row, written.inserted);
    forget(id);
    if (const Event* replaced = memory_copy_->find(row->event_no))
      forget(replaced->id);  // INSERT OR REPLACE has deleted it without firing the trigger.
    synced_rows_[id] = *row;
    row->create_time = created;
    if (row->next_retry_time) row->next_retry_time = written.scheduled.test_time_of(*row->next_retry_time);
    const bool is_due_time_moved = row->next_retry_time != synced_rows_[id].next_retry_time;
    row->update_time = now;
    if (row->publish_status == Status::in_progress) row->lock_until = now;  // Its relay is gone.
    memory_copy_->table.insert(std::make_unique<MemoryTable::Row>(MemoryTable::Row{std::move(*row)}));
    memory_copy_->by_number.emplace(memory_copy_->table.at(id).event_no, &memory_copy_->table.at(id));
    memory_copy_->last_id = std::max(memory_copy_->last_id, id);
    // A moved due time goes back into the row, or the row's next change would start the delay again.
    if (is_due_time_moved)
      memory_copy_->table.changed_ids->insert(id);
    else
      memory_copy_->table.changed_ids->erase(id);
  }

  /// A writer that names no create_time stamps it like update_time. Such an event gets exactly the test's time.
  [[nodiscard]] static Timestamp create_time_of(const Event& row, const detail::ClockReadings& inserted) {
    return row.create_time == row.update_time ? inserted.test : inserted.test_time_of(row.create_time);
  }

  void forget(std::int64_t id) {
    if (memory_copy_->table.find(id) != nullptr)
      memory_copy_->by_number.erase(memory_copy_->table.take(id)->event.event_no);
    if (memory_copy_->archive.find(id) != nullptr)
      memory_copy_->by_number.erase(memory_copy_->archive.take(id)->event.event_no);
    synced_rows_.erase(id);
  }

  // Writes the delivery state of the events that have changed in the copy to their rows, and deletes the rows of purged
  // ones. An archived event keeps its row until it is purged, so that its number stays taken.
  void write_rows(sqlite::Statements& statements) {
    IdSet& ids = *memory_copy_->table.changed_ids;
    if (std::exchange(synced_purged_count_, memory_copy_->purged) != memory_copy_->purged)
      for (const auto& known : synced_rows_)
        if (memory_copy_->find(known.second.event_no) == nullptr) ids.insert(known.first);
    for (const std::int64_t id : ids) {
      const auto row = synced_rows_.find(id);
      if (row == synced_rows_.end()) continue;
      if (const Event* event = memory_copy_->find(row->second.event_no)) {
        backends::Statement& update = statements.get(kUpdateDeliveryStateSql);
        update.add(event->publish_status, event->retry_count, event->max_retry_count, event->version);
        update.add(event->next_retry_time, event->locked_by, event->lock_until, event->last_publish_time);
        update.add(event->published_time, event->fail_reason, event->update_time, id).run();
        static_cast<DeliveryState&>(row->second) = *event;
        row->second.update_time = event->update_time;
      } else {
        statements.get("DELETE FROM biz_outbox_event WHERE id = ?").add(id).run();
        synced_rows_.erase(row);
      }
    }
  }

  sqlite3* connection_;
  std::shared_ptr<MemoryDatabase> memory_copy_;
  // The rest is as of the last sync().
  std::map<std::int64_t, Event> synced_rows_;
  std::string synced_rules_;
  std::int64_t synced_data_version_{-1};
  int synced_total_changes_{0};
  std::size_t synced_unsettled_count_{0};
  std::uint64_t synced_purged_count_{0};
};

/// A connection of TestRelay::store(). One that outlives the relay goes on with the copy alone.
class MirroredRepository final : public ForwardingRepository {
 public:
  MirroredRepository(std::shared_ptr<MemoryDatabase> copy, std::weak_ptr<OutboxMirror> mirror)
      : ForwardingRepository(make_memory_repository(std::move(copy))), mirror_(std::move(mirror)) {}

  std::vector<AppendResult> append(std::span<const NewEvent> events) override {
    const std::shared_ptr<OutboxMirror> mirror = mirror_.lock();
    return mirror ? mirror->append(events) : inner_->append(events);
  }
  std::vector<AppendResult> append_if_room(std::span<const NewEvent> events) override { return append(events); }

  // The program's next append must find the new limit, or the room.
  bool replace_note(std::string_view name, std::string_view expected, std::string_view value) override {
    const bool is_replaced = inner_->replace_note(name, expected, value);
    if (name == notes::kRules) sync();
    return is_replaced;
  }
  std::size_t change(const EventFilter& filter, const EventChange& change, std::size_t limit) override {
    sync();
    const std::size_t changed = inner_->change(filter, change, limit);
    sync();
    return changed;
  }

 private:
  void sync() {
    if (const std::shared_ptr<OutboxMirror> mirror = mirror_.lock()) mirror->sync();
  }

  std::weak_ptr<OutboxMirror> mirror_;
};

}  // namespace

TestRelay::Backing SqliteTestRelay::mirror_of(sqlite3* connection, const TestRelayOptions& options) {
  const auto clock = std::make_shared<ManualClock>(options.start);
  const std::shared_ptr<MemoryDatabase> copy = make_memory_database({.clock = clock});
  sqlite::Statements statements(sqlite::driver_of(connection));
  if (schema_version(statements) == 0) statements.driver().execute(sqlite_schema_sql({}), "create the tables");
  require_current(statements, "this database");
  if (const RuleValues changes = rules_of(options); !changes.empty()) {
    StoreRules rules = notes::kRules.read(statements);
    rules.change(changes, {.since = options.start}, {.file = "main"});
    notes::kRules.write(statements, rules);
  }
  const auto mirror = std::make_shared<OutboxMirror>(connection, copy);
  mirror->sync();
  return {clock,
          Store([copy, weak = std::weak_ptr(mirror)] { return std::make_unique<MirroredRepository>(copy, weak); }),
          [mirror] { mirror->sync(); }, [mirror] { mirror->prepare_step(); }};
}

}  // namespace waybill::testing
