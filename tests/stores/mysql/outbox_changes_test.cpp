// MysqlOutbox cancels and reschedules delayed events, and locks the aggregates of those that it appends.

#include "support/outbox_changes.hpp"

#include "mysql/mysql_fixture.hpp"
#include "waybill/backends/mysql_outbox.hpp"
#include "waybill/snowflake.hpp"

namespace waybill::test {
namespace {

struct MysqlProgram : PlainClient {
  explicit MysqlProgram(const MysqlOptions& options, MysqlOutbox::Options own = {})
      : PlainClient(options), outbox(handle(), std::move(own)) {}
  MysqlOutbox outbox;
};

TEST_CASE_METHOD(OnSharedServers, "a cancel or reschedule is done, too late or unknown", "[outbox]") {
  MysqlProgram program(database.options());
  check_answers_to_changes(program, *open());
}

TEST_CASE_METHOD(OnPrivateServers, "a cancel or reschedule goes by the zone of the tables", "[outbox]") {
  options.time_zone = GENERATE("+08:00", "-05:00");
  options.mode = OpenMode::create;
  const auto store = open();
  MysqlProgram program(options);
  check_answers_to_changes(program, *store);
}

TEST_CASE_METHOD(OnSharedServers, "a change that is committed after the due time holds everywhere", "[outbox]") {
  MysqlProgram program(database.options());
  check_change_that_commits_late(program, *open());
}

TEST_CASE_METHOD(OnSharedServers, "a cancel that waits for the row beyond the due time is too late", "[outbox]") {
  MysqlProgram program(database.options());
  MysqlProgram holder(database.options());
  check_cancel_that_waits_too_long(program, holder, *open());
}

/// Checks that a new transaction can append these events, each of its own aggregate, without a wait.
void check_others_can_append(const MysqlOptions& options, const Numbers& numbers) {
  MysqlProgram other(options);
  other.run("SET innodb_lock_wait_timeout = 1");
  other.run("BEGIN");
  for (const std::string& number : numbers) CHECK_NOTHROW(other.outbox.append(make_event(number)));
  other.run("ROLLBACK");
}

TEST_CASE_METHOD(OnSharedServers, "a repeat, a cancel and an unknown number hold up no other writer", "[outbox]") {
  prepare_for_locks();
  const auto store = open();
  append_due_at(*store, "n3", store->now() + 1h);
  (void)store->append(std::array{make_event("n7")});
  MysqlProgram program(database.options());
  program.run("BEGIN");
  CHECK(program.outbox.cancel("n3") == ChangeAnswer::done);
  CHECK(program.outbox.cancel("n5") == ChangeAnswer::unknown);
  CHECK(program.outbox.reschedule("n9", store->now() + 1h) == ChangeAnswer::unknown);
  CHECK(program.outbox.append(make_event("n7")).status == AppendStatus::duplicate);
  CHECK(program.outbox.append(std::array{make_event("n1"), make_event("n7")})[1].status == AppendStatus::duplicate);
  check_others_can_append(database.options(), {"n0", "n2", "n4", "n6", "n8"});
  program.run("COMMIT");
}

TEST_CASE_METHOD(OnSharedServers, "a row that is newer than the snapshot fails no transaction", "[outbox]") {
  const auto store = open();
  append_due_at(*store, "timeout", store->now() + 1h);
  MysqlProgram program(database.options());
  program.run("/*M! SET innodb_snapshot_isolation = ON */ /*!80000 DO 0 */");
  program.run("START TRANSACTION WITH CONSISTENT SNAPSHOT");
  const std::string order = new_event({}, "", "").event_no;  // No earlier run has left a lock's row for it.
  MysqlProgram other(database.options());
  other.run("BEGIN");
  (void)other.outbox.append(make_event("first", order));
  CHECK(other.outbox.reschedule("timeout", store->now() + 2h) == ChangeAnswer::done);
  other.run("COMMIT");
  CHECK(program.outbox.append(make_event("second", order)).status == AppendStatus::inserted);
  CHECK(program.outbox.append(make_event("first", order)).status == AppendStatus::duplicate);
  CHECK(program.outbox.cancel("timeout") == ChangeAnswer::done);
  program.run("COMMIT");
}

TEST_CASE_METHOD(OnPrivateServers, "the writer behind a rollback holds up no other aggregate", "[outbox]") {
  MysqlProgram first(options);
  MysqlProgram second(options);
  first.run("BEGIN");
  second.run("BEGIN");
  (void)first.outbox.append(make_event("first", "17"));
  auto waiting = std::async(std::launch::async, [&] { return second.outbox.append(make_event("second", "17")); });
  const std::string waiters = "SELECT COUNT(*) FROM information_schema.processlist WHERE id = " +
                              std::to_string(mysql_thread_id(second.handle())) + " AND info LIKE '%INTO waybill_lock%'";
  CHECK(eventually([&] { return value(waiters) == "1"; }));
  first.run("ROLLBACK");
  CHECK(waiting.get().status == AppendStatus::inserted);
  check_others_can_append(options, {"a", "b", "c", "d", "e", "f"});
  second.run("COMMIT");
}

TEST_CASE_METHOD(OnSharedServers, "the events of an aggregate have the order of their commits", "[outbox]") {
  SnowflakeIds ids(1);
  std::mutex mutex;
  MysqlOutbox::Options own;
  if (GENERATE(false, true))
    own.next_id = [&] {
      const std::lock_guard lock(mutex);
      return ids.next(SystemClock{}.now());
    };
  const auto make_program = [&] { return std::make_unique<MysqlProgram>(database.options(), own); };
  CHECK(writers_keep_commit_order(make_program, *open(), GENERATE(false, true)));
}

TEST_CASE_METHOD(OnPrivateServers, "the table of locks outlives a purge, and is trimmed once it is large", "[outbox]") {
  MysqlProgram program(options);
  const std::string counting = "SELECT COUNT(*) FROM waybill_lock WHERE RIGHT(name, 8) ";
  const auto locks = [&] { return std::stoi(value(counting + "<> UNHEX(REPEAT('0', 16))")); };
  const auto fill = [&] {
    (void)value(
        "INSERT INTO waybill_lock WITH RECURSIVE step (n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM step WHERE n < 64) "
        "SELECT CONCAT(LEFT(name, 15), CHAR(n)) FROM waybill_lock, step WHERE RIGHT(name, 8) = UNHEX(REPEAT('0', 16))");
  };
  check_trimming_of_locks(program, *open(), locks, fill);
  CHECK(value(counting + "= UNHEX(REPEAT('0', 16))") == "4096");
}

TEST_CASE_METHOD(OnPrivateServers, "init and maintenance bring back the spacers of the table of locks", "[outbox]") {
  (void)value("DELETE FROM waybill_lock ORDER BY name LIMIT 100");
  if (GENERATE(true, false)) options.mode = OpenMode::create;
  const auto store = open();
  if (options.mode != OpenMode::create) CHECK(store->services().return_space(32) == 0);
  CHECK(value("SELECT COUNT(*) FROM waybill_lock") == "4096");
}

TEST_CASE_METHOD(OnPrivateServers, "without the table of locks an append says what to do, and relays go on",
                 "[outbox]") {
  (void)value("DROP TABLE waybill_lock");
  MysqlProgram locking(options);
  locking.run("BEGIN");
  CHECK(is(error_of([&] { (void)locking.outbox.append(make_event("e1")); }), ErrorCode::schema,
           {"waybill init", "lock_aggregates"}));
  locking.run("ROLLBACK");
  MysqlProgram declining(options, {.lock_aggregates = false});
  declining.run("BEGIN");
  CHECK(declining.outbox.append(make_event("e1")).status == AppendStatus::inserted);
  declining.run("COMMIT");
  finish_by_route(*open());
  CHECK(open()->purge(Timestamp{SystemClock{}.now() + 1h}, 10) == 1);
  options.mode = OpenMode::create;
  (void)open();
  locking.run("BEGIN");
  CHECK(locking.outbox.append(make_event("e2")).status == AppendStatus::inserted);
  locking.run("COMMIT");
}

}  // namespace
}  // namespace waybill::test
