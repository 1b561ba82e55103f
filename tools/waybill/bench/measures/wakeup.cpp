// Measures how soon one process sees another's commit, and what its waiting costs.

#include <array>
#include <atomic>
#include <chrono>

#include "measures/measures.hpp"

namespace waybill::bench {
namespace {

constexpr std::size_t kMaxWakeupSamples = 2000;

/// Is shared by the process that appends and the one that waits. Times are monotonic_ns().
struct WakeState {
  std::atomic<bool> ready{false};
  std::atomic<std::size_t> claimed_event_count{0};
  /// The end of the wait before each event's claim.
  std::array<std::atomic<std::int64_t>, kMaxWakeupSamples> woken_at_ns{};
  /// The end of that claim, including its commit.
  std::array<std::atomic<std::int64_t>, kMaxWakeupSamples> claimed_at_ns{};
};

/// Runs the waiting process, which does what RelayRunner does, with a transport that accepts everything.
void wait_and_claim(const BenchStoreFactory& store, const std::filesystem::path& file, WakeState& shared) {
  const auto repository = store.open(file);
  std::vector<Settlement> outcomes;
  for (;;) {
    const std::int64_t woken = monotonic_ns();
    const ExchangeResult result = repository->exchange(outcomes, unordered_claim_request(100));
    const std::int64_t now = monotonic_ns();
    for (const Event& event : result.claimed.events) {
      const std::uint64_t index = sample_number_of(event.event_no) - kFirstSampleNumber;
      if (index < kMaxWakeupSamples) {
        shared.woken_at_ns[index] = woken;
        shared.claimed_at_ns[index] = now;
      }
      ++shared.claimed_event_count;
    }
    outcomes = delivered_settlements(result.claimed.events);
    shared.ready = true;
    if (outcomes.empty() && !result.claimed.more) repository->wait_for_work(std::chrono::seconds(1));
  }
}

struct WakeTimes {
  std::vector<double> commit_to_claim_ms;
  std::vector<double> commit_to_wakeup_ms;
  double idle_cpu_percent{0};
};

WakeTimes time_wakeups(Context& context, const std::filesystem::path& file) {
  ProcessShared<WakeState> shared;
  const ChildProcess waiter([&] { wait_and_claim(context.store, file, *shared); });
  waiter.wait_until([&] { return shared->ready.load(); }, std::chrono::seconds(30), "the waiting process was ready");
  const auto repository = context.store.open(file);
  const std::size_t count = std::min(context.sizes.latency_samples, kMaxWakeupSamples);
  const std::vector<std::int64_t> committed_at = append_with_pauses(context, *repository, count, "wake-up");
  waiter.wait_until([&] { return shared->claimed_event_count.load() >= count; }, std::chrono::seconds(30),
                    "it had seen every event");
  WakeTimes times;
  // The other may see a commit before the call that made it has returned.
  const auto since_commit = [](std::int64_t at, std::int64_t committed) {
    return std::max(0.0, static_cast<double>(at - committed) / 1e6);
  };
  for (std::size_t i = 0; i < count; ++i) {
    times.commit_to_claim_ms.push_back(since_commit(shared->claimed_at_ns[i], committed_at[i]));
    times.commit_to_wakeup_ms.push_back(since_commit(shared->woken_at_ns[i], committed_at[i]));
  }
  context.progress("wake-up: idle");
  interruptible_sleep(std::chrono::milliseconds(1500));  // Let the last settlement and its follow-up work finish.
  const double cpu = cpu_seconds(waiter.pid());
  const auto start = std::chrono::steady_clock::now();
  interruptible_sleep(std::chrono::seconds(context.sizes.idle_seconds));
  const double seconds = seconds_since(start);
  times.idle_cpu_percent = 100 * (cpu_seconds(waiter.pid()) - cpu) / seconds;
  return times;
}

}  // namespace

std::vector<std::int64_t> append_with_pauses(Context& context, IEventRepository& store, std::size_t count,
                                             const std::string& title) {
  std::vector<std::int64_t> committed_at;
  EventGenerator samples;
  for (std::size_t i = 0; i < count; ++i) {
    if (i % 100 == 0) context.progress(title + ": " + std::to_string(i) + " of " + std::to_string(count));
    const NewEvent event = samples.next_event();
    static_cast<void>(store.append({&event, 1}));
    committed_at.push_back(monotonic_ns());
    // The pauses are uneven, so that they do not fall in step with any polling interval.
    interruptible_sleep(std::chrono::microseconds(5000 + 37 * (i * 7919 % 200)));
  }
  return committed_at;
}

void measure_wakeup(Context& context) {
  const std::filesystem::path file = context.new_store("wakeup");
  const WakeTimes times = time_wakeups(context, file);
  context.store.remove(file);
  const double goal = context.store.is_sqlite() ? 2 : 5;
  Measurement& line = context.add_measurement(
      {"wakeup", "wake-up across processes, p99", "ms", percentile(times.commit_to_claim_ms, 0.99), below(goal)});
  line.note =
      formatted("from commit to claim committed: p50 %.2f, max %.2f ms; to the end of the wait: p50 %.2f, p99 %.2f ms",
                median(times.commit_to_claim_ms), largest(times.commit_to_claim_ms), median(times.commit_to_wakeup_ms),
                percentile(times.commit_to_wakeup_ms, 0.99));
  line.details = {{"p50_ms", median(times.commit_to_claim_ms)},
                  {"max_ms", largest(times.commit_to_claim_ms)},
                  {"woken_p50_ms", median(times.commit_to_wakeup_ms)},
                  {"woken_p99_ms", percentile(times.commit_to_wakeup_ms, 0.99)}};
  context.add_measurement({"wakeup", "CPU of the waiting process when idle", "%", times.idle_cpu_percent, below(2)});
}

}  // namespace waybill::bench
