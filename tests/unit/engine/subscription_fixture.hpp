#pragma once
// Subscriptions on the in-memory store, whose calls are observed, with relays that the test steps.

#include "engine/engine_fixture.hpp"
#include "engine/observed_store.hpp"
#include "waybill/subscription_relay.hpp"
#include "waybill/subscriptions.hpp"

namespace waybill::test {

/// Use with TEST_CASE_METHOD. All subscriptions go to `destination`, and have the ids 1, 2 and so on, as events do.
class Subscribing : public Engine {
 protected:
  using Names = std::vector<std::string>;
  using State = Delivery::State;

  Subscribing() {
    settings.relay.stopwatch = [this] { return stopwatch; };
    settings.relay.has_rules_applied = true;  // The tests choose their batches themselves.
    settings.open = [this](const Subscription&, Timestamp) { return make_transport(destination); };
  }

  void subscribe(Subscription one, SubscriptionStart start = {}) {
    one.to = "test:";
    one.retry = "1m;jitter=0";
    REQUIRE(subscriptions.add(one, start));
  }
  std::unique_ptr<SubscriptionRelay> start(const std::string& owner) {
    settings.relay.claim.owner = owner;
    auto started = std::make_unique<SubscriptionRelay>(
        observed, settings, [] { return 0.0; }, telemetry);
    started->open();
    return started;
  }
  /// Steps `relay`, which is started if there is none, until it has nothing to do now.
  StepResult drain() {
    if (relay == nullptr) relay = start("relay");
    StepResult sum;
    for (int steps = 0; steps < 500; ++steps) {
      const SubscriptionRelay::Step step = relay->step(10);
      for (const auto& delivery : step.deliveries) delivery();
      sum.recovered += step.result.recovered;
      if (!step.result.more && relay->under_way() == 0) return sum;
    }
    FAIL("the relay does not come to rest");
    return sum;
  }
  void wait(Duration length) {
    clock->advance(length);
    stopwatch += length;
  }
  void answer_with(const Outcome& outcome) {
    destination->answer = [outcome](std::span<const Event> events) { return std::vector(events.size(), outcome); };
  }
  void append_many(int count, const std::string& topic = "orders") {
    std::vector<NewEvent> events;
    for (int at = 0; at < count; ++at) events.push_back(make_event(topic + std::to_string(at), topic));
    (void)store->append(events);
  }
  void cancel_event(const std::string& number) { REQUIRE(store->cancel(numbered(number), "not wanted", 1) == 1); }
  static EventFilter numbered(const std::string& number) {
    EventFilter filter;
    filter.event_no = number;
    return filter;
  }
  Names listed(const EventFilter& filter = {}) {
    Names all;
    for (const Event& event : subscriptions.query("a", filter, {100, false, std::nullopt, false}))
      all.push_back(event.event_no);
    return all;
  }
  Delivery delivery_of(const std::string& number) { return subscriptions.deliveries_of(get(number)).at(0); }
  SubscriptionStats first_stats() { return subscriptions.stats().at(0); }

  Observation seen;
  ObservedStore observed{make_memory_repository(database), seen};
  Subscriptions subscriptions{observed};
  ISubscriptionTables& tables = *store->subscription_tables();  ///< They stand for plain SQL, and are not observed.
  SubscriptionOptions settings;
  Duration stopwatch{0};
  std::unique_ptr<SubscriptionRelay> relay;
};

}  // namespace waybill::test
