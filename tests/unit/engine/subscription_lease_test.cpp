// A subscription's lease follows the rules of every lease, and its deliveries follow their rows.

#include "engine/subscription_fixture.hpp"

namespace waybill::test {
namespace {

TEST_CASE_METHOD(Subscribing, "a subscription's slow batch keeps its lease as long as the relay keeps running") {
  subscribe({.name = "a"});
  append({"e"});
  relay = start("slow");
  const SubscriptionRelay::Step slow = relay->step(10);
  REQUIRE(slow.deliveries.size() == 1);
  const auto other = start("other");
  const bool is_stopping = GENERATE(false, true);
  destination->answer = [&](std::span<const Event> events) {
    for (const Timestamp end = clock->now() + 3min; clock->now() < end;) {
      const std::optional<Timestamp> due = (is_stopping ? relay->finish() : relay->step(10).result).next_due;
      REQUIRE(other->step(10).deliveries.empty());
      wait(std::max<Duration>(due.value_or(clock->now() + 10s) - clock->now(), 1s));
    }
    return std::vector(events.size(), Outcome::delivered());
  };
  slow.deliveries.front()();
  CHECK(relay->finish().fenced == 0);
}

TEST_CASE_METHOD(Subscribing,
                 "a subscription's batch keeps its lease even if each write is blocked for nearly a whole lease") {
  subscribe({.name = "a"});
  append({"e"});
  relay = start("slow");
  const SubscriptionRelay::Step slow = relay->step(10);
  REQUIRE(slow.deliveries.size() == 1);
  const auto other = start("other");
  std::function<void()> wait_for_lock = [&] {
    wait(25s);
    REQUIRE(other->step(10).result.recovered == 0);
    seen.next["write"] = wait_for_lock;
  };
  seen.next["write"] = wait_for_lock;
  for (const char* number : {"f", "g", "h"}) {
    append({number});
    (void)relay->step(10);
  }
  slow.deliveries.front()();
  CHECK(relay->finish().fenced == 0);
}

TEST_CASE_METHOD(Subscribing, "a heartbeat does not extend the lease that another relay has taken over") {
  subscribe({.name = "a"});
  append({"e"});
  relay = start("frozen");
  REQUIRE(relay->step(10).deliveries.size() == 1);
  wait(31s);
  REQUIRE(start("crashed")->step(10).deliveries.size() == 1);
  wait(29s);
  (void)relay->finish();
  wait(2s);
  CHECK(start("heir")->step(10).result.recovered == 1);
}

TEST_CASE_METHOD(Subscribing, "a subscription's batch gets the whole timeout of its URL, whatever the lease is") {
  struct Timed final : ITransport {
    explicit Timed(Duration& given) : budget(given) {}
    std::vector<Outcome> deliver(std::span<const Event> events, Duration time) override {
      budget = time;
      return std::vector(events.size(), Outcome::delivered());
    }
    Duration& budget;
  };
  Duration budget{0};
  settings.open = [&](const Subscription&, Timestamp) { return std::make_unique<Timed>(budget); };
  settings.timeout_of = [](std::string_view) { return 5min; };
  subscribe({.name = "a"});
  append({"e"});
  (void)drain();
  CHECK(budget > 5min);
}

TEST_CASE_METHOD(Subscribing,
                 "a subscription delivers a scheduled event early once its due time is removed from the row") {
  subscribe({.name = "a", .order = Ordering::aggregate});
  NewEvent delayed = make_event("delayed", "orders", "x");
  delayed.next_retry_time = clock->now() + 1h;
  append(delayed);
  (void)drain();
  wait(1min);
  (void)drain();
  REQUIRE(destination->delivered.empty());
  // A claim under a clock that is ahead leaves the row as a route does after an UPDATE of the time.
  clock->advance(1h);
  options.claim.owner = "route";
  REQUIRE(store->claim(options.claim).events.size() == 1);
  clock->advance(-1h);
  append({"other"});  // The store in memory counts no claim as a commit, and scans wait for one.
  wait(1min);
  (void)drain();
  wait(1s);
  (void)drain();
  std::erase(destination->delivered, "other");
  CHECK(destination->delivered == Names{"delayed"});
}

TEST_CASE_METHOD(Subscribing, "a subscription's event is delivered once despite a store error right after its claim") {
  subscribe({.name = "a"});
  (void)drain();
  append({"e"});
  seen.next["set_head"] = [this] { seen.fail("now"); };
  try {
    (void)drain();
  } catch (const StorageError&) {
    (void)drain();
  }
  REQUIRE(seen.next.empty());
  CHECK(destination->delivered == Names{"e"});
}

TEST_CASE_METHOD(Subscribing, "a subscription does not retry a postponed delivery before its time") {
  subscribe({.name = "a"});
  append({"e"});
  Outcome refusal = Outcome::unavailable("HTTP 502");
  refusal.in_doubt = true;
  answer_with(refusal);
  for (int look = 0; look < 10; ++look, wait(500ms)) (void)drain();
  CHECK(destination->calls == 1);
  (void)drain();
  CHECK(destination->calls == 2);
}

}  // namespace
}  // namespace waybill::test
