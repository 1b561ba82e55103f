// What a destination with several endpoints makes of its outcomes, at the edges that relays seldom reach.

#include "engine/flow/outage_note.hpp"
#include "engine/gate_driver.hpp"
#include "support/catch.hpp"
#include "support/manual_clock.hpp"

namespace waybill::test {
namespace {

using namespace std::chrono_literals;

FailureUnit unit_of_topic(std::string topic) { return {{.topic = true}, {std::move(topic), {}, {}}}; }

Outcome at_its_topic(Outcome outcome) {
  outcome.endpoint = {.topic = true};
  return outcome;
}

class WithEndpoints {
 protected:
  void record(const Outcome& outcome) {
    Event event;
    event.topic = "orders";
    const DeliveryStart tried{{kNow, ++number_}, 1, 16, true};
    flow.record_outcome(event, outcome, tried, 1, {kNow, ++number_}, settings);
  }
  [[nodiscard]] DestinationState state() const {
    DestinationState described;
    flow.describe(described, settings);
    return described;
  }

  const FlowSettings settings{};
  DestinationFlow flow;

 private:
  std::uint64_t number_{0};
};

TEST_CASE_METHOD(WithEndpoints,
                 "claims limit retries only once an event has failed, and not after one was left unsent") {
  record(Outcome::not_attempted("no time"));
  CHECK(flow.retry_limits_for_claim({.slots = 16}, kNow, settings) == nullptr);
  record(Outcome::retry("HTTP 500"));
  CHECK(flow.retry_limits_for_claim({.slots = 16}, kNow, settings)->all == 4);
}

TEST_CASE_METHOD(WithEndpoints,
                 "a destination is no longer shown as down when its only endpoint has no event to probe") {
  record(at_its_topic(Outcome::unavailable("refused")));
  CHECK(state().down_since == kNow);
  flow.note_claim(kNow + 1min, settings);
  flow.note_claim(kNow + 2min, settings);
  CHECK_FALSE(state().down_since);
}

TEST_CASE_METHOD(WithEndpoints, "with 10,000 endpoints in trouble, these stay known and no further one is added") {
  const FlowControl* const first = flow.find_or_add(unit_of_topic("0"));
  for (int number = 1; number < 10'000; ++number) (void)flow.find_or_add(unit_of_topic(std::to_string(number)));
  CHECK(flow.find_or_add(unit_of_topic("one more")) == nullptr);
  CHECK(flow.find_or_add(unit_of_topic("0")) == first);
}

TEST_CASE("a gate ignores failures that were recorded for another kind of endpoint") {
  Gate gate;
  const EndpointFailureRun own{unit_of_topic("orders"), {kNow, kNow, true}};
  REQUIRE(gate.adopt_runs({own}));
  CHECK_FALSE(gate.adopt_runs({own, {{{.event_type = true}, {{}, "orders", {}}}, {kNow - 1h, kNow, true}}}));
  CHECK(gate.state().failing_since == kNow);
}

TEST_CASE("an event that was not sent to its endpoint is no sign that the destination works") {
  Gate gate;
  HeldPass pass = take_pass(gate, 1, kNow);
  report_to(gate, pass, std::vector{at_its_topic(Outcome::not_attempted("no time"))}, kNow);
  CHECK(gate.tally().successes == 0);
}

TEST_CASE("a worker that may send nothing does not get the destination to itself") {
  Gate gate;
  Gate::Pass none;
  CHECK_FALSE(gate.isolate(none, kNow));
  CHECK(take_pass(gate, 10, kNow).events() == 1);
}

TEST_CASE("a worker is told to wait while a probe is under way, even if the probe's pass was given back") {
  Gate gate;
  HeldPass pass = take_pass(gate, 1, kNow);
  report_to(gate, pass, std::vector{Outcome::unavailable("refused")}, kNow);
  const Timestamp later = kNow + 1s;
  REQUIRE(gate.next_time(later) == later);
  SenderLoad sender;
  DeliveryTicket ticket;
  REQUIRE(gate.begin({}, sender, 0, later, ticket) == Gate::Decision::begun);
  CHECK(gate.next_time(later) > later);
}

TEST_CASE("at most 1,000 event types without a handler are counted, also by a gate without a callback") {
  Gate gate;
  gate.take_only({"PAID"}, {});
  for (const Timestamp now : {kNow, kNow + 1s}) {
    const HeldPass pass = take_pass(gate, 1, now);
    for (int number = 0; number < 1100; ++number) (void)pass.endpoints()->takes_type(std::to_string(number));
  }
  CHECK(gate.state().endpoints_paused == 1000);
}

}  // namespace
}  // namespace waybill::test
