// Appending and consuming within the caller's transaction, from C++ and from plain SQL.

#include "support/catch.hpp"
#include "support/inbox_work.hpp"
#include "support/postgres_server.hpp"
#include "support/store_calls.hpp"
#include "waybill/backends/postgres_outbox.hpp"

namespace waybill::test {
namespace {

constexpr const char* kCountEvents = "SELECT COUNT(*) FROM biz_outbox_event";

TEST_CASE_METHOD(PostgresDatabase, "an event commits and rolls back with the caller's transaction", "[outbox]") {
  PostgresOutbox outbox(handle());
  CHECK_THROWS_WITH(outbox.append(make_event("outside")), Catch::Contains("no transaction is open"));
  run("BEGIN");
  CHECK(outbox.append(make_event("lost")).status == AppendStatus::inserted);
  run("ROLLBACK; BEGIN");
  NewEvent event = make_event("kept");
  event.event_payload = R"({"z": 1.50,  "a": "\u0000 \u00e9", "n": 123456789012345678901234567890})";
  CHECK(outbox.append(event).status == AppendStatus::inserted);
  CHECK(outbox.append(event).status == AppendStatus::duplicate);
  CHECK_THROWS_AS(outbox.append(make_event("kept")), EventConflict);
  run("COMMIT");
  CHECK(value(kCountEvents) == "1");
  CHECK(open_postgres(options())->find("kept").value_or(Event{}).event_payload == event.event_payload);
}

TEST_CASE_METHOD(PostgresDatabase, "a duplicate that the snapshot hides does not abort the transaction", "[outbox]") {
  PostgresOutbox outbox(handle());
  run("BEGIN ISOLATION LEVEL REPEATABLE READ");
  CHECK(outbox.append(make_event("before")).status == AppendStatus::inserted);
  const NewEvent raced = make_event("raced");
  (void)open_postgres(options())->append({&raced, 1});
  CHECK_THROWS_WITH(outbox.append(raced), Catch::Contains("40001"));
  CHECK(outbox.append(make_event("after")).status == AppendStatus::inserted);
  run("COMMIT");
  CHECK(value(kCountEvents) == "3");
}

TEST_CASE_METHOD(PostgresDatabase, "work that throws leaves neither its number nor its rows in the transaction",
                 "[outbox]") {
  PostgresInbox inbox(handle());
  run(GENERATE("SET default_transaction_isolation = 'read committed'",
               "SET default_transaction_isolation = serializable"));
  check_inbox_work(
      inbox, [&](const std::string& sql) { run(sql); }, [&](const std::string& sql) { return value(sql); });
}

TEST_CASE_METHOD(PostgresSchema, "outbox and inbox find their schema without the search_path", "[outbox]") {
  CHECK_THROWS_WITH(PostgresOutbox(handle()), Catch::Contains("waybill init"));
  const auto store = init();
  PostgresClient caller({.connection = options().connection});
  PostgresOutbox outbox(caller.handle(), {.schema = options().schema});
  PostgresInbox inbox(caller.handle(), options().schema);
  caller.run("BEGIN");
  CHECK(inbox.consume_once("billing", "e1"));
  CHECK_FALSE(inbox.consume_once("billing", "e1"));
  CHECK(outbox.append(make_event("e2")).status == AppendStatus::inserted);
  CHECK(outbox.append(make_event("e2")).status == AppendStatus::duplicate);
  caller.run("COMMIT");
  CHECK(store->find("e2").has_value());
  CHECK(inbox.forget(Timestamp::max(), 10) == 1);
  CHECK(caller.value("SELECT COUNT(*) FROM pg_prepared_statements") == "0");
}

TEST_CASE_METHOD(PostgresDatabase, "outbox and inbox survive a reset or reconnect, but need a transaction",
                 "[outbox]") {
  PostgresClient caller({.connection = options().connection});
  PostgresOutbox outbox(caller.handle(), {.schema = options().schema});
  PostgresInbox inbox(caller.handle(), options().schema);
  const auto request = [&](const std::string& number) {
    CHECK_THROWS_WITH(outbox.append(make_event("outside")), Catch::Contains("no transaction is open"));
    CHECK_THROWS_WITH(inbox.consume_once("mail", "outside"), Catch::Contains("no transaction is open"));
    caller.run("BEGIN");
    CHECK(outbox.append(make_event(number)).status == AppendStatus::inserted);
    CHECK(inbox.consume_once("mail", number));
    caller.run("COMMIT");
  };
  const auto lose_connection_in = [&](const auto& call) {
    caller.run("BEGIN");
    run("SELECT pg_terminate_backend(" + std::to_string(PQbackendPID(caller.handle())) + ", 60000)");
    for (int calls = 0; calls < 2; ++calls) CHECK_THROWS_WITH(call(), Catch::Contains("connection was lost"));
    PQreset(caller.handle());
  };
  request("first");
  caller.run("DISCARD ALL");
  request("discarded");
  PQreset(caller.handle());
  request("reset");
  lose_connection_in([&] { (void)outbox.append(make_event("lost")); });
  request("lost by the outbox");
  lose_connection_in([&] { (void)inbox.consume_once("mail", "lost"); });
  CHECK(inbox.forget(Timestamp::max(), 10) == 4);
  request("lost by the inbox");
  CHECK(value(kCountEvents) == "5");

  caller.run("BEGIN; SET client_encoding = LATIN1");
  CHECK_THROWS_WITH(outbox.append(make_event("é")), Catch::Contains("UTF8"));
  CHECK_THROWS_WITH(inbox.consume_once("mail", "é"), Catch::Contains("UTF8"));
}

/// Rows as a copy brings them, with their ids.
std::string copying(const std::string& ids) {
  return "INSERT INTO biz_outbox_event (id, event_no, aggregate_type, aggregate_id, event_type, event_source, "
         "publish_channel, event_payload, publish_status) SELECT n, 'old' || n, 'ORDER', '1', 'PAID', 'shop', 'MQ', "
         "'1', 2 FROM generate_series(" +
         ids + ") AS n";
}

TEST_CASE_METHOD(PostgresSchema,
                 "a batch keeps its order when some ids are already taken, or fails and names the sequence",
                 "[outbox]") {
  const auto store = init();
  run(copying("2, 200, 2") + "; " + copying("201, 300"));
  PostgresOutbox outbox(handle(), {.schema = options().schema});
  run("BEGIN");
  const std::vector<AppendResult> results = outbox.append(make_events("e", 40));
  std::string ids;
  for (const AppendResult& result : results) {
    CHECK(result.status == AppendStatus::inserted);
    ids += (ids.empty() ? "" : " ") + std::to_string(result.id);
  }
  CHECK(value("SELECT string_agg(id::text, ' ' ORDER BY id) FROM biz_outbox_event WHERE publish_status = 0") == ids);
  run("SELECT setval('biz_outbox_event_id_seq', 200)");
  CHECK_THROWS_WITH(outbox.append(make_event("late")), Catch::Contains("the sequence of the ids is behind"));
  CHECK(value(kCountEvents) == "240");
}

TEST_CASE_METHOD(PostgresSchema, "doctor tells how to raise a sequence that is behind its ids", "[outbox]") {
  const auto store = init();
  const auto cure = [&] {
    for (const Finding& finding : store->diagnose())
      if (finding.name == "next-id") return finding.advice.substr(finding.advice.find("SELECT setval"));
    return std::string{};
  };
  run(copying("2e17::bigint, 2e17::bigint"));
  CHECK(cure().empty());  // The sequence must stay clear of Snowflake ids.
  run(copying("1, 1"));
  CHECK(cure().ends_with(", 1)"));
  run(copying("2, 7"));
  REQUIRE(store->archive(Timestamp::max(), 10) == 8);
  REQUIRE(cure().ends_with(", 7)"));
  run(cure());
  CHECK(cure().empty());
}

TEST_CASE_METHOD(PostgresDatabase, "waybill_append() finds duplicates and conflicts, even archived ones", "[outbox]") {
  const auto store = open_postgres(options());
  const auto append = [&](const std::string& payload, const std::string& more = "") {
    return value("SELECT waybill_append('e1', 'ORDER', '1', 'PAID', '" + payload + "'" + more + ")");
  };
  REQUIRE(append(R"({"a": 1, "b": 2})") == "inserted");
  for (const bool is_archived : {false, true}) {
    if (is_archived) run("UPDATE biz_outbox_event SET publish_status = 2");
    REQUIRE(store->archive(Timestamp::max(), 10) == (is_archived ? 1U : 0U));
    CHECK(append(R"({"b":2,"a":1})") == "duplicate");
    CHECK(append(R"({"a": 1, "b": 2})", R"(, event_headers => '{"traceparent": "x"}')") == "duplicate");
    CHECK_THROWS_WITH(append(R"({"a": 1, "b": 2})", R"(, event_headers => '{"tenant": "x"}')"),
                      Catch::Contains("was not stored"));
    CHECK_THROWS_WITH(append(R"({"a": 1, "b": 2})", ", topic => 't'"), Catch::Contains("was not stored"));
    CHECK_THROWS_WITH(append(R"({"a": "\u0000"})"), Catch::Contains("was not stored"));
    CHECK(value(kCountEvents) == (is_archived ? "0" : "1"));
  }
  CHECK_THROWS_WITH(value("SELECT waybill_append('', 'ORDER', '1', 'PAID', '1')"), Catch::Contains("not be empty"));
}

TEST_CASE_METHOD(PostgresDatabase, "the first replay builds its index, also after a build that failed", "[outbox]") {
  const std::string index = "indexrelid = to_regclass('idx_outbox_published')";
  REQUIRE(value("SELECT COUNT(*) FROM pg_index WHERE " + index) == "0");
  for (int round = 0; round < 2; ++round) {
    (void)open_postgres(options())->published({});
    CHECK(value("SELECT COUNT(*) FROM pg_index WHERE indisvalid AND " + index) == "1");
    run("UPDATE pg_index SET indisvalid = false WHERE " + index);
  }
}

TEST_CASE_METHOD(PostgresDatabase, "waybill_append() compares a due time, and tells of a cancelled event", "[outbox]") {
  const auto append = [&](const std::string& due) {
    return value("SELECT waybill_append('e1', 'ORDER', '1', 'DUE', '{}', next_retry_time => " + due + ")");
  };
  REQUIRE(append("'2200-01-01'") == "inserted");
  CHECK(append("'2200-01-01'") == "duplicate");
  CHECK(append("NULL") == "duplicate");
  CHECK_THROWS_WITH(append("'2200-01-02'"), Catch::Contains("was not stored"));
  CHECK_THROWS_WITH(append("'2000-01-01'"), Catch::Contains("was not stored"));
  run("UPDATE biz_outbox_event SET publish_status = 4");
  CHECK(append("'2200-01-01'") == "cancelled");
  run("UPDATE biz_outbox_event SET publish_status = 3, next_retry_time = NULL");
  CHECK(append("'2000-01-01'") == "duplicate");
  CHECK_THROWS_WITH(append("'2200-01-02'"), Catch::Contains("was not stored"));
}

}  // namespace
}  // namespace waybill::test
