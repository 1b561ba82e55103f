// What subscriptions ask of their store: no write without a change, and no query whose answer is known.

#include "engine/subscription_fixture.hpp"

namespace waybill::test {
namespace {

TEST_CASE_METHOD(Subscribing,
                 "a subscription's batch without failures runs none of the queries for retries and blocked events") {
  const bool ordered = GENERATE(false, true);
  subscribe({.name = "a", .order = ordered ? Ordering::aggregate : Ordering::none});
  drain();
  append({"e1", "e2"});
  seen.calls.clear();
  drain();
  REQUIRE(destination->delivered.size() == 2);
  for (const char* call : {"rows", "note", "free_held", "held_aggregates", "queued_among", "next_times", "marked"}) {
    INFO(call);
    CHECK(seen.calls[call] == 0);
  }
  if (!ordered) CHECK(seen.calls["held"] == 0);
}

TEST_CASE_METHOD(Subscribing, "a retry in an unordered subscription does not query for its aggregate's later events") {
  subscribe({.name = "a", .order = Ordering::none});
  append({"e"});
  answer_with(Outcome::retry("no"));
  drain();
  answer_with(Outcome::delivered());
  wait(1min);
  drain();
  REQUIRE(destination->delivered == Names{"e"});
  CHECK(seen.calls["held_of"] == 0);
}

TEST_CASE_METHOD(Subscribing, "an idle subscription adds no state reads when another subscription gets an event") {
  subscribe({.name = "a"});
  const auto cost = [&](const char* number) {
    drain();
    append({number});
    seen.calls.clear();
    drain();
    return seen.calls["state"] + seen.calls["state row"];
  };
  const int alone = cost("e1");
  subscribe({.name = "idle", .wants = {.topics = {"invoices"}}});
  CHECK(cost("e2") == alone);
}

TEST_CASE_METHOD(Subscribing, "nothing is written about subscriptions when nothing changes") {
  subscribe({.name = "a", .wants = {.topics = {"invoices"}}});
  append({"unwanted"});
  drain();
  seen.calls.clear();
  SECTION("a relay starts") { relay = start("another"); }
  SECTION("the clock is a little fast") { clock->advance(5s); }
  SECTION("an edit changes nothing") {
    CHECK(subscriptions.change("a", [](Subscription&) {}));
  }
  SECTION("the name is taken") { CHECK_FALSE(subscriptions.add({.name = "a", .to = "other:"})); }
  SECTION("no event is replayed") {
    CHECK(subscriptions.replay("a", {}) == 0);
    CHECK(subscriptions.replay("a", numbered("unknown")) == 0);
  }
  SECTION("no delivery is cancelled") { CHECK(subscriptions.cancel("a", {}) == 0); }
  SECTION("no delivery is retried") { CHECK(subscriptions.requeue("a", {}) == 0); }
  drain();
  CHECK(seen.calls["set_head"] == 0);
}

TEST_CASE_METHOD(Subscribing, "a relay looks for deliveries queued by other processes only after they have written") {
  subscribe({.name = "a"});
  drain();
  wait(1s);
  seen.calls.clear();
  drain();
  CHECK(seen.calls["next_times"] == 0);
  for (const char* number : {"e1", "e2", "e3"}) {
    append({number});
    subscriptions.update();
    drain();
  }
  CHECK(seen.calls["next_times"] == 1);
}

TEST_CASE_METHOD(Subscribing,
                 "while it queues a large backlog, a relay rescans for late events only every five seconds") {
  subscribe({.name = "a"});
  drain();
  append_many(3001);
  REQUIRE(relay->step(0).result.more);
  wait(3s);
  seen.calls.clear();
  (void)relay->step(0);
  CHECK(seen.calls["marked"] == 0);
  wait(2s);
  REQUIRE(relay->step(0).result.more);
  CHECK(seen.calls["marked"] == 1);
}

TEST_CASE_METHOD(Subscribing, "a small clock step back causes no claim for a subscription that is down") {
  subscribe({.name = "a"});
  append({"e"});
  answer_with(Outcome::unavailable("down"));
  drain();
  clock->advance(-500ms);
  seen.calls.clear();
  CHECK(relay->step(1).deliveries.empty());
  CHECK(seen.calls["fronts"] == 0);
}

TEST_CASE_METHOD(Subscribing, "unfinished deliveries are listed without reading the finished ones") {
  subscribe({.name = "a"});
  append_many(10);
  drain();
  append({"dead"});
  answer_with(Outcome::rejected("no"));
  drain();
  EventFilter filter;
  SECTION("dead") { filter.dead = true; }
  SECTION("failed") { filter.min_retry_count = 1; }
  SECTION("due") { filter.due = true; }
  seen.calls.clear();
  CHECK(listed(filter) == (filter.due ? Names{} : Names{"dead"}));
  CHECK(seen.calls["event"] == 1);
}

TEST_CASE_METHOD(Subscribing, "a payload is read only where a subscription's condition depends on it") {
  subscribe({.name = "a", .wants = {.topics = {"orders"}}});
  append({"order"});
  CHECK(listed() == Names{"order"});
  CHECK(seen.calls["payload"] == 0);

  REQUIRE(
      subscriptions.change("a", [](Subscription& one) { one.wants.members = {MemberMatch::parse("payload.n=1")}; }));
  append(make_event("invoice", "invoices"));
  CHECK(listed(numbered("invoice")).empty());
  CHECK(subscriptions.deliveries_of(get("order")).empty());
  CHECK(seen.calls["payload"] == 0);
}

TEST_CASE_METHOD(Subscribing,
                 "statistics and maintenance of subscriptions make no extra queries on a store that has none") {
  CHECK(subscriptions.stats().empty());
  CHECK(seen.calls["note"] == 0);
  seen.calls.clear();
  subscriptions.forget_history(clock->now());
  CHECK(seen.calls["read"] == 0);
}

TEST_CASE_METHOD(Subscribing,
                 "removing old successes from a subscription's history does not rewrite its stored failures") {
  subscribe({.name = "a"});
  append({"e"});
  drain();
  seen.calls.clear();
  subscriptions.forget_history(clock->now() + 1s);
  CHECK(subscriptions.history_of(get("e")).empty());
  CHECK(seen.calls["put_history_pages"] == 1);
}

}  // namespace
}  // namespace waybill::test
