// What a runner makes of a store that fails.

#include <atomic>
#include <thread>

#include "engine/runner_fixture.hpp"
#include "waybill/forwarding_repository.hpp"

namespace waybill::test {
namespace {

/// Every third claim or exchange fails.
class ShakyRepository final : public ForwardingRepository {
 public:
  using ForwardingRepository::ForwardingRepository;
  ClaimResult claim(const ClaimRequest& request) override {
    shake();
    return inner_->claim(request);
  }
  ExchangeResult exchange(std::span<const Settlement> settlements, const ClaimRequest& request) override {
    shake();
    return inner_->exchange(settlements, request);
  }

 private:
  void shake() {
    if (++calls_ % 3 == 0) throw StorageError(ErrorCode::busy, "database is locked");
  }
  int calls_{0};
};

TEST_CASE_METHOD(Running, "the loop never dies of a store error") {
  append(10);
  options.relay.claim.limit = 2;
  options.drain = true;
  open = [this] { return std::make_unique<ShakyRepository>(make_memory_repository(database)); };
  RelayRunner runner = make_runner();
  const RunSummary summary = runner.run();
  REQUIRE(summary.total.delivered == 10);
  REQUIRE(summary.store_error.empty());
  REQUIRE(stats().of(Status::succeeded) == 10);
}

TEST_CASE_METHOD(Running, "a run opens no store: one that goes away after open() is waited for") {
  append(3);
  options.drain = true;
  RelayRunner runner = make_runner();
  runner.open();
  open = []() -> std::unique_ptr<IEventRepository> { throw StorageError(ErrorCode::unavailable, "server is away"); };
  REQUIRE(runner.run().total.delivered == 3);
}

/// Claims, but neither extends nor settles for so many calls; below 0: never.
class ForgetfulRepository final : public ForwardingRepository {
 public:
  ForgetfulRepository(std::unique_ptr<IEventRepository> inner, ErrorCode code, int failures)
      : ForwardingRepository(std::move(inner)), code_(code), failures_(failures) {}
  std::vector<SettleStatus> settle(std::span<const Settlement> settlements) override {
    fail();
    return inner_->settle(settlements);
  }
  std::vector<SettleStatus> extend(std::span<const Token> tokens, Duration lease) override {
    fail();
    return inner_->extend(tokens, lease);
  }

 private:
  void fail() {
    if (failures_ == 0) return;
    --failures_;
    throw StorageError(code_, "the store is away");
  }
  ErrorCode code_;
  int failures_;
};

TEST_CASE_METHOD(Running, "a store that is away at the end is waited for, and what was delivered is settled") {
  append(1);
  open = [this] {
    return std::make_unique<ForgetfulRepository>(make_memory_repository(database), ErrorCode::unavailable, 2);
  };
  stop_in_delivery();
  CHECK(logged("recording the last outcomes: the store is away"));
  CHECK(stats().of(Status::succeeded) == 1);
}

TEST_CASE_METHOD(Running, "a store that is broken at the end is not waited for: the lease will run out") {
  append(1);
  options.relay.claim.lease = 60ms;
  options.relay.delivery_budget = 50ms;
  open = [this] {
    return std::make_unique<ForgetfulRepository>(make_memory_repository(database), ErrorCode::corrupt, -1);
  };
  stop_in_delivery("heartbeat: the store is away");
  CHECK(logged("will be delivered again"));
  CHECK(stats().of(Status::in_progress) == 1);
}

TEST_CASE_METHOD(Running, "a store that is away when a stuck delivery's events go back leaves them their lease") {
  append(1);
  options.on_stuck = [] { return false; };
  options.shutdown_deadline = 50ms;
  open = [this] {
    return std::make_unique<ForgetfulRepository>(make_memory_repository(database), ErrorCode::unavailable, 1);
  };
  RelayRunner runner = make_runner();
  CHECK(stop_stuck(runner).stuck);
  CHECK(logged("release: the store is away; the leases will run out"));
  CHECK(stats().of(Status::in_progress) == 1);
  sink.open();  // the destructor waits for the worker
}

/// Watches only after so many failures.
class BlindRepository final : public ForwardingRepository {
 public:
  using ForwardingRepository::ForwardingRepository;
  bool wait_for_work(Duration length) override {
    if (failures_ > 0 && length > Duration{0}) {
      --failures_;
      throw StorageError(ErrorCode::unavailable, "the server hung up");
    }
    return inner_->wait_for_work(length);
  }

 private:
  int failures_{2};
};

TEST_CASE_METHOD(Running, "a relay whose watch over the store fails looks again, and sees what comes then") {
  options.poll = 10min;
  options.relay.recovery_interval = 10min;
  options.workers = {2};
  open = [this] { return std::make_unique<BlindRepository>(make_memory_repository(database)); };
  RelayRunner runner = make_runner();
  std::thread running([&] { (void)runner.run(); });
  CHECK(eventually([&] { return logged("relay: the server hung up"); }));
  append(1);
  CHECK(eventually([&] { return sink.size() == 1; }));
  runner.stop();
  running.join();
}

TEST_CASE_METHOD(Running, "each route has a worker at least") {
  options.workers = {1, 0};
  REQUIRE_THROWS_AS(make_runner(), ConfigError);
}

class BrokenRepository final : public ForwardingRepository {
 public:
  using ForwardingRepository::ForwardingRepository;
  ClaimResult claim(const ClaimRequest&) override { throw StorageError(ErrorCode::corrupt, "malformed"); }
};

TEST_CASE_METHOD(Running, "a drain ends on an error that waiting can't mend") {
  options.drain = true;
  open = [this] { return std::make_unique<BrokenRepository>(make_memory_repository(database)); };
  RelayRunner runner = make_runner();
  REQUIRE(runner.run().store_error == "malformed");
}

/// Fails while the switch is on.
class AwayRepository final : public ForwardingRepository {
 public:
  AwayRepository(std::unique_ptr<IEventRepository> inner, const std::atomic<bool>& away)
      : ForwardingRepository(std::move(inner)), away_(away) {}
  ClaimResult claim(const ClaimRequest& request) override {
    if (away_) throw StorageError(ErrorCode::unavailable, "nobody answers");
    return inner_->claim(request);
  }

 private:
  const std::atomic<bool>& away_;
};

TEST_CASE_METHOD(Running, "a runner has a problem while its store is away, and none before and after") {
  std::atomic<bool> away{false};
  open = [&] { return std::make_unique<AwayRepository>(make_memory_repository(database), away); };
  options.workers = {2};
  RelayRunner runner = make_runner();
  REQUIRE(runner.problem() == "not running");
  std::thread running([&] { (void)runner.run(); });
  let_pass(3s);
  CHECK(runner.problem().empty());
  away = true;
  let_pass(3s);
  CHECK(runner.problem() == "the store: nobody answers");
  away = false;
  let_pass(3s);
  CHECK(runner.problem().empty());
  runner.stop();
  running.join();
  REQUIRE(runner.problem() == "not running");
}

}  // namespace
}  // namespace waybill::test
