// What a relay does with an outcome whose row another transaction has locked.

#include <atomic>
#include <thread>

#include "engine/runner_fixture.hpp"
#include "waybill/forwarding_repository.hpp"

namespace waybill::test {
namespace {

/// The lock on the first event's row, and what has met it.
struct FirstRowLock {
  std::atomic<bool> held{true};
  std::atomic<int> settlements{0};
  std::atomic<int> heartbeats{0};
  std::atomic<int> claims{0};
};

/// Answers as a server with row locks does. Who would wait for the lock is told `busy`.
class WithLockedRow final : public ForwardingRepository {
 public:
  WithLockedRow(std::unique_ptr<IEventRepository> inner, FirstRowLock& lock)
      : ForwardingRepository(std::move(inner)), lock_(lock) {}

  ClaimResult claim(const ClaimRequest& request) override {
    ++lock_.claims;
    return inner_->claim(request);
  }
  std::vector<SettleStatus> settle(std::span<const Settlement> settlements) override {
    std::vector<SettleStatus> statuses;
    for (const Settlement& one : settlements) {
      const bool locked = lock_.held && one.token.id == 1;
      if (locked && !one.skip_locked) throw StorageError(ErrorCode::busy, "lock wait time-out");
      if (locked) ++lock_.settlements;
      statuses.push_back(locked ? SettleStatus::locked : inner_->settle({&one, 1}).front());
    }
    return statuses;
  }
  ExchangeResult exchange(std::span<const Settlement> settlements, const ClaimRequest& request) override {
    return {settle(settlements), claim(request)};
  }
  std::vector<SettleStatus> extend(std::span<const Token> tokens, Duration /*lease*/) override {
    ++lock_.heartbeats;
    return std::vector(tokens.size(), SettleStatus::locked);
  }

 private:
  FirstRowLock& lock_;
};

class BesideLock : public Running {
 protected:
  BesideLock() {
    open = [this] { return std::make_unique<WithLockedRow>(make_memory_repository(database), lock); };
    append(3);
  }

  FirstRowLock lock;
};

TEST_CASE_METHOD(BesideLock, "a drain waits for a locked row without busy-looping, and logs which event is locked") {
  options.drain = true;
  RelayRunner runner = make_runner();
  std::thread running([&] { (void)runner.run(); });
  CHECK(eventually([&] { return logged("event 1: another transaction has locked its row"); }));
  CHECK(stats().of(Status::succeeded) == 2);
  CHECK(lock.claims < 50);
  CHECK(lock.settlements < 50);
  lock.held = false;
  running.join();
  CHECK(stats().of(Status::succeeded) == 3);
  CHECK(sink.size() == 3);
}

TEST_CASE_METHOD(BesideLock, "a heartbeat that fails on a locked row is retried soon") {
  options.relay.claim.lease = 4500ms;
  options.relay.delivery_budget = 1s;
  RelayRunner runner = make_runner();
  std::thread running([&] { (void)runner.run(); });
  const auto await_heartbeat = [&] {
    (void)eventually([&, seen = +lock.heartbeats] { return lock.heartbeats > seen; });
  };
  await_heartbeat();
  // The usual beat is a third of the lease.
  for (int beat = 0; beat < 5; ++beat) CHECK(time_of(await_heartbeat) < 1s);
  lock.held = false;
  runner.stop();
  running.join();
}

TEST_CASE_METHOD(BesideLock, "a stopping relay acknowledges all other events before it waits for a locked row") {
  const auto store = open();
  std::vector<Route> routes;
  routes.push_back({RoutePattern{}, "sink", std::make_unique<SinkTransport>(sink)});
  Relay relay(
      *store, std::move(routes), options.relay, [] { return 0.5; }, telemetry);
  REQUIRE(relay.step().delivered == 3);
  CHECK_THROWS_AS(relay.finish(), StorageError);
  CHECK(stats().of(Status::succeeded) == 2);
  CHECK_FALSE(relay.settled());
  CHECK(relay.in_flight().size() == 1);
  lock.held = false;
  CHECK(relay.finish().settled == 1);
  CHECK(relay.settled());
}

TEST_CASE_METHOD(BesideLock, "an outcome that a locked row delays is logged once, before the next batch is delivered") {
  std::vector<std::string> lines;
  options.relay.debug = [&](std::string_view line) {
    if (!line.starts_with("event ")) return;
    lines.emplace_back(line);
    CHECK(sink.size() == 1);
  };
  options.relay.claim.limit = 1;
  const auto store = open();
  std::vector<Route> routes;
  routes.push_back({RoutePattern{}, "sink", std::make_unique<SinkTransport>(sink)});
  Relay relay(
      *store, std::move(routes), options.relay, [] { return 0.5; }, telemetry);
  REQUIRE(eventually([&] { return relay.step().locked == 1 && lock.settlements > 2 && sink.size() == 3; }));
  CHECK(lines == std::vector<std::string>{"event 1: its row is locked; the outcome is put off"});
}

TEST_CASE_METHOD(BesideLock, "lease recovery asks for another step after a full batch, and counts no locked row") {
  ClaimRequest crashed = options.relay.claim;
  crashed.lease = 1us;
  const auto store = open();
  REQUIRE(store->claim(crashed).events.size() == 3);
  let_pass();
  REQUIRE(store->expired(3).size() == 3);
  std::vector<Route> routes;
  routes.push_back({RoutePattern{}, "sink", std::make_unique<SinkTransport>(sink)});
  lock.held = GENERATE(true, false);
  options.relay.recovery_limit = 2;
  Relay relay(
      *store, std::move(routes), options.relay, [] { return 0.5; }, telemetry);
  const StepResult step = relay.step();
  CHECK(step.recovered == (lock.held ? 1 : 2));
  CHECK(step.more == !lock.held);
  CHECK(step.locked == 0);
}

}  // namespace
}  // namespace waybill::test
