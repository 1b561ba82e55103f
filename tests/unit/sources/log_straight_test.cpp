// A log that is followed straight through: when its events may go out, and what holds its position.

#include <atomic>

#include "sources/scripted_log.hpp"
#include "waybill/transports/connectors.hpp"

namespace waybill::test {
namespace {

/// Its buffer is full with a few events.
class ScriptedBacklog : public ScriptedLog {
 protected:
  ScriptedBacklog() {
    settings.in_flight = 2;
    settings.buffer = 4000;
    for (int number = 1; number <= 20; ++number) commit("E" + std::to_string(number));
  }
};

TEST_CASE_METHOD(ScriptedLog, "with a memory store, the log position does not pass an unreadable row") {
  commit("before");
  start();
  deliver();
  LogEvent& broken = commit("broken");
  SECTION("an event stands in for it in its aggregate") { broken.flaw = "a column is missing"; }
  SECTION("it has no aggregate, so the store keeps nothing of it") { broken.event.aggregate_id.clear(); }
  pass(2s);
  commit("behind");
  pass(2s);
  deliver();
  pass(30s);
  CHECK(contains(trouble(), "a row has given no event, so the position in the log stays before it"));
  stop();
  CHECK(confirmed == 1);
}

TEST_CASE_METHOD(ScriptedLog, "a reader that loses its connection to the log stops delivering within three seconds") {
  commit("E1");
  start(5s);
  CHECK(source->allows_delivery());
  cut_off();
  pass(3s);
  CHECK_FALSE(source->allows_delivery());
  CHECK(pending() == Numbers{"E1"});
  mend();
  pass(30s);
  CHECK(source->allows_delivery());
}

TEST_CASE_METHOD(ScriptedLog, "a relay delivers nothing after its lease on the log has run out") {
  commit("E1");
  std::atomic<bool> takes{false};
  std::atomic<int> delivered{0};
  const auto handlers = std::make_shared<HandlerMap>();
  handlers->add("*", [&](const Event&) {
    if (!takes) throw TransportError("not now");
    ++delivered;
  });
  const ServiceOptions service{
      .stores = {{.store = context.store, .routes = {{.url = "handler:"}}, .sources = {log_source(change_log)}}}};
  std::optional<RelayService> relay;
  aside([&] { relay.emplace(service, builtin_connectors({}, handlers)).start(); });
  pass(1s);
  cut_off();
  pass(3s);
  takes = true;
  pass(1min);
  CHECK(delivered == 0);
  mend();
  pass(1min);
  CHECK(delivered == 1);
  aside([&] { relay.reset(); });
}

TEST_CASE_METHOD(ScriptedLog, "deliveries wait for the log reader only in a long-running relay with a memory store") {
  bool waits = false;
  SECTION("straight through") { waits = true; }
  SECTION("by a durable store") { use_file(); }
  SECTION("a drain") { context.drain = true; }
  SECTION("a run with a count") { options.count = 1; }
  open();
  CHECK(source->allows_delivery() == !waits);
}

TEST_CASE_METHOD(ScriptedLog, "a relay with a durable store keeps delivering while the log is unreachable") {
  use_file_of_unknown_kind();
  commit("E1");
  start();
  cut_off();
  pass(10s);
  CHECK(source->allows_delivery());
}

TEST_CASE_METHOD(ScriptedLog, "a standby waits for the previous reader's lease only if its store is in memory") {
  const bool is_in_memory = GENERATE(false, true);
  if (!is_in_memory) use_file_of_unknown_kind();
  commit("E1");
  let_rival_read();
  start(1s);
  mend();
  while (calls["start"] == 0) pass(100ms);
  pass(2s);
  CHECK((calls["read"] == 0) == is_in_memory);
  pass(2s);
  CHECK(pending() == Numbers{"E1"});
}

TEST_CASE_METHOD(ScriptedLog,
                 "an unreadable row that is stored during a takeover does not block the log position later") {
  commit("E1");
  commit("broken").flaw = "a column is missing";
  before["append"] = [] { throw StorageError(ErrorCode::busy, "the store is locked"); };
  start();
  let_rival_read();
  pass(10s);
  before.clear();
  pass(30s);
  confirmed = 2;
  commit("E2");
  mend();
  pass(1min);
  REQUIRE(pending() == Numbers{"E2"});
  deliver();
  pass(5s);
  CHECK(confirmed == 3);
  CHECK(trouble().empty());
}

TEST_CASE_METHOD(ScriptedLog, "a reader that is blocked by its store keeps its lease, and logs a failed renewal once") {
  commit("E1");
  before["append"] = [] { throw StorageError(ErrorCode::busy, "the store is locked"); };
  start(30s);
  CHECK(source->allows_delivery());
  cut_off();
  pass(30s);
  CHECK(logged("no connection") == 1);
}

TEST_CASE_METHOD(ScriptedBacklog, "a backlog is read without pauses, and its lease is renewed only once a second") {
  settings.buffer = 1U << 20U;
  start(100ms);
  CHECK(pending().size() == 20);
  CHECK(calls["renew"] == 0);
  pass(10s);
  CHECK(calls["renew"] >= 9);
}

TEST_CASE_METHOD(ScriptedBacklog, "a full buffer stops reading the log, and is reported if no event leaves it") {
  start(5s);
  const Numbers held = pending();
  CHECK(held.size() == 4);
  CHECK(trouble().empty());
  pass(30s);
  CHECK(pending() == held);
  CHECK(trouble().starts_with("event E1 is not delivered, and the buffer is full"));
  CHECK(source->allows_delivery());
  CHECK(calls["reopen"] == 1);  // The stream would hinder the server meanwhile.
  deliver();
  pass(5s);
  CHECK(pending().at(0) == "E5");
  CHECK(confirmed == 4);
}

TEST_CASE_METHOD(ScriptedBacklog, "a scheduled event blocks the log position, but not the delivery of later events") {
  rows[0].event.next_retry_time = store->now() + 1h;
  start();
  for (int round = 0; round < 20; ++round) {
    deliver();
    pass(1s);
  }
  CHECK(pending() == Numbers{"E1"});
  CHECK(source->status().taken == 20);
  CHECK(confirmed == 0);
  CHECK(trouble().empty());
  pass(1min);
  CHECK(trouble().starts_with("event E1 has waited for over a minute"));
}

TEST_CASE_METHOD(ScriptedLog,
                 "a dead event that blocks the log position is reported at once, but does not fail a drain") {
  context.drain = GENERATE(false, true);
  settings.in_flight = 1;
  for (const char* number : {"E1", "E2", "E3"}) commit(number);
  before["append"] = [this] { deliver(Command::reject); };
  start(3s);
  CHECK(trouble().starts_with("event E1 is dead") == !context.drain);
  CHECK_NOTHROW(stop());
  CHECK(confirmed == 0);
}

TEST_CASE_METHOD(ScriptedLog,
                 "a dead event that did not come from the log is not reported as a problem of the source") {
  (void)store->append(make_events("own", 1));
  deliver(Command::reject);
  start(3s);
  CHECK(trouble().empty());
}

TEST_CASE_METHOD(ScriptedLog, "a source's warning about a stuck event is cleared once that event is delivered") {
  commit("E1");
  start(70s);
  REQUIRE_FALSE(trouble().empty());
  deliver();
  commit("E2");
  pass(2s);
  CHECK(trouble().empty());
  CHECK(logged("E1") == 1);
}

TEST_CASE_METHOD(ScriptedLog, "with a memory store, an unreadable log row blocks only its own aggregate") {
  commit("broken", "4711").flaw = "a column is missing";
  commit("nameless").event.aggregate_id.clear();
  Numbers held;
  SECTION("in memory") { held = {"4711"}; }
  SECTION("but nothing stands in for it in a store that would keep that") { use_file_of_unknown_kind(); }
  start();
  Numbers aggregates;
  for (const Event& event : stored()) aggregates.push_back(event.aggregate_id);
  CHECK(aggregates == held);
  CHECK(source->status().dead == 2);
}

TEST_CASE_METHOD(ScriptedLog, "delete_after straight through: a row without a key is not deleted") {
  settings.delete_after = 0s;
  commit("keyless");
  commit("E1").reference = "scripted:log due E1";
  start();
  deliver();
  pass(5s);
  CHECK(erased == Numbers{"scripted:log due E1"});
  CHECK(confirmed == 2);
}

TEST_CASE_METHOD(ScriptedLog, "delete_after straight through: an idle source makes no extra queries to its store") {
  const auto idle_queries = [this] {
    start(1500ms);
    calls.clear();
    pass(10s);
    const int count = calls["query"];
    stop();
    return count;
  };
  const int usual = idle_queries();
  settings.delete_after = 0s;
  CHECK(idle_queries() == usual);
}

TEST_CASE_METHOD(ScriptedLog, "delete_after with an age is refused for a store in memory") {
  settings.delete_after = 1h;
  CHECK_THROWS_AS(open(), ConfigError);
  use_file();
  CHECK_NOTHROW(open());
}

}  // namespace
}  // namespace waybill::test
