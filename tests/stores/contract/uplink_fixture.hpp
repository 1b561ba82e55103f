#pragma once
// One destination that a test plays, served in each of the three ways in turn, while time passes.

#include "contract/subscription_fixture.hpp"
#include "waybill/delivery_policy.hpp"
#include "waybill/write_once.hpp"

namespace waybill::test {

/// Events whose numbers begin with `bad` get `failure`, and all do while `is_broken`.
class Uplink : public Subscribed {
 protected:
  enum class Way { route, write_once, subscription };

  Uplink() {
    subscribers.options.relay.claim.dead_head = DeadHead::skip;
    // Too small to move a retry's time, but each new relay draws other probes.
    subscribers.random = [this] { return ++draws_ * 1e-12; };
    uplink().answer = [this](const Event& event) {
      clock().advance(answer_takes);
      subscribers.stopwatch += answer_takes;
      return is_broken || event.event_no.starts_with("bad") ? failure : Outcome::delivered();
    };
  }
  ~Uplink() { relay.reset(); }

  /// Call it before the first event is appended. It runs the test once for each way.
  void begin() {
    way_ = GENERATE(Way::route, Way::write_once, Way::subscription);
    UNSCOPED_INFO("way " << static_cast<int>(way_));
    if (way_ != Way::subscription) return;
    Subscription one = subscription_named("uplink");
    set_policy(one, policy);
    subscribe(one);
  }
  /// Ends the relay, as a drain ends. The next one knows only what the store does.
  void stop() {
    if (relay) (void)relay->finish();
    if (route_relay_) (void)route_relay_->finish();
    if (write_once_) write_once_->resign(*store);
    relay.reset();
    route_relay_.reset();
    write_once_.reset();
  }
  /// Steps a relay whenever it asks for that.
  void run_for(Duration length) {
    for (const Timestamp end = now() + length;;) {
      const std::optional<Timestamp> due = way_ == Way::subscription ? step_subscription() : step_route();
      if (now() >= end) return;
      wait(std::clamp<Duration>(due.value_or(end) - now(), 100ms, std::max<Duration>(100ms, end - now())));
    }
  }
  void look_everywhere() { relay ? relay->look_everywhere() : route_relay_->look_everywhere(); }
  Subscribers::Receiver& uplink() { return subscribers["uplink"]; }
  Numbers dead() {
    EventFilter filter;
    filter.dead = true;
    return way_ == Way::subscription ? listed("uplink", filter) : numbers_of(store->query(filter, {}));
  }

  DeliveryPolicy policy;
  Outcome failure{Outcome::retry("HTTP 400")};
  bool is_broken{false};
  Duration answer_takes{0};
  bool is_limited{false};  ///< The last step has said that a drain must go on.

 private:
  std::optional<Timestamp> step_route() {
    if (!route_relay_) start_route();
    for (int steps = 0; steps < 10'000; ++steps) {
      const StepResult step = route_relay_->step();
      is_limited = step.limited;
      if (!step.more && step.claimed == 0 && step.rescan_in != 0s) return step.next_due;
    }
    FAIL("the relay does not come to rest");
    return {};
  }
  std::optional<Timestamp> step_subscription() {
    if (!relay) relay = subscribers.relay(*store);
    for (int steps = 0; steps < 10'000; ++steps) {
      const SubscriptionRelay::Step step = relay->step(1);
      for (const auto& delivery : step.deliveries) delivery();
      is_limited = step.result.limited;
      if (!step.result.more && relay->under_way() == 0) return step.work_due;
    }
    FAIL("the relay does not come to rest");
    return {};
  }
  void start_route() {
    connection_ = database->open();
    if (way_ == Way::write_once) connection_ = write_once_.emplace(WriteOnceOptions{}).wrap(std::move(connection_));
    std::vector<Route> routes;
    routes.push_back({.pattern = {},
                      .name = "uplink",
                      .transport = subscribers.options.open(subscription_named("uplink"), now()),
                      .gate = policy.make_gate(),
                      .cancel_dead = policy.cancel_dead});
    RelayOptions options = subscribers.options.relay;
    options.claim.owner = "route-relay";
    route_relay_ = std::make_unique<Relay>(*connection_, std::move(routes), options, subscribers.random, telemetry_);
  }

  Way way_{Way::route};
  int draws_{0};
  NoTelemetry telemetry_;
  std::optional<WriteOnce> write_once_;
  std::unique_ptr<IEventRepository> connection_;
  std::unique_ptr<Relay> route_relay_;
};

}  // namespace waybill::test
