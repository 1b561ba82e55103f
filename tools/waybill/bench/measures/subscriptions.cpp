// Measures the cost of more subscriptions: ten that want everything, and a thousand that want one topic each.

#include "waybill/subscriptions.hpp"

#include <chrono>
#include <future>
#include <stdexcept>

#include "drain.hpp"
#include "measures/measures.hpp"
#include "waybill/subscription_runner.hpp"

namespace waybill::bench {
namespace {

constexpr std::size_t kSubscribedTopics = 1000;

std::string numbered_topic(std::size_t number) { return "topic." + std::to_string(number % kSubscribedTopics); }

/// Creates a store with subscriptions, and then appends the events.
std::filesystem::path subscribed_store(Context& context, std::size_t subscriptions, bool by_topic,
                                       std::uint64_t events) {
  std::filesystem::path file = context.new_store("subscriptions");
  const auto store = context.store.open(file);
  for (std::size_t at = 0; at < subscriptions; ++at) {
    Subscription one{.name = "s" + std::to_string(at), .to = "nobody:"};
    if (by_topic) one.wants.topics = {numbered_topic(at)};
    static_cast<void>(Subscriptions(*store).add(one));
  }
  for (std::uint64_t done = 0; done < events; done += kSubscribedTopics) {
    check_interrupt();
    std::vector<NewEvent> batch = context.generator.next_events(kSubscribedTopics);
    for (std::size_t at = 0; at < batch.size(); ++at) batch[at].topic = numbered_topic(at);
    static_cast<void>(store->append(batch));
  }
  return file;
}

SubscriptionOptions null_transport_options() {
  SubscriptionOptions options;
  options.relay.claim = ordered_claim_request(kRelayBatchSize);
  options.relay.stopwatch = [] { return Duration{monotonic_ns() / 1000}; };
  options.open = [](const Subscription&, Timestamp) { return std::make_unique<NullTransport>(); };
  return options;
}

struct FanOutResults {
  std::vector<double> deliveries_per_second;  ///< Per second.
  std::vector<double> bytes_per_event;        ///< Per event.
};

/// Runs the subscriptions as the command does, beside a route that finishes the events.
void measure_fan_out_round(Context& context, std::size_t subscriptions, std::uint64_t events, FanOutResults& figures) {
  const std::filesystem::path file = subscribed_store(context, subscriptions, false, events);
  const IoCounters before = io_counters();
  const auto start = std::chrono::steady_clock::now();
  std::size_t deliveries = 0;
  {
    NoTelemetry telemetry;
    SubscriptionRunner runner(context.store.open(file), {null_transport_options()}, telemetry);
    runner.drain();
    auto running = std::async(std::launch::async, [&] { return runner.run(); });
    static_cast<void>(run_relay_until_drained(context.store, file, std::make_unique<NullTransport>(), {}));
    deliveries = running.get().total.delivered;
  }
  figures.deliveries_per_second.push_back(static_cast<double>(deliveries) / seconds_since(start));
  figures.bytes_per_event.push_back(static_cast<double>(io_counters().wchar - before.wchar) /
                                    static_cast<double>(events));
  context.store.remove(file);
  check_interrupt();
  if (deliveries != subscriptions * events) throw std::runtime_error("the subscriptions did not get every event once");
}

/// A relay with all events queued, which claims for one subscription at a time.
class SubscriptionClaimTimer {
 public:
  SubscriptionClaimTimer(Context& context, std::size_t subscriptions, std::uint64_t events)
      : context_(context), file_(subscribed_store(context, subscriptions, true, events)) {
    // A step with room for no deliveries only queues new events for their subscriptions.
    while (relay_.step(0).result.more) check_interrupt();
  }
  ~SubscriptionClaimTimer() { context_.store.remove(file_); }
  SubscriptionClaimTimer(const SubscriptionClaimTimer&) = delete;
  SubscriptionClaimTimer& operator=(const SubscriptionClaimTimer&) = delete;

  /// Returns the milliseconds of one step, which also records the previous batch.
  double time_claim_ms() {
    const auto start = std::chrono::steady_clock::now();
    const SubscriptionRelay::Step step = relay_.step(1);
    const double took = 1e3 * seconds_since(start);
    if (step.deliveries.empty()) throw std::runtime_error("a claim came back empty although events are waiting");
    step.deliveries.front()();
    return took;
  }

 private:
  Context& context_;
  std::filesystem::path file_;
  std::unique_ptr<IEventRepository> store_{context_.store.open(file_)};
  NoTelemetry telemetry_;
  SubscriptionRelay relay_{*store_, null_transport_options(), [] { return 0.0; }, telemetry_};
};

}  // namespace

void measure_subscriptions(Context& context) {
  const std::uint64_t events = context.sizes.drain_events / (context.store.server() != nullptr ? 50 : 10);
  FanOutResults one;
  FanOutResults ten;
  for (unsigned round = 0; round < context.rounds; ++round) {
    context.progress("subscriptions: round " + std::to_string(round + 1));
    measure_fan_out_round(context, 1, events, one);
    measure_fan_out_round(context, 10, events, ten);
  }
  context.add_measurement(compare_rates("subscriptions", "deliveries to 10 subscriptions", ten.deliveries_per_second,
                                        one.deliveries_per_second, "one subscription", at_least(4),
                                        "against one; with the claim and settlement that finish each event"));
  if (!context.store.is_sqlite()) return;
  Measurement& bytes = context.add_measurement(
      {"subscriptions", "bytes written for them", "B/event", median(ten.bytes_per_event), at_least(0.4)});
  bytes.set_baseline_cost(median(one.bytes_per_event), "one subscription");
}

void measure_many_subscriptions(Context& context) {
  const std::uint64_t events = context.sizes.drain_events;
  context.workspace.require_free_space(events * 1'500);
  context.progress("subscriptions: writing " + std::to_string(events) + " events twice");
  SubscriptionClaimTimer few(context, 10, events);
  SubscriptionClaimTimer many(context, context.options.quick ? 100 : kSubscribedTopics, events);
  std::vector<double> of_few;
  std::vector<double> of_many;
  for (std::uint64_t turn = 0; turn < std::max<std::uint64_t>(10, 10 * events / kSubscribedTopics / kRelayBatchSize);
       ++turn) {
    of_few.push_back(few.time_claim_ms());
    of_many.push_back(many.time_claim_ms());
  }
  Measurement& line = context.add_measurement({"many-subscriptions", "claim with many subscriptions, p50", "ms",
                                               median(of_many), at_least(1), "against 10 subscriptions"});
  line.set_baseline_cost(median(of_few), "10 subscriptions");
}

}  // namespace waybill::bench
