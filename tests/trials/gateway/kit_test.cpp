// SqliteTestRelay, used as an application's unit tests use it.

#include <SQLiteCpp/SQLiteCpp.h>

#include "support/catch.hpp"
#include "waybill/backends/open.hpp"
#include "waybill/backends/sqlite_testing.hpp"

namespace waybill::test {
namespace {

using namespace std::chrono_literals;

struct Shop {
  void remind(const std::string& delay) {
    database.exec(
        "INSERT INTO biz_outbox_event (event_no, aggregate_type, aggregate_id, event_type, event_source, "
        "publish_channel, event_payload, next_retry_time) VALUES ('R', 'REMINDER', '7', 'DUE', 'shop', 'MQ', '{}', " +
        sql_time(delay) + ")");
  }
  static std::string sql_time(const std::string& delay) { return "strftime('%s', 'now', '" + delay + "') * 1000000"; }
  AppendStatus append(const NewEvent& event, bool commits = true) {
    SQLite::Transaction transaction(database);
    const AppendStatus status = SqliteOutbox(database.getHandle()).append(event).status;
    if (commits) transaction.commit();
    return status;
  }
  static NewEvent paid(const std::string& number) {
    return new_event(number, {"ORDER", "7"}, "PAID", R"({"cents":5})");
  }

  SQLite::Database database{":memory:", SQLite::OPEN_READWRITE};
  testing::SqliteTestRelay relay{database.getHandle()};
};

TEST_CASE("the test kit cancels and reschedules by its own clock") {
  using enum ChangeAnswer;
  Shop shop;
  testing::TestRelay in_memory;
  testing::TestRelay& relay = GENERATE(false, true) ? shop.relay : in_memory;
  for (const char* number : {"cancelled", "moved", "late"}) {
    NewEvent event = Shop::paid(number);
    event.next_retry_time = SystemClock{}.now() + 30min;
    relay.append(event);
  }
  CHECK(relay.run_for(29min) == 0);
  CHECK(relay.cancel("cancelled") == done);
  CHECK(relay.cancel("cancelled") == done);
  CHECK(relay.reschedule("cancelled", relay.clock().now() + 1h) == too_late);
  CHECK(relay.reschedule("moved", SystemClock{}.now() + 1h) == done);
  CHECK(relay.cancel("none") == unknown);
  relay.clock().advance(2min);
  CHECK(relay.cancel("late") == too_late);
  CHECK(relay.run_for(57min) == 1);
  CHECK(relay.run_for(2min) == 1);
  CHECK(relay.event("cancelled").publish_status == Status::cancelled);
}

TEST_CASE_METHOD(Shop, "the test kit follows the changes of the program's own outbox") {
  remind("+30 minutes");
  const auto change = [&](auto call) {
    SQLite::Transaction transaction(database);
    SqliteOutbox outbox(database.getHandle());
    const ChangeAnswer answer = call(outbox);
    transaction.commit();
    return answer;
  };
  CHECK(relay.run_for(20min) == 0);
  CHECK(change([](auto& outbox) { return outbox.reschedule("R", SystemClock{}.now() + 1h); }) == ChangeAnswer::done);
  CHECK(relay.run_for(59min) == 0);
  const bool is_in_time = GENERATE(true, false);
  if (!is_in_time) CHECK(relay.run_for(2min) == 1);
  CHECK(change([](auto& outbox) { return outbox.cancel("R"); }) ==
        (is_in_time ? ChangeAnswer::done : ChangeAnswer::too_late));
  CHECK(relay.run_for(1h) == 0);
}

TEST_CASE_METHOD(Shop, "the test kit delivers committed events once, with all their fields") {
  SqliteOutbox::configure(database.getHandle());
  NewEvent full = paid("kept");
  full.topic = "order.paid";
  full.routing_key = "eu";
  full.event_headers = R"({"a":"b"})";
  full.trace_id = "trace";
  full.remark = "remark";
  full.event_version = 3;
  append(paid("rolled back"), false);
  append(full);
  CHECK(relay.run() == 1);
  CHECK(static_cast<EventContent>(relay.event("kept")) == static_cast<EventContent>(full));
  CHECK(append(full) == AppendStatus::duplicate);
  relay.run();
  CHECK(relay.destination().delivered() == testing::Numbers{"kept"});
}

TEST_CASE_METHOD(Shop,
                 "the test kit delivers scheduled events by its fake clock, and events that a destination appends") {
  NewEvent later = paid("later");
  later.next_retry_time = relay.clock().now() + std::chrono::hours{1};
  append(later);
  relay.destination().answer_with([&](const Event&) {
    append(paid("follows"));
    return Outcome::delivered();
  });
  CHECK(relay.run() == 0);
  relay.run_for(std::chrono::hours{1});
  CHECK(relay.destination().delivered() == testing::Numbers{"later", "follows"});
}

TEST_CASE_METHOD(Shop, "the kit refuses to run within a transaction") {
  const SQLite::Transaction open(database);
  CHECK_THROWS_WITH(relay.run(), Catch::Matchers::Contains("still open"));
}

TEST_CASE_METHOD(Shop, "a reminder written in SQL comes due on the test's clock") {
  relay.run_for(GENERATE(0h, 24h));
  const Timestamp begin = relay.clock().now();
  SECTION("now") {
    remind("+0 minutes");
    CHECK(relay.run() == 1);
  }
  SECTION("in 30 minutes, whatever else changes in its row") {
    remind("+30 minutes");
    relay.clock().advance(10min);
    database.exec("UPDATE biz_outbox_event SET remark = 'before a run'");
    CHECK(relay.run_for(10min) == 0);
    database.exec("UPDATE biz_outbox_event SET remark = 'after a run'");
    CHECK(relay.run_for(9min) == 0);
    CHECK(relay.run_for(1min) == 1);
  }
  SECTION("30 minutes after it was rescheduled") {
    remind("+5 days");
    relay.clock().advance(1h);
    database.exec("UPDATE biz_outbox_event SET next_retry_time = " + sql_time("+30 minutes"));
    relay.clock().advance(29min);
    CHECK(relay.run() == 0);
    CHECK(relay.run_for(1min) == 1);
  }
  CHECK(relay.event("R").create_time == begin);
}

TEST_CASE_METHOD(Shop, "a connection can still append after its test relay is gone") {
  { const testing::SqliteTestRelay second(database.getHandle()); }
  CHECK(append(paid("late")) == AppendStatus::inserted);
}

TEST_CASE("a store in SQLite's memory is refused with a pointer to the test kit") {
  CHECK_THROWS_WITH(init_store("sqlite::memory:"), Catch::Contains("SqliteTestRelay"));
  SqliteOptions options;
  options.path = GENERATE(":memory:", "", "file:a?mode=memory");
  options.mode = OpenMode::create;
  CHECK_THROWS_WITH(open_sqlite(options), Catch::Contains("SqliteTestRelay"));
}

}  // namespace
}  // namespace waybill::test
