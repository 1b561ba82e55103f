#pragma once
// A relay's state for one subscription: when it next has work, its gate (flow control and rate limit), and its
// lane, which buffers the claimed events and runs the transport.

#include "records.hpp"
#include "scheduled_deliveries.hpp"
#include "sender_loop.hpp"
#include "under_way.hpp"
#include "waybill/subscription_relay.hpp"

namespace waybill::subscribed {

/// The settings and services that all workers of a relay share.
struct WorkerContext {
  SubscriptionOptions options;
  std::function<double()> random;  ///< The function must be thread-safe.
  ITelemetry& telemetry;
  LogSink log;
  std::shared_ptr<SharedPayloads> payloads{std::make_shared<SharedPayloads>()};  ///< For the webhooks.
};

/// Returns a function that calls `random` under a lock, as WorkerContext needs it.
[[nodiscard]] std::function<double()> thread_safe_random(std::function<double()> random);

/// A relay's state for one subscription: its gate, its lane, and the time at which it next has work. A worker has
/// no thread. It is confined to the relay's thread, but lends its lane to one delivering thread at a time.
class Worker {
 public:
  explicit Worker(const WorkerContext& context) : context_(context) {}
  /// Pauses the gate, so that a batch that is being delivered begins no further event.
  ~Worker();
  Worker(const Worker&) = delete;
  Worker& operator=(const Worker&) = delete;

  /// Adopts the stored definition. The lane is replaced if more than the pause has changed. Returns whether
  /// deliveries that had to wait may go now.
  [[nodiscard]] bool apply_definition(const SubscriptionDefinition& definition, Timestamp now);
  /// Opens the destination now and not at the first delivery. Throws as SubscriptionOptions::open does.
  void open(Timestamp now);
  /// Closes the destination if it was not used since the last call, unless it is from the configuration.
  void close_if_unused();

  /// Returns false if the subscription is paused, or belongs to the configuration of other relays.
  [[nodiscard]] bool is_served_by_this_relay() const noexcept { return is_served_by_this_relay_; }
  /// Returns whether it is served and may have something to deliver, now or later.
  [[nodiscard]] bool has_work() const noexcept { return is_served_by_this_relay_ && next_work_at != kNoWork; }
  [[nodiscard]] const Subscription& subscription() const noexcept { return subscription_; }
  [[nodiscard]] Gate& gate() const noexcept { return *gate_; }
  [[nodiscard]] OutageWatch::Destination destination() const;
  [[nodiscard]] const std::shared_ptr<Lane>& lane(Timestamp now);
  /// Returns whether its deliveries go to the SenderLoop, and not to a thread of their own.
  [[nodiscard]] bool shares_thread() const;
  /// Returns whether the lane is still that of the definition.
  [[nodiscard]] bool is_current_lane(const Lane& lane) const noexcept { return lane_.get() == &lane; }

  static constexpr Timestamp kNoWork = Timestamp::max();
  Timestamp next_work_at{kNoWork};  ///< A claim before this time would find nothing.
  std::uint64_t claim_count{0};     ///< The claims for this subscription; see DeliveryQueue::ClaimRound.
  /// SharedSubscriptionState::write_txn_count, the count of write transactions, at its last claim. The worker that has
  /// waited longest goes first.
  std::int64_t last_claim_txn_number{0};
  /// Its last claim met held deliveries or an expired lease, which need SQL statements for this subscription alone.
  bool needs_unbatched_claim{false};
  /// The aggregates of queued deliveries, which InFlightDeliveries caches here from one claim to the next.
  AggregateByEventId aggregate_cache{};
  Horizon horizon{};
  /// The last claim had Claim::has_deferred_deliveries, so the next one examines a full batch even if the window has
  /// less room.
  bool examines_full_batch{false};

 private:
  [[nodiscard]] RetryPolicy retry_policy() const;
  [[nodiscard]] bool may_share_thread() const;
  void make_lane(Timestamp now);

  const WorkerContext& context_;
  Subscription subscription_;  ///< Its `paused` is always empty.
  Id subscription_id_{0};
  bool is_served_by_this_relay_{false};
  bool was_used_since_check_{false};
  std::uint64_t seen_probe_request_count_{0};  ///< SubscriptionDefinition::probe_request_count as last seen.
  /// The number of secrets with which the lane signs.
  std::size_t signing_secret_count_{0};
  std::shared_ptr<Gate> gate_;
  std::shared_ptr<Lane> lane_;
};

/// Puts a subscription of the relay's configuration into the store, without its secrets. Throws ConfigError when the
/// store has one of that name which was added by hand and goes elsewhere: its events are not this destination's.
void store_configured_subscription(IEventRepository& store, const Subscription& subscription, SubscriptionStart start,
                                   const LogSink& log);

}  // namespace waybill::subscribed
