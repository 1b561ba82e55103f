#pragma once
// A relay's way to one subscription's destination, and what it knows of work there.

#include "../dispatcher.hpp"
#include "records.hpp"
#include "waybill/subscription_relay.hpp"

namespace waybill::subscribed {

/// What all workers of a relay share.
struct WorkerContext {
  SubscriptionOptions options;
  std::function<double()> random;  ///< thread-safe
  ITelemetry& telemetry;
  LogSink log;
};

/// Confined to the relay's thread; its dispatcher is lent to one delivery at a time.
class Worker {
 public:
  explicit Worker(const WorkerContext& context) : context_(context) {}
  /// A batch that is under way begins no further event.
  ~Worker();
  Worker(const Worker&) = delete;
  Worker& operator=(const Worker&) = delete;

  /// The dispatcher is made anew when more has changed than the pause.
  void follow(const Subscription& stored, Timestamp now);
  /// Now, and not with the first delivery. Throws as SubscriptionOptions::open.
  void open(Timestamp now);
  /// Closes a destination of the store's that was not used since the last call.
  void close_if_unused();

  /// Not paused, and not another relay's by configuration.
  [[nodiscard]] bool is_served() const noexcept { return served_; }
  [[nodiscard]] const Subscription& subscription() const noexcept { return subscription_; }
  [[nodiscard]] Gate& gate() const noexcept { return *gate_; }
  [[nodiscard]] OutageWatch::Destination destination() const;
  [[nodiscard]] const std::shared_ptr<Dispatcher>& dispatcher(Timestamp now);

  static constexpr Timestamp kNoWork = Timestamp::max();
  Timestamp work_at{};  ///< no claim is worth it before
  bool busy{false};     ///< a batch is under way
  std::uint64_t turn{0};

 private:
  void make_dispatcher(std::unique_ptr<ITransport> transport, Timestamp now);

  const WorkerContext& context_;
  Subscription subscription_;  ///< without its pause
  bool served_{false};
  bool used_{false};
  std::size_t secrets_{0};  ///< that the dispatcher signs with
  std::shared_ptr<Gate> gate_;
  std::shared_ptr<Dispatcher> dispatcher_;
};

/// Puts a subscription of the relay's configuration into the store, without its secrets. Throws ConfigError when the
/// store has one of that name which was added by hand and goes elsewhere: its events are not this destination's.
void store_configured(IEventRepository& store, const Subscription& subscription, SubscriptionStart start,
                      const LogSink& log);

}  // namespace waybill::subscribed
