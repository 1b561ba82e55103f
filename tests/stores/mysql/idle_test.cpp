// What a relay that has slowed down asks of the server, and that its one look shows all that it must act on.

#include <atomic>
#include <thread>

#include "core/internal/store_services.hpp"
#include "mysql/mysql_fixture.hpp"
#include "waybill/relay_runner.hpp"

namespace waybill::test {
namespace {

class Dozing : protected OnSharedServers {
 protected:
  /// Appends events, and then changes their rows as another program would.
  void add(const std::string& prefix, int count, const std::string& changes) {
    (void)other->append(make_events(prefix, count));
    database.run("UPDATE biz_outbox_event SET " + changes + " WHERE event_no LIKE '" + prefix + "%'");
  }
  void come_to_rest() {
    for (int round = 0; round < 2; ++round) REQUIRE(store->claim(claim_request()).events.empty());
    REQUIRE_FALSE(care.has_news());
  }

  std::unique_ptr<IEventRepository> other = open();
  std::unique_ptr<IEventRepository> store = open();
  detail::StoreServices& care = store->services();
};

TEST_CASE_METHOD(Dozing, "the idle check reports each change that a claim would find exactly once", "[idle]") {
  add("later", 2, "next_retry_time = UTC_TIMESTAMP() + INTERVAL 2 DAY");
  SECTION("a new due time") {
    come_to_rest();
    add("e", 1, "next_retry_time = UTC_TIMESTAMP() + INTERVAL 1 DAY");
  }
  SECTION("a lease that has run out") {
    add("e", 1, "publish_status = 1, locked_by = 'gone', lock_until = UTC_TIMESTAMP() + INTERVAL 1 DAY");
    come_to_rest();
    database.run("UPDATE biz_outbox_event SET lock_until = UTC_TIMESTAMP() WHERE publish_status = 1");
  }
  SECTION("a retry behind many dead events") {
    add("dead", 40, "publish_status = 3");
    come_to_rest();
    add("e", 1, "publish_status = 3, next_retry_time = UTC_TIMESTAMP(6)");
  }
  SECTION("the last of many dead events is cancelled") {
    add("dead", 40, "publish_status = 3");
    come_to_rest();
    database.run("UPDATE biz_outbox_event SET publish_status = 4 WHERE event_no = 'dead40'");
  }
  CHECK(care.has_news());
  CHECK_FALSE(care.has_news());
}

TEST_CASE_METHOD(Dozing, "the idle check keeps reporting a due event until it is claimed", "[idle]") {
  come_to_rest();
  (void)append(*other, make_event("e1"));
  for (int round = 0; round < 2; ++round) CHECK(care.has_news());
  REQUIRE(other->claim(claim_request()).events.size() == 1);
  CHECK_FALSE(care.has_news());
}

TEST_CASE_METHOD(Dozing, "wake() interrupts an idle wait", "[idle]") {
  store->wake();
  care.doze(kForever);
  SUCCEED();
}

class CountingDestination final : public ITransport {
 public:
  explicit CountingDestination(std::atomic<std::size_t>& count) : count_(count) {}

  std::vector<Outcome> deliver(std::span<const Event> events, Duration /*budget*/) override {
    count_ += events.size();
    std::vector<Outcome> outcomes(events.size(), Outcome::delivered());
    return outcomes;
  }

 private:
  std::atomic<std::size_t>& count_;
};

class Counted : protected OnPrivateServers {
 protected:
  /// Returns how many statements the server has received, without those that ask for that.
  long statements() {
    REQUIRE(mysql_query(counter.handle(), "SHOW GLOBAL STATUS LIKE 'Questions'") == 0);
    const std::unique_ptr<MYSQL_RES, decltype(&mysql_free_result)> rows(mysql_store_result(counter.handle()),
                                                                        mysql_free_result);
    return std::stol(mysql_fetch_row(rows.get())[1]) - ++asked;
  }

  PlainClient counter{options};
  long asked{0};
};

TEST_CASE_METHOD(Counted, "an idle check costs two SQL statements", "[idle]") {
  const std::unique_ptr<IEventRepository> store = open();
  (void)store->services().has_news();
  const long before = statements();
  for (int round = 0; round < 20; ++round) {
    store->services().doze(0ms);
    CHECK_FALSE(store->services().has_news());
  }
  CHECK(statements() - before < 50);  // Every 10 s it also asks whether the server is read-only.
}

// The full pause takes 40 s to reach. After 4 s the relay sends about 20 statements a second, and 70 without the rule.
// A busy machine only lowers the rate.
TEST_CASE_METHOD(Counted, "an idle relay sends under 45 statements a second, and still delivers", "[idle]") {
  std::atomic<std::size_t> delivered{0};
  RunnerOptions running;
  running.relay.claim.owner = "idle";
  running.workers = {3};
  running.idle_poll = 1s;
  const auto routes = [&](std::size_t) {
    std::vector<Route> all;
    all.push_back(Route{RoutePattern{}, "counted", std::make_unique<CountingDestination>(delivered)});
    return all;
  };
  NoTelemetry telemetry;
  RelayRunner runner([this] { return open(); }, routes, running, telemetry);
  std::thread relay([&] { (void)runner.run(); });
  CHECK(eventually([&] { return runner.pace().is_slow() && runner.pace().quiet > 4s; }, scaled(30s)));
  const Duration begun = steady_time();
  const long before = statements();
  std::this_thread::sleep_for(2s);
  const long sent = statements() - before;
  CHECK(sent * 1000ms / (steady_time() - begun) < 45);

  const Duration quiet = runner.pace().quiet;
  (void)append(*open(), make_event("e1"));
  CHECK(eventually([&] { return delivered == 1 && runner.pace().quiet < quiet; }));
  runner.stop();
  relay.join();
}

}  // namespace
}  // namespace waybill::test
