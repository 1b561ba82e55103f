// The benchmark `trouble` measures how long healthy events wait while their webhook answers other events slowly, hangs
// on them, fails at random or has an outage.

#include <condition_variable>
#include <mutex>
#include <random>
#include <stdexcept>

#include "measures/measures.hpp"
#include "server/http_server.hpp"
#include "waybill/backends/open.hpp"
#include "waybill/relay_service.hpp"
#include "waybill/transports/connectors.hpp"

namespace waybill::bench {
namespace {

struct FaultScenario {
  const char* title;
  std::size_t stall_every_nth_event{0};  ///< These events are not measured. 0 means none.
  std::chrono::seconds stall_duration{};
  double failing_share{0};
  bool has_outage{false};  ///< It lasts while the middle half of the events is written. Only those are measured.
};

constexpr std::array<FaultScenario, 5> kFaultScenarios{{
    {.title = "no trouble"},
    {.title = "1 event in 100 takes 5 s", .stall_every_nth_event = 100, .stall_duration = std::chrono::seconds{5}},
    {.title = "1 event in 200 is never answered", .stall_every_nth_event = 200, .stall_duration = kChildTimeout},
    {.title = "1 request in 5 fails", .failing_share = 0.2},
    {.title = "from the end of an outage", .has_outage = true},
}};
constexpr std::chrono::milliseconds kEventInterval{20};
constexpr std::chrono::milliseconds kNormalResponseTime{20};

/// A webhook for the events numbered from 0 to `events` - 1. Thread-safe.
class FaultyWebhook {
 public:
  FaultyWebhook(const FaultScenario& trouble, std::size_t events) : scenario_(trouble), event_count_(events) {}
  ~FaultyWebhook() { release_stalled_requests(); }
  FaultyWebhook(const FaultyWebhook&) = delete;
  FaultyWebhook& operator=(const FaultyWebhook&) = delete;

  [[nodiscard]] std::string url() const { return "http://127.0.0.1:" + std::to_string(server_.port()) + "/"; }

  /// Call it just before the event is written. It starts the clock of an event that is to be measured, and begins or
  /// ends the outage. During the outage it restarts the clocks of all waiting events, so that their delays count from
  /// its end.
  void expect_event(std::size_t number) {
    const std::lock_guard lock(mutex_);
    const auto now = std::chrono::steady_clock::now();
    if (is_down_)
      for (auto& [other, since] : awaited_events_) since = now;
    is_down_ = scenario_.has_outage && number >= event_count_ / 4 && number < event_count_ * 3 / 4;
    if (scenario_.has_outage ? is_down_ : !should_stall(number)) awaited_events_[number] = now;
  }

  /// Waits for the measured events. Returns how long each has waited for the request that succeeded.
  [[nodiscard]] std::vector<double> await_delays_ms() {
    for (const auto end = std::chrono::steady_clock::now() + kChildTimeout;; interruptible_sleep(kNormalResponseTime)) {
      const std::lock_guard lock(mutex_);
      if (awaited_events_.empty()) return delays_ms_;
      if (std::chrono::steady_clock::now() > end)
        throw std::runtime_error(std::to_string(awaited_events_.size()) +
                                 " events have not arrived: " + scenario_.title);
    }
  }

  void release_stalled_requests() {
    const std::lock_guard lock(mutex_);
    are_stalls_released_ = true;
    stalls_ended_.notify_all();
  }

 private:
  [[nodiscard]] bool should_stall(std::uint64_t number) const {
    return scenario_.stall_every_nth_event != 0 &&
           number % scenario_.stall_every_nth_event == scenario_.stall_every_nth_event / 4;
  }

  server::HttpResponse answer(const server::HttpRequest& request) {
    const std::uint64_t number = sample_number_of(std::string(request.header("ce-id")));
    std::unique_lock lock(mutex_);
    const bool fails = is_down_ || std::bernoulli_distribution(scenario_.failing_share)(random_);
    if (const auto event = awaited_events_.find(number); !fails && event != awaited_events_.end()) {
      delays_ms_.push_back(1e3 * seconds_since(event->second));
      awaited_events_.erase(event);
    }
    stalls_ended_.wait_for(lock, should_stall(number) ? scenario_.stall_duration : kNormalResponseTime,
                           [this] { return are_stalls_released_; });
    return {fails ? 500U : 200U, ""};
  }

  const FaultScenario scenario_;
  const std::size_t event_count_;
  std::mutex mutex_;
  std::condition_variable stalls_ended_;
  bool are_stalls_released_{false};
  bool is_down_{false};
  std::mt19937 random_{std::random_device{}()};
  std::map<std::uint64_t, std::chrono::steady_clock::time_point> awaited_events_;
  std::vector<double> delays_ms_;
  server::HttpServer server_{{}, [this](const server::HttpRequest& request) { return answer(request); }, {}};
};

std::vector<double> delays_in_fault_scenario(const FaultScenario& trouble, const Store& store, std::size_t events) {
  FaultyWebhook receiver(trouble, events);
  RelayService relay({.stores = {{store, {{.url = receiver.url()}}}}}, builtin_connectors());
  relay.start();
  WaybillLoop writer(store.connect());
  EventGenerator samples(0);
  const auto begun = std::chrono::steady_clock::now();
  for (std::size_t number = 0; number < events; ++number) {
    const auto due = begun + static_cast<int>(number + 1) * kEventInterval;
    interruptible_sleep(
        std::max(std::chrono::duration_cast<Duration>(due - std::chrono::steady_clock::now()), Duration{0}));
    // Each has an aggregate of its own, so that order holds none back.
    const NewEvent event = samples.next_event_of_aggregate(std::to_string(number));
    receiver.expect_event(number);
    writer.append({&event, 1});
  }
  std::vector<double> delays = receiver.await_delays_ms();
  receiver.release_stalled_requests();
  return delays;
}

}  // namespace

void measure_faulty_webhook_delay(Context& context) {
  std::array<std::vector<double>, kFaultScenarios.size()> delays;
  for (unsigned round = 1; round <= context.rounds; ++round) {
    context.progress("trouble: round " + std::to_string(round));
    std::array<std::filesystem::path, kFaultScenarios.size()> files;
    for (std::filesystem::path& file : files) {
      file = context.workspace.unique_path("trouble");
      context.store.create(file);
    }
    // The relays wait most of the time, so they can run side by side.
    (void)seconds_in_threads(kFaultScenarios.size(), [&](std::size_t at) {
      const std::vector<double> more = delays_in_fault_scenario(
          kFaultScenarios[at], open_store(context.store.url_of(files[at])), context.sizes.latency_samples);
      delays[at].insert(delays[at].end(), more.begin(), more.end());
    });
    for (const std::filesystem::path& file : files) context.store.remove(file);
  }
  for (std::size_t at = 0; at < kFaultScenarios.size(); ++at)
    context.add_measurement({.benchmark_name = "trouble",
                             .title = std::string("a good event's delay, p99: ") + kFaultScenarios[at].title,
                             .unit = "ms",
                             .waybill_value = percentile(delays[at], 0.99),
                             .note = percentiles_note(delays[at]),
                             .details = {{"events", static_cast<double>(delays[at].size())}}});
}

}  // namespace waybill::bench
