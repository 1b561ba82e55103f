#pragma once
// The kind of worker that claims, delivers and records the events of a route.

#include "core/internal/store_services.hpp"
#include "engine/runner/delivery_pool.hpp"
#include "engine/runner/relay_worker.hpp"
#include "engine/write_once/partition_holder.hpp"

namespace waybill {

/// The worker for one route. It takes the steps of a Relay, and gives that relay a second thread for deliveries, so
/// that the transport does not have to wait for the store.
class RouteWorker final : public RelayWorker {
 public:
  /// The relay's partitions, if it holds any for claims, and the route of which this worker needs them.
  struct Share {
    std::optional<PartitionHolder>& holder;
    std::size_t route;
  };

  RouteWorker(std::size_t place, std::unique_ptr<IEventRepository> store, std::vector<Route> routes,
              RelayOptions options, Share share, ITelemetry& telemetry, const LogSink& log)
      : RelayWorker(place, std::move(store)),
        share_(share),
        telemetry_(telemetry),
        relay_(*repository, std::move(routes), with_delivery_thread(std::move(options)), random_source(), telemetry,
               log) {}

  StepResult step() override {
    StepResult result = share_.holder ? step_in_partitions(*share_.holder) : relay_.step();
    telemetry_.count("relay_steps_total", {}, 1);
    // An event in flight that is neither in a window nor waiting for a locked row has an outcome to record at once.
    result.more = result.more || relay_.in_flight().size() > result.locked + result.under_way;
    return result;
  }
  StepResult finish() override { return relay_.finish(); }
  std::optional<Duration> step_due_in() override { return relay_.step_due_in(); }
  void look_everywhere() override { relay_.look_everywhere(); }
  bool is_settled() override { return relay_.settled(); }
  void end_deliveries() override { pool_.end(); }
  [[nodiscard]] bool is_any_down() const override {
    return std::any_of(routes().begin(), routes().end(), [](const Route& route) {
      const DestinationState state = route.gate->state();
      return route.transport && (state.down_since || state.endpoints_paused > 0);
    });
  }

  bool wait_for_work(Duration longest) override { return repository->wait_for_work(longest); }
  bool poll_for_work() override { return repository->services().has_news(); }
  [[nodiscard]] bool detects_commits() const noexcept override { return true; }

  void request_stop() noexcept override { relay_.request_stop(); }
  void interrupt() noexcept override { relay_.interrupt(); }
  [[nodiscard]] std::string_view name() const noexcept override { return "relay"; }
  [[nodiscard]] std::span<const Route> routes() const noexcept override { return relay_.routes(); }
  std::vector<Token> in_flight() override { return relay_.in_flight().tokens(); }
  [[nodiscard]] bool is_delivering() const override { return pool_.running() > 0; }
  [[nodiscard]] Duration blocked_for() const noexcept override {
    const Duration begun = deliver_call_began_at_;
    return begun == kIdle ? Duration{0} : steady_time() - begun;
  }
  [[nodiscard]] const RelayOptions& options() const noexcept { return relay_.options(); }

 private:
  static constexpr Duration kIdle = Duration::max();

  // A relay that can't renew its lease claims nothing, since others will take its partitions. It still records
  // outcomes.
  StepResult step_in_partitions(PartitionHolder& holder) {
    std::exception_ptr error;
    bool is_whole = false;
    held_ = Partitions{0};
    try {
      const std::lock_guard lock(holder.mutex);
      holder.keep_lease(*repository);
      held_ = holder.lease.held(share_.route);
      is_whole = holder.lease.share(share_.route).is_whole;
    } catch (const StorageError&) {
      error = std::current_exception();
    }
    StepResult result = relay_.step();
    if (error && result.settled == 0 && result.under_way == 0) std::rethrow_exception(error);
    result.limited = result.limited || !is_whole;  // A drain is not over while partitions change hands.
    result.rescan_in = std::min(result.rescan_in.value_or(Duration::max()), PartitionHolder::kLeaseCheckInterval);
    return result;
  }

  void deliver() {
    do {
      deliver_call_began_at_ = steady_time();
    } while (relay_.deliver(kInterruptLook));
    deliver_call_began_at_ = kIdle;
  }

  /// Returns the options with the settings that let the relay deliver on the thread of `pool_`.
  RelayOptions with_delivery_thread(RelayOptions options) {
    options.on_work = [this] { pool_.add({[this] { deliver(); }}); };
    options.stopwatch = steady_time;
    if (!options.partitions) options.partitions = [this] { return held_; };
    return options;
  }

  const Share share_;
  Partitions held_{};  ///< The partitions of the running step.
  ITelemetry& telemetry_;
  Relay relay_;
  std::atomic<Duration> deliver_call_began_at_{kIdle};
  DeliveryPool pool_{1};
};

}  // namespace waybill
