// A runner that is steered, and lets its idle workers sleep.

#include <atomic>
#include <future>

#include "engine/gate_driver.hpp"
#include "engine/runner_fixture.hpp"
#include "support/manual_clock.hpp"
#include "waybill/forwarding_repository.hpp"

namespace waybill::test {
namespace {

using namespace std::chrono_literals;

/// Three workers behind one gate, which follows `paused`.
class Steered : public Running {
 protected:
  class Counted final : public ForwardingRepository {
   public:
    explicit Counted(Steered& test) : ForwardingRepository(make_memory_repository(test.database)), test_(test) {}
    ClaimResult claim(const ClaimRequest& request) override {
      ++test_.claims;
      if (test_.pauses_in_claim.exchange(false)) test_.paused = true;
      return inner_->claim(request);
    }

   private:
    Steered& test_;
  };

  Steered() {
    options.workers = {3};
    options.poll = options.relay.recovery_interval = 1ms;
    options.trust_wakeups = true;
    options.steer = [this](IEventRepository&) {
      const std::lock_guard lock(steering);
      ++looks;
      if (gate->is_paused() == paused) return false;
      gate->set_paused(paused);
      return true;
    };
    options.on_activity = [this] { ++activities; };
  }
  ~Steered() {
    sink.open();
    if (runner) runner->stop();
  }

  void start() {
    const auto routes = [this](std::size_t) {
      std::vector<Route> one;
      one.push_back(Route{RoutePattern{}, "sink", std::make_unique<SinkTransport>(sink), {}, gate});
      return one;
    };
    runner.emplace([this] { return std::make_unique<Counted>(*this); }, routes, options, telemetry);
    summary = std::async(std::launch::async, [this] { return runner->run(); });
  }
  /// Whether there are many looks without a claim or other activity.
  [[nodiscard]] bool falls_asleep() {
    let_pass(1s);
    const int before = claims + activities;
    const int enough = looks + 20;
    return eventually([&] { return looks >= enough; }) && claims + activities == before;
  }

  std::shared_ptr<Gate> gate = std::make_shared<Gate>();
  std::mutex steering;
  std::atomic<bool> paused{false};
  std::atomic<bool> pauses_in_claim{false};
  std::atomic<int> looks{0};
  std::atomic<int> claims{0};
  std::atomic<int> activities{0};
  std::optional<RelayRunner> runner;
  std::future<RunSummary> summary;
};

TEST_CASE_METHOD(Steered, "idle workers wake up for a new event and for the end of a pause") {
  start();
  for (std::size_t round = 0; round < 6; ++round) {
    paused = round % 2 == 1;
    REQUIRE(falls_asleep());
    append(1);
    if (paused) {
      REQUIRE(falls_asleep());
      CHECK(sink.size() == round);
      paused = false;
    }
    let_pass();
    REQUIRE(sink.size() == round + 1);
  }
  CHECK(runner->problem().empty());
  let_pass();
  CHECK(activities >= 2);
}

TEST_CASE_METHOD(Steered, "a batch is released if its route was paused while the claim was running") {
  options.workers = {1};
  append(1);
  pauses_in_claim = true;
  start();
  let_pass();
  REQUIRE(runner->total().released == 1);
  CHECK(sink.size() == 0);
  paused = false;
  let_pass();
  CHECK(sink.size() == 1);
}

TEST_CASE_METHOD(Steered, "idle workers take over an event as soon as its lease expires") {
  append(1);
  ClaimRequest request;
  request.owner = "crashed";
  request.lease = 200ms;
  REQUIRE(make_memory_repository(database)->claim(request).events.size() == 1);
  start();
  let_pass(190ms);
  CHECK(sink.size() == 0);
  let_pass(20ms);
  CHECK(sink.size() == 1);
}

TEST_CASE_METHOD(Steered, "stop_now skips the shutdown deadline, and releases the events of hanging deliveries") {
  options.on_stuck = [] { return false; };
  options.shutdown_deadline = 1h;
  append(3);
  sink.close();
  start();
  let_pass();
  REQUIRE(sink.somebody_waits());
  runner->stop();
  runner->stop_now();
  CHECK(summary.get().stuck);
  CHECK(stats().of(Status::pending) == 3);
}

TEST_CASE("try_now allows one probe despite the destination's Retry-After") {
  Gate gate;
  HeldPass first = take_pass(gate, 5, kNow);
  report_to(gate, first, std::vector{Outcome::unavailable("busy", 1h)}, kNow);
  CHECK(take_pass(gate, 5, kNow + 1min).events() == 0);
  gate.try_now(kNow + 1min);
  gate.set_paused(true);
  CHECK(take_pass(gate, 5, kNow + 1min).events() == 0);
  gate.set_paused(false);
  CHECK(take_pass(gate, 5, kNow + 1min).events() == 1);
}

}  // namespace
}  // namespace waybill::test
