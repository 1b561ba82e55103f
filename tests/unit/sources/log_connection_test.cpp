// How a source uses its connection to a log, what it says of other readers, and how it follows delayed rows.

#include "core/internal/notes.hpp"
#include "core/internal/source_notes.hpp"
#include "sources/scripted_log.hpp"
#include "waybill/transports/store_origin.hpp"

namespace waybill::test {
namespace {

TEST_CASE_METHOD(ScriptedLog, "a log source records the id of its store only if that store is durable") {
  const bool is_durable = GENERATE(false, true);
  if (is_durable) use_file();
  run();
  CHECK(feed.store == (is_durable ? store_origin(*store) : ""));
}

TEST_CASE_METHOD(ScriptedLog,
                 "a source becomes a standby for another reader of the log, unless that reader feeds another store") {
  use_file();
  start();
  LogFeed rival{.reader = "rival", .store = "elsewhere"};
  std::string told = kAnotherReader;
  SECTION("another store") { told = "feeds another store, elsewhere"; }
  SECTION("the same store") { rival.store = feed.store; }
  SECTION("a store in memory") { rival.store.clear(); }
  SECTION("a record that names no reader") { rival.reader.clear(); }
  SECTION("its own earlier connection") {
    rival = feed;
    told = "still locked, probably by this relay's earlier connection";
  }
  let_rival_read(rival);
  pass(5s);
  CHECK(contains(trouble(), told));
}

TEST_CASE_METHOD(ScriptedLog, "a source distinguishes a refused login from an unreachable server") {
  const ErrorCode code = GENERATE(ErrorCode::denied, ErrorCode::unavailable);
  refuse_with(StorageError(code, "no"));
  start();
  CHECK(source->status().is_denied == (code == ErrorCode::denied));
}

TEST_CASE_METHOD(ScriptedLog,
                 "following the log of a server that takes no commits is an error, but only a warning for a drain") {
  context.drain = GENERATE(false, true);
  server_trouble = "the server is a replica";
  start(2s);
  CHECK(trouble() == (context.drain ? "" : "scripted:log: the server is a replica"));
  CHECK_NOTHROW(stop());
  CHECK(logged("the server is a replica") == 1);
}

TEST_CASE_METHOD(ScriptedLog, "an idle log source that has caught up neither reconnects nor queries its store") {
  use_file();
  commit("E1");
  start();
  deliver();
  pass(30s);
  CHECK(known_as_delivered == 1);
  CHECK(trouble().empty());
  calls.clear();
  pass(1min);
  for (const char* call : {"connect", "query", "note", "note_delivered", "look_up"}) {
    INFO(call);
    CHECK(calls[call] == 0);
  }
}

TEST_CASE_METHOD(ScriptedLog, "a log source confirms its delivered position to the log when it stops") {
  use_file();
  commit("E1");
  start(2s);
  deliver();
  stop();
  CHECK(known_as_delivered == 1);
}

TEST_CASE_METHOD(ScriptedLog,
                 "a source that is blocked by its store for long disconnects, so other relays can read the log") {
  use_file();
  commit("E1");
  before["append"] = [] { throw StorageError(ErrorCode::busy, "the store is locked"); };
  start(1min);
  CHECK(open_readers == 0);
  CHECK(calls["connect"] == 1);
  before.clear();
  pass(1min);
  CHECK(pending() == Numbers{"E1"});
}

TEST_CASE_METHOD(ScriptedLog, "a source whose store is locked while it connects opens no second connection") {
  use_file();
  commit_delayed("E1", 1h);
  run();
  calls.clear();
  before["connect"] = [this] {
    before.clear();
    before["note"] = [this] {
      before.clear();
      throw StorageError(ErrorCode::busy, "the store is locked");
    };
  };
  start(5s);
  CHECK(logged("the store is locked") == 1);
  CHECK(calls["connect"] == 1);
}

TEST_CASE_METHOD(ScriptedLog, "seek_log() refuses an empty position without connecting") {
  CHECK_THROWS_AS(seek_log(*change_log, context, ""), ConfigError);
  CHECK(calls["connect"] == 0);
}

TEST_CASE_METHOD(ScriptedLog,
                 "a scheduled event is moved or cancelled with its row, and kept if the row's state is unknown") {
  use_file();
  for (const char* number : {"cancelled", "unknown", "moved", "unchanged"}) commit_delayed(number, 1h);
  const Timestamp due = store->now() + 1h;
  start();
  states["cancelled"].is_wanted = false;
  states["moved"].due = due + 1h;
  states.erase("unknown");
  pass(1s);
  CHECK(pending() == Numbers{"unknown", "moved", "unchanged"});
  CHECK(store->find("moved").value().next_retry_time == due + 1h);
  CHECK(store->find("unknown").value().next_retry_time == states["unchanged"].due);
}

TEST_CASE_METHOD(ScriptedLog,
                 "the rows of scheduled events are checked a few times a second, and only while there are any") {
  use_file();
  commit_delayed("E1", 1h);
  start(10s);
  CHECK(calls["look_up"] >= 20);
  CHECK(calls["look_up"] <= 26);
  states["E1"].is_wanted = false;
  pass(1s);
  calls.clear();
  pass(10s);
  CHECK(calls["look_up"] == 0);
}

TEST_CASE_METHOD(ScriptedLog, "a log source writes its metadata entry for scheduled events once, at the first one") {
  use_file();
  const std::string noting = "set_note " + notes::named(notes::kSourcePlace, log_delays_name(kName));
  commit("E1");
  start();
  CHECK(calls[noting] == 0);
  for (const char* number : {"E2", "E3"}) {
    commit_delayed(number, 1h);
    pass(2s);
  }
  CHECK(calls[noting] == 1);
}

TEST_CASE_METHOD(ScriptedLog, "a log source that never had a scheduled event queries no events when it opens") {
  use_file();
  open();
  CHECK(calls["query"] == 0);
}

TEST_CASE_METHOD(ScriptedLog, "a scheduled event is not sent before its row is decided, and then at once") {
  use_file();
  const Duration delay = GENERATE(Duration{-1s}, Duration{1s}, Duration{10s});
  for (const char* number : {"cancelled", "kept"}) {
    commit_delayed(number, delay);
    states[number].is_undecided = true;
  }
  start(1ms);
  for (int turn = 0; turn < 400; ++turn) {
    deliver();
    CAPTURE(delay.count(), turn);
    REQUIRE(stored(Status::succeeded).empty());
    pass(250ms);
  }
  CHECK(pending() == Numbers{"cancelled", "kept"});
  states["cancelled"].is_wanted = states["kept"].is_undecided = false;
  pass(700ms);
  deliver();
  CHECK(numbers_of(stored(Status::succeeded)) == Numbers{"kept"});
  CHECK(numbers_of(stored(Status::cancelled)) == Numbers{"cancelled"});
}

TEST_CASE_METHOD(ScriptedLog, "a scheduled event waits, with few queries, while its row can't be checked") {
  use_file();
  commit_delayed("E1", 20s);
  start();
  cut_off();
  pass(5s);
  calls.clear();
  for (int second = 0; second < 60; ++second) {
    pass(1s);
    deliver();
  }
  CHECK(pending() == Numbers{"E1"});
  CHECK(calls["query"] <= 6);
  mend();
  pass(40s);
  deliver();
  CHECK(pending().empty());
}

}  // namespace
}  // namespace waybill::test
