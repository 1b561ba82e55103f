// The rules that routes have hold for subscriptions too: cancelling, crashes, clocks, delays and pauses.

#include "contract/subscription_fixture.hpp"
#include "waybill/subscription_tables.hpp"

namespace waybill::test {
namespace {

Subscription with_max_age(Duration age) {
  Subscription one = subscription_named("one");
  one.max_age = age;
  return one;
}

TEST_CASE_METHOD(Subscribed, "a cancelled delayed event blocks its aggregate no longer", "[built-in]") {
  subscribe(subscription_named("one"));
  append_delayed("reminder", "a", kShortestSchedule);
  append_to("a", {"paid"});
  drain();
  REQUIRE(subscribers["one"].offered.empty());
  REQUIRE(cancel_event("reminder") == 1);
  CHECK(delivery("reminder", "one") ==
        Delivery{.subscription = "one", .state = DeliveryIs::cancelled, .reason = "not wanted"});
  CHECK(relay->step(1).result.claimed == 1);  // No time has passed, so no scan has run.
  const SubscriptionStats stats = stats_of("one");
  CHECK(std::tuple(stats.waiting, stats.cancelled) == std::tuple(1U, 1U));
}

TEST_CASE_METHOD(Subscribed, "cancelling an event cancels only its untried deliveries, and a replay skips the event",
                 "[built-in]") {
  subscribe(subscription_named("begun"));
  subscribe(subscription_named("paused"));
  pause("paused", true);
  refuse("begun", "e1", Outcome::retry("HTTP 500"));
  append({"e1"});
  drain();
  REQUIRE(cancel_event("e1") == 1);
  subscriptions().update();
  CHECK(std::tuple(stats_of("paused").waiting, stats_of("paused").cancelled) == std::tuple(0U, 1U));
  CHECK(delivery("e1", "begun").state == DeliveryIs::retrying);
  subscribers["begun"].answer = {};
  CHECK(subscriptions().requeue("begun", {}) == 1);
  CHECK(subscriptions().replay("paused", {}) == 0);
  drain();
  CHECK(subscribers["begun"].taken == Numbers{"e1"});
}

TEST_CASE_METHOD(Subscribed, "a subscription delivery can be listed and cancelled before any relay has queued it",
                 "[built-in]") {
  subscribe(subscription_named("one"));
  subscribe(subscription_named("two"));
  append({"e1"});
  finish_by_route(*store);
  CHECK(listed("one", {}) == Numbers{"e1"});
  CHECK(listed("one", with_status(Status::pending)) == Numbers{"e1"});
  CHECK(subscriptions().cancel("one", {}, "ticket 2, \3 see 1") == 1);
  CHECK(delivery("e1", "one").reason == "ticket 2,  see 1");
  drain();
  CHECK(subscribers["one"].offered.empty());
  CHECK(delivery("e1", "two").state == DeliveryIs::delivered);
}

TEST_CASE_METHOD(Subscribed, "a delivery that is cancelled while it succeeds is counted once", "[built-in]") {
  subscribe(subscription_named("one"));
  append({"e1"});
  subscribers["one"].answer = [&](const Event&) {
    CHECK(subscriptions().cancel("one", {}) == 1);
    return Outcome::delivered();
  };
  drain();
  CHECK(stats_of("one").cancelled + stats_of("one").delivered == 1);
}

TEST_CASE_METHOD(Subscribed, "an event that crashes every relay ends up dead, and the other events are delivered",
                 "[built-in]") {
  Subscription one = subscription_named("one");
  one.attempts = 3;
  subscribe(one);
  append_to("a", {"poison"});
  append_to("b", {"b1", "b2"});
  struct Crash {};
  subscribers["one"].answer = [](const Event& event) {
    if (event.event_no == "poison") throw Crash{};
    return Outcome::delivered();
  };
  for (int life = 0; life < 3; ++life) {
    const auto elsewhere = database->open();
    const auto doomed = subscribers.relay(*elsewhere, "doomed-" + std::to_string(life));
    CHECK_THROWS_AS(subscribers.drain(*doomed), Crash);
    wait(30s);
  }
  CHECK(drain().dead == 1);
  CHECK(subscribers["one"].taken == Numbers{"b1", "b2"});
  const Delivery dead = delivery("poison", "one");
  CHECK(std::tuple(dead.state, dead.attempts, dead.reason) == std::tuple(DeliveryIs::dead, 3, "lease expired"));
}

TEST_CASE_METHOD(Subscribed, "a subscription's lease lasts its own length, whichever way the clock is set",
                 "[built-in]") {
  subscribe(subscription_named("one"));
  drain();
  append({"e1"});
  REQUIRE(crash_with_a_batch() == 1);
  clock().advance(GENERATE(-240h, 240h));
  CHECK(drain().claimed == 0);
  wait(25s);
  CHECK(drain().claimed == 0);
  wait(6s);
  CHECK(drain().claimed == 1);
}

TEST_CASE_METHOD(Subscribed,
                 "setting the clock back during a delivery or after a manual retry does not stall a subscription",
                 "[built-in]") {
  subscribe(subscription_named("one"));
  append({"e1"});
  const bool by_hand = GENERATE(false, true);
  subscribers["one"].answer = [&](const Event&) {
    if (!by_hand) clock().advance(-24h);
    return Outcome::retry("HTTP 500");
  };
  drain();
  subscribers["one"].answer = {};
  if (by_hand) {
    REQUIRE(subscriptions().requeue("one", {}) == 1);
    clock().advance(-24h);
  }
  drain();
  if (!by_hand) wait(1min);
  drain();
  CHECK(subscribers["one"].taken == Numbers{"e1"});
}

TEST_CASE_METHOD(Subscribed, "a clock that is set back holds no retry up, also while other deliveries are queued",
                 "[built-in]") {
  subscribe(subscription_named("one"));
  refuse("one", "e1", Outcome::retry("HTTP 500"));
  append({"e1"});
  drain();
  subscribers["one"].answer = {};
  append({"e2"});
  subscriptions().update();
  clock().advance(-24h);
  drain();
  clock().advance(1min);
  subscribers.stopwatch += 58s;  // Too early for the next round of chores.
  drain();
  CHECK(subscribers["one"].taken == Numbers{"e2", "e1"});
}

TEST_CASE_METHOD(Subscribed, "setting the clock forward expires no delivery, and max_age then counts from the new time",
                 "[built-in]") {
  const Timestamp right = now();
  subscribe(with_max_age(24h));
  pause("one", true);
  enum class Step { from_1970, from_behind, beside_the_relay };
  const Step step = GENERATE(Step::from_1970, Step::from_behind, Step::beside_the_relay);
  if (step != Step::beside_the_relay)
    clock().advance((step == Step::from_1970 ? Timestamp{24h} : right - 240h) - now());
  append({"e1"});
  drain();
  if (step != Step::beside_the_relay) relay.reset();
  clock().advance(right + 240h - now());
  drain();
  CHECK(subscriptions().expire() == 0);
  CHECK(stats_of("one").oldest == now());
  wait(24h + 1s);
  CHECK(subscriptions().expire() == 1);
}

TEST_CASE_METHOD(Subscribed, "a clock that is set forward does not make a waiting backlog look new", "[built-in]") {
  const Timestamp begun = now();
  subscribe(subscription_named("one"));
  pause("one", true);
  append({"e1"});
  drain();
  clock().advance(1h);
  drain();
  CHECK(stats_of("one").oldest == begun);
}

TEST_CASE_METHOD(Subscribed, "max_age of a scheduled event's delivery counts from its due time", "[built-in]") {
  subscribe(with_max_age(2h));
  pause("one", GENERATE(false, true));
  const Duration delay = GENERATE(1h, 720h);
  append_delayed("reminder", "a", delay);
  drain();
  wait(delay + 2h);
  subscriptions().update();
  CHECK(subscriptions().expire() == 0);
  wait(1s);
  CHECK(subscriptions().expire() == 1);
}

TEST_CASE_METHOD(Subscribed, "pausing, changing or removing a subscription stops its batch after the current event",
                 "[built-in]") {
  subscribe(subscription_named("one"));
  append({"e1", "e2", "e3"});
  const std::string change = GENERATE("pause", "change", "remove");
  subscribers["one"].answer = [&](const Event&) {
    if (change == "pause") pause("one", true);
    if (change == "change") CHECK(subscriptions().change("one", [](Subscription& one) { one.to = "test:elsewhere"; }));
    if (change == "remove") CHECK(subscriptions().remove("one"));
    (void)relay->step(0);  // As the runner's thread does beside a delivery.
    return Outcome::delivered();
  };
  relay = subscribers.relay(*store);
  relay->step(1).deliveries.at(0)();
  CHECK(subscribers["one"].offered == Numbers{"e1"});
  subscribers["one"].answer = {};
  if (change == "pause") pause("one", false);
  drain();
  CHECK(subscribers["one"].offered == (change == "remove" ? Numbers{"e1"} : Numbers{"e1", "e2", "e3"}));
}

TEST_CASE_METHOD(Subscribed,
                 "a configuration file may reuse a stored subscription's name only with the same destination",
                 "[built-in]") {
  subscribe(subscription_named("one"));
  Subscription own = subscription_named("one");
  own.to = "test:elsewhere";
  subscribers.options.configured = {{own, {}}};
  CHECK_THROWS_AS(subscribers.relay(*store), ConfigError);
  CHECK(subscriptions().find("one") == subscription_named("one"));
  subscribers.options.configured = {{subscription_named("one"), {}}};
  drain();
  CHECK(subscriptions().all().at(0).configured);
}

TEST_CASE_METHOD(Subscribed,
                 "a subscription gets every event written after it was added, even with an earlier create_time",
                 "[built-in]") {
  NewEvent event = make_event("east of UTC, and old");
  event.create_time = now() + 8h;
  append(event);
  subscribe(subscription_named("now"));
  subscribe(subscription_named("time"), {SubscriptionStart::From::time, now() - 1h});
  event = make_event("west of UTC, and new");
  event.create_time = now() - 8h;
  append(event);
  drain();
  CHECK(subscribers["now"].offered == Numbers{"west of UTC, and new"});
  CHECK(subscribers["time"].offered == Numbers{"east of UTC, and old", "west of UTC, and new"});
}

TEST_CASE_METHOD(Subscribed, "one transaction queues a bounded number of deliveries", "[built-in]") {
  constexpr std::size_t kSubscriptions = 25;
  for (std::size_t at = 0; at < kSubscriptions; ++at) subscribe(subscription_named("s" + std::to_string(at)));
  append_many("e", 1, 500);
  relay = subscribers.relay(*store);
  CHECK(relay->step(0).result.more);
  ISubscriptionTables& tables = *store->subscription_tables();
  const auto queued = [&] {
    std::uint64_t count = 0;
    tables.read([&] { count = tables.count(tables.rows().at(0).id).waiting; });
    return kSubscriptions * count;
  };
  CHECK(queued() == 10'000);
  (void)relay->step(0);
  CHECK(queued() == 12'500);
}

}  // namespace
}  // namespace waybill::test
