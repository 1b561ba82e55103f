// The kit for applications' unit tests, used as they use it. Its tests are here because handlers are a transport.

#include <map>

#include "support/catch.hpp"
#include "support/property.hpp"
#include "waybill/backends/testing.hpp"
#include "waybill/transports/handler.hpp"

namespace waybill::test::kit {
namespace {

using namespace std::chrono_literals;
using testing::Numbers;
using testing::TestRelay;
using Times = std::vector<Duration>;

NewEvent paid(const std::string& number, const std::string& order = "7") {
  return waybill::new_event(number, {"ORDER", order}, "ORDER_PAID", "{}");
}

/// Each failure of such an event counts, also if nothing else is delivered meanwhile.
NewEvent with_five_attempts(NewEvent event) {
  event.max_retry_count = 5;
  return event;
}

/// Returns how long after the start each attempt was made.
Times times_of(TestRelay& relay) {
  Times times;
  for (const testing::Delivery& one : relay.destination().attempts())
    times.push_back(one.time - testing::kRelayStartTime);
  return times;
}

}  // namespace

TEST_CASE("the test kit retries at the policy's exact times, and not before its fake clock reaches them") {
  TestRelay relay({.retry = RetryPolicy::parse("1m,1h")});
  relay.destination().fail_next(2);
  CHECK(relay.append(with_five_attempts(paid("a"))).status == AppendStatus::inserted);
  CHECK(relay.run() == 0);
  CHECK(relay.clock().now() == testing::kRelayStartTime);
  CHECK(relay.event("a").publish_status == Status::failed);
  CHECK(relay.run_for(61min - 1us) == 0);
  CHECK(relay.run_for(1us) == 1);
  CHECK(times_of(relay) == Times{0s, 1min, 61min});
  CHECK(relay.destination().attempts().back().event.retry_count == 2);
  CHECK(relay.destination().delivered() == Numbers{"a"});
  CHECK(relay.event("a").publish_status == Status::succeeded);
}

TEST_CASE("the test kit spreads five attempts over hours, in order, and purges nothing") {
  TestRelay relay;
  relay.destination().fail_next(5);
  relay.append(with_five_attempts(paid("a")));
  relay.append(paid("behind"));
  CHECK(relay.run_for(6h) == 0);
  CHECK(relay.dead().empty());
  CHECK(relay.run_for(1h) == 0);
  CHECK(relay.dead() == Numbers{"a"});
  CHECK(times_of(relay).size() == 5);
  REQUIRE(relay.repository().requeue({}, 1) == 1);
  CHECK(relay.run_for(24h * 400) == 2);
  CHECK(relay.event("behind").publish_status == Status::succeeded);
}

TEST_CASE("the test kit delivers what the application appends through its store, and delayed events at their time") {
  TestRelay relay;
  std::vector<NewEvent> events{paid("later"), paid("now")};
  events[0].next_retry_time = relay.clock().now() + 24h;
  REQUIRE(relay.store().connect()->append(events).size() == 2);
  CHECK(relay.run() == 1);
  relay.clock().advance(25h);
  CHECK(relay.destination().delivered() == Numbers{"now"});
  CHECK(relay.run() == 1);
  CHECK(times_of(relay) == Times{0s, 25h});
  CHECK_THROWS_AS(relay.event("never"), std::out_of_range);
}

TEST_CASE("the test kit keeps an aggregate in order, and a dead event blocks it or not as the options say") {
  const auto dead_head = GENERATE(as<std::optional<DeadHead>>{}, std::nullopt, DeadHead::block, DeadHead::skip);
  TestRelay relay({.dead_head = dead_head});
  relay.destination().answer_with(
      [](const Event& event) { return event.event_no == "a1" ? Outcome::retry("no") : Outcome::delivered(); });
  for (const NewEvent& event : {with_five_attempts(paid("a1", "a")), paid("a2", "a"), paid("b1", "b")})
    relay.append(event);
  relay.run();
  CHECK(relay.destination().delivered() == Numbers{"b1"});
  CHECK(relay.dead().empty());
  relay.run_for(Duration::max());
  CHECK(relay.dead() == Numbers{"a1"});
  CHECK(relay.destination().delivered() == (dead_head == DeadHead::skip ? Numbers{"b1", "a2"} : Numbers{"b1"}));
  relay.destination().answer_with({});
  CHECK(relay.repository().requeue({}, 1) == 1);
  relay.run();
  CHECK(relay.destination().delivered().size() == 3);
}

TEST_CASE("the test kit lists any number of dead events, and leaves those of other patterns alone") {
  TestRelay relay({.pattern = "order.*"});
  relay.destination().fail_next(0);
  relay.destination().fail_next(250, Outcome::rejected("no"));
  relay.append(paid("other", "other"));
  for (int number = 0; number <= 250; ++number) {
    NewEvent event = paid(std::to_string(number), std::to_string(number));
    event.topic = "order.paid";
    relay.append(event);
  }
  CHECK(relay.run() == 1);
  CHECK(relay.dead().size() == 250);
  CHECK(relay.event("other").publish_status == Status::pending);
}

TEST_CASE("the test kit probes a destination that is down, and counts no attempt against the event") {
  TestRelay relay;
  relay.destination().answer_with([&](const Event&) -> Outcome {
    if (relay.destination().attempts().size() == 2) relay.destination().answer_with({});
    throw TransportError("down");
  });
  relay.append(paid("a"));
  CHECK(relay.run() == 0);
  CHECK(relay.run_for(1h) == 1);
  CHECK(times_of(relay) == Times{0s, 1s, 2s, 3s});
  CHECK(relay.event("a").retry_count == 0);
}

TEST_CASE("the test kit records each outcome of the application's handlers once") {
  TestRelay relay;
  const auto handlers = std::make_shared<HandlerMap>();
  handlers->add("ORDER_PAID", [&](const Event& event) {
    if (event.event_no == "bad") throw RejectEvent("no amount");
    if (event.event_no == "flaky" && event.retry_count == 0) throw std::runtime_error("locked");
    if (event.event_no == "good") relay.append(paid("follow-up"));
  });
  relay.destination().pass_to(make_handler_transport(handlers));
  for (const char* number : {"good", "bad", "flaky"}) relay.append(paid(number, number));
  relay.run_for(1min);
  CHECK(relay.destination().delivered() == Numbers{"good", "follow-up", "flaky"});
  CHECK(relay.destination().attempts().size() == 5);
  CHECK(relay.event("bad").fail_reason == "no amount");
}

TEST_CASE("the test kit treats an exception in answer_with as a failed attempt of that event only") {
  TestRelay relay;
  relay.destination().answer_with([](const Event& event) {
    if (event.event_no == "b") throw std::runtime_error("broken");
    return Outcome::delivered();
  });
  for (const char* number : {"a", "b"}) relay.append(paid(number, number));
  relay.run();
  CHECK(relay.destination().delivered() == Numbers{"a"});
  CHECK(relay.destination().attempts().back().outcome.reason == "broken");
}

TEST_CASE("the test kit never sets back a clock that a slow destination has moved") {
  TestRelay relay;
  relay.destination().answer_with([&](const Event&) {
    relay.clock().advance(1h);
    return Outcome::delivered();
  });
  relay.append(paid("a"));
  CHECK(relay.run_for(1min) == 1);
  CHECK(relay.clock().now() == testing::kRelayStartTime + 1h);
  CHECK(relay.event("a").publish_status == Status::succeeded);
}

TEST_CASE("the test kit throws instead of running for ever") {
  TestRelay relay({.max_attempts = 50});
  testing::RecordingDestination::Answer answer;
  SECTION("each delivery appends an event") {
    answer = [&](const Event& event) {
      relay.append(paid("a" + std::to_string(event.id)));
      return Outcome::delivered();
    };
  }
  SECTION("the destination stays down") {
    answer = [](const Event&) { return Outcome::unavailable("down"); };
  }
  SECTION("the destination never decides") {
    answer = [](const Event&) { return Outcome::not_attempted("later"); };
  }
  relay.destination().answer_with(answer);
  relay.append(paid("a"));
  CHECK_THROWS_WITH(relay.run_for(Duration::max()),
                    Catch::Matchers::Contains("after 50 attempts (max_attempts); the last was of 'a"));
  CHECK(relay.repository().backlog().in_progress == 0);
  relay.destination().answer_with({});
  CHECK(relay.run_for(1min) == 1);
}

TEST_CASE("the test kit refuses invalid options, times and events") {
  CHECK_THROWS_AS(TestRelay({.batch = 0}), ConfigError);
  TestRelay relay;
  CHECK_THROWS_AS(relay.run_for(-1s), ConfigError);
  CHECK_THROWS_AS(relay.destination().pass_to(nullptr), ConfigError);
  CHECK_THROWS_AS(relay.append(paid("")), InvalidEvent);
}

TEST_CASE("the test kit makes each attempt at its due time, however the time is split among run_for() calls") {
  check_property("attempts are made when they are due", [] {
    TestRelay relay({.retry = RetryPolicy::parse("7s"), .batch = *rc::gen::inRange<std::size_t>(1, 5)});
    std::map<std::string, int> failures;
    std::map<std::string, Times> expected;
    for (int count = *rc::gen::inRange(1, 20); count > 0; --count) {
      NewEvent event = paid(std::to_string(count), std::to_string(count));
      const Duration delay = 1s * *rc::gen::inRange(0, 30);
      event.next_retry_time = testing::kRelayStartTime + delay;
      // If three events failed in a row, the destination would count as failing, and retries would take turns.
      failures[event.event_no] = count <= 2 ? *rc::gen::inRange(0, 4) : 0;
      for (int at = 0; at <= failures[event.event_no]; ++at) expected[event.event_no].push_back(delay + at * 7s);
      relay.append(event);
    }
    relay.destination().answer_with([&](const Event& event) {
      return failures.at(event.event_no)-- > 0 ? Outcome::retry("no") : Outcome::delivered();
    });
    for (int runs = *rc::gen::inRange(0, 10); runs > 0; --runs) relay.run_for(1s * *rc::gen::inRange(0, 10));
    relay.run_for(1min);
    std::map<std::string, Times> found;
    for (const testing::Delivery& one : relay.destination().attempts())
      found[one.event.event_no].push_back(one.time - testing::kRelayStartTime);
    RC_ASSERT(bool{found == expected});
  });
}

TEST_CASE("repeat_each() gives each event twice to the record, to an answer and to handlers") {
  TestRelay relay;
  relay.destination().repeat_each();
  Numbers seen;
  const auto see = [&](const Event& event) {
    seen.push_back(event.event_no);
    return Outcome::delivered();
  };
  relay.append(paid("recorded"));
  CHECK(relay.run() == 1);
  relay.destination().answer_with(see);
  relay.append(paid("a"));
  CHECK(relay.run() == 1);
  HandlerMap handlers;
  handlers.add("ORDER_PAID", [&](const Event& event) { (void)see(event); });
  relay.destination().pass_to(make_handler_transport(handlers));
  relay.append(paid("b"));
  CHECK(relay.run() == 1);
  CHECK(seen == Numbers{"a", "a", "b", "b"});
  CHECK(relay.destination().delivered() == Numbers{"recorded", "recorded", "a", "a", "b", "b"});
}

TEST_CASE("repeat_each() does not repeat a failure, and a repeat that fails is the event's outcome") {
  TestRelay relay({.retry = RetryPolicy::parse("1m")});
  relay.destination().repeat_each();
  relay.destination().fail_next(1);
  relay.destination().answer_with([&](const Event&) {
    return relay.destination().delivered().empty() ? Outcome::delivered() : Outcome::rejected("booked twice");
  });
  relay.append(paid("a"));
  CHECK(relay.run_for(1h) == 0);
  CHECK(times_of(relay) == Times{0s, 1min, 1min});
  CHECK(relay.event("a").fail_reason == "booked twice");
}

}  // namespace waybill::test::kit
