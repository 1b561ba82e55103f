// A relay's state for one subscription. It follows changes of the stored definition, and builds the gate (flow control
// and rate limit) and the lane through which the subscription's events are delivered.
//
// A subscription is "configured" if it comes from a relay's configuration. The store then has a copy without its
// secrets, and only the relays that have it in their configuration deliver for it.

#include "worker.hpp"

#include <algorithm>
#include <mutex>
#include <utility>

#include "core/internal/redaction.hpp"
#include "transaction.hpp"
#include "waybill/delivery_policy.hpp"
#include "waybill/subscriptions.hpp"
#include "waybill/url.hpp"

namespace waybill::subscribed {
namespace {

// The default limit on a claim's bytes. It is small because hundreds of claims may be in flight at once.
constexpr std::size_t kWorkerClaimBytes = 1U << 20;

/// Returns whether the subscription has failed deliveries within `unit`. If it has too many held deliveries to check,
/// the answer is true.
bool has_failed_deliveries(IEventRepository& store, Id subscription, const FailureUnit& unit, bool counts_dead) {
  constexpr std::size_t kSample = 200;
  bool may_have = false;
  Catalog catalog;
  read_txn(store, catalog, [&](Transaction& txn) {
    std::vector<HeldDelivery> rows = txn.tables.held(subscription, {kSample});
    may_have = rows.size() == kSample;
    if (may_have) return;
    std::erase_if(rows, [&](const HeldDelivery& row) { return !was_attempted(row) || (row.dead && !counts_dead); });
    for (const Event& event : read_events_by_ids(txn.tables, {}, event_ids_of_rows(rows), false))
      may_have = may_have || unit.has(event);
  });
  return may_have;
}

Subscription without_secrets(Subscription subscription) {
  subscription.to = redact_url(subscription.to);
  subscription.secret.clear();
  subscription.old_secret.clear();
  subscription.configured = true;
  return subscription;
}

}  // namespace

std::function<double()> thread_safe_random(std::function<double()> random) {
  return [random = std::move(random), mutex = std::make_shared<std::mutex>()] {
    const std::lock_guard lock(*mutex);
    return random();
  };
}

void store_configured_subscription(IEventRepository& store, const Subscription& subscription, SubscriptionStart start,
                                   const LogSink& log) {
  const Subscription listed = without_secrets(subscription);
  bool was_stored = false;
  const auto restate = [&](Subscription& stored) {
    was_stored = !stored.configured;
    if (was_stored && stored.to != kUnknownDestination &&
        url_for_managers(stored.to) != url_for_managers(subscription.to))
      throw ConfigError("subscription '" + listed.name + "': the store has one of that name that goes to " +
                        redact_url(stored.to) + ". Give the one in the configuration another name, or hand the " +
                        "backlog over with `waybill subscriptions change " + listed.name + " --to URL`");
    std::optional<Subscription::Pause> pause = std::move(stored.paused);
    stored = listed;
    stored.paused = std::move(pause);
  };
  Subscriptions subscriptions(store);
  // change() fails for an unknown name, and add() for a known one. Both fail if another process adds it in between.
  while (!subscriptions.change(listed.name, restate) && !subscriptions.add(listed, start)) continue;
  if (was_stored && log)
    log(LogLevel::warning, "subscription '" + listed.name +
                               "': the configuration replaces the stored one of that name, and takes over its backlog");
}

Worker::~Worker() {
  if (gate_ != nullptr) gate_->set_paused(true);
}

// Adopts the stored definition, or for one of this relay's configured subscriptions its own, which has the secrets. Any
// change other than a pause replaces the gate and the lane. Resuming the subscription, or an operator's request
// for a probe (`is_tried`), ends the gate's waits. Returns whether deliveries that had to wait may go now.
bool Worker::apply_definition(const SubscriptionDefinition& definition, Timestamp now) {
  const Subscription& stored = definition.subscription;
  subscription_id_ = definition.id;
  const bool is_tried =
      std::exchange(seen_probe_request_count_, definition.probe_request_count) != definition.probe_request_count;
  const auto& configured = context_.options.configured;
  const auto own = std::find_if(configured.begin(), configured.end(),
                                [&](const auto& one) { return one.first.name == stored.name; });
  const bool is_own = own != configured.end() && stored.configured;
  Subscription next = is_own ? own->first : stored;
  next.configured = is_own;
  next.paused.reset();
  const bool was_served =
      std::exchange(is_served_by_this_relay_, !stored.paused && (next.configured || !stored.configured));
  const bool is_changed = gate_ == nullptr || next != subscription_;
  const bool is_reopened = is_served_by_this_relay_ && (is_tried || !was_served);
  if (is_changed) {
    // Pausing the old gate returns the rest of a batch under way, which is then claimed under the new definition.
    if (gate_ != nullptr) gate_->set_paused(true);
    gate_ = policy_of(next).make_gate();
    lane_.reset();
    subscription_ = std::move(next);
  } else if (is_reopened) {
    gate_->try_now(now);
  }
  gate_->set_paused(!is_served_by_this_relay_);
  return is_changed || is_reopened;
}

OutageWatch::Destination Worker::destination() const {
  const std::string key = Outage::key_of_subscription(subscription_.name);
  OutageWatch::Destination destination{key, key, gate_, subscription_.pause_after};
  if (!subscription_.cancel_dead && context_.options.relay.cancel_dead.empty())
    destination.has_failed_events = [id = subscription_id_](IEventRepository& store, const FailureUnit& unit,
                                                            bool counts_dead) {
      return has_failed_deliveries(store, id, unit, counts_dead);
    };
  return destination;
}

void Worker::open(Timestamp now) { transport_of(*lane(now)).open_now(); }

// Only a webhook is known to open without waiting for its server.
bool Worker::may_share_thread() const { return subscription_.is_webhook() && context_.options.relay.on_outcomes; }

bool Worker::shares_thread() const {
  return lane_ != nullptr ? transport_of(*lane_).shares_thread() : may_share_thread();
}

void Worker::close_if_unused() {
  if (!std::exchange(was_used_since_check_, false) && !subscription_.configured && lane_.use_count() == 1)
    lane_.reset();
}

const std::shared_ptr<Lane>& Worker::lane(Timestamp now) {
  was_used_since_check_ = true;
  // A transport keeps the secrets with which it was opened, so it is replaced when a rotated secret stops signing.
  const bool has_lost_secret = signing_secret_count_ > 1 && now >= subscription_.old_secret_until;
  if (lane_ == nullptr || has_lost_secret) make_lane(now);
  return lane_;
}

// A webhook gets its own default policy unless the relay's policy sets the number of attempts. Delays that were chosen
// for a few attempts would not keep retrying for days.
RetryPolicy Worker::retry_policy() const {
  const Subscription& one = subscription_;
  if (!one.retry.empty()) return RetryPolicy::parse(one.retry);
  const bool suits = !one.is_webhook() || (context_.options.retry.attempts() != 0 && !one.attempts);
  return suits ? context_.options.retry : RetryPolicy::parse(kDefaultWebhookRetryPolicy);
}

void Worker::make_lane(Timestamp now) {
  const Subscription& one = subscription_;
  struct Parts {
    Route route;
    RelayOptions options;
    double waste_limit{0};
    std::optional<Lane> lane;
  };
  const auto parts = std::make_shared<Parts>();
  RelayOptions& options = parts->options = context_.options.relay;
  options.overlap = false;
  options.claim.ordering = one.order.value_or(options.claim.ordering);
  if (one.order && context_.options.is_dead_head_unset) options.claim.dead_head = DeadHead::block;
  options.claim.dead_head = one.dead_head.value_or(options.claim.dead_head);
  if (options.claim.max_bytes == 0) options.claim.max_bytes = kWorkerClaimBytes;
  Route& route = parts->route;
  route.name = "subscription:" + one.name;
  route.transport = std::make_unique<LazyTransport>([open = context_.options.open, one, now] { return open(one, now); },
                                                    may_share_thread());
  route.retry = retry_policy();
  route.gate = gate_;
  if (one.deadline) route.budget = std::min(*one.deadline, options.delivery_budget);
  if (context_.options.timeout_of) route.timeout = context_.options.timeout_of(one.to);
  route.cancel_dead = one.cancel_dead;
  route.advice = "`waybill retry --subscription " + one.name + " --status dead` gives dead deliveries a fresh start";
  signing_secret_count_ = one.secrets(now).size();
  parts->waste_limit = static_cast<double>(options.claim.limit);
  const Lane::Context context{options.stopwatch,
                              bool{options.on_outcomes},
                              context_.random,
                              context_.telemetry,
                              context_.log,
                              parts->waste_limit,
                              one.is_webhook() ? context_.payloads.get() : nullptr};
  lane_ = {parts, &parts->lane.emplace(route, options, context)};
}

}  // namespace waybill::subscribed
