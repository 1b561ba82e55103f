// Implements RelayService, which runs the routes, subscriptions, sources and maintenance of one or more stores until it
// is stopped or has drained them.

#include "waybill/relay_service.hpp"

#include <algorithm>
#include <condition_variable>
#include <exception>
#include <mutex>
#include <thread>

#include "core/internal/threads.hpp"
#include "engine/relay/running.hpp"
#include "service/address_check.hpp"
#include "service/store_supervisor.hpp"
#include "waybill/detail/unknown_scheme.hpp"

namespace waybill {

// Runs one StoreSupervisor for each store, and sums up their reports. A single unnamed store runs on the caller's
// thread, and its errors at opening reach the caller. Named stores get a thread each, so that one which is down or
// hangs does not hold up the others.
class RelayService::Impl {
 public:
  Impl(ServiceOptions options, Connectors connectors)
      : options_(std::move(options)), connectors_(std::move(connectors)), plans_(plan_stores(options_, connectors_)) {
    for (const StorePlan& plan : plans_)
      supervisors_.push_back(std::make_unique<StoreSupervisor>(plan, [this] { wake(); }));
  }
  ~Impl() {
    stop(false);
    if (background_thread_.joinable()) background_thread_.join();
    for (std::thread& thread : threads_) thread.join();
  }
  Impl(const Impl&) = delete;
  Impl& operator=(const Impl&) = delete;

  void open(Until until) {
    if (run_until_ == until) return;
    if (run_until_) throw ConfigError("the service is open already, and open() has chosen whether it drains");
    open_shared_transports(plans_);
    if (has_one_unnamed_store()) supervisors_.front()->open(until == Until::drained);
    run_until_ = until;
  }

  /// Opens the service if nobody did, and refuses a second run.
  void begin() {
    if (!run_until_) open(Until::stopped);
    if (std::exchange(has_run_begun_, true))
      throw ConfigError("a RelayService runs once; make a new one for the next run");
  }

  ServiceReport run() {
    const bool drain = run_until_ == Until::drained;
    has_one_unnamed_store() ? supervisors_.front()->run(drain) : run_on_threads(drain);
    for (const StorePlan& plan : plans_)
      for (const auto& destination : plan.destinations) destination->close_pool();
    return report();
  }

  void run_in_background() {
    const std::lock_guard lock(mutex_);
    background_thread_ = detail::start_thread([this] {
      RunResult result = run_and_log();
      const std::lock_guard at_end(mutex_);
      run_result_ = std::move(result);
      changed_.notify_all();
    });
  }

  ServiceReport wait() {
    std::unique_lock lock(mutex_);
    if (!background_thread_.joinable())
      throw ConfigError("the service does not run in the background; call start() first");
    changed_.wait(lock, [this] { return run_result_.has_value(); });
    if (run_result_->error) std::rethrow_exception(run_result_->error);
    return run_result_->report;
  }

  void stop(bool now) {
    const std::lock_guard lock(mutex_);
    stop_all(now);
  }

  [[nodiscard]] const StoreSupervisor& supervisor(std::size_t store) const { return *supervisors_.at(store); }

  [[nodiscard]] bool hangs() const {
    return has_run_begun_ && any_store_state_matches([](const State& state) {
             return state.phase != Phase::ended || state.report.summary.stuck;
           });
  }

  // Validates the configuration without running it. Each store's relay is opened on `stand_in` in place of the real
  // store, which opens its transports too, and is closed again at once.
  void check(const Store& stand_in) const {
    for_each_plan([this](const StorePlan& plan) {
      for (const RouteOptions& route : plan.served.routes)
        if (connectors_.check_url) connectors_.check_url(route.url);
      for (const auto& [subscription, start] : plan.served.subscriptions) check_configured_subscription(subscription);
      require_url_fields_present(plan, plan.served.fixed_fields);
    });
    open_shared_transports(plans_);
    for_each_plan([&](const StorePlan& plan) {
      if (plan.served.routes.empty()) return;
      const auto open_routes = [&](std::size_t only) { return plan.open_routes(only); };
      RelayRunner{[&] { return stand_in.connect(); }, open_routes, plan.runner_options(), *plan.served.telemetry}
          .open();
    });
  }

 private:
  using Phase = StoreSupervisor::Phase;
  using State = StoreSupervisor::State;
  using SteadyTimePoint = std::chrono::steady_clock::time_point;
  static constexpr std::chrono::seconds kSettleAndCloseTime{5};

  /// What a run in the background has returned or thrown.
  struct RunResult {
    ServiceReport report{};
    std::exception_ptr error{};
  };

  /// Calls run(), and logs why it has ended if something went wrong, since nobody may ever call wait().
  RunResult run_and_log() {
    RunResult result;
    std::string why;
    try {
      result.report = run();
      const RunSummary& summary = result.report.summary;
      why = summary.finished.empty() ? summary.store_error : summary.finished;
    } catch (const std::exception& error) {
      result.error = std::current_exception();
      why = error.what();
    }
    if ((result.error || !why.empty()) && options_.log) options_.log(LogLevel::error, "the service has ended: " + why);
    return result;
  }

  [[nodiscard]] bool has_one_unnamed_store() const { return plans_.front().served.name.empty(); }

  [[nodiscard]] bool any_store_state_matches(const std::function<bool(const State&)>& is_it) const {
    return std::any_of(supervisors_.begin(), supervisors_.end(), [&](const auto& one) { return is_it(one->state()); });
  }

  /// Runs all stores until they have ended. After a stop, it does not wait for a store that is being opened, and waits
  /// only until a deadline for one that hangs.
  void run_on_threads(bool drain) {
    for (const auto& supervisor : supervisors_)
      threads_.push_back(detail::start_thread([&one = *supervisor, drain] { one.run(drain); }));
    const auto is_awaited = [this](const State& state) {
      return state.phase != Phase::ended && !(stop_deadline_ && state.phase == Phase::opening);
    };
    // One store stops all others if it has a fatal error, or a destination that is gone for good (`finished`). In a
    // drain, the error of a store that has run its sources lets the others finish first.
    const auto ends_all = [drain](const State& state) {
      const bool has_drained_sources = drain && !state.report.sources.empty();
      return (state.error && !has_drained_sources) || !state.report.summary.finished.empty();
    };
    std::unique_lock lock(mutex_);
    while (any_store_state_matches(is_awaited)) {
      if (!stop_deadline_ && any_store_state_matches(ends_all))
        stop_all(false);
      else if (!stop_deadline_)
        changed_.wait(lock);
      else if (changed_.wait_until(lock, *stop_deadline_) == std::cv_status::timeout)
        return;
    }
  }

  /// The caller holds the mutex.
  void stop_all(bool now) {
    if (!stop_deadline_)
      stop_deadline_ = std::chrono::steady_clock::now() + options_.shutdown_deadline + kSettleAndCloseTime;
    for (const auto& supervisor : supervisors_) supervisor->stop(now);
    for (const StorePlan& plan : plans_)
      for (const auto& destination : plan.destinations) destination->stop_granting_permits();
    changed_.notify_all();
  }

  void wake() {
    const std::lock_guard lock(mutex_);
    changed_.notify_all();
  }

  [[nodiscard]] ServiceReport report() const {
    ServiceReport all;
    all.left = 0;
    RunSummary& sum = all.summary;
    for (std::size_t at = 0; at < plans_.size(); ++at) {
      const State state = supervisors_[at]->state();
      if (state.error) std::rethrow_exception(state.error);
      const StoreReport& one = all.stores.emplace_back(state.report);
      add_step_counts(sum.total, one.summary.total);
      sum.breaker_open = sum.breaker_open || one.summary.breaker_open;
      sum.stuck = sum.stuck || one.summary.stuck;
      if (sum.finished.empty()) sum.finished = one.summary.finished;
      if (!one.summary.store_error.empty())
        sum.store_error +=
            (sum.store_error.empty() ? "" : "; ") + plans_[at].message_prefix() + one.summary.store_error;
      all.left = all.left && one.left ? std::optional{*all.left + *one.left} : std::nullopt;
      all.dead_deliveries += one.dead_deliveries;
      all.sources.insert(all.sources.end(), one.sources.begin(), one.sources.end());
    }
    return all;
  }

  /// Adds the name of the store to what `call` finds wrong.
  void for_each_plan(const std::function<void(const StorePlan&)>& call) const {
    for (const StorePlan& plan : plans_) {
      try {
        call(plan);
      } catch (const ConfigError& error) {
        std::rethrow_exception(detail::with_message_prefix(plan.message_prefix(), error));
      }
    }
  }

  void check_configured_subscription(const Subscription& subscription) const {
    try {
      Subscription own = subscription;
      own.configured = true;
      (void)connectors_.open_subscription(own, Timestamp{}, {});
    } catch (const ConfigError& error) {
      throw ConfigError("subscription '" + subscription.name + "': " + error.what());
    }
  }

  const ServiceOptions options_;
  const Connectors connectors_;
  const std::vector<StorePlan> plans_;
  std::optional<Until> run_until_;
  bool has_run_begun_{false};
  std::mutex mutex_;
  std::condition_variable changed_;
  std::optional<SteadyTimePoint> stop_deadline_;  ///< The deadline is set by the first stop.
  std::optional<RunResult> run_result_;
  std::vector<std::unique_ptr<StoreSupervisor>> supervisors_;
  std::vector<std::thread> threads_;
  std::thread background_thread_;
};

RelayService::RelayService(ServiceOptions options, Connectors connectors)
    : impl_(std::make_unique<Impl>(std::move(options), std::move(connectors))) {}

RelayService::~RelayService() = default;

void RelayService::open(Until until) { impl_->open(until); }

ServiceReport RelayService::run() {
  impl_->begin();
  return impl_->run();
}

ServiceReport RelayService::drain() {
  open(Until::drained);
  return run();
}

void RelayService::start() {
  impl_->begin();
  impl_->run_in_background();
}

ServiceReport RelayService::wait() { return impl_->wait(); }

void RelayService::stop() { impl_->stop(false); }

void RelayService::stop_now() { impl_->stop(true); }

StoreStatus RelayService::status(std::size_t store) const { return impl_->supervisor(store).status(); }

void RelayService::inspect(const std::function<void(IEventRepository&)>& read, std::size_t store) const {
  impl_->supervisor(store).inspect(read);
}

bool RelayService::hangs() const { return impl_->hangs(); }

void RelayService::check(const Store& stand_in) { impl_->check(stand_in); }

}  // namespace waybill
