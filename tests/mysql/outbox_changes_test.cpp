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

TEST_CASE_METHOD(OnSharedServers, "a cancel sees past its snapshot, and holds up no other writer", "[outbox]") {
  prepare_for_locks();
  const auto store = open();
  MysqlProgram program(database.options());
  append_due_at(*store, "timeout 5", store->now() + 1h);
  program.run("START TRANSACTION WITH CONSISTENT SNAPSHOT");
  CHECK(program.outbox.cancel("timeout 5") == ChangeAnswer::done);
  MysqlProgram other(database.options());
  other.run("SET innodb_lock_wait_timeout = 1");
  other.run("BEGIN");
  for (const char* number : {"timeout 4", "timeout 6"}) {
    NewEvent event = make_event(number);
    event.next_retry_time = store->now() + 1h;
    CHECK(other.outbox.append(event).status == AppendStatus::inserted);
  }
  other.run("COMMIT");
  CHECK(program.outbox.cancel("timeout 4") == ChangeAnswer::done);
  program.run("COMMIT");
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

TEST_CASE_METHOD(OnSharedServers, "a purge deletes as many locks as events, but none that is held", "[outbox]") {
  prepare_for_locks();
  const auto store = open();
  MysqlProgram program(database.options());
  program.run("BEGIN");
  (void)program.outbox.append(make_events("e", 5));
  program.run("COMMIT");
  finish_by_route(*store);
  program.run("BEGIN");
  (void)program.outbox.append(make_event("open", "id-e1"));
  const auto locks = [&] { return database.value("SELECT COUNT(*) FROM waybill_lock"); };
  CHECK(store->purge(store->now() + 1h, 2) == 2);
  CHECK(locks() == "3");
  CHECK(store->purge(store->now() + 1h, 10) == 3);
  CHECK(locks() == "1");
  program.run("COMMIT");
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
