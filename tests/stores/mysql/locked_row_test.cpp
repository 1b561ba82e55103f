// An application's open transaction has locked an event's row: that event waits, and no other.

#include <atomic>
#include <thread>

#include "contract/shop_table.hpp"
#include "mysql/mysql_fixture.hpp"
#include "mysql/proxy.hpp"
#include "mysql/statement_trace.hpp"
#include "support/manual_clock.hpp"
#include "waybill/relay_runner.hpp"

namespace waybill::test {
namespace {

using Statuses = std::vector<SettleStatus>;

/// Runs on waybill's table and on one of the user's.
class LockedRow : protected OnSharedServers {
 protected:
  LockedRow() : options(database.options()), application(options) {
    prepare_for_locks();
    options.clock = clock;
    if (!adopted) return;
    database.run(kMysqlShopTable);
    options.table = shop_table();
    MysqlOptions creating = options;
    creating.mode = OpenMode::create;
    (void)open_mysql(creating);
    for (const char* table : {"shop_event", "waybill_delivery"}) database.run(std::string("DELETE FROM ") + table);
  }

  void lock(const std::string& event_no, const std::string& how = "FOR UPDATE") {
    application.run("BEGIN");
    application.run(
        (adopted ? "SELECT * FROM shop_event WHERE nr = '" : "SELECT * FROM biz_outbox_event WHERE event_no = '") +
        event_no + "' " + how);
  }
  void unlock() { application.run("COMMIT"); }

  /// Appends e1 to e3 and claims them.
  static std::vector<Event> claim_three(IEventRepository& store) {
    REQUIRE(store.append(make_events("e", 3)).size() == 3);
    std::vector<Event> events = store.claim(claim_request()).events;
    REQUIRE(events.size() == 3);
    return events;
  }
  static std::vector<Settlement> successes(const std::vector<Event>& events) {
    std::vector<Settlement> settlements;
    for (const Event& event : events)
      settlements.emplace_back(settlement_of(event, Command::succeed)).skip_locked = true;
    return settlements;
  }
  static std::vector<std::int64_t> expired_ids(IEventRepository& store, std::size_t limit) {
    std::vector<std::int64_t> ids;
    for (const ExpiredLease& lease : store.expired(limit)) ids.push_back(lease.token.id);
    return ids;
  }

  const bool adopted = GENERATE(false, true);
  Catch::ScopedMessage table_name{Catch::MessageBuilder("INFO", CATCH_INTERNAL_LINEINFO, Catch::ResultWas::Info)
                                  << (adopted ? "the user's table" : "waybill's table")};
  std::shared_ptr<ManualClock> clock = std::make_shared<ManualClock>();
  MysqlOptions options;
  PlainClient application;
};

TEST_CASE_METHOD(LockedRow, "a locked row blocks neither the acknowledgement of its batch nor the next claim",
                 "[locked]") {
  const auto store = open_mysql(options);
  const std::vector<Settlement> done = successes(claim_three(*store));
  REQUIRE(append(*store, make_event("next")) == AppendStatus::inserted);
  lock("e2", GENERATE("FOR UPDATE", "LOCK IN SHARE MODE"));
  (void)take_sent_statements();
  const ExchangeResult result = store->exchange(done, claim_request());
  // A wait for the lock would have timed out, and the batch would have been settled again event by event.
  for (const std::string& statement : take_sent_statements())
    CHECK_THAT(statement, !Catch::Contains("ROLLBACK") && !Catch::Contains("innodb_lock_wait_timeout"));
  CHECK(result.settled == Statuses{SettleStatus::applied, SettleStatus::locked, SettleStatus::applied});
  CHECK(numbers_of(result.claimed.events) == Numbers{"next"});
  CHECK(settle(*store, done[1]) == SettleStatus::locked);
  unlock();
  CHECK(settle(*store, done[1]) == SettleStatus::applied);
  CHECK(store->stats({}).of(Status::succeeded) == 3);
}

TEST_CASE_METHOD(LockedRow, "a deleted row is not mistaken for a locked one", "[locked]") {
  const auto store = open_mysql(options);
  const std::vector<Settlement> done = successes(claim_three(*store));
  database.run(adopted ? "DELETE FROM shop_event WHERE nr = 'e2'"
                       : "DELETE FROM biz_outbox_event WHERE event_no = 'e2'");
  CHECK(store->settle(done).at(1) == (adopted ? SettleStatus::applied : SettleStatus::fenced));
}

TEST_CASE_METHOD(LockedRow, "a locked row does not block finding out whether a COMMIT without an answer succeeded",
                 "[locked]") {
  Proxy proxy(options.port);
  options.host = "127.0.0.1";
  options.port = proxy.port();
  const auto store = open_mysql(options);
  const std::vector<Settlement> done = successes(claim_three(*store));
  lock("e2");
  proxy.prepare(Proxy::Fault::lose_answer, "COMMIT");
  CHECK(store->settle(done) == Statuses{SettleStatus::applied, SettleStatus::locked, SettleStatus::applied});
  CHECK(proxy.faults() == 1);
  unlock();
  CHECK(settle(*store, done[1]) == SettleStatus::applied);
}

TEST_CASE_METHOD(LockedRow, "a claim of one event goes past a locked row", "[locked]") {
  const auto store = open_mysql(options);
  REQUIRE(store->append(std::vector{make_event("a1", "a"), make_event("a2", "a"), make_event("b1", "b")}).size() == 3);
  lock("a1");
  ClaimRequest request = claim_request(1);
  request.ordering = GENERATE(Ordering::none, Ordering::aggregate);
  CHECK(numbers_of(store->claim(request).events) == Numbers{request.ordering == Ordering::none ? "a2" : "b1"});
}

TEST_CASE_METHOD(LockedRow, "a heartbeat extends the other leases while one row is locked", "[locked]") {
  const auto store = open_mysql(options);
  std::vector<Token> tokens;
  for (const Event& event : claim_three(*store)) tokens.push_back(token_of(event));
  lock("e2");
  // The lease of an event in the user's table is kept in another row.
  const SettleStatus second = adopted ? SettleStatus::applied : SettleStatus::locked;
  CHECK(store->extend(tokens, 1h) == Statuses{SettleStatus::applied, second, SettleStatus::applied});
  CHECK(store->find("e3")->lock_until == clock->now() + 1h);
}

TEST_CASE_METHOD(LockedRow, "lease recovery skips a locked row, and gives its owner a grace period after the lock ends",
                 "[locked]") {
  const auto store = open_mysql(options);
  const std::vector<Event> events = claim_three(*store);
  lock("e1");
  clock->advance(1min);
  CHECK(expired_ids(*store, 2) == std::vector{events[1].id, events[2].id});
  clock->advance(1min);
  unlock();
  CHECK(expired_ids(*store, 1) == std::vector{events[1].id});
  clock->advance(1s);
  CHECK(expired_ids(*store, 1) == std::vector{events[1].id});
  clock->advance(1s);
  CHECK(expired_ids(*store, 1) == std::vector{events[0].id});
}

TEST_CASE_METHOD(LockedRow, "after the clock is set back, the other leases are corrected while one row is locked",
                 "[locked]") {
  const auto store = open_mysql(options);
  (void)claim_three(*store);
  lock("e2");
  clock->advance(-24h);
  CHECK(store->expired(10).empty());
  CHECK(store->find("e3")->lock_until == clock->now() + 30s);
  unlock();
  CHECK(store->expired(10).empty());
  CHECK(store->find("e2")->lock_until == clock->now() + 30s);
}

// At REPEATABLE READ a search that finds nothing locks the gap in the index where the settled event would go.
TEST_CASE_METHOD(OnSharedServers, "a lock on an index range blocks only the acknowledgements of rows in that range",
                 "[locked]") {
  prepare_for_locks();
  const MysqlOptions& options = database.options();
  const auto store = open_mysql(options);
  REQUIRE(store->append(std::vector{make_event("e1", "a"), make_event("e2", "b"), make_event("e3", "c")}).size() == 3);
  std::vector<Settlement> done;
  for (const Event& event : store->claim(claim_request()).events)
    done.emplace_back(settlement_of(event, Command::succeed)).skip_locked = true;
  PlainClient application(options);
  application.run("SET SESSION TRANSACTION ISOLATION LEVEL REPEATABLE READ");
  application.run("BEGIN");
  application.run(
      "SELECT * FROM biz_outbox_event FORCE INDEX (idx_aggregate) WHERE aggregate_type = 'ORDER' AND aggregate_id = "
      "'bb' "
      "FOR UPDATE");
  CHECK(store->exchange(done, claim_request()).settled ==
        Statuses{SettleStatus::applied, SettleStatus::locked, SettleStatus::applied});
  application.run("COMMIT");
  CHECK(settle(*store, done[1]) == SettleStatus::applied);
}

class CallingTransport final : public ITransport {
 public:
  explicit CallingTransport(std::function<void(const Event&)> call) : call_(std::move(call)) {}
  std::vector<Outcome> deliver(std::span<const Event> events, Duration /*budget*/) override {
    for (const Event& event : events) call_(event);
    return std::vector<Outcome>(events.size(), Outcome::delivered());
  }

 private:
  std::function<void(const Event&)> call_;
};

TEST_CASE_METHOD(LockedRow, "a row locked past its lease blocks no other event, and nothing is resent", "[locked]") {
  options.clock = nullptr;
  std::atomic<int> deliveries{0};
  const auto routes = [&](std::size_t) {
    std::vector<Route> all;
    all.push_back({RoutePattern{}, "destination", std::make_unique<CallingTransport>([&](const Event& event) {
                     if (event.event_no == "e2") lock("e2");
                     ++deliveries;
                   })});
    return all;
  };
  RunnerOptions running;
  running.relay.claim.owner = "relay";
  running.relay.claim.lease = brief_patience();
  running.relay.delivery_budget = brief_patience() - 100ms;
  running.relay.recovery_interval = running.poll = 20ms;
  running.workers = {2};
  NoTelemetry telemetry;
  RelayRunner runner([&] { return open_mysql(options); }, routes, running, telemetry);
  const auto store = open_mysql(options);
  REQUIRE(store->append(make_events("e", 3)).size() == 3);
  std::thread relay([&] { (void)runner.run(); });
  const auto have_succeeded = [&](std::uint64_t count) {
    return eventually([&] { return store->stats({}).of(Status::succeeded) == count; });
  };
  CHECK(have_succeeded(2));
  const Timestamp over = store->now() + brief_patience() + 200ms;
  CHECK(eventually([&] { return store->now() > over; }));
  CHECK(store->append(make_events("later", 2)).size() == 2);
  CHECK(have_succeeded(4));
  unlock();
  CHECK(have_succeeded(5));
  runner.stop();
  relay.join();
  CHECK(deliveries == 5);
  CHECK(runner.total().recovered + runner.total().fenced == 0);
}

}  // namespace
}  // namespace waybill::test
