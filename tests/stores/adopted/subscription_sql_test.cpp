// Subscriptions beside an application that brings its own ids and times, and changes its rows with plain SQL.

#include <future>

#include "adopted/tables.hpp"
#include "support/subscribers.hpp"
#include "waybill/backends/open.hpp"
#include "waybill/subscription_tables.hpp"

namespace waybill::test {
namespace {

constexpr std::int64_t kSnowflake = 900'000'000'000'000'000;

/// Runs on waybill's own table, and on one of the user's that has the same columns.
template <class Shops, bool kAlsoAdopted>
class WithPlainWriter : public Shops {
 protected:
  WithPlainWriter() {
    if (kAlsoAdopted && GENERATE(false, true)) {
      table = "letter";
      run("CREATE TABLE letter (id BIGINT PRIMARY KEY, event_no VARCHAR(20) NOT NULL UNIQUE, aggregate_type "
          "VARCHAR(9), aggregate_id VARCHAR(9), event_type VARCHAR(9), event_source VARCHAR(9), publish_channel "
          "VARCHAR(9), event_payload TEXT, publish_status INT NOT NULL DEFAULT 0, deleted INT NOT NULL DEFAULT 0)");
      TableModel model;
      model.table = table;
      for (const char* name : {"id", "event_no", "aggregate_id", "event_payload", "publish_status", "deleted"})
        model.columns[name] = name;
      model.status = {{"0"}, {}, {}, {"2"}, {}, {"4"}, false};
      store = this->shop->adopt(model);
    } else {
      store = open_store(this->shop->url()).connect();
    }
    UNSCOPED_INFO("table " << table);
  }

  void run(const std::string& sql) { this->shop->run(sql); }
  /// The first letter of a number is its aggregate.
  [[nodiscard]] static std::string row(const std::string& id, const std::string& number) {
    return "(" + id + ", '" + number + "', 'O', '" + number.substr(0, 1) + "', 'T', 'shop', 'MQ', '{}')";
  }
  [[nodiscard]] std::string writing(const std::string& rows) const {
    return "INSERT INTO " + table +
           " (id, event_no, aggregate_type, aggregate_id, event_type, event_source, publish_channel, event_payload) "
           "VALUES " +
           rows;
  }
  void write(std::int64_t id, const std::string& number) { run(writing(row(std::to_string(id), number))); }
  /// Events of the aggregate `x`, at every tenth id from `first` on.
  void write_many(std::int64_t first, int count) {
    std::string rows;
    for (std::int64_t at = 0; at < count; ++at)
      rows += (at == 0 ? "" : ", ") + row(std::to_string(first + 10 * at), "x" + std::to_string(at));
    run(writing(rows));
  }
  void set(const std::string& number, const std::string& assignment) {
    run("UPDATE " + table + " SET " + assignment + " WHERE event_no = '" + number + "'");
  }
  void subscribe(const std::string& name, bool paused = false) {
    Subscription one = subscription_named(name);
    if (paused) one.paused = Subscription::Pause{};
    REQUIRE(Subscriptions(*store).add(one));
  }
  void resume(const std::string& name) {
    REQUIRE(Subscriptions(*store).change(name, [](Subscription& one) { one.paused.reset(); }));
  }
  /// What has arrived there since the last call. A second passes on the relay's stopwatch.
  Numbers arrivals(const std::string& name = "one") {
    if (relay == nullptr) relay = subscribers.relay(*store);
    subscribers.drain(*relay);
    return std::exchange(subscribers[name].taken, {});
  }
  /// Of the last subscription by name: waiting, cancelled and lost.
  std::array<std::uint64_t, 3> counts() {
    const SubscriptionStats stats = Subscriptions(*store).stats().back();
    return {stats.waiting, stats.cancelled, stats.lost};
  }
  using Counts = std::array<std::uint64_t, 3>;

  std::string table{"biz_outbox_event"};
  std::unique_ptr<IEventRepository> store;
  Subscribers subscribers;
  std::unique_ptr<SubscriptionRelay> relay;
};
using PlainWriter = WithPlainWriter<InShops, true>;
using PlainWriterOfOutbox = WithPlainWriter<InShops, false>;
using PlainWriterOnServers = WithPlainWriter<OnServers, true>;

TEST_CASE_METHOD(PlainWriter, "a subscription gets a new event with a lower id, even if a route delivered it first") {
  write(kSnowflake, "old");
  subscribe("one");
  REQUIRE(arrivals().empty());
  write(7, "routed");
  REQUIRE(deliver_all(*store).size() == 2);
  write(5, "pending");
  CHECK(counts() == Counts{2, 0, 0});
  CHECK(arrivals() == Numbers{"pending", "routed"});
  CHECK(arrivals().empty());
}

TEST_CASE_METHOD(PlainWriter, "a subscription gets a new row that another program has already marked as succeeded") {
  write(kSnowflake, "old");
  subscribe("one");
  REQUIRE(arrivals().empty());
  write(7, "finished");
  set("finished", "publish_status = 2");
  subscribers.stopwatch += 1s;
  CHECK(arrivals() == Numbers{"finished"});
}

TEST_CASE_METHOD(PlainWriter,
                 "events that commit late still reach a subscription in order, however many events are pending") {
  subscribe("one");
  write_many(kSnowflake, 2500);
  REQUIRE(arrivals().size() == 2500);
  write(kSnowflake + 24'981, "a1");
  write(kSnowflake + 24'982, "a2");
  write(kSnowflake + 30'000, "a3");
  relay = subscribers.relay(*store);  // Its scan begins at the front, and finds the first two only later.
  CHECK(arrivals() == Numbers{"a1", "a2", "a3"});
}

TEST_CASE_METHOD(PlainWriterOfOutbox, "a subscription finds a new id in a gap among thousands of pending events") {
  subscribe("one");
  write_many(kSnowflake, 3500);
  const std::string one_time = shop->is_sqlite() ? "1000000" : "'1971-01-01'";
  run("UPDATE biz_outbox_event SET next_retry_time = " + one_time + " WHERE id > " +
      std::to_string(kSnowflake + 12'000));
  REQUIRE(arrivals().size() == 3500);
  write(kSnowflake + 11'991, "a");
  write(kSnowflake + 34'981, "b");
  set("b", "next_retry_time = " + one_time);
  Numbers found;
  for (int steps = 0; steps < 4; ++steps)
    for (const std::string& number : arrivals()) found.push_back(number);
  CHECK(found == Numbers{"a", "b"});
}

TEST_CASE_METHOD(PlainWriterOfOutbox,
                 "subscriptions deliver the whole range of 64-bit ids in the same order as routes") {
  subscribe("one");
  const Numbers ids = shop->is_sqlite()
                          ? Numbers{"-9223372036854775808", "-1", "1", "9223372036854775807"}
                          : Numbers{"1", "9223372036854775807", "9223372036854775808", "18446744073709551614"};
  for (const std::size_t at : {3U, 1U, 0U, 2U}) run(writing(row(ids[at], "a" + std::to_string(at))));
  subscribers["one"].answer = [](const Event& event) {
    return event.event_no == "a1" ? Outcome::retry("HTTP 500") : Outcome::delivered();
  };
  CHECK(arrivals() == Numbers{"a0"});
  subscribers["one"].answer = {};
  CHECK(Subscriptions(*store).requeue("one", {}) == 1);
  CHECK(arrivals() == Numbers{"a1", "a2", "a3"});
  CHECK(counts() == Counts{0, 0, 0});
}

TEST_CASE_METHOD(PlainWriterOnServers,
                 "a transaction that is open while the first subscription is added is not missed") {
  const auto slow = shop->connect();
  slow->run("BEGIN");
  slow->run(writing(row("1", "a1")));
  write(2, "old");
  subscribe("one");
  REQUIRE(arrivals().empty());
  slow->run("COMMIT");
  write(3, "a2");
  CHECK(arrivals() == Numbers{"a1", "a2"});
}

TEST_CASE_METHOD(PlainWriter, "deleting a row counts its deliveries as lost, and putting the row back restores them") {
  subscribe("one", true);
  write(1, "a1");
  REQUIRE(arrivals().empty());
  const bool softly = GENERATE(false, true);
  softly ? set("a1", "deleted = 1") : run("DELETE FROM " + table);
  REQUIRE(arrivals().empty());
  CHECK(counts() == Counts{0, 0, 1});
  softly ? set("a1", "deleted = 0") : write(1, "a1");
  resume("one");
  CHECK(arrivals() == Numbers{"a1"});
}

TEST_CASE_METHOD(PlainWriter,
                 "cancelling a row with SQL cancels its deliveries, and resetting it to pending restores them") {
  subscribe("one", true);
  write(1, "a1");
  REQUIRE(arrivals().empty());
  set("a1", "publish_status = 4");
  REQUIRE(arrivals().empty());
  CHECK(counts() == Counts{0, 1, 0});
  set("a1", "publish_status = 0");
  REQUIRE(deliver_all(*store) == Numbers{"a1"});
  resume("one");
  CHECK(arrivals() == Numbers{"a1"});
  CHECK(counts() == Counts{0, 0, 0});
}

TEST_CASE_METHOD(PlainWriter, "an event that gets the id of a deleted one is new to subscriptions") {
  subscribe("one");
  subscribe("paused", true);
  write(1, "first");
  REQUIRE(arrivals() == Numbers{"first"});
  shop->run("DELETE FROM " + table, "TRUNCATE " + table);
  write(1, "second");
  REQUIRE(deliver_all(*store) == Numbers{"second"});
  resume("paused");
  CHECK(arrivals() == Numbers{"second"});
  CHECK(arrivals("paused") == Numbers{"second"});
  CHECK(counts() == Counts{0, 0, 1});
}

TEST_CASE_METHOD(PlainWriterOfOutbox,
                 "a subscription does not get an unwanted event that reuses the id of a deleted one") {
  Subscription picky = subscription_named("one");
  picky.wants.event_types = {"T"};
  REQUIRE(Subscriptions(*store).add(picky));
  write(1, "wanted");
  relay = subscribers.relay(*store);
  (void)relay->step(0);
  run("DELETE FROM biz_outbox_event");
  write(1, "other");
  set("other", "event_type = 'U', create_time = " + std::string(shop->is_sqlite() ? "1000000" : "'1971-01-01'"));
  CHECK(relay->step(1).deliveries.empty());  // No time has passed, so no scan has run.
  CHECK(arrivals().empty());
  CHECK(counts() == Counts{0, 0, 1});
}

TEST_CASE_METHOD(PlainWriterOfOutbox,
                 "an event that is written again after a purge is sent again, and not purged before") {
  subscribe("one");
  const std::string one_time = shop->is_sqlite() ? "1000000" : "'1971-01-01'";
  for (const char* number : {"same", "same", "other"}) {
    write(1, number);
    set(number, "create_time = " + one_time);
    REQUIRE(deliver_all(*store).size() == 1);
    CHECK(store->purge(store->now() + 48h, 10) == 0);
    CHECK(arrivals() == Numbers{number});
    CHECK(store->purge(store->now() + 48h, 10) == 1);
  }
  write(1, "deleted");
  REQUIRE(arrivals().size() == 1);
  run("DELETE FROM biz_outbox_event");
  write(1, "behind its mark");
  REQUIRE(deliver_all(*store).size() == 1);
  CHECK(store->purge(store->now() + 48h, 10) == 0);
  CHECK(arrivals() == Numbers{"behind its mark"});
}

// The test plays a replay that has the subscriptions' lock and commits only after the purge has found the event.
TEST_CASE_METHOD(PlainWriterOfOutbox, "a purge keeps an event that a concurrent replay queues for a subscription") {
  subscribe("one");
  write(1, "a1");
  REQUIRE(deliver_all(*store).size() == 1);
  REQUIRE(arrivals().size() == 1);
  const auto elsewhere = open_store(shop->url()).connect();
  std::future<std::size_t> purged;
  ISubscriptionTables& tables = *store->subscription_tables();
  tables.write([&] {
    tables.enqueue(tables.rows().at(0).id, std::vector<std::int64_t>{1}, Timestamp{});
    purged = std::async(std::launch::async, [&] { return elsewhere->purge(elsewhere->now() + 48h, 10); });
    (void)purged.wait_for(300ms);  // The purge can't end before the commit, so this only gives it time to search.
  });
  CHECK(purged.get() == 0);
}

// The texts are as release 4bbc355 wrote them. Its relays marked the old events only after they had started.
TEST_CASE_METHOD(PlainWriterOfOutbox,
                 "subscriptions created by an earlier release get no old event and miss no new one") {
  subscribe("one");
  write(10, "old");
  write(20, "older");
  write(30, "queued");
  write(40, "unseen");
  const bool had_a_relay = GENERATE(false, true);
  ISubscriptionTables& tables = *store->subscription_tables();
  tables.write([&] {
    const auto id = tables.rows().at(0).id;
    tables.define(id, R"({"created":4102444800000000,"newest":20,"to":"test:one"})");
    tables.set_head(R"({"gaps":[[21,29,9,0,1700000000000000]],"passed":1,"revision":4294967299,"tail":30,"turn":7})");
    tables.put_marks(std::vector<ISubscriptionTables::Mark>{{30, std::to_string(id) + ","}});
    if (had_a_relay) tables.put_marks(std::vector<ISubscriptionTables::Mark>{{10, ""}, {20, ""}});
    tables.enqueue(id, std::vector<std::int64_t>{30}, store->now());
  });
  CHECK(counts() == Counts{2, 0, 0});
  if (had_a_relay) write(5, "lower");
  CHECK(arrivals() == (had_a_relay ? Numbers{"lower", "queued", "unseen"} : Numbers{"queued", "unseen"}));
  write(1, "lowest");
  CHECK(arrivals() == Numbers{"lowest"});
}

}  // namespace
}  // namespace waybill::test
