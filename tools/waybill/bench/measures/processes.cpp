// Measures two processes on one file: how soon one sees the other's commit, and how long it waits for the lock.

#include <array>
#include <atomic>
#include <chrono>
#include <functional>
#include <memory>
#include <optional>
#include <thread>

#include "baselines/naive.hpp"
#include "measures/measures.hpp"

namespace waybill::bench {
namespace {

using std::chrono::steady_clock;

constexpr std::size_t kMostWakeups = 2000;

/// Is shared by the process that appends and the one that waits. Times are monotonic_ns().
struct WakeState {
  std::atomic<bool> ready{false};
  std::atomic<std::size_t> seen{0};
  std::array<std::atomic<std::int64_t>, kMostWakeups> woken_at{};  ///< The end of the wait before each event's claim.
  std::array<std::atomic<std::int64_t>, kMostWakeups> seen_at{};   ///< The end of that claim, including its commit.
};

/// Runs the waiting process, which does what RelayRunner does, with a transport that accepts everything.
void wait_and_claim(const OurStore& store, const std::filesystem::path& file, WakeState& shared) {
  const auto repository = store.open(file);
  std::vector<Settlement> outcomes;
  for (;;) {
    const std::int64_t woken = monotonic_ns();
    const ExchangeResult result = repository->exchange(outcomes, claim_request(100));
    const std::int64_t now = monotonic_ns();
    for (const Event& event : result.claimed.events) {
      const std::uint64_t index = number_of(event.event_no) - kFirstSample;
      if (index < kMostWakeups) {
        shared.woken_at[index] = woken;
        shared.seen_at[index] = now;
      }
      ++shared.seen;
    }
    outcomes = delivered(result.claimed.events);
    shared.ready = true;
    if (outcomes.empty() && !result.claimed.more) repository->wait_for_work(std::chrono::seconds(1));
  }
}

struct WakeTimes {
  std::vector<double> milliseconds;
  std::vector<double> woken_milliseconds;
  double idle_cpu_percent{0};
};

WakeTimes time_wakeups(Context& context, const std::filesystem::path& file) {
  Shared<WakeState> shared;
  const Child waiter([&] { wait_and_claim(context.store, file, *shared); });
  waiter.wait_until([&] { return shared->ready.load(); }, std::chrono::seconds(30), "the waiting process was ready");
  const auto repository = context.store.open(file);
  const std::size_t count = std::min(context.sizes.wakeups, kMostWakeups);
  const std::vector<std::int64_t> committed_at = append_slowly(context, *repository, count, "wake-up");
  waiter.wait_until([&] { return shared->seen.load() >= count; }, std::chrono::seconds(30), "it had seen every event");
  WakeTimes times;
  // The other may see a commit before the call that made it has returned.
  const auto since_commit = [](std::int64_t at, std::int64_t committed) {
    return std::max(0.0, static_cast<double>(at - committed) / 1e6);
  };
  for (std::size_t i = 0; i < count; ++i) {
    times.milliseconds.push_back(since_commit(shared->seen_at[i], committed_at[i]));
    times.woken_milliseconds.push_back(since_commit(shared->woken_at[i], committed_at[i]));
  }
  context.progress("wake-up: idle");
  pause_for(std::chrono::milliseconds(1500));  // Let the last settlement and its follow-up work finish.
  const double cpu = cpu_seconds(waiter.pid());
  const auto start = steady_clock::now();
  pause_for(std::chrono::seconds(context.sizes.idle_seconds));
  const double seconds = seconds_since(start);
  times.idle_cpu_percent = 100 * (cpu_seconds(waiter.pid()) - cpu) / seconds;
  return times;
}

struct WriterState {
  std::atomic<bool> stop{false};
  std::atomic<std::uint64_t> written{0};
};

struct Contention {
  double longest_claim_ms{0};
  double claimed_per_second{0};
  double written_per_second{0};
};

/// Runs a relay beside a process that appends without pause. `open_relay` returns a function that does one step, stores
/// the milliseconds of its claim in its argument, and returns the number of claimed events.
Contention beside_writer(int seconds, const std::function<std::unique_ptr<Loop>()>& open_writer,
                         const std::function<std::function<std::size_t(double&)>()>& open_relay, std::uint64_t first) {
  Shared<WriterState> shared;
  Child writer([&] {
    const auto loop = open_writer();
    for (Samples samples(first); !shared->stop; ++shared->written) {
      const NewEvent event = samples.one();
      loop->append({&event, 1});
    }
  });
  Contention result;
  std::size_t claimed = 0;
  const auto relay = open_relay();
  writer.wait_until([&] { return shared->written > 10; }, std::chrono::seconds(30), "the writer had begun");
  const std::uint64_t written = shared->written;
  const auto start = steady_clock::now();
  const auto end = start + std::chrono::seconds(seconds);
  while (steady_clock::now() < end) {
    check_interrupt();
    double milliseconds = 0;
    claimed += relay(milliseconds);
    result.longest_claim_ms = std::max(result.longest_claim_ms, milliseconds);
  }
  const double passed = seconds_since(start);
  result.claimed_per_second = static_cast<double>(claimed) / passed;
  result.written_per_second = static_cast<double>(shared->written - written) / passed;
  shared->stop = true;
  writer.join(std::chrono::seconds(30));
  return result;
}

Contention our_contention(const Context& context, const std::filesystem::path& file, std::uint64_t first) {
  const auto open_writer = [&] { return std::make_unique<OurLoop>(context.store.open(file)); };
  const auto open_relay = [&]() -> std::function<std::size_t(double&)> {
    const std::shared_ptr<IEventRepository> repository = context.store.open(file);
    const auto outcomes = std::make_shared<std::vector<Settlement>>();
    return [repository, outcomes](double& milliseconds) {
      const auto start = steady_clock::now();
      const ExchangeResult result = repository->exchange(*outcomes, claim_request(100));
      milliseconds = 1e3 * seconds_since(start);
      *outcomes = delivered(result.claimed.events);
      if (outcomes->empty()) repository->wait_for_work(std::chrono::milliseconds(100));
      return result.claimed.events.size();
    };
  };
  return beside_writer(context.sizes.contention_seconds, open_writer, open_relay, first);
}

Contention naive_contention(const Context& context, const std::filesystem::path& file, std::uint64_t first) {
  const NaiveOptions options{context.full_sync, false};
  const auto open_writer = [&] { return std::make_unique<NaiveLoop>(file, options); };
  const auto open_relay = [&]() -> std::function<std::size_t(double&)> {
    const auto loop = std::make_shared<NaiveLoop>(file, options);
    return [loop](double& milliseconds) {
      const auto start = steady_clock::now();
      const std::vector<NaiveEvent> events = loop->claim(100);
      milliseconds = 1e3 * seconds_since(start);
      if (!events.empty()) loop->settle(events);
      if (events.empty()) std::this_thread::sleep_for(std::chrono::milliseconds(1));
      return events.size();
    };
  };
  return beside_writer(context.sizes.contention_seconds, open_writer, open_relay, first);
}

}  // namespace

std::vector<std::int64_t> append_slowly(Context& context, IEventRepository& store, std::size_t count,
                                        const std::string& title) {
  std::vector<std::int64_t> committed_at;
  Samples samples;
  for (std::size_t i = 0; i < count; ++i) {
    if (i % 100 == 0) context.progress(title + ": " + std::to_string(i) + " of " + std::to_string(count));
    const NewEvent event = samples.one();
    static_cast<void>(store.append({&event, 1}));
    committed_at.push_back(monotonic_ns());
    // The pauses are uneven, so that they do not fall in step with any polling interval.
    pause_for(std::chrono::microseconds(5000 + 37 * (i * 7919 % 200)));
  }
  return committed_at;
}

void measure_wakeup(Context& context) {
  const std::filesystem::path file = context.new_store("wakeup");
  const WakeTimes times = time_wakeups(context, file);
  remove_database(file);
  Measurement& line =
      context.add({"wakeup", "wake-up across processes, p99", "ms", percentile(times.milliseconds, 0.99), below(2)});
  line.note =
      formatted("from commit to claim committed: p50 %.2f, max %.2f ms; to the end of the wait: p50 %.2f, p99 %.2f ms",
                median(times.milliseconds), largest(times.milliseconds), median(times.woken_milliseconds),
                percentile(times.woken_milliseconds, 0.99));
  line.details = {{"p50_ms", median(times.milliseconds)},
                  {"max_ms", largest(times.milliseconds)},
                  {"woken_p50_ms", median(times.woken_milliseconds)},
                  {"woken_p99_ms", percentile(times.woken_milliseconds, 0.99)}};
  context.add({"wakeup", "CPU of the waiting process when idle", "%", times.idle_cpu_percent, below(2)});
}

void measure_contention(Context& context) {
  std::vector<Contention> ours;
  std::vector<Contention> naive;
  const std::filesystem::path our_file = context.new_store("contention-ours");
  const std::filesystem::path naive_file = context.workspace.fresh("contention-naive");
  NaiveLoop::create(naive_file);
  const unsigned rounds = std::min(context.rounds, 5U);
  for (unsigned round = 0; round < rounds; ++round) {
    context.progress("longest claim: round " + std::to_string(round + 1) + " of " + std::to_string(rounds));
    const std::uint64_t first = kFirstSample * (2 + round);
    ours.push_back(our_contention(context, our_file, first));
    naive.push_back(naive_contention(context, naive_file, first));
  }
  const auto worst = [](const std::vector<Contention>& list) {
    double longest = 0;
    for (const Contention& one : list) longest = std::max(longest, one.longest_claim_ms);
    return longest;
  };
  const auto rates = [](const std::vector<Contention>& list, double Contention::*rate) {
    std::vector<double> values;
    for (const Contention& one : list) values.push_back(one.*rate);
    return median(values);
  };
  std::vector<double> ratios;
  for (std::size_t i = 0; i < ours.size(); ++i) ratios.push_back(naive[i].longest_claim_ms / ours[i].longest_claim_ms);
  Measurement& line = context.add({"contention", "longest claim beside a tight writer", "ms", worst(ours), below(250)});
  line.other = worst(naive);
  line.ratio = spread_of(ratios);
  line.note = formatted("events/s claimed beside events/s written: %.0f beside %.0f against %.0f beside %.0f",
                        rates(ours, &Contention::claimed_per_second), rates(ours, &Contention::written_per_second),
                        rates(naive, &Contention::claimed_per_second), rates(naive, &Contention::written_per_second));
}

}  // namespace waybill::bench
