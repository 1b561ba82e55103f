// Implements SubscriptionRunner, which delivers to all subscriptions of a store until it is stopped or has drained
// them. It is a Runner (the loop of step, wait and back-off in runner.hpp) with one worker. That worker takes the steps
// of a SubscriptionRelay, which return their deliveries as functions, and runs those on a pool of threads.

#include "waybill/subscription_runner.hpp"

#include <algorithm>

#include "core/internal/owner.hpp"
#include "engine/runner/delivery_pool.hpp"
#include "engine/runner/runner.hpp"
#include "features/subscriptions/transaction.hpp"

namespace waybill {
namespace {

/// The one worker for all subscriptions of a store. Its steps hand deliveries to a pool of threads and never wait long
/// for them. So the steps can extend the worker's leases themselves, and it needs no heartbeat.
class SubscriptionWorker final : public RelayWorker {
 public:
  SubscriptionWorker(std::unique_ptr<IEventRepository> store, SubscriptionRunnerOptions options, IdleWorkers& idle,
                     ITelemetry& telemetry, LogSink log)
      : RelayWorker(0, detail::with_limited_transactions(std::move(store), options.subscriptions.relay.claim.lease)),
        tables_(subscribed::tables_of(*repository)),
        idle_workers_(idle),
        max_threads_(options.most_threads),
        relay_(*repository, with_defaults(std::move(options.subscriptions)), random_source(), telemetry,
               std::move(log)) {
    if (max_threads_ == 0) throw ConfigError("subscriptions need at least one thread");
    relay_.open();
  }

  StepResult step() override {
    // A very short wait lets quick deliveries that began together be recorded together, and share the next read.
    pool_.wait_for_last_batch(batching_wait_);
    const std::size_t room = max_threads_ - std::min(max_threads_, pool_.running());
    const Duration begun = steady_time();
    SubscriptionRelay::Step step = relay_.step(room);
    batching_wait_ = std::min<Duration>((steady_time() - begun) / 2, std::chrono::milliseconds{2});
    pool_.add(std::move(step.deliveries));
    StepResult& result = step.result;
    result.under_way = relay_.under_way();
    // A thread is busy for a moment after its last outcome. A step without room has not looked for further work.
    result.limited = result.limited || result.under_way > 0 || room == 0;
    if (result.more || result.under_way > 0) idle_workers_.note_activity();
    // `work_due` leaves out the background scans, so that they do not wake a relay that has slowed down for being idle.
    if (idle_workers_.pace().is_slow() && result.settled == 0) result.next_due = step.work_due;
    return result;
  }
  StepResult finish() override {
    is_finishing_ = true;
    relay_.request_stop();
    StepResult result = relay_.under_way() > 0 ? relay_.finish() : StepResult{};
    result.under_way = relay_.under_way();
    return result;
  }
  // Before finish(), StepResult::next_due already says when the next step is needed.
  std::optional<Duration> step_due_in() override {
    return is_finishing_ ? std::optional<Duration>(Backoff::kFirst) : std::nullopt;
  }
  void look_everywhere() override { relay_.look_everywhere(); }
  bool is_settled() override { return relay_.under_way() == 0; }
  void end_deliveries() override { pool_.end(); }
  [[nodiscard]] bool is_any_down() const override { return relay_.is_any_down(); }

  bool wait_for_work(Duration longest) override {
    tables_.wait(longest);
    return true;
  }
  bool poll_for_work() override { return true; }
  [[nodiscard]] bool detects_commits() const noexcept override { return false; }

  void request_stop() noexcept override { relay_.request_stop(); }
  void interrupt() noexcept override { relay_.interrupt(); }
  [[nodiscard]] std::string_view name() const noexcept override { return "subscriptions"; }
  [[nodiscard]] std::span<const Route> routes() const noexcept override { return {}; }
  std::vector<Token> in_flight() override { return {}; }
  [[nodiscard]] bool is_delivering() const override { return pool_.running() > 0; }
  [[nodiscard]] Duration blocked_for() const noexcept override { return Duration{0}; }

 private:
  SubscriptionOptions with_defaults(SubscriptionOptions options) {
    RelayOptions& relay = options.relay;
    // A subscription has one lease for each owner, so even a configured name gets a unique suffix.
    const std::string unique = unique_owner();
    relay.claim.owner = relay.claim.owner.empty() ? unique : relay.claim.owner + unique.substr(unique.rfind(':'));
    relay.stopwatch = steady_time;
    relay.on_outcomes = [this] { idle_workers_.wake_for_outcomes(*this); };
    return options;
  }

  ISubscriptionTables& tables_;
  IdleWorkers& idle_workers_;
  std::size_t max_threads_;
  SubscriptionRelay relay_;
  DeliveryPool pool_{max_threads_, [this] { idle_workers_.wake_for_outcomes(*this); }};
  Duration batching_wait_{0};
  bool is_finishing_{false};
};

RunnerOptions to_runner_options(const SubscriptionRunnerOptions& given) {
  RunnerOptions options;
  options.relay.claim.lease = given.subscriptions.relay.claim.lease;
  options.relay.recovery_interval = Duration{0};  // A step knows when the leases of other relays end.
  options.poll = given.poll;
  options.shutdown_deadline = given.shutdown_deadline;
  options.idle_poll = given.idle_poll;
  return options;
}

}  // namespace

class SubscriptionRunner::Impl : public Runner {
 public:
  using Runner::Runner;
};

SubscriptionRunner::SubscriptionRunner(std::unique_ptr<IEventRepository> store, SubscriptionRunnerOptions options,
                                       ITelemetry& telemetry, LogSink log)
    : impl_(std::make_unique<Impl>(nullptr, nullptr, to_runner_options(options), telemetry, log)) {
  std::function<void()> on_error = std::move(options.on_error);
  impl_->adopt_worker(std::make_unique<SubscriptionWorker>(std::move(store), std::move(options), impl_->idle_workers(),
                                                           telemetry, std::move(log)),
                      std::move(on_error));
}

SubscriptionRunner::~SubscriptionRunner() { impl_->end_threads(); }

RunSummary SubscriptionRunner::run() { return impl_->run(); }
void SubscriptionRunner::drain() noexcept { impl_->drain(); }
void SubscriptionRunner::stop() noexcept { impl_->stop(); }
void SubscriptionRunner::stop_now() noexcept { impl_->stop_within(kImmediateStopDeadline); }
StepResult SubscriptionRunner::total() const { return impl_->total(); }
std::string SubscriptionRunner::store_error() const { return impl_->store_error(); }

}  // namespace waybill
