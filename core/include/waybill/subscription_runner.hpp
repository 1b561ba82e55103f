#pragma once
// A SubscriptionRunner calls SubscriptionRelay::step() in the loop of a RelayRunner, which adds threads, waiting,
// back-off and shutdown.

#include <memory>

#include "waybill/relay_runner.hpp"
#include "waybill/subscription_relay.hpp"

namespace waybill {

struct SubscriptionRunnerOptions {
  SubscriptionOptions subscriptions{};  ///< The runner fills in the stopwatch and makes the owner unique.
  /// All webhooks together take one thread, and each other subscription takes one while it delivers. A thread is
  /// started only when all others are busy, so slow subscriptions hold up no other until so many threads are taken.
  std::size_t most_threads{256};
  Duration poll{std::chrono::seconds{1}};  ///< The store is checked for work at least this often.
  Duration shutdown_deadline{std::chrono::seconds{10}};
  Duration idle_poll{0};             ///< As RunnerOptions::idle_poll.
  std::function<void()> on_error{};  ///< Is called when a step has failed. It must be quick, and must not throw.
};

/// Only one thread of run() uses the store; all other methods are thread-safe. After a run that ended `stuck`, the
/// destructor waits for the delivery, as RelayRunner's does.
class SubscriptionRunner {
 public:
  /// Opens the configured subscriptions. Throws StorageError, ConfigError, TransportError.
  SubscriptionRunner(std::unique_ptr<IEventRepository> store, SubscriptionRunnerOptions options, ITelemetry& telemetry,
                     LogSink log = {});
  ~SubscriptionRunner();
  SubscriptionRunner(const SubscriptionRunner&) = delete;
  SubscriptionRunner& operator=(const SubscriptionRunner&) = delete;

  /// Blocks and delivers until stop() or drain(). It waits out errors of the store as RelayRunner::run() does.
  [[nodiscard]] RunSummary run();
  /// Makes run() return once nothing is due any more.
  void drain() noexcept;
  /// Makes run() begin no further event, record the deliveries that end within `shutdown_deadline`, and return.
  void stop() noexcept;
  /// Works like stop(), but gives the deliveries under way only a moment.
  void stop_now() noexcept;
  [[nodiscard]] StepResult total() const;
  /// Returns the error with which the last step has ended, if any.
  [[nodiscard]] std::string store_error() const;

 private:
  class Impl;
  std::unique_ptr<Impl> impl_;
};

}  // namespace waybill
