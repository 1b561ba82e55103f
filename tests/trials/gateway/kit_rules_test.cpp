// The store in memory and both test relays follow presets and rules, as a SQLite store and a real relay do.

#include <SQLiteCpp/SQLiteCpp.h>

#include "support/catch.hpp"
#include "support/temp_dir.hpp"
#include "waybill/backends/open.hpp"
#include "waybill/backends/sqlite_testing.hpp"

namespace waybill::test::kit_rules {
namespace {

using namespace std::chrono_literals;
using testing::Numbers;

/// Its topic is its number, and its aggregate the first letter of that.
NewEvent reading(const std::string& number) {
  NewEvent event = waybill::new_event(number, {"SENSOR", number.substr(0, 1)}, "MEASURED", "{}");
  event.topic = number;
  return event;
}

AppendStatus commit(SQLite::Database& database, const NewEvent& event) {
  SQLite::Transaction transaction(database);
  const AppendStatus status = SqliteOutbox(database.getHandle()).append(event).status;
  transaction.commit();
  return status;
}

/// A test that has one runs once for each of the two relays.
struct Kit {
  explicit Kit(const testing::TestRelayOptions& options)
      : relay(GENERATE(false, true) ? on_sqlite.emplace(database.getHandle(), options) : in_memory.emplace(options)) {}

  AppendStatus append(const std::string& number) {
    return on_sqlite ? commit(database, reading(number)) : relay.append(reading(number)).status;
  }

  SQLite::Database database{":memory:", SQLite::OPEN_READWRITE};
  std::optional<testing::SqliteTestRelay> on_sqlite;
  std::optional<testing::TestRelay> in_memory;
  testing::TestRelay& relay;
  testing::RecordingDestination& destination{relay.destination()};
};

/// Tells what a store holds after each of some appends, while the first event is in progress.
std::string story_of(const std::string& url, const RuleValues& changes) {
  const Store store = init_store(url);
  auto connection = store.connect();
  std::string story;
  for (const std::string number : {"debug.1", "alarm.1", "x.1", "debug.2", "alarm.test", "x.2", "alarm.2", "x.3"}) {
    if (number == "alarm.test") {
      change_rules(*connection, changes);
      connection = store.connect();
    }
    try {
      (void)connection->append(std::vector{reading(number)});
    } catch (const StorageError& error) {
      story += to_string(error.code());
    }
    ClaimRequest claim;
    claim.owner = "test";
    if (number == "debug.1") (void)connection->claim(claim);
    for (const Event& event : connection->query({}, {})) story += " " + event.event_no;
    for (const DroppedClass& one : connection->stats({}).dropped_by_class)
      story += " " + one.pattern + "=" + std::to_string(one.events);
    story += "\n";
  }
  return story;
}

}  // namespace

TEST_CASE("a full store in memory keeps the events that a SQLite store keeps") {
  const std::string query =
      GENERATE("?preset=device&max_events=3", "?max_events=3", "?preset=device&max_events=3&on_full=reject",
               "?max_events=3&on_full=drop_oldest&drop_order=x.*",
               "?preset=device&max_events=3&drop_order=alarm.test,debug.*,*,alarm.*");
  const RuleValues changes =
      GENERATE(RuleValues{}, RuleValues{{"max_events", "2"}}, RuleValues{{"preset", "production"}},
               RuleValues{{"on_full", "drop_oldest"}, {"drop_order", "*,x.*"}});
  CAPTURE(query, changes.empty() ? "" : changes.begin()->first);
  const TempDir folder;
  CHECK(story_of("memory:" + query, changes) ==
        story_of("sqlite:" + (folder.path() / "a.db").string() + query + "&synchronous=normal&reserve=0", changes));
}

TEST_CASE("the test kit keeps the order, retries, and handles dead events as a real store does") {
  const std::string preset = GENERATE("", "device");
  Kit kit({.preset = preset});
  kit.destination.fail_next(1);
  for (const char* number : {"a1", "a2"}) kit.append(number);
  CHECK(kit.relay.run_for(499ms) == 0);
  CHECK(kit.relay.run_for(1ms) == 2);
  CHECK(kit.destination.delivered() == Numbers{"a1", "a2"});
  kit.destination.fail_next(1, Outcome::rejected("no"));
  for (const char* number : {"a3", "a4"}) kit.append(number);
  CHECK(kit.relay.run_for(Duration::max()) == (preset == "device" ? 1 : 0));
  CHECK(kit.relay.dead() == Numbers{"a3"});
}

TEST_CASE("the test kit loses no event to a destination that fails them all") {
  Kit kit({.rules = {{"retry", "1m"}}});
  kit.destination.answer_with([](const Event&) { return Outcome::retry("500"); });
  for (char sensor = 'a'; sensor <= 't'; ++sensor) kit.append({sensor});
  kit.relay.run_for(1h);
  kit.destination.answer_with({});
  CHECK(kit.relay.run_for(5min) == 20);
}

TEST_CASE("during an outage the test kit drops or rejects events by max_events, drop_order and on_full") {
  Kit kit({.preset = "device", .rules = {{"max_events", "2"}, {"drop_order", "*,alarm"}}});
  kit.destination.set_down(true);
  for (const char* number : {"alarm", "a1", "a2", "a3"}) {
    kit.append(number);
    kit.relay.run_for(1min);
  }
  change_rules(kit.relay.repository(), {{"on_full", "reject"}});
  CHECK_THROWS_AS(kit.append("a4"), StorageError);
  CHECK_THROWS_AS(kit.relay.append(reading("a4")), StorageError);
  kit.destination.set_down(false);
  kit.relay.run_for(1min);
  CHECK(kit.destination.delivered() == Numbers{"alarm", "a3"});
  CHECK(kit.relay.repository().stats({}).dropped == 2);
  CHECK(kit.append("a4") == AppendStatus::inserted);
}

TEST_CASE("the test kit applies changed retention rules, and archives and purges by its fake clock") {
  Kit kit({});
  kit.append("a");
  kit.relay.run();
  change_rules(kit.relay.repository(), {{"preset", "device"}, {"archive-after", "1h"}});
  kit.relay.run_for(23h);
  CHECK(kit.relay.event("a").archived);
  CHECK(kit.append("a") == AppendStatus::duplicate);
  kit.relay.run_for(2h);
  CHECK(kit.append("a") == AppendStatus::inserted);
  CHECK(kit.relay.run() == 1);
}

TEST_CASE("the test kit works on a program's own store, with its rules and its other connections") {
  const TempDir folder;
  const std::string file = folder.path() / "a.db";
  const auto store = init_store("sqlite:" + file).connect();
  (void)store->append(std::vector{reading("a1"), reading("a2")});
  SQLite::Database database(file, SQLite::OPEN_READWRITE);
  {
    testing::SqliteTestRelay first(database.getHandle());
    first.destination().fail_next(1, Outcome::rejected("no"));
    CHECK(first.run() == 0);
    CHECK(store->find("a1")->fail_reason == "no");
  }
  testing::SqliteTestRelay relay(database.getHandle());
  CHECK(relay.dead() == Numbers{"a1"});
  relay.append(reading("a3"));
  for (const char* number : {"a4", "a5"}) commit(database, reading(number));
  CHECK(relay.run() == 0);
  database.exec("UPDATE biz_outbox_event SET publish_status = 4 WHERE event_no = 'a5'");
  CHECK(store->requeue({}, 1) == 1);
  relay.run();
  CHECK(relay.destination().delivered() == Numbers{"a1", "a2", "a3", "a4"});
  CHECK(store->backlog().depth() == 0);
}

TEST_CASE("the test kit enforces max_bytes on SQLite, and refuses that rule for a memory store") {
  const testing::TestRelayOptions options{.preset = "device", .rules = {{"max_bytes", "1MiB"}}};
  CHECK_THROWS_WITH(testing::TestRelay(options), "only a SQLite store has the rule max_bytes");
  SQLite::Database database(":memory:", SQLite::OPEN_READWRITE);
  testing::SqliteTestRelay relay(database.getHandle(), options);
  relay.destination().set_down(true);
  for (int number = 0; number < 100; ++number) {
    commit(database,
           waybill::new_event(std::to_string(number), {"A", "1"}, "BIG", '"' + std::string(20'000, 'x') + '"'));
    relay.run();
  }
  relay.destination().set_down(false);
  const std::size_t delivered = relay.run_for(1min);
  CHECK(delivered < 50);
  CHECK(delivered + relay.repository().stats({}).dropped == 100);
}

TEST_CASE("a delay by the machine's clock or by the test's counts on the test's clock") {
  Kit kit({});
  kit.relay.clock().advance(GENERATE(as<Duration>{}, 0h, 24h, 1000 * 24h));
  const Duration delay = GENERATE(as<Duration>{}, 30min, std::chrono::years{1});
  const Timestamp begin = kit.relay.clock().now();
  const Timestamp now = GENERATE(false, true) ? SystemClock{}.now() : begin;
  NewEvent event = reading("a");
  event.create_time = now - 2h;
  event.next_retry_time = now + delay;
  if (kit.on_sqlite && GENERATE(false, true))
    commit(kit.database, event);
  else
    (void)append_event(kit.relay.store(), event);
  kit.relay.clock().advance(10min);
  CHECK(std::chrono::ceil<std::chrono::minutes>(kit.relay.event("a").create_time) ==
        std::chrono::ceil<std::chrono::minutes>(begin - 2h));
  CHECK(kit.relay.run_for(delay - 11min) == 0);
  CHECK(kit.relay.run_for(1min) == 1);
}

TEST_CASE("the test kit moves no time while its clock is in the machine's era") {
  Kit kit({.start = testing::kStartTime});
  NewEvent event = reading("a");
  event.next_retry_time = testing::kStartTime + std::chrono::years{1};
  kit.relay.append(event);
  kit.append("b");
  CHECK(kit.relay.event("a").next_retry_time == event.next_retry_time);
  CHECK(kit.relay.event("b").create_time == testing::kStartTime);
}

}  // namespace waybill::test::kit_rules
