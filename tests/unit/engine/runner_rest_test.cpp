// When a runner rests, for how long, and when its drain is over.

#include <atomic>

#include "core/internal/partition_lease.hpp"
#include "engine/gate_driver.hpp"
#include "engine/runner_fixture.hpp"
#include "waybill/forwarding_repository.hpp"

namespace waybill::test {
namespace {

/// What all connections of a runner have been asked, and how they answer.
struct Asked {
  std::atomic<int> claims{0};
  std::atomic<int> empty_heartbeats{0};
  std::atomic<int> lease_looks{0};
  std::atomic<Duration> wait{};
  int unfinished_claims{0};  ///< So many claims at the start find nothing, and say that there is more.
  bool is_at_rest{false};
};

class AskedStore final : public ForwardingRepository {
 public:
  AskedStore(std::unique_ptr<IEventRepository> inner, Asked& asked)
      : ForwardingRepository(std::move(inner)), asked_(asked) {}

  ClaimResult claim(const ClaimRequest& request) override {
    if (asked_.claims++ < asked_.unfinished_claims) return {.events = {}, .more = true, .next_due = {}};
    ClaimResult result = inner_->claim(request);
    result.at_rest = asked_.is_at_rest;
    return result;
  }
  std::vector<SettleStatus> extend(std::span<const Token> tokens, Duration lease) override {
    if (tokens.empty()) ++asked_.empty_heartbeats;
    return inner_->extend(tokens, lease);
  }
  std::optional<std::string> note(std::string_view name) override {
    if (name.starts_with("partitions ")) ++asked_.lease_looks;
    return inner_->note(name);
  }
  bool wait_for_work(Duration timeout) override {
    asked_.wait = timeout;
    return inner_->wait_for_work(timeout);
  }

 private:
  Asked& asked_;
};

/// The store's clock stands still, so no lease runs out.
class Resting : public Running {
 protected:
  Resting() {
    database = make_memory_database({.clock = std::make_shared<ManualClock>()});
    open = [this] { return std::make_unique<AskedStore>(make_memory_repository(database), asked); };
  }
  RunSummary run_until(const std::function<bool()>& condition) {
    RelayRunner runner = make_runner();
    RunSummary summary;
    std::thread running([&] { summary = runner.run(); });
    CHECK(eventually(condition));
    runner.stop();
    running.join();
    return summary;
  }

  Asked asked;
};

TEST_CASE_METHOD(Resting, "RelayRunner refuses options without any worker") {
  options.workers.clear();
  CHECK_THROWS_AS(make_runner(), ConfigError);
}

TEST_CASE_METHOD(Resting, "a drain continues while the store reports that its scan is incomplete") {
  options.drain = true;
  asked.unfinished_claims = 5;
  append(1);
  CHECK(make_runner().run().total.delivered == 1);
}

TEST_CASE_METHOD(Resting, "a drain waits for partitions that another relay is about to give up") {
  const auto store = make_memory_repository(database);
  PartitionLease other("all", "other", 30s);
  REQUIRE(other.renew(*store));
  options.drain = true;
  options.partition_group = "all";
  append(1);
  RelayRunner runner = make_runner();
  std::thread running([&] { (void)runner.run(); });
  CHECK(eventually([&] { return asked.lease_looks >= 5; }));
  other.resign(*store);
  running.join();
  CHECK(sink.size() == 1);
}

TEST_CASE_METHOD(Resting, "a worker that overlaps batches acknowledges its last batch before it goes idle") {
  options.overlap = true;
  options.relay.claim.limit = 2;
  options.poll = options.relay.recovery_interval = kForever;
  append(5);
  run_until([&] { return stats().of(Status::succeeded) == 5; });
}

TEST_CASE_METHOD(Resting, "a worker does not wake for expired leases while its store has none that could expire") {
  options.poll = kForever;
  asked.is_at_rest = true;
  run_until([&] { return asked.wait.load() > options.relay.recovery_interval; });
}

TEST_CASE_METHOD(Resting, "an idle worker calls the steer callback once per poll, and sends no empty heartbeat") {
  options.poll = options.relay.delivery_budget = 1ms;
  options.relay.claim.lease = 3ms;
  std::atomic<int> steered{0};
  options.steer = [&](IEventRepository&) { return ++steered < 0; };
  append(1);
  run_until([&] { return asked.claims >= 30; });
  // The delivery adds a step that makes an exchange, and a look after its claim.
  CHECK(steered <= asked.claims + 3);
  CHECK(asked.empty_heartbeats == 0);
}

TEST_CASE_METHOD(Resting, "a run's summary does not report a down destination that the run was not draining") {
  std::vector<Route> routes(2);
  routes[0] = {RoutePattern::parse("invoices"), "down", nullptr};
  routes[1] = {RoutePattern{}, "up", std::make_unique<SinkTransport>(sink)};
  HeldPass pass = take_pass(*routes[0].gate, 1, kNow);
  report_to(*routes[0].gate, pass, std::vector{Outcome::unavailable("down")}, kNow);
  pass.reduce(0);
  options.drain = GENERATE(false, true);
  if (!options.drain) routes[0].transport = std::make_unique<SinkTransport>(sink);
  RelayRunner runner(
      open, [&](std::size_t) { return std::move(routes); }, options, telemetry);
  runner.stop();
  CHECK_FALSE(runner.run().breaker_open);
}

TEST_CASE_METHOD(Resting,
                 "a hanging delivery that is ended at shutdown has its outcome recorded, and is not released") {
  const RelayRunner* stopped = nullptr;
  options.shutdown_deadline = 0s;
  options.on_stuck = [&] {
    sink.open();
    return eventually([&] { return stopped->problem() == "not running"; });
  };
  append(1);
  RelayRunner runner = make_runner();
  stopped = &runner;
  CHECK(stop_stuck(runner).stuck);
  CHECK_FALSE(logged("were released"));
  CHECK(stats().of(Status::succeeded) == 1);
}

}  // namespace
}  // namespace waybill::test
