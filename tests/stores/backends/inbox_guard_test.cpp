// SqliteInbox: what it refuses, tells apart and must not forget.

#include "backends/sqlite_fixture.hpp"

namespace waybill::test {
namespace {

class OpenInbox {
 protected:
  OpenInbox() { database.exec("BEGIN IMMEDIATE"); }

  StoreFile file;
  std::unique_ptr<IEventRepository> store = file.create();
  SQLite::Database database = file.other_program();
  SqliteInbox inbox{database.getHandle(), file.clock};
};

TEST_CASE("inbox: a database without waybill's tables is refused at once") {
  const SQLite::Database database(":memory:", SQLite::OPEN_READWRITE);
  CHECK(code_of([&] { const SqliteInbox inbox(database.getHandle()); }) == ErrorCode::schema);
}

TEST_CASE_METHOD(OpenInbox, "inbox: each call needs a transaction, not only the first") {
  CHECK(inbox.consume_once("stock", "E1"));
  database.exec("ROLLBACK");
  CHECK(code_of([&] { (void)inbox.consume_once("stock", "E1"); }) == ErrorCode::invalid);
}

TEST_CASE_METHOD(OpenInbox, "inbox: consumer names and event numbers are compared in full, byte by byte") {
  const Numbers names{"a", "A", "a ", "1", "01", std::string(63, 'x') + "1", std::string(63, 'x') + "2"};
  for (const bool first : {true, false})
    for (const std::string& consumer : names)
      for (const std::string& event_no : names) CHECK(inbox.consume_once(consumer, event_no) == first);
  CHECK(code_of([&] { (void)inbox.consume_once(std::string(65, 'x'), "E1"); }) == ErrorCode::invalid);
  CHECK(code_of([&] { (void)inbox.consume_once("stock", ""); }) == ErrorCode::invalid);
}

TEST_CASE_METHOD(OpenInbox, "inbox: removing old entries keeps newer ones with the same consumer or event number") {
  for (const char* event_no : {"E2", "E1"}) {
    REQUIRE(inbox.consume_once("stock", event_no));
    file.clock->advance(1us);
  }
  REQUIRE(inbox.consume_once("invoice", "E2"));
  REQUIRE(inbox.consume_once("stock", "E3"));
  const std::string left = "SELECT consumer || ' ' || event_no FROM biz_event_inbox ORDER BY 1";
  CHECK(inbox.forget(file.clock->now(), 0) == 0);
  CHECK(inbox.forget(file.clock->now(), 1) == 1);
  CHECK(rows_of(database, left) == Numbers{"invoice E2", "stock E1", "stock E3"});
  CHECK(inbox.forget(file.clock->now(), 10) == 1);
  CHECK(rows_of(database, left) == Numbers{"invoice E2", "stock E3"});
}

TEST_CASE_METHOD(OpenInbox, "inbox: entries are dated by the system clock if no clock is given") {
  SqliteInbox plain(database.getHandle());
  REQUIRE(plain.consume_once("stock", "E1"));
  CHECK(plain.forget(SystemClock{}.now() - 1h, 10) == 0);
  CHECK(plain.forget(SystemClock{}.now() + 1h, 10) == 1);
}

}  // namespace
}  // namespace waybill::test
