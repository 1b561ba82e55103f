#pragma once
// The delivery logic for subscriptions: it fans new events out to them, claims their deliveries and records the
// outcomes. It has no thread, clock, sleep or randomness of its own. SubscriptionRunner calls it step by step.

#include <functional>
#include <memory>
#include <vector>

#include "waybill/relay.hpp"
#include "waybill/subscription.hpp"

namespace waybill {

struct SubscriptionOptions {
  /// The defaults of all subscriptions. `claim.owner` must be unique, and `stopwatch` must be set. If `on_outcomes` is
  /// set, a running task of Step::deliveries calls it to ask for a step. That step records the outcomes so far, and
  /// gives the task more events.
  RelayOptions relay{};
  RetryPolicy retry{};
  /// These come from the relay's configuration. They are stored without their secrets, and begin at the given start.
  std::vector<std::pair<Subscription, SubscriptionStart>> configured{};
  /// Opens a subscription's destination, usually on a delivering thread. An exception counts as an outage. Trust one
  /// that is not `configured` no further than whoever can write to the store, since they have chosen it.
  std::function<std::unique_ptr<ITransport>(const Subscription&, Timestamp now)> open{};
  /// Returns Route::timeout for a subscription's URL. A batch may then outlast its lease, which step() and finish()
  /// extend if they are called by StepResult::next_due. It may be empty.
  std::function<Duration(std::string_view url)> timeout_of{};
  /// Nobody has chosen `relay.claim.dead_head`, so a dead delivery blocks in a subscription that asks for order itself.
  bool is_dead_head_unset{false};
};

/// Serves all subscriptions of a store over one connection. A step queues new events, records outcomes and claims more,
/// for all subscriptions in one transaction. Thread-confined, except for the deliveries that it hands out.
///
/// Relays share a subscription as they share a route: each leases the deliveries that it has taken.
class SubscriptionRelay {
 public:
  struct Step {
    /// The tasks that send the claimed events. The caller must run each once, on any thread. A task does not throw, and
    /// a later step records its outcomes. With RelayOptions::on_outcomes, one task serves all webhooks, also those of
    /// later steps, until none has anything under way.
    std::vector<std::function<void()>> deliveries{};
    StepResult result{};
    /// As `result.next_due`, but without the scans for overlooked events, which an idle relay may put off.
    std::optional<Timestamp> work_due{};
  };

  /// The repository must outlive the relay, and the relay all its deliveries. It reads the store's rules.
  /// Throws StorageError, and ConfigError for invalid options.
  SubscriptionRelay(IEventRepository& repository, SubscriptionOptions options, std::function<double()> random,
                    ITelemetry& telemetry, LogSink log = {});
  ~SubscriptionRelay();
  SubscriptionRelay(const SubscriptionRelay&) = delete;
  SubscriptionRelay& operator=(const SubscriptionRelay&) = delete;

  /// Stores the configured subscriptions and opens them. Throws StorageError, ConfigError and what `open` throws.
  void open();
  /// Makes one step, and returns at most `room` tasks. On a StorageError all outcomes are kept for the next step.
  [[nodiscard]] Step step(std::size_t room);
  /// Records outcomes and claims nothing.
  StepResult finish();
  /// No delivery begins a further event. Thread-safe.
  void request_stop() noexcept;
  /// As request_stop(), and asks their transports to end what they have begun.
  void interrupt() noexcept;
  /// Starts a full scan for events that the fan-out has overlooked, such as those of a transaction that committed after
  /// events with higher ids. The next steps report `more` until it is done. Use it to drain.
  void look_everywhere();

  /// Returns how many subscriptions have deliveries that were handed out and are not recorded yet.
  [[nodiscard]] std::size_t under_way() const noexcept;
  /// Returns whether a destination that has work waiting was down at its last attempt.
  [[nodiscard]] bool is_any_down() const;

 private:
  class Impl;
  std::unique_ptr<Impl> impl_;
};

}  // namespace waybill
