// A key that is used again: the new row takes neither the number nor the state of the old one.

#include <random>
#include <set>

#include "adopted/tables.hpp"
#include "support/seed.hpp"
#include "support/subscribers.hpp"

namespace waybill::test {
namespace {

/// The test gives the keys, as a database does that uses them again.
class Tasks : public InAllShops {
 protected:
  void adopt(bool with_numbers) {
    shop->run("CREATE TABLE task (id INTEGER PRIMARY KEY, nr VARCHAR(20), body TEXT, done INT NOT NULL DEFAULT 0)");
    shop->run("CREATE INDEX task_done ON task (done)");
    model.table = "task";
    model.columns = {{"event_payload", "body"}, {"publish_status", "done"}};
    if (with_numbers) model.columns["event_no"] = "nr";
    model.status = {{"0"}, {}, {}, {"1"}, {}, {}, false};
    store = shop->adopt(model);
  }
  void write(int key, int body) {
    const std::string text = std::to_string(body);
    shop->run("INSERT INTO task (id, nr, body) VALUES (" + std::to_string(key) + ", 'N" + text + "', '" + text + "')");
  }
  void replace(int key, int body) {
    shop->run("DELETE FROM task WHERE id = " + std::to_string(key));
    write(key, body);
  }
  /// What a relay gets that looks everywhere.
  std::vector<Event> claim_all() {
    std::vector<Event> events;
    for (int looks = 0; looks < 2; ++looks) {
      ClaimRequest request = claim_request();
      request.full_scan = ++full_scans;
      for (Event& event : store->claim(request).events) events.push_back(std::move(event));
    }
    return events;
  }
  Event claim_one() {
    const std::vector<Event> events = claim_all();
    REQUIRE(events.size() == 1);
    return events.front();
  }

  TableModel model;
  std::unique_ptr<IEventRepository> store;
  std::uint64_t full_scans{0};
};

TEST_CASE_METHOD(Tasks, "a row that reuses the key of a deleted row is delivered as a new event, at any stage") {
  adopt(GENERATE(false, true));
  write(1, 10);
  const Event old = claim_one();
  SECTION("in progress") {
    replace(1, 11);
    CHECK(claim_all().empty());
    CHECK(succeed(*store, old) == SettleStatus::applied);
    CHECK(shop->value("SELECT done FROM task") == "0");
  }
  SECTION("waiting for a retry") {
    fail(*store, old, 1h);
    replace(1, 11);
  }
  SECTION("dead") {
    settle(*store, settlement_of(old, Command::reject));
    replace(1, 11);
  }
  SECTION("just delivered") {
    succeed(*store, old);
    replace(1, 11);
  }
  CHECK(store->stats({}).by_status == std::array<std::uint64_t, 5>{1, 0, 0, 0, 0});
  const Event fresh = claim_one();
  CHECK(fresh.event_payload == "11");
  CHECK(fresh.event_no != old.event_no);
  CHECK(fresh.retry_count == 0);
  CHECK(succeed(*store, fresh) == SettleStatus::applied);
  CHECK(shop->value("SELECT done FROM task") == "1");
  CHECK(store->find(fresh.event_no).value().event_no == fresh.event_no);
}

TEST_CASE_METHOD(Tasks, "an event number gets a suffix only when the row's key is really reused") {
  adopt(false);
  for (const int key : {1, 3, 4}) write(key, key);
  CHECK(deliver_all(*store) == Numbers{"task:1", "task:3", "task:4"});
  shop->run("DELETE FROM task WHERE id = 4");
  write(2, 2);
  shop->run("UPDATE task SET done = 0 WHERE id = 1");
  CHECK(deliver_all(*store) == Numbers{"task:1", "task:2"});
  shop->run("DELETE FROM task");
  write(5, 5);
  CHECK(deliver_all(*store) == Numbers{"task:5"});

  shop->run("DELETE FROM task");
  for (const int key : {1, 5, 6}) write(key, 10 + key);
  const Numbers numbers = deliver_all(*store);
  REQUIRE(numbers.size() == 3);
  CHECK(numbers[0].starts_with("task:1@"));
  CHECK(numbers[1].starts_with("task:5@"));
  CHECK(numbers[2] == "task:6");
  CHECK(store->find("task:5").value().event_no == numbers[1]);
  CHECK_FALSE(store->find("task:5@1").has_value());
}

TEST_CASE_METHOD(Tasks, "random deletes and inserts lose no event, and never give two payloads one event number") {
  adopt(false);
  const std::uint64_t seed = test_seed();
  INFO("repeat with WAYBILL_TEST_SEED=" << seed);
  std::mt19937_64 chance(seed);
  std::vector<int> rows;  // The key of a row is its place here, from 1.
  std::vector<Event> held;
  std::map<std::string, std::string> payloads;
  std::set<std::string> delivered;
  const auto claim = [&] {
    for (Event& event : claim_all()) {
      CHECK(payloads.try_emplace(event.event_no, event.event_payload).first->second == event.event_payload);
      held.push_back(std::move(event));
    }
  };
  const auto finish = [&] {
    for (const Event& event : std::exchange(held, {})) {
      delivered.insert(event.event_payload);
      succeed(*store, event);
    }
  };
  for (int step = 0; step < 120; ++step) {
    const auto what = chance() % 8;
    if (what < 3) write(static_cast<int>(rows.size()) + 1, step);
    if (what < 3) rows.push_back(step);
    if (what == 3) rows.resize(chance() % (rows.size() + 1));
    if (what == 3) shop->run("DELETE FROM task WHERE id > " + std::to_string(rows.size()));
    if (what == 4 || what == 5) claim();
    if (what == 6) finish();
    if (what == 7) shop->clock->advance(2s);
  }
  finish();
  claim();
  finish();
  for (const int body : rows) CHECK(delivered.contains(std::to_string(body)));
}

TEST_CASE_METHOD(Tasks, "without a route, a subscription gets a row that reuses an earlier row's key") {
  adopt(GENERATE(false, true));
  REQUIRE(Subscriptions(*store).add(subscription_named("one")));
  Subscribers subscribers;
  const auto relay = subscribers.relay(*store);
  write(1, 10);
  subscribers.drain(*relay);
  replace(1, 11);
  subscribers.drain(*relay);
  const Numbers& taken = subscribers["one"].taken;
  REQUIRE(taken.size() == 2);
  CHECK(taken[0] != taken[1]);
}

TEST_CASE_METHOD(Tasks, "a cancelled event stays cancelled when init adds a column to the table's mapping") {
  adopt(false);
  write(1, 10);
  REQUIRE(store->cancel({}, "not wanted", 10) == 1);
  model.columns[GENERATE("event_no", "event_type")] = "nr";
  store = shop->adopt(model);
  CHECK(claim_all().empty());
}

}  // namespace
}  // namespace waybill::test
