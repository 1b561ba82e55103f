// A subscription whose deliveries are recorded and refilled while others run.

#include "engine/subscription_fixture.hpp"
#include "engine/window_fixture.hpp"

namespace waybill::test {
namespace {

/// A delivery returns only when its window is empty, so the test's script runs while the destination waits.
class SubscriptionWindow : public Subscribing {
 protected:
  SubscriptionWindow() {
    settings.relay.claim.ordering = Ordering::aggregate;
    settings.relay.on_outcomes = [] {};
    settings.open = [this](const Subscription&, Timestamp) {
      return std::make_unique<SlotTransport>(slots, [this] { take_turn(); });
    };
    slots.answer = all_but_slow;
    subscribe({.name = "a"});
  }

  /// Runs each part of the script in turn, each once the relay has come to rest beside the slow events.
  void play(std::deque<std::function<void()>> parts) {
    script = std::move(parts);
    drain();
    CHECK(script.empty());
  }
  void take_turn() {
    const SubscriptionRelay::Step step = relay->step(10);
    REQUIRE(step.deliveries.empty());
    wait(50ms);
    if (++turns > 20'000) FAIL("the relay does not come to rest");
    quiet_turns = step.result.more || step.result.claimed + step.result.settled > 0 ? 0 : quiet_turns + 1;
    if (quiet_turns < 10) return;
    quiet_turns = 0;
    if (script.empty()) {
      slots.answer = [](const Event&) { return Outcome::delivered(); };
      return;
    }
    script.front()();
    script.pop_front();
  }

  Slots slots;
  std::deque<std::function<void()>> script;
  int turns{0};
  int quiet_turns{0};
};

TEST_CASE_METHOD(SubscriptionWindow, "a subscription delivers and records other events while one delivery hangs") {
  append({"slow"});
  append_many(300);
  play({[&] {
          CHECK(first_stats().delivered == 300);
          append({"later"});
        },
        [&] { CHECK(first_stats().delivered == 301); }});
  CHECK(first_stats().delivered == 302);
  CHECK(slots.begun.size() == 302);
}

TEST_CASE_METHOD(SubscriptionWindow,
                 "events behind a hanging delivery wait in order, and do not block other aggregates") {
  const bool fails = GENERATE(false, true);
  append(make_event("slow", "orders", "hot"));
  Names hot;
  const std::size_t followers = GENERATE(1500U, 13'000U);  // A claim sees past 10,000 of them.
  for (std::size_t at = 0; at < followers; ++at)
    append(make_event(hot.emplace_back("f" + std::to_string(at)), "orders", "hot"));
  append({"other"});
  play({[&] {
    CHECK(slots.begun == Names{"slow", "other"});
    if (fails) slots.answers["slow"] = Outcome::retry("500");
  }});
  if (fails) {
    CHECK(slots.begun.size() == 2);
    wait(1min);
    drain();
  }
  CHECK(Names(slots.begun.begin() + (fails ? 3 : 2), slots.begun.end()) == hot);
  CHECK(first_stats().delivered == followers + 2);
}

TEST_CASE_METHOD(SubscriptionWindow, "delayed events behind a hanging delivery do not hide other delayed events") {
  const auto append_delayed = [&](const std::string& number, const std::string& aggregate, Duration delay) {
    NewEvent event = make_event(number, "orders", aggregate);
    event.next_retry_time = clock->now() + delay;
    append(event);
  };
  append_delayed("slow", "hot", 1s);
  for (int at = 0; at < 300; ++at) append_delayed("f" + std::to_string(at), "hot", 5s);
  append_delayed("other", "cold", 6s);
  drain();
  wait(1s);
  play({[&] { wait(10s); }, [&] { CHECK(slots.begun == Names{"slow", "other"}); }});
}

TEST_CASE_METHOD(SubscriptionWindow, "a retry is sent on time while another delivery hangs") {
  slots.answers["flaky"] = Outcome::retry("500");
  append({"slow", "flaky"});
  const auto wait_20s = [&] { wait(20s); };
  play({wait_20s, wait_20s, wait_20s, [&] { CHECK(slots.begun == Names{"slow", "flaky", "flaky"}); }});
  CHECK(first_stats().delivered == 2);
}

TEST_CASE_METHOD(SubscriptionWindow, "a delivery in flight still ends when the only subscription is removed") {
  append({"slow"});
  play({[&] { REQUIRE(subscriptions.remove("a")); }});
  CHECK(relay->under_way() == 0);
}

TEST_CASE_METHOD(SubscriptionWindow, "an expired subscription lease costs an attempt only for deliveries in flight") {
  append({"slow", "quick"});
  play({[&] {
    wait(1min);
    const std::unique_ptr<SubscriptionRelay> other = start("other");
    CHECK(other->step(1).result.recovered == 1);
  }});
  CHECK(delivery_of("quick").attempts == 0);
  CHECK(delivery_of("slow").attempts == 1);
  CHECK(slots.begun == Names{"slow", "quick"});
}

TEST_CASE_METHOD(Subscribing, "webhooks get one copy of a large payload, and keep their own attempts") {
  for (const char* name : {"a", "b"}) REQUIRE(subscriptions.add({.name = name, .to = "https://example.com/"}));
  NewEvent event = make_event("large");
  event.event_payload = '"' + std::string(100'000, 'x') + '"';
  append(event);
  std::vector<const char*> payloads;
  destination->answer = [&](std::span<const Event> events) {
    CHECK(events.front().event_payload == event.event_payload);
    payloads.push_back(events.front().event_payload.data());
    return std::vector{payloads.size() == 1 ? Outcome::retry("HTTP 500") : Outcome::delivered()};
  };
  (void)drain();
  REQUIRE(payloads.size() == 2);
  CHECK(payloads[0] == payloads[1]);
  CHECK(delivery_of("large").attempts == 1);
}

}  // namespace
}  // namespace waybill::test
