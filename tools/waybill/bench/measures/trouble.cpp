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

struct Trouble {
  const char* title;
  std::size_t stalls_one_in{0};  ///< These events are not measured. 0 means none.
  std::chrono::seconds stall{};
  double failing_share{0};
  bool has_outage{false};  ///< It lasts while the middle half of the events is written. Only those are measured.
};

constexpr std::array<Trouble, 5> kTroubles{{
    {.title = "no trouble"},
    {.title = "1 event in 100 takes 5 s", .stalls_one_in = 100, .stall = std::chrono::seconds{5}},
    {.title = "1 event in 200 is never answered", .stalls_one_in = 200, .stall = kChildTimeout},
    {.title = "1 request in 5 fails", .failing_share = 0.2},
    {.title = "from the end of an outage", .has_outage = true},
}};
constexpr std::chrono::milliseconds kBetweenEvents{20};
constexpr std::chrono::milliseconds kUsualAnswer{20};

/// A webhook for the events numbered from 0 to `events` - 1. Thread-safe.
class TroubledReceiver {
 public:
  TroubledReceiver(const Trouble& trouble, std::size_t events) : trouble_(trouble), events_(events) {}
  ~TroubledReceiver() { end_stalls(); }
  TroubledReceiver(const TroubledReceiver&) = delete;
  TroubledReceiver& operator=(const TroubledReceiver&) = delete;

  [[nodiscard]] std::string url() const { return "http://127.0.0.1:" + std::to_string(server_.port()) + "/"; }

  /// Call it just before the event is written.
  void expect(std::size_t number) {
    const std::lock_guard lock(mutex_);
    const auto now = std::chrono::steady_clock::now();
    if (is_down_)
      for (auto& [other, since] : awaited_events_) since = now;
    is_down_ = trouble_.has_outage && number >= events_ / 4 && number < events_ * 3 / 4;
    if (trouble_.has_outage ? is_down_ : !stalls(number)) awaited_events_[number] = now;
  }

  /// Waits for the measured events. Returns how long each has waited for the request that succeeded.
  [[nodiscard]] std::vector<double> await_delays_ms() {
    for (const auto end = std::chrono::steady_clock::now() + kChildTimeout;; pause_for(kUsualAnswer)) {
      const std::lock_guard lock(mutex_);
      if (awaited_events_.empty()) return delays_ms_;
      if (std::chrono::steady_clock::now() > end)
        throw std::runtime_error(std::to_string(awaited_events_.size()) +
                                 " events have not arrived: " + trouble_.title);
    }
  }

  void end_stalls() {
    const std::lock_guard lock(mutex_);
    has_ended_ = true;
    stalls_ended_.notify_all();
  }

 private:
  [[nodiscard]] bool stalls(std::uint64_t number) const {
    return trouble_.stalls_one_in != 0 && number % trouble_.stalls_one_in == trouble_.stalls_one_in / 4;
  }

  server::HttpResponse answer(const server::HttpRequest& request) {
    const std::uint64_t number = number_of(std::string(request.header("ce-id")));
    std::unique_lock lock(mutex_);
    const bool fails = is_down_ || std::bernoulli_distribution(trouble_.failing_share)(random_);
    if (const auto event = awaited_events_.find(number); !fails && event != awaited_events_.end()) {
      delays_ms_.push_back(1e3 * seconds_since(event->second));
      awaited_events_.erase(event);
    }
    stalls_ended_.wait_for(lock, stalls(number) ? trouble_.stall : kUsualAnswer, [this] { return has_ended_; });
    return {fails ? 500U : 200U, ""};
  }

  const Trouble trouble_;
  const std::size_t events_;
  std::mutex mutex_;
  std::condition_variable stalls_ended_;
  bool has_ended_{false};
  bool is_down_{false};
  std::mt19937 random_{std::random_device{}()};
  std::map<std::uint64_t, std::chrono::steady_clock::time_point> awaited_events_;
  std::vector<double> delays_ms_;
  server::HttpServer server_{{}, [this](const server::HttpRequest& request) { return answer(request); }, {}};
};

std::vector<double> delays_during_trouble(const Trouble& trouble, const Store& store, std::size_t events) {
  TroubledReceiver receiver(trouble, events);
  RelayService relay({.stores = {{store, {{.url = receiver.url()}}}}}, builtin_connectors());
  relay.start();
  OurLoop writer(store.connect());
  Samples samples(0);
  const auto begun = std::chrono::steady_clock::now();
  for (std::size_t number = 0; number < events; ++number) {
    const auto due = begun + static_cast<int>(number + 1) * kBetweenEvents;
    pause_for(std::max(std::chrono::duration_cast<Duration>(due - std::chrono::steady_clock::now()), Duration{0}));
    // Each has an aggregate of its own, so that order holds none back.
    const NewEvent event = samples.of_aggregate(std::to_string(number));
    receiver.expect(number);
    writer.append({&event, 1});
  }
  std::vector<double> delays = receiver.await_delays_ms();
  receiver.end_stalls();
  return delays;
}

}  // namespace

void measure_trouble(Context& context) {
  std::array<std::vector<double>, kTroubles.size()> delays;
  for (unsigned round = 1; round <= context.rounds; ++round) {
    context.progress("trouble: round " + std::to_string(round));
    std::array<std::filesystem::path, kTroubles.size()> files;
    for (std::filesystem::path& file : files) {
      file = context.workspace.fresh("trouble");
      context.store.create_with_preset(file);
    }
    // The relays wait most of the time, so they can run side by side.
    (void)seconds_in_threads(kTroubles.size(), [&](std::size_t at) {
      const std::vector<double> more =
          delays_during_trouble(kTroubles[at], open_store(context.store.url_of(files[at])), context.sizes.wakeups);
      delays[at].insert(delays[at].end(), more.begin(), more.end());
    });
    for (const std::filesystem::path& file : files) context.store.remove(file);
  }
  for (std::size_t at = 0; at < kTroubles.size(); ++at)
    context.add({.name = "trouble",
                 .title = std::string("a good event's delay, p99: ") + kTroubles[at].title,
                 .unit = "ms",
                 .ours = percentile(delays[at], 0.99),
                 .note = percentiles_note(delays[at]),
                 .details = {{"events", static_cast<double>(delays[at].size())}}});
}

}  // namespace waybill::bench
