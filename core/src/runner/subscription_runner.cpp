#include "waybill/subscription_runner.hpp"

#include <algorithm>
#include <deque>
#include <system_error>
#include <thread>

#include "relay/running.hpp"
#include "runner/stop_deadline.hpp"
#include "subscriptions/transaction.hpp"
#include "waybill/detail/connection_pool.hpp"
#include "waybill/detail/periodic_task.hpp"
#include "waybill/detail/threads.hpp"
#include "waybill/owner.hpp"
#include "waybill/store_care.hpp"

namespace waybill {

class SubscriptionRunner::Impl {
  using Clock = std::chrono::steady_clock;

 public:
  Impl(std::unique_ptr<IEventRepository> store, SubscriptionRunnerOptions options, ITelemetry& telemetry, LogSink log)
      : store_(detail::with_limited_transactions(std::move(store), options.subscriptions.relay.claim.lease)),
        tables_(subscribed::tables_of(*store_)),
        options_(completed(std::move(options))),
        telemetry_(telemetry),
        log_(std::move(log)),
        relay_(*store_, options_.subscriptions, random_source(), telemetry, log_) {
    relay_.open();
  }
  ~Impl() {
    if (summary_.stuck) (void)record_until([] { return false; });
    {
      const std::lock_guard lock(mutex_);
      closing_ = true;
    }
    work_came_.notify_all();
    for (std::thread& thread : threads_) thread.join();
  }
  Impl(const Impl&) = delete;
  Impl& operator=(const Impl&) = delete;

  RunSummary run() {
    for (Backoff backoff; !stop_.is_stopping();) {
      try {
        if (!step()) break;
        backoff.reset();
      } catch (const std::exception& error) {
        if (!survives(error)) break;
        std::unique_lock lock(mutex_);
        changed_.wait_for(lock, backoff.next(), [&] { return stop_.is_stopping(); });
      }
    }
    finish();
    const std::lock_guard lock(mutex_);
    summary_.breaker_open = draining_ && relay_.is_any_down();
    return summary_;
  }

  void drain() noexcept {
    const std::lock_guard lock(mutex_);
    draining_ = true;
    store_->wake();
  }
  void stop_within(std::optional<Duration> deadline) noexcept {
    const std::lock_guard lock(mutex_);
    stop_.stop_within(deadline.value_or(options_.shutdown_deadline));
    relay_.request_stop();  // The relay's own thread may be waiting for the store.
    store_->wake();
    changed_.notify_all();
  }
  StepResult total() const {
    const std::lock_guard lock(mutex_);
    return summary_.total;
  }
  std::string store_error() const {
    const std::lock_guard lock(mutex_);
    return store_error_;
  }

 private:
  SubscriptionRunnerOptions completed(SubscriptionRunnerOptions options) {
    RelayOptions& relay = options.subscriptions.relay;
    const std::string unique = unique_owner();
    relay.claim.owner = relay.claim.owner.empty() ? unique : relay.claim.owner + unique.substr(unique.rfind(':'));
    relay.stopwatch = steady_time;
    relay.on_outcomes = [this] {
      const std::lock_guard lock(mutex_);
      ++ended_;
      store_->wake();
      changed_.notify_all();
    };
    if (options.most_threads == 0) throw ConfigError("subscriptions need at least one thread");
    return options;
  }

  bool survives(const std::exception& error) {
    if (log_) log_(LogLevel::error, std::string("subscriptions: ") + error.what());
    telemetry_.count("store_errors_total", {}, 1);
    const auto* storage = dynamic_cast<const StorageError*>(&error);
    const std::lock_guard lock(mutex_);
    store_error_ = error.what();
    if (options_.on_error) options_.on_error();
    if (!draining_ || storage == nullptr || waiting_helps(storage->code())) return true;
    summary_.store_error = error.what();
    return false;
  }

  // False: it is drained.
  bool step() {
    std::unique_lock lock(mutex_);
    // Deliveries that began together and are quick stay together: they share commits, and the reading of events.
    changed_.wait_for(lock, patience_, [&] { return of_last_step_ == 0; });
    const std::size_t room = options_.most_threads - running_;
    const bool draining = draining_;
    lock.unlock();
    const Duration begun = steady_time();
    SubscriptionRelay::Step step = relay_.step(room);
    patience_ = std::min<Duration>((steady_time() - begun) / 2, std::chrono::milliseconds{2});
    const StepResult& result = step.result;
    hand_out(step);
    if (result.more || result.settled > 0 || relay_.under_way() > 0) active_at_ = begun;
    if (result.more) return true;
    // A thread is busy for a moment after its last outcome. A step without room has not looked for further work.
    if (draining && room > 0 && relay_.under_way() == 0 && !result.limited) {
      if (std::exchange(looked_everywhere_, true)) return false;
      relay_.look_everywhere();
      return true;
    }
    IStoreCare* const care = store_->care();
    const IdlePace pace{options_.idle_poll, begun - active_at_};
    if (pace.is_slow() && !draining && care != nullptr && care->can_doze())
      care->doze(time_until(step.work_due, pace.look()));
    else
      tables_.wait(time_until(result.next_due, options_.poll));
    return true;
  }

  Duration time_until(std::optional<Timestamp> due, Duration longest) {
    return due ? std::clamp(*due - store_->now(), Duration{0}, longest) : longest;
  }

  void hand_out(SubscriptionRelay::Step& step) {
    const std::lock_guard lock(mutex_);
    add(summary_.total, step.result);
    store_error_.clear();
    ++steps_;
    of_last_step_ = step.deliveries.size();
    for (std::function<void()>& delivery : step.deliveries) {
      work_.emplace_back(std::move(delivery), steps_);
      ++running_;
      work_came_.notify_one();
    }
    try {
      while (threads_.size() < running_) threads_.push_back(detail::start_thread([this] { deliver(); }));
    } catch (const std::system_error&) {
      if (threads_.empty()) throw;  // else those that there are do it
    }
  }

  void deliver() {
    std::unique_lock lock(mutex_);
    for (;;) {
      work_came_.wait(lock, [&] { return closing_ || !work_.empty(); });
      if (closing_) return;
      auto [delivery, given_by] = std::move(work_.front());
      work_.pop_front();
      lock.unlock();
      std::exchange(delivery, nullptr)();
      lock.lock();
      --running_;
      if (given_by == steps_) --of_last_step_;
      ++ended_;
      store_->wake();
      changed_.notify_all();
    }
  }

  /// Records each delivery as it ends, and keeps the leases of the others. Returns false if `is_over` came first.
  bool record_until(const std::function<bool()>& is_over) {
    for (bool last = false; relay_.under_way() > 0;) {
      if (last) return false;
      std::unique_lock lock(mutex_);
      changed_.wait_for(lock, Backoff::kFirst, [&] { return ended_ > 0; });
      last = is_over();
      ended_ = 0;
      const bool is_all_ended = running_ == 0 && stop_.has_passed();
      lock.unlock();
      try {
        const StepResult result = relay_.finish();
        lock.lock();
        add(summary_.total, result);
      } catch (const StorageError& error) {
        if (is_all_ended || !waiting_helps(error.code())) return true;
      }
    }
    return true;
  }

  void finish() {
    stop_within(std::nullopt);
    if (!record_until([&] { return stop_.has_passed(); })) {
      std::unique_lock lock(mutex_);
      summary_.stuck = running_ > 0;
      lock.unlock();
      relay_.interrupt();
      (void)record_until([end = Clock::now() + kTimeToSettle] { return Clock::now() >= end; });
    }
    if (relay_.under_way() > 0 && log_)
      log_(LogLevel::error, std::to_string(relay_.under_way()) +
                                " batches for subscriptions were not recorded at the end; they are delivered again "
                                "when their leases have run out");
  }

  std::unique_ptr<IEventRepository> store_;
  ISubscriptionTables& tables_;
  SubscriptionRunnerOptions options_;
  ITelemetry& telemetry_;
  LogSink log_;
  SubscriptionRelay relay_;
  Duration patience_{0};
  Duration active_at_{steady_time()};
  bool looked_everywhere_{false};
  mutable std::mutex mutex_;
  std::condition_variable changed_;  ///< running_, stop_
  std::condition_variable work_came_;
  std::deque<std::pair<std::function<void()>, std::uint64_t>> work_;  ///< with the step that gave it
  std::uint64_t steps_{0};
  std::size_t of_last_step_{0};  ///< of running_
  std::size_t running_{0};       ///< deliveries, with those in work_
  std::size_t ended_{0};         ///< since finish() last looked
  bool draining_{false};
  bool closing_{false};
  StopDeadline stop_;
  RunSummary summary_;
  std::string store_error_;
  std::vector<std::thread> threads_;
};

SubscriptionRunner::SubscriptionRunner(std::unique_ptr<IEventRepository> store, SubscriptionRunnerOptions options,
                                       ITelemetry& telemetry, LogSink log)
    : impl_(std::make_unique<Impl>(std::move(store), std::move(options), telemetry, std::move(log))) {}

SubscriptionRunner::~SubscriptionRunner() = default;

RunSummary SubscriptionRunner::run() { return impl_->run(); }
void SubscriptionRunner::drain() noexcept { impl_->drain(); }
void SubscriptionRunner::stop() noexcept { impl_->stop_within(std::nullopt); }
void SubscriptionRunner::stop_now() noexcept { impl_->stop_within(kLastMoment); }
StepResult SubscriptionRunner::total() const { return impl_->total(); }
std::string SubscriptionRunner::store_error() const { return impl_->store_error(); }

}  // namespace waybill
