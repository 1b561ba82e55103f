// Threads around the relay; all but the test of signals run in virtual time.

#include <array>
#include <atomic>
#include <csignal>
#include <set>
#include <thread>

#include "engine/runner_fixture.hpp"
#include "waybill/forwarding_repository.hpp"

namespace waybill::test {
namespace {

TEST_CASE_METHOD(Running, "a drain ends when nothing is left, and nothing is delivered twice by four workers") {
  append(500);
  options.workers = {4};
  options.relay.claim.limit = 7;
  options.drain = true;
  RelayRunner runner = make_runner();
  const RunSummary summary = runner.run();
  REQUIRE(summary.total.delivered == 500);
  REQUIRE(std::set(sink.delivered.begin(), sink.delivered.end()).size() == 500);
  REQUIRE(sink.delivered.size() == 500);
  REQUIRE(stats().of(Status::succeeded) == 500);
}

TEST_CASE_METHOD(Running, "a waiting relay sees a new event long before its poll, and stops at once") {
  options.poll = 10min;
  RelayRunner runner = make_runner();
  std::thread running([&] { (void)runner.run(); });
  for (const std::size_t count : {1U, 2U}) {
    let_pass(1300ms);
    append(1);
    let_pass();
    CHECK(sink.size() == count);
  }
  runner.stop();
  CHECK(time_of([&] { running.join(); }) < 10ms);
  REQUIRE(stats().of(Status::succeeded) == 2);
}

TEST_CASE_METHOD(Running, "a stop lets the delivery under way end and settles it") {
  append(3);
  options.relay.claim.limit = 1;
  sink.close();
  RelayRunner runner = make_runner();
  RunSummary summary;
  std::thread running([&] { summary = runner.run(); });
  let_pass();
  REQUIRE(sink.somebody_waits());
  runner.stop();
  sink.open();
  running.join();
  REQUIRE_FALSE(summary.stuck);
  REQUIRE(summary.total.delivered == 1);
  REQUIRE(stats().of(Status::succeeded) == 1);
  REQUIRE(stats().of(Status::pending) == 2);
  REQUIRE(stats().of(Status::in_progress) == 0);
}

TEST_CASE_METHOD(Running, "a delivery that does not end keeps its lease beyond the deadline") {
  append(1);
  options.shutdown_deadline = 0s;
  RelayRunner runner = make_runner();
  CHECK(stop_stuck(runner).stuck);
  const auto store = make_memory_repository(database);
  let_pass(2 * options.relay.claim.lease);
  CHECK(store->find("e0")->lock_until > store->now());
  sink.open();
}

TEST_CASE_METHOD(Running, "a delivery that does not end gives its events back if its process is about to end") {
  append(1);
  options.on_stuck = [] { return false; };
  options.shutdown_deadline = 50ms;
  RelayRunner runner = make_runner();
  REQUIRE(stop_stuck(runner).stuck);
  REQUIRE(stats().of(Status::pending) == 1);
  sink.open();  // the destructor waits for the worker
}

TEST_CASE_METHOD(Running, "the heartbeat keeps a slow delivery's lease") {
  append(1);
  options.relay.claim.lease = 3s;
  options.relay.delivery_budget = 2s;
  options.workers = {2};  // the other one looks for expired leases all the time
  sink.close();
  RelayRunner runner = make_runner();
  RunSummary summary;
  std::thread running([&] { summary = runner.run(); });
  let_pass();
  REQUIRE(sink.somebody_waits());
  const auto store = make_memory_repository(database);
  const Timestamp claimed = store->find("e0")->lock_until.value() - 3s;
  for (int beat = 1; beat <= 10; ++beat) {
    let_pass(1s);
    CHECK(store->find("e0")->lock_until == claimed + beat * 1s + 3s);
  }
  sink.open();
  let_pass();
  REQUIRE(stats().of(Status::succeeded) == 1);
  runner.stop();
  running.join();
  REQUIRE(summary.total.recovered == 0);
  REQUIRE(summary.total.fenced == 0);
  REQUIRE(sink.delivered.size() == 1);
}

TEST_CASE_METHOD(Running, "a destination that is gone for good ends the run and loses nothing") {
  append(5);
  options.poll = 10min;
  sink.finished = "the reader is gone";
  RelayRunner runner = make_runner();
  const RunSummary summary = runner.run();
  REQUIRE(summary.finished == "the reader is gone");
  REQUIRE(stats().of(Status::pending) == 5);
}

/// Counts the waits for work.
class CountingRepository final : public ForwardingRepository {
 public:
  CountingRepository(std::unique_ptr<IEventRepository> inner, std::atomic<int>& waits)
      : ForwardingRepository(std::move(inner)), waits_(waits) {}
  bool wait_for_work(Duration timeout) override {
    ++waits_;
    return inner_->wait_for_work(timeout);
  }

 private:
  std::atomic<int>& waits_;
};

TEST_CASE_METHOD(Running, "a relay whose only destination is down rests until the next probe") {
  append(5);
  options.poll = 10min;
  std::atomic<int> waits{0};
  open = [&] { return std::make_unique<CountingRepository>(make_memory_repository(database), waits); };
  RelayRunner runner([this] { return open(); },
                     [](std::size_t) {
                       auto destination = std::make_shared<Destination>();
                       destination->answer = [](auto events) {
                         return std::vector<Outcome>(events.size(), Outcome::unavailable("down"));
                       };
                       std::vector<Route> routes;
                       routes.push_back(make_route("*", destination));
                       return routes;
                     },
                     options, telemetry);
  std::thread running([&] { (void)runner.run(); });
  let_pass();
  append(5);  // news that it can do nothing about
  let_pass();
  REQUIRE(stats().of(Status::pending) == 10);
  runner.stop();
  running.join();
  REQUIRE(waits < 10);
}

TEST_CASE_METHOD(Running, "a destination that hangs does not hold back the others") {
  sink.close();
  std::array<Sink, 3> others;
  std::array<const char*, 4> topics{"hung", "a", "b", "c"};
  const auto store = make_memory_repository(database);
  for (int number = 0; number < 400; ++number) {
    const NewEvent event = make_event("e" + std::to_string(number), topics[static_cast<std::size_t>(number) % 4]);
    REQUIRE(store->append(std::span(&event, 1)).front().status == AppendStatus::inserted);
  }
  options.workers = {1, 2, 1, 1};
  options.relay.claim.limit = 10;
  RelayRunner runner(
      [this] { return make_memory_repository(database); },
      [&](std::size_t only) {
        std::vector<Route> routes;
        for (std::size_t route = 0; route < topics.size(); ++route)
          routes.push_back(
              Route{RoutePattern::parse(topics[route]), topics[route],
                    route == only ? std::make_unique<SinkTransport>(route == 0 ? sink : others[route - 1]) : nullptr});
        return routes;
      },
      options, telemetry);
  std::thread running([&] { (void)runner.run(); });
  let_pass();
  REQUIRE(sink.somebody_waits());
  for (Sink& other : others) CHECK(other.size() == 100);
  CHECK(stats().of(Status::in_progress) == 10);  // That is the hung one's first batch.
  sink.open();
  let_pass();
  REQUIRE(sink.size() == 100);
  runner.stop();
  running.join();
}

TEST_CASE_METHOD(Running, "of many waiting workers one watches the store, and each sees the news for its route") {
  constexpr std::size_t kRoutes = 30;
  options.poll = 10min;
  options.relay.recovery_interval = 10min;  // nothing but news wakes a worker
  options.workers.assign(kRoutes, 1);
  std::array<Sink, kRoutes> sinks;
  RelayRunner runner(
      [this] { return make_memory_repository(database); },
      [&](std::size_t only) {
        std::vector<Route> routes;
        for (std::size_t route = 0; route < kRoutes; ++route)
          routes.push_back(Route{RoutePattern::parse("t" + std::to_string(route)), "sink",
                                 route == only ? std::make_unique<SinkTransport>(sinks[route]) : nullptr});
        return routes;
      },
      options, telemetry);
  std::thread running([&] { (void)runner.run(); });
  const auto store = make_memory_repository(database);
  for (std::size_t round = 1; round <= 5; ++round)
    for (std::size_t route = 0; route < kRoutes; ++route) {
      const std::string topic = "t" + std::to_string(route);
      const NewEvent event = make_event(topic + "-" + std::to_string(round), topic);
      CHECK(store->append(std::span(&event, 1)).front().status == AppendStatus::inserted);
      if (route % 7 == 0) CHECK(eventually([&] { return sinks[route].size() == round; }));
    }
  for (Sink& one : sinks) CHECK(eventually([&] { return one.size() == 5; }));
  runner.stop();
  running.join();
}

TEST_CASE_METHOD(Running, "a drain ends when no route has anything left that another one's delivery set free") {
  constexpr int kEvents = 50;
  const std::array<const char*, 3> topics{"a", "b", "c"};
  const auto store = make_memory_repository(database);
  for (int number = 0; number < kEvents; ++number) {
    const NewEvent event = make_event(std::to_string(number), topics[static_cast<std::size_t>(number) % 3], "one");
    REQUIRE(store->append(std::span(&event, 1)).front().status == AppendStatus::inserted);
  }
  options.workers = {1, 2, 1};
  options.drain = true;
  options.relay.claim.ordering = Ordering::aggregate;
  RelayRunner runner([this] { return make_memory_repository(database); },
                     [&](std::size_t only) {
                       std::vector<Route> routes;
                       for (std::size_t route = 0; route < topics.size(); ++route)
                         routes.push_back(Route{RoutePattern::parse(topics[route]), topics[route],
                                                route == only ? std::make_unique<SinkTransport>(sink) : nullptr});
                       return routes;
                     },
                     options, telemetry);
  REQUIRE(runner.run().total.delivered == kEvents);
  REQUIRE(stats().of(Status::succeeded) == kEvents);
}

TEST_CASE_METHOD(Running, "a drain waits for a route's rate") {
  append(30);
  options.drain = true;
  RelayRunner runner([this] { return make_memory_repository(database); },
                     [this](std::size_t) {
                       std::vector<Route> routes;
                       routes.push_back(Route{RoutePattern{}, "sink", std::make_unique<SinkTransport>(sink)});
                       routes.front().gate = std::make_shared<Gate>(BreakerOptions{}, RateLimit::parse("20/s"));
                       return routes;
                     },
                     options, telemetry);
  const RunSummary summary = runner.run();
  CHECK(VirtualTime::elapsed() >= 500ms);
  REQUIRE(summary.total.delivered == 30);
  REQUIRE(stats().of(Status::succeeded) == 30);
}

TEST_CASE_METHOD(Running, "a runner has a problem while a delivery lasts longer than a wait and a lease") {
  append(1);
  options.workers = {2};  // the other one goes on all the time
  sink.close();
  RelayRunner runner = make_runner();
  std::thread running([&] { (void)runner.run(); });
  let_pass();
  CHECK(sink.somebody_waits());
  let_pass(options.relay.claim.lease - 1s);
  CHECK(runner.problem().empty());
  let_pass(options.poll + 2s);
  CHECK(runner.problem().starts_with("a worker has ended no step"));
  CHECK(runner.since_last_step() > options.poll + options.relay.claim.lease);
  sink.open();
  let_pass();
  CHECK(runner.problem().empty());
  runner.stop();
  running.join();
}

TEST_CASE("SIGTERM and SIGINT call back while StopOnSignals lives") {
  std::atomic<int> last{0};
  {
    const StopOnSignals signals([&](int number) { last = number; });
    REQUIRE(::kill(::getpid(), SIGTERM) == 0);
    REQUIRE(eventually([&] { return last == SIGTERM; }));
    REQUIRE(::kill(::getpid(), SIGINT) == 0);
    REQUIRE(eventually([&] { return last == SIGINT; }));
  }
  sigset_t blocked;
  sigemptyset(&blocked);
  pthread_sigmask(SIG_BLOCK, nullptr, &blocked);
  REQUIRE(sigismember(&blocked, SIGTERM) == 0);
}

}  // namespace
}  // namespace waybill::test
