// Subscriptions on tables that programs write with plain SQL: keys of any kind, commits in any order.

#include "adopted/tables.hpp"
#include "support/subscribers.hpp"

namespace waybill::test {
namespace {

template <class Shops>
class WithPostcards : public Shops {
 protected:
  void adopt(const std::string& key) {
    this->shop->run("CREATE TABLE postcard (k " + key +
                    " PRIMARY KEY, nr VARCHAR(20) NOT NULL UNIQUE, who VARCHAR(20) DEFAULT 'Ada', body TEXT, state "
                    "VARCHAR(8) NOT NULL DEFAULT 'NEW', sent DATETIME NULL)");
    TableModel model;
    model.table = "postcard";
    model.columns = {{"id", "k"},
                     {"event_no", "nr"},
                     {"aggregate_id", "who"},
                     {"event_payload", "body"},
                     {"publish_status", "state"},
                     {"published_time", "sent"}};
    model.status = {{"NEW"}, {}, {}, {"SENT"}, {}, {}, true};
    model.time_zone = "+00:00";
    store = this->shop->adopt(model);
    REQUIRE(Subscriptions(*store).add(subscription_named("one")));
    relay = subscribers.relay(*store);
  }
  std::string writing(const std::string& key, const std::string& number) const {
    return "INSERT INTO postcard (k, nr, body) VALUES (" +
           (key == "NULL" && this->shop->is_postgres() ? "DEFAULT" : key) + ", '" + number + "', '{}')";
  }
  void write(const std::string& key, const std::string& number) { this->shop->run(writing(key, number)); }
  const Numbers& drained() {
    subscribers.drain(*relay);
    return subscribers["one"].taken;
  }
  std::size_t purge_all() {
    this->shop->clock->advance(1min);
    return store->purge(store->now(), 100);
  }

  std::unique_ptr<IEventRepository> store;
  Subscribers subscribers;
  std::unique_ptr<SubscriptionRelay> relay;
};
using Postcards = WithPostcards<InAllShops>;
using PostcardsOnServers = WithPostcards<OnAllServers>;

TEST_CASE_METHOD(Postcards, "a row with a text key is not purged until subscriptions have received it") {
  adopt("VARCHAR(20)");
  subscribers["one"].answer = [](const Event&) { return Outcome::retry("HTTP 500"); };
  write("'zebra'", "first");
  REQUIRE(deliver_all(*store) == Numbers{"first"});
  CHECK(purge_all() == 0);
  CHECK(drained().empty());
  write("'ant'", "second");
  REQUIRE(succeed(*store, claim_soon(*store).at(0)) == SettleStatus::applied);
  CHECK(purge_all() == 0);
  subscribers["one"].answer = {};
  CHECK(drained() == Numbers{"first", "second"});
  CHECK(purge_all() == 2);
}

TEST_CASE_METHOD(Postcards, "a subscription gets a late row with a lower key, before the rows with higher keys") {
  adopt("BIGINT");
  for (int at = 1; at <= 20; ++at) write(std::to_string(1000 * at), "early" + std::to_string(at));
  REQUIRE(drained().size() == 20);
  subscribers["one"].taken.clear();
  write("1500", "late");
  write("19500", "later");
  write("30000", "new");
  CHECK(drained() == Numbers{"late", "later", "new"});
  write("2500", "alone");
  CHECK(drained().back() == "alone");
  shop->clock->advance(2h);
  write("3500", "much later");
  CHECK(drained() == Numbers{"late", "later", "new", "alone", "much later"});
}

TEST_CASE_METHOD(Postcards, "a purge never causes the table to reuse a key that subscriptions have already seen") {
  adopt(shop->is_sqlite() ? "INTEGER" : "INTEGER AUTO_INCREMENT");
  for (const char* number : {"a", "b"}) write("NULL", number);
  REQUIRE(deliver_all(*store).size() == 2);
  REQUIRE(drained().size() == 2);
  CHECK(purge_all() == (shop->is_sqlite() ? 1U : 2U));  // a server remembers its highest key
  write("NULL", "c");
  CHECK(drained().back() == "c");
}

TEST_CASE_METHOD(Postcards, "a row that its owner deletes before a subscription has it is counted as lost") {
  adopt("BIGINT");
  subscribers["one"].answer = [](const Event&) { return Outcome::retry("HTTP 500"); };
  write("1", "gone");
  write("2", "behind");
  REQUIRE(drained().empty());
  shop->run("DELETE FROM postcard WHERE k = 1");
  subscribers["one"].answer = {};
  shop->clock->advance(1min);
  CHECK(drained() == Numbers{"behind"});
  CHECK(Subscriptions(*store).stats().at(0).lost == 1);
}

TEST_CASE_METHOD(PostcardsOnServers,
                 "a subscription gets the event of a transaction that commits late, before newer events") {
  adopt("BIGINT AUTO_INCREMENT");
  const auto slow = shop->connect();
  slow->run("BEGIN");
  slow->run(writing("NULL", "slow"));
  write("NULL", "quick");
  REQUIRE(drained() == Numbers{"quick"});
  slow->run("COMMIT");
  write("NULL", "after");
  REQUIRE(deliver_all(*store).size() == 3);
  CHECK(drained() == Numbers{"quick", "slow", "after"});
}

}  // namespace
}  // namespace waybill::test
