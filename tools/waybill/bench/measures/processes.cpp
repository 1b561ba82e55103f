// Measures two processes on one file: how long one waits for the other's lock.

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

struct WriterState {
  std::atomic<bool> stop{false};
  std::atomic<std::uint64_t> written{0};
};

struct ContentionResult {
  double longest_claim_ms{0};
  double claimed_per_second{0};
  double written_per_second{0};
};

/// Runs a relay beside a process that appends without pause, numbering its events from `first`. `open_relay` returns a
/// function that does one step, stores the milliseconds of its claim in its argument, and returns the number of claimed
/// events.
ContentionResult run_against_writer(int seconds, const std::function<std::unique_ptr<OutboxLoop>()>& open_writer,
                                    const std::function<std::function<std::size_t(double&)>()>& open_relay,
                                    std::uint64_t first) {
  ProcessShared<WriterState> shared;
  ChildProcess writer([&] {
    const auto loop = open_writer();
    for (EventGenerator samples(first); !shared->stop; ++shared->written) {
      const NewEvent event = samples.next_event();
      loop->append({&event, 1});
    }
  });
  ContentionResult result;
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

ContentionResult waybill_contention(const Context& context, const std::filesystem::path& file, std::uint64_t first) {
  const auto open_writer = [&] { return std::make_unique<WaybillLoop>(context.store.open(file)); };
  const auto open_relay = [&]() -> std::function<std::size_t(double&)> {
    const std::shared_ptr<IEventRepository> repository = context.store.open(file);
    const auto outcomes = std::make_shared<std::vector<Settlement>>();
    return [repository, outcomes](double& milliseconds) {
      const auto start = steady_clock::now();
      const ExchangeResult result = repository->exchange(*outcomes, unordered_claim_request(100));
      milliseconds = 1e3 * seconds_since(start);
      *outcomes = delivered_settlements(result.claimed.events);
      if (outcomes->empty()) repository->wait_for_work(std::chrono::milliseconds(100));
      return result.claimed.events.size();
    };
  };
  return run_against_writer(context.sizes.contention_seconds, open_writer, open_relay, first);
}

ContentionResult naive_contention(const Context& context, const std::filesystem::path& file, std::uint64_t first) {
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
  return run_against_writer(context.sizes.contention_seconds, open_writer, open_relay, first);
}

}  // namespace

void measure_contention(Context& context) {
  std::vector<ContentionResult> ours;
  std::vector<ContentionResult> naive;
  const std::filesystem::path our_file = context.new_store("contention-ours");
  const std::filesystem::path naive_file = context.workspace.unique_path("contention-naive");
  NaiveLoop::create(naive_file);
  const unsigned rounds = std::min(context.rounds, 5U);
  for (unsigned round = 0; round < rounds; ++round) {
    context.progress("longest claim: round " + std::to_string(round + 1) + " of " + std::to_string(rounds));
    const std::uint64_t first = kFirstSampleNumber * (2 + round);
    ours.push_back(waybill_contention(context, our_file, first));
    naive.push_back(naive_contention(context, naive_file, first));
  }
  const auto worst = [](const std::vector<ContentionResult>& list) {
    double longest = 0;
    for (const ContentionResult& one : list) longest = std::max(longest, one.longest_claim_ms);
    return longest;
  };
  const auto rates = [](const std::vector<ContentionResult>& list, double ContentionResult::*rate) {
    std::vector<double> values;
    for (const ContentionResult& one : list) values.push_back(one.*rate);
    return median(values);
  };
  std::vector<double> ratios;
  for (std::size_t i = 0; i < ours.size(); ++i) ratios.push_back(naive[i].longest_claim_ms / ours[i].longest_claim_ms);
  Measurement& line =
      context.add_measurement({"contention", "longest claim beside a tight writer", "ms", worst(ours), below(250)});
  line.baseline_value = worst(naive);
  line.ratio = median_and_range_of(ratios);
  line.note = formatted(
      "events/s claimed beside events/s written: %.0f beside %.0f against %.0f beside %.0f",
      rates(ours, &ContentionResult::claimed_per_second), rates(ours, &ContentionResult::written_per_second),
      rates(naive, &ContentionResult::claimed_per_second), rates(naive, &ContentionResult::written_per_second));
}

}  // namespace waybill::bench
