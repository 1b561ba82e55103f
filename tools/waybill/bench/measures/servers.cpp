// Measures for a database server: several relays at once, claims beside a long history, and deadlocks.

#include <atomic>
#include <chrono>
#include <future>
#include <thread>

#include "drain.hpp"
#include "measures/measures.hpp"
#include "server.hpp"

namespace waybill::bench {
namespace {

using std::chrono::steady_clock;

/// A database that is dropped with this object.
class ScratchDatabase {
 public:
  ScratchDatabase(Context& context, const std::string& stem) : context_(context), file_(context.new_store(stem)) {}
  ~ScratchDatabase() { context_.store.remove(file_); }
  ScratchDatabase(const ScratchDatabase&) = delete;
  ScratchDatabase& operator=(const ScratchDatabase&) = delete;

  [[nodiscard]] std::unique_ptr<IEventRepository> open() const { return context_.store.open(file_); }
  [[nodiscard]] const std::filesystem::path& file() const noexcept { return file_; }

  void append(std::uint64_t count) const {
    const auto repository = open();
    for (std::uint64_t done = 0; done < count; done += 1000) {
      check_interrupt();
      static_cast<void>(
          repository->append(context_.generator.next_events(std::min<std::uint64_t>(1000, count - done))));
    }
  }

  void fill(const ServerFixtureRows& rows) const { context_.store.server()->fill(file_, rows); }

 private:
  Context& context_;
  std::filesystem::path file_;
};

/// Claims and settles as a relay does until nothing is left, and returns the number of events.
std::size_t settle_all(IEventRepository& repository, const ClaimRequest& request) {
  std::vector<Settlement> outcomes;
  std::size_t events = 0;
  for (;;) {
    check_interrupt();
    const ExchangeResult result = repository.exchange(outcomes, request);
    if (result.claimed.events.empty() && !result.claimed.more && outcomes.empty()) return events;
    outcomes = delivered_settlements(result.claimed.events);
    events += outcomes.size();
  }
}

ClaimRequest claim_request_for_owner(const std::string& owner) {
  ClaimRequest request = unordered_claim_request(kClaimBatchSize);
  request.owner = owner;
  return request;
}

double drain_rate(Context& context, std::size_t relays, std::uint64_t backlog) {
  const ScratchDatabase database(context, "relays");
  database.append(backlog);
  std::vector<std::unique_ptr<IEventRepository>> repositories;
  for (std::size_t i = 0; i < relays; ++i) repositories.push_back(database.open());
  std::atomic<std::size_t> events{0};
  const double seconds = seconds_in_threads(relays, [&](std::size_t i) {
    events += settle_all(*repositories[i], claim_request_for_owner("relay-" + std::to_string(i)));
  });
  return static_cast<double>(events) / seconds;
}

/// A destination that spends `each` on every event, and records when it finished the last one.
class SlowReceiver final : public ITransport {
 public:
  SlowReceiver(Duration each, std::atomic<std::int64_t>& last) : delay_per_event_(each), last_delivery_ns_(last) {}
  std::vector<Outcome> deliver(std::span<const Event> events, Duration /*budget*/) override {
    std::this_thread::sleep_for(delay_per_event_ * events.size());
    last_delivery_ns_ = monotonic_ns();
    return {events.size(), Outcome::delivered()};
  }

 private:
  Duration delay_per_event_;
  std::atomic<std::int64_t>& last_delivery_ns_;
};

/// Times the relays from their start, so the result includes the time that they take to share out the partitions.
double rate_with_shared_partitions(Context& context, std::size_t relays, Duration each, std::uint64_t backlog) {
  const ScratchDatabase database(context, "partitions");
  database.append(backlog);
  std::atomic<std::int64_t> last{0};
  std::vector<std::future<RunSummary>> runs;
  const std::int64_t start = monotonic_ns();
  for (std::size_t at = 0; at < relays; ++at) {
    RunnerOptions options;
    options.relay.claim = claim_request_for_owner("relay-" + std::to_string(at));
    if (relays > 1) options.partition_group = "bench";
    runs.push_back(std::async(std::launch::async, [&, options] {
      return run_relay_until_drained(context.store, database.file(), std::make_unique<SlowReceiver>(each, last),
                                     options);
    }));
  }
  std::uint64_t events = 0;
  for (auto& run : runs) events += run.get().total.delivered;
  check_interrupt();
  if (events != backlog) throw std::runtime_error("the relays did not deliver every event once");
  return static_cast<double>(events) * 1e9 / static_cast<double>(last - start);
}

/// Compares four relays that share the partitions with one relay, when a delivery takes `each`. With slow deliveries
/// the four get eight times the backlog, so that their start is a small part of their time.
void compare_partitions(Context& context, Duration each, std::uint64_t backlog, double goal) {
  std::vector<double> one;
  std::vector<double> four;
  const bool is_slow = each > Duration{0};
  for (unsigned round = 0; round < context.rounds; ++round) {
    context.progress("partitions: round " + std::to_string(round + 1));
    one.push_back(rate_with_shared_partitions(context, 1, each, backlog));
    four.push_back(rate_with_shared_partitions(context, 4, each, is_slow ? 8 * backlog : backlog));
  }
  const std::string title = "4 relays with partitions, " + (is_slow ? format_duration(each) : "no time") + " an event";
  context.add_measurement(
      compare_rates("partitions", title, four, one, "one relay", at_least(goal), "against one relay"));
}

/// Returns the milliseconds of each claim. Settling is not timed.
std::vector<double> time_claims(Context& context, IEventRepository& repository, std::size_t claims) {
  std::vector<double> times;
  for (std::size_t i = 0; i < claims; ++i) {
    check_interrupt();
    static_cast<void>(repository.append(context.generator.next_events(kClaimBatchSize)));
    const auto start = steady_clock::now();
    const ClaimResult claimed = repository.claim(unordered_claim_request(kClaimBatchSize));
    times.push_back(seconds_since(start) * 1e3);
    static_cast<void>(repository.settle(delivered_settlements(claimed.events)));
  }
  return times;
}

/// Repeats `step` on a thread of its own until `end` is set or it fails. The result is the error, or empty.
std::future<std::string> repeat_until(const std::atomic<bool>& end, std::function<void()> step) {
  return std::async(std::launch::async, [&end, step = std::move(step)]() -> std::string {
    try {
      while (!end && !interrupted()) step();
      return {};
    } catch (const std::exception& error) {
      return error.what();
    }
  });
}

}  // namespace

void measure_server_relays(Context& context) {
  const std::uint64_t backlog = context.options.quick ? 10'000 : 40'000;
  std::vector<double> one;
  std::vector<double> two;
  for (unsigned round = 0; round < context.rounds; ++round) {
    context.progress("two relays: round " + std::to_string(round + 1));
    one.push_back(drain_rate(context, 1, backlog));
    two.push_back(drain_rate(context, 2, backlog));
  }
  context.add_measurement(compare_rates("two-relays", "two relays on one table", two, one, "one relay", at_least(1.25),
                                        "against one relay; " + std::to_string(backlog) + " events"));
}

void measure_server_claim(Context& context) {
  const WorkloadSizes& sizes = context.sizes;
  const std::uint64_t pending = context.options.quick ? 10'000 : 100'000;
  const ScratchDatabase database(context, "crowd");
  context.progress("writing " + std::to_string(sizes.finished_rows + pending) + " rows");
  // The last field is publish_status and retry_count: first succeeded rows, then pending ones.
  database.fill({1, sizes.finished_rows, "CONCAT('order-', n % 100000)", "2, 0"});
  database.fill({1 + sizes.finished_rows, pending, "CONCAT('order-', n % 100000)", "0, 0"});
  const auto repository = database.open();
  // With fewer claims, one or two of them would decide the p99.
  const std::size_t claims = context.options.quick ? 200 : 1000;
  context.progress("waiting for the server to write the rows out");
  const DatabaseServer& server = *context.store.server();
  const auto start = steady_clock::now();
  server.wait_until_idle(database.file());
  const double rest = seconds_since(start);
  const auto claim_line = [&](const std::string& title, const std::vector<double>& times, double limit) {
    return Measurement{server.scheme() + "-claim", title,        "ms",
                       percentile(times, 0.99),    below(limit), percentiles_note(times)};
  };
  context.progress("claims");
  const std::vector<double> alone = time_claims(context, *repository, claims);
  Measurement& line = context.add_measurement(claim_line("claim 100 in a crowd, p99", alone, 10));
  line.note += "; the server rested " + std::to_string(static_cast<int>(rest)) + " s after loading";
  const std::shared_ptr<void> snapshot = server.hold_snapshot(database.file());
  context.progress("claims beside an old snapshot");
  const std::vector<double> beside = time_claims(context, *repository, claims);
  context.add_measurement(claim_line("the same beside an old snapshot", beside, 2 * percentile(alone, 0.99)));
}

void measure_server_ordered(Context& context) {
  const WorkloadSizes& sizes = context.sizes;
  const ScratchDatabase database(context, "ordered");
  const std::uint64_t followers = sizes.blocked_aggregates * sizes.events_behind_head;
  context.progress("writing " + std::to_string(sizes.blocked_aggregates + followers + sizes.unblocked_events) +
                   " rows");
  const std::string blocked = "CONCAT('blocked-', n % " + std::to_string(sizes.blocked_aggregates) + ")";
  // First a dead event for each blocked aggregate (status 3, five attempts), then the pending events that wait behind
  // those, and last the pending events of other aggregates, which are the only ones that can be delivered.
  database.fill({1, sizes.blocked_aggregates, blocked, "3, 5"});
  database.fill({1 + sizes.blocked_aggregates, followers, blocked, "0, 0"});
  database.fill(
      {1 + sizes.blocked_aggregates + followers, sizes.unblocked_events, "CONCAT('order-', n % 10000)", "0, 0"});
  ClaimRequest request = claim_request_for_owner("relay");
  request.ordering = Ordering::aggregate;
  context.progress("ordered drain");
  const auto repository = database.open();
  const auto start = steady_clock::now();
  const std::size_t events = settle_all(*repository, request);
  const double seconds = seconds_since(start);
  const double rate = static_cast<double>(events) / seconds;
  const std::string name = context.store.server()->scheme() + "-ordered";
  context.add_measurement(
      {name, "ordered drain behind blocked ones", "us/event", 1e6 / rate, below(1e6 / 3000),
       formatted("%zu of %zu events, %.0f events/s, %.1f s in all", events, sizes.unblocked_events, rate, seconds)});
  measure_restart(context, name, database.file());
}

void measure_server_partitions(Context& context) {
  compare_partitions(context, std::chrono::milliseconds{5}, context.options.quick ? 400 : 1000, 3.2);
  compare_partitions(context, Duration{0}, context.options.quick ? 10'000 : 40'000, 1.0);
}

namespace {

/// Runs four producers, three or four relays and an archiver side by side, and reports how many deadlocks the server
/// has counted meanwhile. The relays fail every 20th event, so that there are retries too. With `partitions`, each of
/// four relays claims from its own 16 of the 64 partitions.
void count_deadlocks(Context& context, bool partitions) {
  const std::size_t relays = partitions ? 4 : 3;
  const auto length = std::chrono::seconds(context.options.quick ? 20 : 600);
  const ScratchDatabase database(context, "deadlocks");
  const DatabaseServer& server = *context.store.server();
  const std::uint64_t before = server.deadlocks(database.file());
  std::atomic<bool> end{false};
  std::atomic<std::uint64_t> settled{0};
  std::vector<std::unique_ptr<IEventRepository>> stores;
  std::vector<std::future<std::string>> workers;
  // Connections 0 to 3 are the producers', 4 to 7 the relays', and 8 is the archiver's.
  for (int i = 0; i < 9; ++i) stores.push_back(database.open());
  for (std::uint64_t producer = 0; producer < 4; ++producer)
    workers.push_back(repeat_until(
        end,
        [&store = *stores[producer], samples = EventGenerator(1 + producer * 100'000'000'000, producer + 1)]() mutable {
          static_cast<void>(store.append(samples.next_events(1 + samples.next_event().event_payload.size() % 20)));
          std::this_thread::sleep_for(std::chrono::milliseconds{10});
        }));
  for (std::size_t relay = 0; relay < relays; ++relay)
    workers.push_back(
        repeat_until(end, [&settled, &store = *stores[4 + relay], relay, partitions, turn = 0U]() mutable {
          ClaimRequest request = claim_request_for_owner("relay-" + std::to_string(relay));
          if (partitions) request.partitions.bits = std::uint64_t{0xFFFF} << (16 * relay);
          const ClaimResult claimed = store.claim(request);
          std::vector<Settlement> outcomes = delivered_settlements(claimed.events);
          for (Settlement& outcome : outcomes) {
            if (++turn % 20 != 0) continue;
            outcome.command = Command::fail;
            outcome.next_retry_time = store.now();
            outcome.reason = "refused";
          }
          static_cast<void>(store.settle(outcomes));
          settled += outcomes.size();
          if (claimed.events.empty()) std::this_thread::sleep_for(std::chrono::milliseconds{5});
        }));
  workers.push_back(repeat_until(end, [&store = *stores[8]] {
    static_cast<void>(store.archive(store.now() - std::chrono::seconds{5}, 500));
    std::this_thread::sleep_for(std::chrono::milliseconds{20});
  }));
  const auto start = steady_clock::now();
  while (steady_clock::now() - start < length && !interrupted()) std::this_thread::sleep_for(std::chrono::seconds{1});
  end = true;
  std::string failures;
  for (auto& worker : workers) failures += worker.get();
  check_interrupt();
  if (!failures.empty()) throw std::runtime_error("deadlocks: " + failures);
  const auto count = static_cast<double>(server.deadlocks(database.file()) - before);
  const std::string note = std::to_string(length.count()) + " s of 4 producers, " + std::to_string(relays) +
                           " relays and an archiver; " + std::to_string(settled.load()) + " events settled";
  context.add_measurement(
      {partitions ? "partition-deadlocks" : "deadlocks", "deadlocks seen by the server", "", count, below(1), note});
}

}  // namespace

void measure_server_deadlocks(Context& context) { count_deadlocks(context, false); }
void measure_server_partition_deadlocks(Context& context) { count_deadlocks(context, true); }

}  // namespace waybill::bench
