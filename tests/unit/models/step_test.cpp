// A step serves all subscriptions in one transaction, for which other writers wait. So its work has bounds, and what
// does not fit must be done by the next steps: once, and with nothing left out.

#include "models/observed.hpp"

namespace waybill::test {
namespace {

struct Stepping : ObservedSubscriptions {
  static constexpr int kMany = 60;

  void start(const std::string& owner = "relay") { relay = subscribers.relay(observed, owner); }
  /// Makes one step and runs its tasks.
  StepResult step(std::size_t room = 1000) {
    const SubscriptionRelay::Step made = relay->step(room);
    CHECK(made.deliveries.size() <= room);
    for (const auto& task : made.deliveries) task();
    return made.result;
  }
  void answer_all(const Outcome& outcome) {
    for (int at = 1; at <= subscribed; ++at)
      subscribers[name_of(at)].answer = [outcome](const Event&) { return outcome; };
  }
  /// Requires that each subscription gets its one event, with so many requests in all.
  void finish(std::size_t requests) {
    subscribers.drain(*relay);
    for (const SubscriptionStats& stats : subscriptions.stats()) {
      REQUIRE(stats.delivered == 1);
      REQUIRE(subscribers[stats.subscription.name].offered.size() == requests);
    }
  }

  std::unique_ptr<SubscriptionRelay> relay;
};

}  // namespace

TEST_CASE_METHOD(Stepping, "a step claims for some of many subscriptions, and the next ones for the rest") {
  subscribe(kMany);
  NewEvent event = make_event("e");
  std::size_t room = 1000;
  SECTION("threads are few") { room = 3; }
  SECTION("each claim may read many rows") { subscribers.options.relay.claim.limit = 1000; }
  SECTION("the event is large") { event.event_payload = '"' + std::string(700'000, 'x') + '"'; }
  (void)store->append({&event, 1});
  start();
  const std::size_t claimed = step(room).claimed;
  CHECK(claimed > 0);
  CHECK(claimed < kMany);
  finish(1);
}

TEST_CASE_METHOD(Stepping, "when many subscriptions fail at once, each failure counts once and each retry is made") {
  subscribe(kMany);
  append(dice, 1);
  answer_all(Outcome::retry("no"));
  start();
  subscribers.drain(*relay);
  for (const Delivery& delivery : subscriptions.deliveries_of(row(1))) REQUIRE(delivery.attempts == 1);
  answer_all(Outcome::delivered());
  wait(1min);
  SECTION("the relay knows who has retries, and reads only the states of those that it serves") {
    step(0);
    seen.calls.clear();
    CHECK(step().claimed < kMany / 2);
    CHECK(seen.calls["state row"] < kMany / 2);
  }
  SECTION("a new relay finds it out") {
    start("another");
    CHECK(step().claimed < kMany / 2);
  }
  finish(2);
}

TEST_CASE_METHOD(Stepping, "the leases that a dead relay had on many subscriptions are taken over in several steps") {
  subscribe(kMany);
  append(dice, 1);
  start();
  REQUIRE(relay->step(kMany).result.claimed == kMany);
  wait(1min);
  start("heir");
  const std::size_t recovered = step().recovered;
  CHECK(recovered > 0);
  CHECK(recovered < kMany / 2);
  subscribers.drain(*relay);
  wait(1min);
  finish(1);
}

TEST_CASE_METHOD(Stepping, "a relay rests while others have leased as many deliveries as a subscription may have") {
  subscribe(1);
  append(dice, 10'001, 1'000'000);
  subscriptions.update();
  subscribers.options.relay.claim.limit = 10'000;
  const auto other = subscribers.relay(observed, "other");
  const SubscriptionRelay::Step under_way = other->step(1);
  REQUIRE(under_way.result.claimed == 10'000);
  start();
  step();
  const StepResult result = step();
  CHECK(subscribers[name_of(1)].offered.empty());
  CHECK_FALSE(result.more);
}

TEST_CASE_METHOD(Stepping, "a claim that takes nothing leaves no lease") {
  subscribe(1);
  NewEvent event = make_event("later");
  event.next_retry_time = kNow + 1h;
  (void)store->append({&event, 1});
  start();
  CHECK(step().claimed == 0);
  CHECK(subscriptions.stats().at(0).served_by.empty());
}

TEST_CASE_METHOD(Stepping, "an idle relay takes no write lock, and does not look for backlogs at every step") {
  Subscription one = subscription_named("");
  one.max_age = 1h;
  subscribe(1, one);
  start();
  subscribers.drain(*relay);
  seen.calls.clear();
  for (int steps = 0; steps < 20; ++steps) step();
  CHECK(seen.calls["oldest_times"] < 5);
  wait(2min);
  subscribers.drain(*relay);
  CHECK(seen.calls["write"] == 0);
}

TEST_CASE_METHOD(Stepping, "a relay asks for no further step when it stops, or when the store has no subscription") {
  start();
  CHECK_FALSE(step().next_due);
  subscribe(1);
  CHECK(step().next_due);
  CHECK_FALSE(relay->finish().next_due);
}

TEST_CASE_METHOD(Stepping, "an expiry that takes several steps is logged once, and one that spares all is not") {
  Subscription one = subscription_named("");
  one.max_age = 1h;
  one.paused = Subscription::Pause{};
  subscribe(1, one);
  append(dice, 1200);
  subscriptions.update();
  wait(2h);
  const bool are_spared = GENERATE(false, true);
  if (are_spared) REQUIRE(store->set_due_time({}, clock->now(), 1200) == 1200);
  Numbers log;
  NoTelemetry telemetry;
  subscribers.options.relay.claim.owner = "relay";
  SubscriptionRelay logging(
      observed, subscribers.options, [] { return 0.0; }, telemetry,
      [&](LogLevel, std::string_view line) { log.emplace_back(line.substr(0, line.find(" to "))); });
  logging.open();
  subscribers.drain(logging);
  CHECK(log == (are_spared ? Numbers{} : Numbers{"1200 deliveries"}));
}

}  // namespace waybill::test
