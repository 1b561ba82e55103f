// Subscriptions whose events, rows or leases are changed by others, also in the middle of a call.

#include "engine/subscription_fixture.hpp"

namespace waybill::test {
namespace {

TEST_CASE_METHOD(Subscribing, "deleting a subscription's row by hand neither blocks others nor makes the relay spin") {
  subscribe({.name = "a"});
  subscribe({.name = "deleted"});
  drain();
  tables.erase(2);
  append({"e"});
  clock->advance(1h);
  drain();
  CHECK(destination->delivered == Names{"e"});
}

TEST_CASE_METHOD(Subscribing, "stats, history and cancel tolerate a subscription that is removed while they run") {
  subscribe({.name = "a", .order = Ordering::aggregate});
  subscribe({.name = "b"});
  append({"e"});
  answer_with(Outcome::rejected("no"));
  drain();
  seen.gone = 1;
  CHECK(subscriptions.stats().size() == 1);
  CHECK(subscriptions.history_of(get("e")).size() == 1);
  subscriptions.forget_history(clock->now() + 1s);
  CHECK(subscriptions.history_of(get("e")).empty());
  CHECK_NOTHROW(subscriptions.cancel("a", {}));
}

TEST_CASE_METHOD(Subscribing, "queueing and history cleanup write nothing for a subscription that was just removed") {
  subscribe({.name = "a"});
  if (GENERATE(false, true)) subscribe({.name = "b", .wants = {.topics = {"invoices"}}});
  append({"e1"});
  drain();
  append({"e2"});
  seen.next["write"] = [&] { REQUIRE(Subscriptions(*store).remove("a")); };
  seen.calls.clear();
  SECTION("its history is forgotten") { subscriptions.forget_history(clock->now() + 1s); }
  SECTION("its events are queued") { subscriptions.update(); }
  CHECK(seen.next.empty());
  CHECK(seen.calls["set_state"] == 0);
  CHECK(tables.count(1).waiting == 0);
}

TEST_CASE_METHOD(Subscribing, "the outcomes for a subscription that was removed meanwhile are dropped") {
  subscribe({.name = "a"});
  subscribe({.name = "b", .wants = {.topics = {"invoices"}}});
  append({"e"});
  relay = start("relay");
  relay->step(1).deliveries.at(0)();
  REQUIRE(subscriptions.remove("a"));
  CHECK(relay->finish().fenced == 0);
  CHECK(relay->under_way() == 0);
}

TEST_CASE_METHOD(Subscribing, "restoring a cancelled event does not restore a delivery that was cancelled separately") {
  for (const char* name : {"a", "by-hand", "removed"}) subscribe({.name = name});
  append({"e"});
  REQUIRE(subscriptions.cancel("by-hand", {}) == 1);
  const auto follow = [&] {
    tables.enqueue(ISubscriptionTables::kChanged, std::vector<std::int64_t>{1}, clock->now());
    subscriptions.update();
  };
  seen.cancelled = {1};
  follow();
  REQUIRE(first_stats().cancelled == 1);
  REQUIRE(subscriptions.remove("removed"));
  seen.cancelled.clear();
  follow();
  CHECK(first_stats().cancelled == 0);
  CHECK(std::vector{tables.count(1).waiting, tables.count(2).waiting, tables.count(3).waiting} ==
        std::vector<std::uint64_t>{1, 0, 0});
}

TEST_CASE_METHOD(Subscribing, "an event that is committed late is not overtaken in an ordered subscription") {
  subscribe({.name = "a", .order = Ordering::aggregate});
  append(make_event("late", "orders", "x"));
  append({"other"});
  seen.hidden = {1};
  drain();
  seen.hidden.clear();
  append(make_event("follower", "orders", "x"));
  drain();
  CHECK(destination->delivered == Names{"other", "late", "follower"});
}

TEST_CASE_METHOD(Subscribing, "an event that is deleted from a subscription's backlog is counted as lost") {
  subscribe({.name = "a"});
  append({"deleted", "kept"});
  SECTION("in the queue") { subscriptions.update(); }
  SECTION("in the batch of a relay that has died") { REQUIRE(start("doomed")->step(1).result.claimed == 2); }
  seen.hidden = {1};
  wait(1min);
  drain();
  CHECK(destination->delivered == Names{"kept"});
  CHECK(first_stats().lost == 1);
}

TEST_CASE_METHOD(Subscribing, "an event that is deleted far back in a paused subscription's backlog is found") {
  subscribe({.name = "a", .paused = Subscription::Pause{}});
  append_many(1001);
  drain();
  seen.hidden = {1001};
  relay->look_everywhere();
  drain();
  CHECK(first_stats().lost == 1);
}

TEST_CASE_METHOD(Subscribing, "expiry skips a delivery that a full store drops at the same moment") {
  subscribe({.name = "a", .max_age = 1min});
  append({"e"});
  subscriptions.update();
  wait(2min);
  seen.next["queued"] = [&] { tables.dequeue(1, std::vector<std::int64_t>{1}); };
  CHECK(subscriptions.expire() == 0);
}

TEST_CASE_METHOD(Subscribing, "no delivery expires by a max_age that was raised after the search") {
  subscribe({.name = "a", .max_age = 1min});
  append({"e"});
  subscriptions.update();
  wait(2min);
  seen.next["write"] = [&] { CHECK(subscriptions.change("a", [](Subscription& one) { one.max_age = 1h; })); };
  CHECK(subscriptions.expire() == 0);
}

TEST_CASE_METHOD(Subscribing, "an event that comes while a subscription is added is delivered once") {
  subscribe({.name = "first", .wants = {.topics = {"invoices"}}});
  append({"old"});
  subscriptions.update();
  seen.next["write"] = [&] { append({"new"}); };
  subscribe({.name = "a"}, {SubscriptionStart::From::oldest});
  drain();
  std::sort(destination->delivered.begin(), destination->delivered.end());
  CHECK(destination->delivered == Names{"new", "old"});
}

TEST_CASE_METHOD(Subscribing,
                 "a relay finishes queueing old events for a subscription whose creation was interrupted") {
  subscribe({.name = "first", .wants = {.topics = {"none"}}});
  append_many(1000, "invoices");
  append({"wanted"});
  subscriptions.update();
  seen.next["write"] = [&] { seen.fail("write"); };
  CHECK_THROWS_AS(subscriptions.add({.name = "a", .wants = {.topics = {"orders"}}, .to = "test:"},
                                    {SubscriptionStart::From::oldest}),
                  StorageError);
  drain();
  CHECK(destination->delivered == Names{"wanted"});
}

TEST_CASE_METHOD(Subscribing, "a relay restarted under the same name resumes at once, and fences its old instance") {
  subscribe({.name = "a"});
  append({"e"});
  const auto old = start("relay");
  old->step(1).deliveries.at(0)();
  relay = start("relay");
  const SubscriptionRelay::Step step = relay->step(1);
  CHECK(step.result.claimed == 1);
  CHECK(old->finish().fenced == 1);
}

TEST_CASE_METHOD(Subscribing, "an outcome is fenced after its lease was recovered, even if nothing was claimed since") {
  subscribe({.name = "a", .attempts = 1});
  append({"e"});
  const auto slow = start("slow");
  slow->step(1).deliveries.at(0)();
  wait(1min);
  REQUIRE(drain().recovered == 1);
  CHECK(slow->finish().fenced == 1);
}

TEST_CASE_METHOD(Subscribing,
                 "a subscription's lease is adjusted once when the clock is set forward, however many relays see it") {
  subscribe({.name = "a"});
  append({"e"});
  REQUIRE(start("doomed")->step(1).result.claimed == 1);
  const auto other = start("other");
  (void)other->step(0);
  drain();
  clock->advance(1h);
  (void)other->step(0);
  (void)relay->step(0);
  wait(20s);
  CHECK(drain().recovered == 0);
  wait(11s);
  CHECK(drain().recovered == 1);
}

TEST_CASE_METHOD(Subscribing, "a clock that is set forward in the middle of a step ends no other relay's lease") {
  subscribe({.name = "a"});
  append({"e"});
  REQUIRE(start("living")->step(1).result.claimed == 1);
  relay = start("other");
  seen.next["write"] = [&] { clock->advance(1h); };
  CHECK(drain().recovered == 0);
  CHECK(seen.next.empty());
  wait(31s);
  CHECK(drain().recovered == 1);
}

TEST_CASE_METHOD(Subscribing, "a damaged line in a subscription's history is ignored") {
  subscribe({.name = "a"});
  append({"e"});
  drain();
  const std::string state = tables.state(1).value();
  const std::string entry = state.substr(state.find('|') - 3, 3);  // The event's id and its fingerprint.
  const auto attempts_with = [&](const std::string& line) {
    tables.put_history_pages(1, std::vector<ISubscriptionTables::HistoryPage>{{0, line + "\n"}});
    return subscriptions.history_of(get("e")).size();
  };
  REQUIRE(attempts_with("9 5 0 4 " + entry + "|whole") == 2);
  for (const std::string& line : {"9 5  0 " + entry + "|a number is missing", "9 5 0 0\n" + entry + "|broken in two",
                                  "9 5 0 0 " + entry, "9 5 0 -1 " + entry + "|no result",
                                  "9 5 0 5 " + entry + "|no result", "9 5 0 0 " + entry.substr(0, 2) + "|cut short"}) {
    INFO(line);
    CHECK(attempts_with(line) == 1);
  }
}

}  // namespace
}  // namespace waybill::test
