// What becomes of a log's rows that can't be sent as they are, or whose numbers are taken.

#include "core/internal/unreadable_type.hpp"
#include "sources/scripted_log.hpp"

namespace waybill::test {
namespace {

class ScriptedRows : public ScriptedLog {
 protected:
  ScriptedRows() { use_file("max_payload=1000"); }

  LogEvent& commit_large(const std::string& number) {
    LogEvent& row = commit(number);
    row.event.event_payload = '"' + std::string(1000, 'x') + '"';
    return row;
  }
  /// The row has only its key for a number. A home is a table, a dot, and a filling of that table.
  LogEvent& commit_keyed(const std::string& key, const std::string& home, const std::string& payload = "{}") {
    LogEvent& row = commit(key);
    row.home = home;
    row.event.event_payload = payload;
    return row;
  }
  void use_inbox() {
    options.inbox = "billing";
    options.on_new = [this](std::span<const Event> events) {
      for (const Event& event : events) passed.push_back(event.event_no);
    };
  }
  /// It takes the lock of the rows' numbers, under which a source's thread calls the script.
  RereadResult reread() {
    RereadResult result;
    aside([&] { result = reread_rows(change_log, options, context); });
    return result;
  }
  /// Returns the numbers of the pending events, with a bare `~` for a suffix.
  [[nodiscard]] Numbers pending_keys() const {
    Numbers keys = pending();
    for (std::string& key : keys) key.erase(std::min(key.find('~'), key.size() - 1) + 1);
    return keys;
  }

  Numbers passed;
};

TEST_CASE_METHOD(ScriptedRows,
                 "an unreadable log row is stored as a dead event in its aggregate, or in its own if it has none") {
  commit("broken", "4711").flaw = "a column is missing";
  commit("nameless").event.aggregate_id.clear();
  commit("E1");
  run();
  const std::vector<Event> dead = stored(Status::failed);
  REQUIRE(dead.size() == 2);
  CHECK(dead[0].aggregate_id == "4711");
  CHECK(dead[0].fail_reason == "row broken: a column is missing");
  CHECK(dead[1].aggregate_id == dead[1].event_no);
  CHECK(pending() == Numbers{"E1"});
}

TEST_CASE_METHOD(ScriptedRows,
                 "an oversized log row is stored as dead in order, and can be reread after the limit is raised") {
  commit_large("large");
  commit("E1");
  run();
  CHECK(numbers_of(stored()) == Numbers{"large", "E1"});
  CHECK(reread().still_dead == 1);
  CHECK(pending() == Numbers{"E1"});
  use_file("max_payload=2000");
  CHECK(reread().read == 1);
  CHECK(pending() == Numbers{"large", "E1"});
}

TEST_CASE_METHOD(ScriptedRows,
                 "an oversized log row that can't be stored under its own number is kept as an unreadable message") {
  LogEvent& row = commit_large("large");
  SECTION("it has a flaw too") { row.flaw = "a column is missing"; }
  SECTION("the store's table is an existing one") { has_existing_table = true; }
  SECTION("events go to an inbox") { use_inbox(); }
  SECTION("another event has its number") { (void)store->append(std::array{make_event("large")}); }
  SECTION("that event is purged just then") {
    (void)store->append(std::array{make_event("large")});
    purged_at_once = {"large"};
  }
  run();
  CHECK(stored(Status::failed).at(0).event_type == kUnreadableType);
  CHECK(source->status().dead == 1);
}

TEST_CASE_METHOD(ScriptedLog,
                 "with a memory store, an oversized row is counted as dead and the log position does not pass it") {
  commit("large").event.event_payload = '"' + std::string(store->store_traits().limits.max_payload_bytes, 'x') + '"';
  run();
  CHECK(source->status().dead == 1);
  CHECK(confirmed == 0);
}

TEST_CASE_METHOD(ScriptedRows, "rereading dead log rows skips events that a destination has rejected") {
  commit("E1");
  run();
  deliver(Command::reject);
  const RereadResult result = reread();
  CHECK(result.read + result.still_dead == 0);
}

TEST_CASE_METHOD(ScriptedRows, "a scheduled row that was deleted before it was read is stored as cancelled") {
  commit("gone").flaw = LogRow::kGone;
  commit("E1");
  SECTION("in a store") {
    run();
    CHECK(numbers_of(stored(Status::cancelled)) == Numbers{"gone"});
    CHECK(pending() == Numbers{"E1"});
  }
  SECTION("an inbox does not get it") {
    use_inbox();
    run();
    CHECK(passed == Numbers{"E1"});
  }
  SECTION("another event with its number is not cancelled") {
    (void)store->append(std::array{make_event("gone", "another aggregate")});
    run();
    CHECK(pending() == Numbers{"gone", "E1"});
  }
}

TEST_CASE_METHOD(ScriptedRows, "log rows with the same key are separate events, unless the same row is read twice") {
  commit_keyed("7", "orders.1");
  Numbers expected{"7", "7~"};
  SECTION("another table") { commit_keyed("7", "refunds.1"); }
  SECTION("after TRUNCATE") { commit_keyed("7", "orders.2"); }
  SECTION("with another content") { commit_keyed("7", "orders.1", "1"); }
  SECTION("the same row") {
    commit_keyed("7", "orders.1");
    expected = {"7"};
  }
  SECTION("the same row, found in the table after a migration") {
    commit_keyed("7", "orders.2").place = std::string{LogRow::kExisting} + "7";
    expected = {"7"};
  }
  run();
  CHECK(pending_keys() == expected);
  CHECK(source->status().taken == expected.size());

  const std::vector<LogEvent> again = rows;
  rows.insert(rows.end(), again.begin(), again.end());
  run();
  CHECK(pending_keys() == expected);
  CHECK(source->status().repeated == 2);
  CHECK(stored(Status::failed).empty());
}

TEST_CASE_METHOD(ScriptedRows, "a log row keeps its event number's suffix after its table is rebuilt") {
  commit_keyed("7", "orders.1");
  commit_keyed("7", "refunds.1");
  run();
  commit_keyed("7", "refunds.2").place = std::string{LogRow::kExisting} + "7";
  run();
  CHECK(pending_keys() == Numbers{"7", "7~"});
}

TEST_CASE_METHOD(ScriptedRows,
                 "a log row that was stored without its table's name is recognized as a duplicate by its content") {
  commit_keyed("7", "");
  run();
  commit_keyed("7", "orders.1");
  run();
  CHECK(pending() == Numbers{"7"});
}

// The home of a chosen number is the table's address, a plus sign, and its source.
TEST_CASE_METHOD(ScriptedRows, "equal chosen numbers are separate events only if they come from different tables") {
  commit_keyed("7", "eu+one");
  Numbers expected{"7"};
  SECTION("other shards") {
    commit_keyed("7", "us+two");
    commit_keyed("7", "asia+three");
    commit_keyed("7", "moved+two");
    commit_keyed("7", "us+renamed");
    expected = {"7", "7~", "7~"};
  }
  SECTION("after a failover") { commit_keyed("7", "standby+one"); }
  SECTION("by a new slot") { commit_keyed("7", "eu+two"); }
  run();
  CHECK(pending_keys() == expected);
  const std::vector<LogEvent> again = rows;
  rows.insert(rows.end(), again.begin(), again.end());
  run();
  CHECK(pending_keys() == expected);
  CHECK(stored(Status::failed).empty());
}

TEST_CASE_METHOD(ScriptedRows, "a chosen number that its own table uses again for other content is a conflict") {
  commit_keyed("E1", "eu+one", "1");
  commit_keyed("E1", "eu+one", "2");
  run();
  CHECK(pending() == Numbers{"E1"});
  CHECK(stored(Status::failed).size() == 1);
}

TEST_CASE_METHOD(ScriptedRows, "a chosen number that was stored without a home is a repetition from any table") {
  const bool has_inbox = GENERATE(false, true);
  if (has_inbox) use_inbox();
  commit_keyed("7", "orders.1");
  commit_keyed("E1", "");
  run();
  commit_keyed("E2", "eu+one");
  commit_keyed("E1", "us+two");
  commit_keyed("E2", "eu+renamed");
  commit_keyed("E2", "us+two");
  run();
  CHECK((has_inbox ? passed : pending_keys()) == Numbers{"7", "E1", "E2", has_inbox ? "E2" : "E2~"});
}

TEST_CASE_METHOD(ScriptedRows, "a log row whose number no other table can have never gets a suffix") {
  commit_keyed("7", "orders.1");
  commit_keyed("E1", "", "1");
  commit_keyed("E1", "", "2");
  run();
  CHECK(pending() == Numbers{"7", "E1"});
  CHECK(stored(Status::failed).size() == 1);
  CHECK_FALSE(store->find("E1").value().event_headers);
}

TEST_CASE_METHOD(ScriptedRows, "rereading a dead log row stores its event once, with no suffix on its event number") {
  const std::string home = GENERATE("orders.1", "refunds.1");
  const bool is_read_meanwhile = GENERATE(false, true);
  commit_keyed("1", "orders.1");
  run();
  commit_keyed("7", home);
  before["append"] = [] { throw StorageError(ErrorCode::invalid, "a constraint refuses it"); };
  run();
  before.clear();
  if (is_read_meanwhile) {
    commit_keyed("7", home);
    run();
  }
  CHECK(reread().read == 1);
  CHECK(pending() == Numbers{"1", "7"});
  if (home == "orders.1") CHECK_FALSE(store->find("7").value().event_headers);
}

TEST_CASE_METHOD(ScriptedRows, "a log row gets a suffix if another process takes its event number at the same moment") {
  commit_keyed("7", "orders.1");
  before["append"] = [this] {
    before.clear();
    (void)store->append(std::array{make_event("7", "another aggregate")});
  };
  run();
  CHECK(pending_keys() == Numbers{"7", "7~"});
}

TEST_CASE_METHOD(ScriptedRows, "a batch of log rows takes one append, and no lookup for each row") {
  for (int round = 0; round < 2; ++round) {
    for (int key = 0; key < 50; ++key) commit_keyed(std::to_string(key), "orders.1");
    calls.clear();
    run();
    CHECK(calls["append"] == 1);
    CHECK(calls["find"] == 0);
  }
}

}  // namespace
}  // namespace waybill::test
