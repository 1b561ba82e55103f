#pragma once
// Destinations of subscriptions that a test plays, and relays that it steps.

#include <functional>
#include <map>
#include <string>

#include "support/manual_clock.hpp"
#include "support/store_calls.hpp"
#include "waybill/in_order.hpp"
#include "waybill/subscription_relay.hpp"
#include "waybill/subscriptions.hpp"

namespace waybill::test {

[[nodiscard]] inline Subscription subscription_named(const std::string& name, std::vector<std::string> topics = {}) {
  return {.name = name, .wants = {.topics = std::move(topics)}, .to = "test:" + name, .retry = "1m;jitter=0"};
}

/// One receiver for each subscription's name. It must outlive its relays.
class Subscribers {
 public:
  struct Receiver {
    std::function<Outcome(const Event&)> answer{};  ///< empty: it takes all
    Numbers offered{};
    Numbers taken{};
  };

  Subscribers() {
    options.relay.claim.ordering = Ordering::aggregate;
    options.relay.has_rules_applied = true;  // The tests choose their batches themselves.
    options.relay.stopwatch = [this] { return stopwatch; };
    options.open = [this](const Subscription& one, Timestamp) {
      return std::make_unique<Transport>((*this)[one.name]);
    };
  }
  Subscribers(const Subscribers&) = delete;
  Subscribers& operator=(const Subscribers&) = delete;

  Receiver& operator[](const std::string& name) { return receivers_[name]; }

  [[nodiscard]] std::unique_ptr<SubscriptionRelay> relay(IEventRepository& store,
                                                         const std::string& owner = "relay-a") {
    options.relay.claim.owner = owner;
    auto made = std::make_unique<SubscriptionRelay>(store, options, random, telemetry_);
    made->open();
    return made;
  }

  /// Until it has nothing to do now.
  StepResult drain(SubscriptionRelay& relay) {
    StepResult sum;
    stopwatch += std::chrono::seconds{1};
    for (int steps = 0;; ++steps) {
      if (steps == 10'000) FAIL("the relay does not come to rest");
      const SubscriptionRelay::Step step = relay.step(100);
      for (const auto& delivery : step.deliveries) delivery();
      sum.claimed += step.result.claimed;
      sum.dead += step.result.dead;
      sum.fenced += step.result.fenced;
      if (!step.result.more && relay.under_way() == 0) return sum;
    }
  }

  SubscriptionOptions options;
  std::function<double()> random{[] { return 0.0; }};
  Duration stopwatch{0};

 private:
  class Transport final : public ITransport {
   public:
    explicit Transport(Receiver& receiver) : receiver_(receiver) {}
    std::vector<Outcome> deliver(std::span<const Event> events, Duration /*budget*/) override {
      return deliver_in_order(events, [&](const Event& event) {
        receiver_.offered.push_back(event.event_no);
        Outcome outcome = receiver_.answer ? receiver_.answer(event) : Outcome::delivered();
        if (outcome.kind == Outcome::Kind::delivered) receiver_.taken.push_back(event.event_no);
        return outcome;
      });
    }

   private:
    Receiver& receiver_;
  };

  std::map<std::string, Receiver> receivers_;
  NoTelemetry telemetry_;
};

/// As a route does it: all that is due becomes `succeeded`.
inline void finish_by_route(IEventRepository& store) {
  for (ClaimResult claimed{.events = {}, .more = true, .next_due = {}}; claimed.more || !claimed.events.empty();) {
    claimed = store.claim(claim_request(500));
    std::vector<Settlement> outcomes;
    for (const Event& event : claimed.events) outcomes.push_back(settlement_of(event, Command::succeed));
    (void)store.settle(outcomes);
  }
}

}  // namespace waybill::test
