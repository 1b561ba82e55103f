// Runs the delivery to a store's subscriptions as part of a service, in parallel with the store's routes.

#include "features/subscriptions/subscription_service.hpp"

#include <algorithm>
#include <atomic>
#include <mutex>
#include <thread>

#include "core/internal/saved_routes.hpp"
#include "core/internal/threads.hpp"
#include "engine/relay/running.hpp"
#include "features/subscriptions/fan_out.hpp"
#include "waybill/health.hpp"
#include "waybill/route_state.hpp"
#include "waybill/subscription_runner.hpp"
#include "waybill/subscriptions.hpp"

namespace waybill {
namespace {

bool finishes_only(const RouteOptions& route) { return route.url == kHandoverUrl; }

// Runs a SubscriptionRunner on a thread of its own, which starts only once the store or the configuration has a
// subscription.
class SubscriptionThread final : public SubscriptionService {
 public:
  SubscriptionThread(SubscriptionServiceOptions options, ITelemetry& telemetry)
      : options_(std::move(options)),
        telemetry_(telemetry),
        runner_(options_.runner.subscriptions.configured.empty() ? nullptr : open_runner()) {}
  ~SubscriptionThread() override {
    stop(true);
    if (thread_.joinable()) thread_.join();
  }
  SubscriptionThread(const SubscriptionThread&) = delete;
  SubscriptionThread& operator=(const SubscriptionThread&) = delete;

  void take_waiting_events(IEventRepository& store) override {
    const std::vector<RouteOptions>& routes = options_.routes;
    if (std::none_of(routes.begin(), routes.end(), finishes_only) || !has_readable_subscriptions(store)) return;
    subscribed::offer_untaken_events(store, [&](const Event& event) {
      const std::size_t place = first_match(routes, event.publish_channel, event.topic);
      return place < routes.size() && finishes_only(routes[place]);
    });
  }

  void begin() override {
    const std::lock_guard lock(mutex_);
    if (runner_ != nullptr) start();
  }

  void start_if_needed(IEventRepository& store) override {
    const Duration now = steady_time();
    if (started_ || now < next_check_at_.load()) return;
    next_check_at_ = now + std::chrono::milliseconds{500};
    if (!has_readable_subscriptions(store)) return;
    std::unique_ptr<SubscriptionRunner> runner = open_runner();
    const std::lock_guard lock(mutex_);
    if (runner_ != nullptr) return;
    runner_ = std::move(runner);
    start();
  }

  // Called when the routes' run has ended with `summary`. After a good drain the subscriptions are drained too, and
  // otherwise they are stopped. Adds their results to `summary`, and returns the number of deliveries that have died.
  std::size_t end(RunSummary& summary, bool drain) override {
    if (!thread_.joinable()) return 0;
    drain&& summary.finished.empty() && summary.store_error.empty() ? runner_->drain() : runner_->stop();
    thread_.join();
    // The route to kHandoverUrl sends nothing, but counts each event as delivered. If there is no other route, only the
    // subscriptions' counts are kept.
    if (std::all_of(options_.routes.begin(), options_.routes.end(), finishes_only)) summary.total = {};
    add_step_counts(summary.total, summary_.total);
    summary.breaker_open = summary.breaker_open || summary_.breaker_open;
    summary.stuck = summary.stuck || summary_.stuck;
    if (summary.store_error.empty()) summary.store_error = summary_.store_error;
    return summary_.total.dead;
  }

  void stop(bool now) override {
    const std::lock_guard lock(mutex_);
    stopped_ = true;
    if (runner_ != nullptr) now ? runner_->stop_now() : runner_->stop();
  }

  // Once it has started, the runner is never replaced.
  [[nodiscard]] std::string store_error() const override { return started_ ? runner_->store_error() : std::string{}; }

 private:
  /// The caller holds the mutex.
  void start() {
    started_ = true;
    if (stopped_) runner_->stop();
    thread_ = detail::start_thread([this] { summary_ = runner_->run(); });
  }

  [[nodiscard]] std::unique_ptr<SubscriptionRunner> open_runner() const {
    return std::make_unique<SubscriptionRunner>(options_.store.connect(), options_.runner, telemetry_, options_.log);
  }

  const SubscriptionServiceOptions options_;
  ITelemetry& telemetry_;
  std::atomic<Duration> next_check_at_{Duration{0}};
  std::atomic<bool> started_{false};
  std::mutex mutex_;
  std::unique_ptr<SubscriptionRunner> runner_;
  bool stopped_{false};
  RunSummary summary_;
  std::thread thread_;
};

}  // namespace

std::unique_ptr<SubscriptionService> serve_subscriptions(SubscriptionServiceOptions options, ITelemetry& telemetry) {
  return std::make_unique<SubscriptionThread>(std::move(options), telemetry);
}

std::vector<RouteOptions> route_for_subscriptions(const Store& served, bool wanted) {
  std::vector<RouteState> known;
  try {
    const std::unique_ptr<IEventRepository> store = served.connect();
    wanted = wanted || Subscriptions(*store).any();
    known = saved_routes(*store).value_or(known);
  } catch (const StorageError&) {
    known.clear();  // The error is reported when the store is opened for delivery.
  }
  if (!wanted) return {};
  const RouteOptions own{RoutePattern{}, std::string(kHandoverUrl)};
  for (const RouteState& route : known)
    if (route.name != own.name())
      throw ConfigError("relays have had the route '" + route.name +
                        "' on this store, and one without routes would finish its events unsent. Give this one the "
                        "same routes, or say --to subscriptions: if they are gone");
  return {own};
}

}  // namespace waybill
