// SqliteTestRelay, used as an application's unit tests use it.

#include <SQLiteCpp/SQLiteCpp.h>

#include "support/catch.hpp"
#include "waybill/backends/sqlite_testing.hpp"

namespace waybill::test {
namespace {

struct Shop {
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

}  // namespace
}  // namespace waybill::test
