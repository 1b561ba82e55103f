// Measures that routes are independent: three destinations beside a fourth that hangs, and beside one that works.

#include <array>
#include <atomic>
#include <chrono>
#include <stdexcept>
#include <thread>

#include "measures/measures.hpp"
#include "waybill/relay_runner.hpp"

namespace waybill::bench {
namespace {

constexpr std::array<const char*, 4> kTopics{"first", "second", "third", "fourth"};
constexpr std::size_t kHealthyRouteCount = 3;

/// Counts what each destination got. The fourth blocks while `is_fourth_route_hanging` is set.
struct DeliveryCounters {
  std::array<std::atomic<std::size_t>, kTopics.size()> delivered{};
  std::atomic<bool> is_fourth_route_hanging{false};
};

class CountingTransport final : public ITransport {
 public:
  CountingTransport(DeliveryCounters& shared, std::size_t route) : counters_(shared), route_index_(route) {}
  [[nodiscard]] std::vector<Outcome> deliver(std::span<const Event> events, Duration) override {
    while (route_index_ == kHealthyRouteCount && counters_.is_fourth_route_hanging)
      std::this_thread::sleep_for(std::chrono::milliseconds{1});
    counters_.delivered[route_index_] += events.size();
    return std::vector<Outcome>(events.size(), Outcome::delivered());
  }

 private:
  DeliveryCounters& counters_;
  std::size_t route_index_;
};

std::vector<Route> open_routes(DeliveryCounters& shared, std::size_t only) {
  std::vector<Route> routes;
  for (std::size_t at = 0; at < kTopics.size(); ++at)
    routes.push_back(Route{RoutePattern::parse(kTopics[at]), kTopics[at],
                           at == only ? std::make_unique<CountingTransport>(shared, at) : nullptr});
  return routes;
}

void append_backlog(Context& context, IEventRepository& repository, std::size_t each) {
  for (std::size_t done = 0; done < each; done += kClaimBatchSize)
    for (const char* topic : kTopics) {
      std::vector<NewEvent> events = context.generator.next_events(kClaimBatchSize);
      for (NewEvent& event : events) event.topic = topic;
      static_cast<void>(repository.append(events));
    }
}

/// Returns the events per second of the first three destinations together.
double rate_of_healthy_routes(Context& context, std::size_t each, bool is_fourth_route_hanging) {
  const std::filesystem::path file = context.new_store("routes");
  append_backlog(context, *context.store.open(file), each);
  DeliveryCounters shared;
  shared.is_fourth_route_hanging = is_fourth_route_hanging;
  RunnerOptions options;
  // With order, the route that hangs would rightly hold up the aggregates that it shares with the others.
  options.relay.claim = unordered_claim_request(kClaimBatchSize);
  options.workers.assign(kTopics.size(), 1);
  NoTelemetry telemetry;
  RelayRunner runner([&] { return context.store.open(file); },
                     [&](std::size_t only) { return open_routes(shared, only); }, options, telemetry);
  const auto start = std::chrono::steady_clock::now();
  std::thread running([&] { static_cast<void>(runner.run()); });
  const auto done = [&] {
    for (std::size_t at = 0; at < kHealthyRouteCount; ++at)
      if (shared.delivered[at] < each) return false;
    return true;
  };
  while (!done() && !interrupted()) std::this_thread::sleep_for(std::chrono::milliseconds{1});
  const double seconds = seconds_since(start);
  const std::size_t hung = shared.delivered[kHealthyRouteCount];
  shared.is_fourth_route_hanging = false;
  runner.stop();
  running.join();
  context.store.remove(file);
  check_interrupt();
  if (is_fourth_route_hanging && hung > 0) throw std::runtime_error("routes: the destination that hangs took events");
  return static_cast<double>(kHealthyRouteCount * each) / seconds;
}

}  // namespace

void measure_routes(Context& context) {
  const std::size_t each = context.options.quick ? 5'000 : 20'000;
  std::vector<double> beside;
  std::vector<double> alone;
  for (unsigned round = 0; round < context.rounds; ++round) {
    context.progress("routes: round " + std::to_string(round + 1));
    alone.push_back(rate_of_healthy_routes(context, each, false));
    beside.push_back(rate_of_healthy_routes(context, each, true));
  }
  const std::string other = "the three beside a fourth that takes its events";
  context.add_measurement(
      compare_rates("routes", "three routes beside one that hangs", beside, alone, other, at_least(0.9),
                    "against " + other + "; " + std::to_string(each) + " events each, without order"));
}

}  // namespace waybill::bench
