// Measures ZeroMQ: the cost of fan-out, the latency from a commit to a subscriber, and the speed of a replay.

#include "waybill/transports/zmq.hpp"

#include <array>
#include <atomic>
#include <chrono>
#include <memory>

#include "core/internal/wording.hpp"
#include "drain.hpp"
#include "measures/fixture.hpp"
#include "measures/measures.hpp"
#include "waybill/relay_runner.hpp"
#include "waybill/transports/subscriber.hpp"

namespace waybill::bench {
namespace {

using std::chrono::steady_clock;

constexpr std::size_t kMaxSubscribers = 4;
constexpr std::size_t kMaxLatencySamples = 2000;

/// Is shared by the publisher and its subscribers, which are separate processes. Times are monotonic_ns().
struct FanOutState {
  std::array<std::atomic<bool>, kMaxSubscribers> ready{};
  std::array<std::atomic<std::uint64_t>, kMaxSubscribers> received{};
  std::array<std::atomic<std::uint64_t>, kMaxSubscribers> replayed{};
  std::array<std::atomic<std::int64_t>, kMaxLatencySamples> received_at_ns{};
};

/// A publisher's endpoints, in the workspace.
struct PublisherEndpoints {
  explicit PublisherEndpoints(Context& context)
      : pub_socket_path(context.workspace.unique_path("pub")),
        replay_socket_path(context.workspace.unique_path("replay")) {}

  [[nodiscard]] std::unique_ptr<ITransport> open_publisher(const BenchStoreFactory& store,
                                                           const std::filesystem::path& file) const {
    ZmqPubOptions options;
    options.endpoint = "ipc://" + pub_socket_path.string();
    options.replay = "ipc://" + replay_socket_path.string();
    options.open_store = [store, file] { return store.open(file); };
    return make_zmq_pub_transport(std::move(options));
  }
  /// Counts events until the process is killed, and records the arrival of those numbered from kFirstSampleNumber.
  void subscribe(FanOutState& shared, std::size_t number, bool from_start) const {
    SubscriberOptions options;
    options.from_start = from_start;
    SubscriberCallbacks callbacks;
    callbacks.event = [&shared, number](const ReceivedEvent& event) {
      const std::uint64_t index = sample_number_of(event.event_no) - kFirstSampleNumber;
      if (index < kMaxLatencySamples) shared.received_at_ns[index] = monotonic_ns();
      if (event.replayed) ++shared.replayed[number];
      ++shared.received[number];
    };
    const auto subscriber = make_subscriber("zmq+pub+ipc://" + pub_socket_path.string(), options, callbacks);
    for (;;) {
      subscriber->poll(std::chrono::milliseconds(100));
      shared.ready[number] = shared.ready[number] || subscriber->is_live();
    }
  }

  std::filesystem::path pub_socket_path;
  std::filesystem::path replay_socket_path;
};

std::filesystem::path copy_of_store_file(Context& context, const std::filesystem::path& file) {
  const std::filesystem::path copy = context.workspace.unique_path("zmq-drain");
  copy_database(file, copy);
  return copy;
}

double rate_without_subscribers(Context& context, const std::filesystem::path& full) {
  const std::filesystem::path file = copy_of_store_file(context, full);
  const double rate = drain_rate_to_null_transport(context, file);
  remove_database(file);
  return rate;
}

/// Returns the events per second, and adds to `replayed` the events that subscribers missed in the live stream.
double drain_to_subscribers(Context& context, const std::filesystem::path& full, std::size_t subscribers,
                            std::uint64_t events, std::uint64_t& replayed) {
  const std::filesystem::path file = copy_of_store_file(context, full);
  const PublisherEndpoints endpoints(context);
  ProcessShared<FanOutState> shared;
  std::vector<std::unique_ptr<ChildProcess>> children;  // They must be forked before there is a ZeroMQ context.
  for (std::size_t number = 0; number < subscribers; ++number)
    children.push_back(std::make_unique<ChildProcess>([&, number] { endpoints.subscribe(*shared, number, false); }));
  auto transport = endpoints.open_publisher(context.store, file);
  for (std::size_t number = 0; number < subscribers; ++number)
    children[number]->wait_until([&] { return shared->ready[number].load(); }, kChildTimeout, "a subscriber was there");
  // The relay destroys its transport, but this one must stay open until the subscribers have everything.
  struct NonOwningTransport final : ITransport {
    ITransport& inner;
    explicit NonOwningTransport(ITransport& transport) : inner(transport) {}
    std::vector<Outcome> deliver(std::span<const Event> batch, Duration budget) override {
      return inner.deliver(batch, budget);
    }
  };
  const double rate =
      drain_rate_with_store_rules(context.store, file, std::make_unique<NonOwningTransport>(*transport));
  for (std::size_t number = 0; number < subscribers; ++number) {
    children[number]->wait_until([&] { return shared->received[number] >= events; }, kChildTimeout,
                                 "it had every event");
    replayed += shared->replayed[number];
  }
  remove_database(file);
  return rate;
}

void compare_drains(Context& context, const std::filesystem::path& full, std::size_t subscribers,
                    std::uint64_t events) {
  std::vector<double> ours;
  std::vector<double> nobody;
  std::uint64_t replayed = 0;
  for (unsigned round = 0; round < context.rounds; ++round) {
    context.progress("ZeroMQ: " + std::to_string(subscribers) + " subscribers, round " + std::to_string(round + 1));
    nobody.push_back(rate_without_subscribers(context, full));
    ours.push_back(drain_to_subscribers(context, full, subscribers, events, replayed));
  }
  const std::uint64_t percent_replayed = 100 * replayed / (events * subscribers * context.rounds);
  context.add_measurement(compare_rates("zmq", "a relay to zmq+pub, " + counted(subscribers, "subscriber"), ours,
                                        nobody, "a relay to a transport that takes everything",
                                        at_least(subscribers == 1 ? 0.9 : 0.8),
                                        std::to_string(percent_replayed) + " % came by replay"));
}

double replay_rate(Context& context, const std::filesystem::path& full, std::uint64_t events) {
  const std::filesystem::path file = copy_of_store_file(context, full);
  static_cast<void>(drain_rate_to_null_transport(context, file));
  const PublisherEndpoints endpoints(context);
  ProcessShared<FanOutState> shared;
  const ChildProcess child([&] { endpoints.subscribe(*shared, 0, true); });
  const auto transport = endpoints.open_publisher(context.store, file);
  child.wait_until([&] { return shared->received[0] > 0; }, kChildTimeout, "the replay had begun");
  const std::uint64_t first = shared->received[0];
  const auto start = steady_clock::now();
  child.wait_until([&] { return shared->received[0] >= events; }, kChildTimeout, "it had every event");
  const double seconds = seconds_since(start);
  remove_database(file);
  return static_cast<double>(events - first) / seconds;
}

/// Runs a relay as the command does, until the process is killed.
void run_relay(const Context& context, const PublisherEndpoints& endpoints, const std::filesystem::path& file) {
  RunnerOptions options;
  options.relay.claim = ordered_claim_request(kRelayBatchSize);
  NoTelemetry telemetry;
  RelayRunner runner([&] { return context.store.open(file); },
                     [&](std::size_t) {
                       std::vector<Route> routes;
                       routes.push_back(route_to(endpoints.open_publisher(context.store, file)));
                       return routes;
                     },
                     options, telemetry);
  static_cast<void>(runner.run());
}

/// Appends `count` events with a few milliseconds between them, and returns monotonic_ns() of each commit.
std::vector<std::int64_t> append_with_pauses(Context& context, IEventRepository& store, std::size_t count) {
  std::vector<std::int64_t> committed_at;
  EventGenerator samples;
  for (std::size_t i = 0; i < count; ++i) {
    if (i % 100 == 0) context.progress("ZeroMQ latency: " + std::to_string(i) + " of " + std::to_string(count));
    const NewEvent event = samples.next_event();
    static_cast<void>(store.append({&event, 1}));
    committed_at.push_back(monotonic_ns());
    // The pauses are uneven, so that they do not fall in step with any polling interval.
    interruptible_sleep(std::chrono::microseconds(5000 + 37 * (i * 7919 % 200)));
  }
  return committed_at;
}

std::vector<double> delivery_latencies_ms(Context& context, const std::filesystem::path& file) {
  const PublisherEndpoints endpoints(context);
  ProcessShared<FanOutState> shared;
  const ChildProcess relay([&] { run_relay(context, endpoints, file); });
  const ChildProcess reader([&] { endpoints.subscribe(*shared, 0, false); });
  reader.wait_until([&] { return shared->ready[0].load(); }, kChildTimeout, "the subscriber was there");
  const auto repository = context.store.open(file);
  const std::size_t count = std::min(context.sizes.latency_samples, kMaxLatencySamples);
  const std::vector<std::int64_t> committed_at = append_with_pauses(context, *repository, count);
  reader.wait_until([&] { return shared->received[0] >= count; }, kChildTimeout, "it had every event");
  std::vector<double> milliseconds;
  for (std::size_t i = 0; i < count; ++i)
    milliseconds.push_back(std::max(0.0, static_cast<double>(shared->received_at_ns[i] - committed_at[i]) / 1e6));
  return milliseconds;
}

}  // namespace

void measure_zmq(Context& context) {
  const std::uint64_t events = context.sizes.drain_events / 10;
  const std::filesystem::path full = context.workspace.unique_path("zmq");
  context.store.create(full);
  fill(full, {RowKind::pending, 1, events});
  for (const std::size_t subscribers : {std::size_t{1}, kMaxSubscribers})
    compare_drains(context, full, subscribers, events);
  std::vector<double> rates;
  for (unsigned round = 0; round < context.rounds; ++round) {
    context.progress("ZeroMQ: replay, round " + std::to_string(round + 1));
    rates.push_back(replay_rate(context, full, events));
  }
  remove_database(full);
  const std::vector<double> goal(rates.size(), 50'000);
  context.add_measurement(
      compare_rates("zmq", "replay of " + std::to_string(events) + " events", rates, goal, "the goal", at_least(1)));
}

void measure_zmq_latency(Context& context) {
  const std::filesystem::path file = context.new_store("zmq-latency");
  const std::vector<double> milliseconds = delivery_latencies_ms(context, file);
  remove_database(file);
  const double p99 = percentile(milliseconds, 0.99);
  Measurement& line = context.add_measurement(
      {"zmq-latency", "commit in another process to subscriber, p50", "ms", median(milliseconds)});
  if (!context.full_sync) line.goal = below(1);
  line.note = formatted("p99 %.2f, max %.2f ms", p99, largest(milliseconds));
  context.add_measurement({"zmq-latency", "the same, p99", "ms", p99, below(5)});
}

}  // namespace waybill::bench
