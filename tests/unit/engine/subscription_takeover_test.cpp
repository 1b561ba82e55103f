// What a relay may still do with a subscription after others have taken its lease, or cancelled its deliveries.

#include "engine/subscription_fixture.hpp"
#include "engine/window_fixture.hpp"

namespace waybill::test {
namespace {

TEST_CASE_METHOD(Subscribing, "a relay whose lease was taken over begins no further delivery under it") {
  Slots slots{.answer = all_but_slow};
  const auto take_over = [&] {
    wait(1min);
    const std::unique_ptr<SubscriptionRelay> other = start("other");
    const SubscriptionRelay::Step step = other->step(1);
    REQUIRE(step.result.recovered == 1);
    for (const auto& delivery : step.deliveries) delivery();
    (void)other->finish();
    REQUIRE(first_stats().served_by.empty());
  };
  // A delivery returns only when its window is empty, so the relay is stepped while the destination waits.
  int turns = 0;
  std::size_t claimed_late = 0;
  const auto take_turn = [&] {
    if (++turns == 1) {
      take_over();
      append({"later"});
    }
    wait(50ms);
    claimed_late += relay->step(10).result.claimed;
    if (turns == 100) slots.answer = [](const Event&) { return Outcome::delivered(); };
  };
  settings.relay.on_outcomes = [] {};
  const auto open_plain = std::exchange(
      settings.open, [&](const Subscription&, Timestamp) { return std::make_unique<SlotTransport>(slots, take_turn); });
  subscribe({.name = "a"});
  append({"slow"});
  relay = start("frozen");
  settings.open = open_plain;
  (void)drain();
  CHECK(claimed_late == 0);
  wait(2min);
  (void)drain();
  CHECK(slots.has_begun("later"));
  CHECK(first_stats().delivered == 2);
  relay.reset();  // Its transport refers to the slots.
}

TEST_CASE_METHOD(Subscribing,
                 "an aggregate's next event waits while another relay may still be sending a cancelled delivery") {
  subscribe({.name = "a", .order = Ordering::aggregate});
  append(make_event("first", "orders", "x"));
  const auto sending = start("sending");
  const SubscriptionRelay::Step taken = sending->step(1);
  REQUIRE(subscriptions.cancel("a", numbered("first")) == 1);
  append(make_event("second", "orders", "x"));
  (void)drain();
  CHECK(destination->delivered.empty());
  taken.deliveries.at(0)();
  (void)sending->finish();
  wait(1s);
  (void)drain();
  CHECK(destination->delivered == Names{"first", "second"});
}

TEST_CASE_METHOD(Subscribing, "a stored lease without a version holds its deliveries until it expires") {
  subscribe({.name = "a"});
  append({"taken", "free"});
  subscriptions.update();
  const auto micros = [](Timestamp time) { return std::to_string(time.time_since_epoch().count()); };
  const std::string state = R"({"version":3,"owner":"old","batch":"1 ","leased":)" + micros(clock->now()) +
                            R"(,"lease_end":)" + micros(clock->now() + 30s) + "}";
  tables.write([&] { tables.set_state(1, state, false); });
  (void)drain();
  wait(29s);
  (void)drain();
  CHECK(destination->delivered == Names{"free"});
  wait(1s);
  (void)drain();
  wait(1h);  // The lost lease has cost the delivery an attempt.
  (void)drain();
  CHECK(destination->delivered == Names{"free", "taken"});
}

TEST_CASE_METHOD(Subscribing, "of several relays with a lease, the one whose lease ends first is shown") {
  subscribe({.name = "a"});
  std::vector<std::unique_ptr<SubscriptionRelay>> relays;
  for (const char* name : {"first", "last", "quick"}) {
    append({name});
    const SubscriptionRelay::Step step = relays.emplace_back(start(name))->step(1);
    REQUIRE(step.result.claimed == 1);
    if (relays.size() == 3) step.deliveries.front()();
    wait(1s);
  }
  (void)relays.back()->finish();
  CHECK(first_stats().served_by == "first");
}

TEST_CASE_METHOD(Subscribing, "a delivery that was cancelled long ago costs later batches no further read") {
  subscribe({.name = "a"});
  const auto reads_for = [&](const char* number) {
    append({number});
    seen.calls.clear();
    wait(1s);
    (void)drain();
    return seen.calls["queued_among"];
  };
  const int usual = reads_for("first");
  append({"unwanted"});
  subscriptions.update();
  REQUIRE(subscriptions.cancel("a", numbered("unwanted")) == 1);
  CHECK(reads_for("second") == usual);
  CHECK(destination->delivered == Names{"first", "second"});
}

}  // namespace
}  // namespace waybill::test
