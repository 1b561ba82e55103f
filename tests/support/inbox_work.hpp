#pragma once
// What every inbox must do with origins, and every SQL inbox with the function that consume_once() is given.

#include <string>

#include "support/catch.hpp"

namespace waybill::test {

template <class Inbox>
void check_inbox_origins(Inbox& inbox) {
  const auto is_new = [&](const std::string& number, std::string_view origin) {
    return inbox.consume_once("shards", {number, origin}, [] {});
  };
  std::string longest;
  for (int count = 0; count < 63; ++count) longest += "\u00e9";
  for (const std::string& start : {std::string{"E"}, longest}) {
    CHECK(is_new(start + "1", "eu"));
    CHECK_FALSE(is_new(start + "1", "eu"));
    CHECK(is_new(start + "1", "us"));
    CHECK_FALSE(is_new(start + "1", "us"));
    CHECK_FALSE(is_new(start + "1", ""));

    // This event was first recorded without its origin. Only one store can have sent it.
    CHECK(is_new(start + "2", ""));
    CHECK_FALSE(is_new(start + "2", "eu"));
    CHECK_FALSE(is_new(start + "2", "eu"));
    CHECK(is_new(start + "2", "us"));
  }
}

/// `run` executes a statement on the inbox's connection, and `value` returns the one value of a query as a text.
template <class Inbox, class Run, class Value>
void check_inbox_work(Inbox& inbox, Run run, Value value) {
  run("CREATE TABLE booked (amount INTEGER PRIMARY KEY)");
  const auto book = [&](int amount) { run("INSERT INTO booked VALUES (" + std::to_string(amount) + ")"); };
  CHECK_THROWS_WITH(inbox.consume_once("billing", "E1", [&] { book(1000); }), Catch::Contains("no transaction"));

  run("BEGIN");
  CHECK(inbox.consume_once("billing", "E1", [&] { book(1); }));
  CHECK_FALSE(inbox.consume_once("billing", "E1", [&] { book(1000); }));
  const auto nests_and_throws = [&] {
    book(1000);
    CHECK(inbox.consume_once("billing", "E3", [&] { book(2000); }));
    CHECK_FALSE(inbox.consume_once("billing", "E2", [&] { book(3000); }));
    throw std::runtime_error("locked");
  };
  CHECK_THROWS_WITH(inbox.consume_once("billing", "E2", nests_and_throws), "locked");
  CHECK_THROWS(inbox.consume_once("billing", "E2", [&] { book(1); }));  // The database refuses the second 1.
  run("COMMIT");
  CHECK(value("SELECT COUNT(*) FROM biz_event_inbox") == "1");

  run("BEGIN");
  const auto loses_transaction = [&] {
    run("ROLLBACK");
    throw std::runtime_error("deadlock");
  };
  CHECK_THROWS_WITH(inbox.consume_once("billing", "E2", loses_transaction), "deadlock");

  run("BEGIN");
  CHECK(inbox.consume_once("billing", "E2", [&] { book(2); }));
  CHECK(inbox.consume_once("billing", "E3", [&] { book(4); }));
  check_inbox_origins(inbox);
  run("COMMIT");
  CHECK(value("SELECT SUM(amount) FROM booked") == "7");
  run("DROP TABLE booked");
  run("DELETE FROM biz_event_inbox");
}

}  // namespace waybill::test
