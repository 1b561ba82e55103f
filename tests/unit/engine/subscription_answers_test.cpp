// What subscriptions say of their deliveries, and what they refuse.

#include "engine/subscription_fixture.hpp"
#include "waybill/subscription_runner.hpp"

namespace waybill::test {
namespace {

TEST_CASE_METHOD(Subscribing, "a store without subscription support lists no subscriptions and refuses to add one") {
  seen.has_tables = false;
  CHECK(subscriptions.all().empty());
  CHECK_NOTHROW(subscriptions.update());
  CHECK_FALSE(subscriptions.change("a", [](Subscription&) {}));
  CHECK_FALSE(subscriptions.remove("a"));
  CHECK_THROWS_AS(subscriptions.add({.name = "a", .to = "test:"}), StorageError);
}

TEST_CASE_METHOD(Subscribing, "an unknown subscription is neither changed nor removed") {
  subscribe({.name = "a"});
  CHECK_FALSE(subscriptions.change("unknown", [](Subscription&) {}));
  CHECK_FALSE(subscriptions.remove("unknown"));
  CHECK(subscriptions.all().size() == 1);
}

TEST_CASE_METHOD(Subscribing, "an event from before a subscription was added is delivered to it only by a replay") {
  append({"old"});
  subscribe({.name = "a"});
  CHECK(subscriptions.deliveries_of(get("old")).empty());
  EventFilter dead;
  dead.dead = true;
  CHECK(subscriptions.replay("a", dead) == 0);
  CHECK(subscriptions.replay("a", {}) == 1);
}

TEST_CASE_METHOD(Subscribing, "cancelling an event cancels its subscription delivery with the same reason") {
  subscribe({.name = "a"});
  append({"e"});
  if (GENERATE(false, true)) subscriptions.update();
  cancel_event("e");
  subscriptions.update();
  CHECK(delivery_of("e").state == State::cancelled);
  CHECK(delivery_of("e").reason == "not wanted");
  append({"unseen"});
  cancel_event("unseen");
  CHECK(first_stats().waiting == 0);
}

TEST_CASE_METHOD(Subscribing, "a delivery that was retried by hand still waits after its event is cancelled") {
  subscribe({.name = "a"});
  append({"e"});
  answer_with(Outcome::rejected("no"));
  drain();
  REQUIRE(subscriptions.requeue("a", {}) == 1);
  cancel_event("e");
  CHECK(delivery_of("e").state == State::waiting);
}

TEST_CASE_METHOD(Subscribing, "cancelling an event that is dead on its route leaves it waiting for a subscription") {
  subscribe({.name = "a"});
  append({"e"});
  subscriptions.update();
  answer_with(Outcome::rejected("no"));
  Relay route = make_relay();
  (void)route.step();
  (void)route.finish();
  cancel_event("e");
  CHECK(first_stats().waiting == 1);
}

TEST_CASE_METHOD(Subscribing, "an archived event has neither deliveries nor attempts") {
  subscribe({.name = "a"});
  append({"e"});
  drain();
  Event archived = get("e");
  archived.archived = true;
  CHECK(subscriptions.deliveries_of(archived).empty());
  CHECK(subscriptions.history_of(archived).empty());
}

TEST_CASE_METHOD(Subscribing, "a store that remembers no attempts keeps no history for subscriptions") {
  const auto forgetful = make_memory_repository(MemoryOptions{.clock = clock, .attempts = 0});
  REQUIRE(Subscriptions(*forgetful).add({.name = "a", .to = "test:"}));
  (void)forgetful->append(std::vector{make_event("e")});
  settings.relay.claim.owner = "relay";
  SubscriptionRelay own(
      *forgetful, settings, [] { return 0.0; }, telemetry);
  own.step(1).deliveries.at(0)();
  REQUIRE(own.finish().delivered == 1);
  CHECK(Subscriptions(*forgetful).history_of(forgetful->find("e").value()).empty());
}

TEST_CASE_METHOD(Subscribing, "a subscription's last error is kept after a relay restart and a successful delivery") {
  subscribe({.name = "a"});
  append({"e1"});
  answer_with(Outcome::rejected("HTTP 400"));
  drain();
  relay = start("another");
  append({"e2"});
  answer_with(Outcome::delivered());
  drain();
  CHECK(first_stats().last_error == "HTTP 400");
}

TEST_CASE_METHOD(Subscribing, "a relay starts no second batch for a subscription while one is in flight") {
  settings.relay.claim.limit = 1;
  subscribe({.name = "a"});
  append({"e1", "e2"});
  relay = start("relay");
  const SubscriptionRelay::Step first = relay->step(10);
  REQUIRE(first.deliveries.size() == 1);
  CHECK_FALSE(first.result.more);
  append({"e3"});
  CHECK(relay->step(10).deliveries.empty());
}

TEST_CASE_METHOD(Subscribing, "the rest of a batch is not offered again once its subscription is paused") {
  subscribe({.name = "a"});
  append({"e1", "e2"});
  destination->answer = [&](std::span<const Event> events) {
    REQUIRE(subscriptions.change("a", [](Subscription& one) { one.paused = Subscription::Pause{}; }));
    (void)relay->step(0);
    std::vector outcomes(events.size(), Outcome::not_attempted("behind a failure"));
    outcomes.front() = Outcome::retry("no");
    return outcomes;
  };
  drain();
  CHECK(destination->calls == 1);
}

TEST_CASE_METHOD(Subscribing,
                 "switching a subscription to ordered delivery keeps pending retries in order and on schedule") {
  subscribe({.name = "a"});
  append(make_event("x1", "orders", "x"));
  answer_with(Outcome::retry("later", 1h));
  drain();
  append(make_event("x2", "orders", "x"));
  answer_with(Outcome::retry("soon"));
  drain();
  answer_with(Outcome::delivered());
  REQUIRE(subscriptions.change("a", [](Subscription& one) { one.order = Ordering::aggregate; }));
  wait(1min);
  drain();
  CHECK(destination->delivered.empty());
  wait(1h);
  drain();
  CHECK(destination->delivered == Names{"x1", "x2"});
}

TEST_CASE_METHOD(Subscribing,
                 "max_age of a delivery queued while the clock was behind counts from the clock's correction") {
  subscribe({.name = "a", .max_age = 1h});
  clock->advance(-24h);
  append({"e"});
  subscriptions.update();
  clock->advance(24h);
  CHECK(subscriptions.expire() == 0);
  clock->advance(2h);
  CHECK(subscriptions.expire() == 1);
}

TEST_CASE_METHOD(Subscribing, "a relay for subscriptions refuses options that it can't work with") {
  SECTION("no way to open destinations") { settings.open = nullptr; }
  SECTION("no stopwatch") { settings.relay.stopwatch = nullptr; }
  CHECK_THROWS_AS(start("relay"), ConfigError);
}

class DrainedSubscriptions : public Subscribing {
 protected:
  DrainedSubscriptions() { subscribe({.name = "a", .wants = {.topics = {"orders"}}}); }
  SubscriptionRunner make_runner(std::size_t threads = 1) {
    return {std::make_unique<ObservedStore>(make_memory_repository(database), seen),
            {.subscriptions = settings, .most_threads = threads, .poll = 1h},
            telemetry};
  }
};

TEST_CASE_METHOD(DrainedSubscriptions, "SubscriptionRunner refuses a thread count of zero") {
  CHECK_THROWS_AS(make_runner(0), ConfigError);
}

TEST_CASE_METHOD(DrainedSubscriptions, "a drain of subscriptions gets past many events that match no subscription") {
  append_many(3000, "invoices");
  append({"wanted"});
  SubscriptionRunner runner = make_runner();
  runner.drain();
  CHECK(runner.run().total.delivered == 1);
}

TEST_CASE_METHOD(DrainedSubscriptions, "a drain of subscriptions ends only on an error that waiting can't mend") {
  append({"e"});
  SubscriptionRunner runner = make_runner();
  runner.drain();
  bool ends = false;
  SECTION("the store is away") { seen.fail("now"); }
  SECTION("the error is not the store's") {
    seen.next["now"] = [] { throw std::runtime_error("out of something"); };
  }
  SECTION("the store is damaged") {
    seen.fail("now", ErrorCode::corrupt);
    ends = true;
  }
  const RunSummary summary = runner.run();
  CHECK(summary.store_error.empty() == !ends);
  CHECK(summary.total.delivered == (ends ? 0 : 1));
}

TEST_CASE_METHOD(DrainedSubscriptions, "a SubscriptionRunner that is not draining survives a permanent store error") {
  SubscriptionRunner runner = make_runner();
  seen.fail("now", ErrorCode::corrupt);
  seen.next["wait"] = [&] { runner.stop(); };
  CHECK(runner.run().store_error.empty());
}

}  // namespace
}  // namespace waybill::test
