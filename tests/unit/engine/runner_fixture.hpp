#pragma once
// A runner on the in-memory store, with a destination that can be made to wait.

#include <condition_variable>
#include <mutex>
#include <set>
#include <string>
#include <thread>

#include "engine/engine_fixture.hpp"
#include "support/patience.hpp"
#include "waybill/relay_runner.hpp"

namespace waybill::test {

/// Thread-safe: what all workers delivered, and a gate that deliveries may have to pass.
struct Sink {
  std::mutex mutex;
  std::condition_variable moved;
  std::multiset<std::string> delivered;
  std::size_t waiting{0};
  bool closed{false};
  std::string finished;

  void close() {
    const std::lock_guard lock(mutex);
    closed = true;
  }
  void open() {
    const std::lock_guard lock(mutex);
    closed = false;
    moved.notify_all();
  }
  [[nodiscard]] std::size_t size() {
    const std::lock_guard lock(mutex);
    return delivered.size();
  }
  [[nodiscard]] bool somebody_waits() {
    const std::lock_guard lock(mutex);
    return waiting > 0;
  }
};

class SinkTransport final : public ITransport {
 public:
  explicit SinkTransport(Sink& sink) : sink_(sink) {}
  std::vector<Outcome> deliver(std::span<const Event> events, Duration) override {
    std::this_thread::yield();  // Otherwise one worker would do all the work before another gets a turn.
    std::unique_lock lock(sink_.mutex);
    ++sink_.waiting;
    sink_.moved.wait(lock, [&] { return !sink_.closed; });
    --sink_.waiting;
    if (!sink_.finished.empty()) return std::vector<Outcome>(events.size(), Outcome::unavailable(sink_.finished));
    for (const Event& event : events) sink_.delivered.insert(event.event_no);
    return std::vector<Outcome>(events.size(), Outcome::delivered());
  }
  std::string finished() const override {
    const std::lock_guard lock(sink_.mutex);
    return sink_.finished;
  }

 private:
  Sink& sink_;
};

class Running : InVirtualTime {
 protected:
  Running() { options.relay.claim.owner = "runner"; }

  RelayRunner make_runner() {
    return RelayRunner([this] { return open ? open() : make_memory_repository(database); },
                       [this](std::size_t) {
                         std::vector<Route> routes;
                         routes.push_back(Route{RoutePattern{}, "sink", std::make_unique<SinkTransport>(sink)});
                         return routes;
                       },
                       options, telemetry,
                       [this](LogLevel, std::string_view line) {
                         const std::lock_guard lock(log_mutex);
                         log.append(line).append("\n");
                       });
  }
  [[nodiscard]] bool logged(std::string_view text) {
    const std::lock_guard lock(log_mutex);
    return log.find(text) != std::string::npos;
  }
  /// Runs until a delivery is under way and this was logged, stops, and then lets the delivery end.
  void stop_in_delivery(std::string_view after = {}) {
    sink.close();
    RelayRunner runner = make_runner();
    std::thread running([&] { (void)runner.run(); });
    CHECK(eventually([&] { return sink.somebody_waits() && logged(after); }));
    runner.stop();
    sink.open();
    running.join();
  }
  /// Runs until a delivery is under way, which does not end, and stops. Open the sink before the runner goes away.
  [[nodiscard]] RunSummary stop_stuck(RelayRunner& runner) {
    sink.close();
    RunSummary summary;
    std::thread running([&] { summary = runner.run(); });
    let_pass();
    CHECK(sink.somebody_waits());
    runner.stop();
    running.join();
    return summary;
  }
  void append(int count) {
    const auto store = make_memory_repository(database);
    for (int number = 0; number < count; ++number) {
      const NewEvent event = make_event("e" + std::to_string(next++));
      REQUIRE(store->append(std::span(&event, 1)).front().status == AppendStatus::inserted);
    }
  }
  [[nodiscard]] Stats stats() const { return make_memory_repository(database)->stats({}); }

  std::shared_ptr<MemoryDatabase> database = make_memory_database();
  std::function<std::unique_ptr<IEventRepository>()> open;
  Sink sink;
  RunnerOptions options;
  NoTelemetry telemetry;
  std::mutex log_mutex;
  std::string log;
  int next{0};
};

}  // namespace waybill::test
