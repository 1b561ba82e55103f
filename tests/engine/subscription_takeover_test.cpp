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
