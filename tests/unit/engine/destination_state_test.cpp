// What gates conclude from batches that say little about their destination.

#include "engine/gate_driver.hpp"
#include "support/catch.hpp"
#include "support/manual_clock.hpp"
#include "waybill/gate.hpp"

namespace waybill::test {
namespace {

using namespace std::chrono_literals;

/// Events with the ids 1, 2 and so on.
std::vector<Event> events_on(std::initializer_list<const char*> topics) {
  std::vector<Event> events;
  for (const char* topic : topics) {
    events.emplace_back().topic = topic;
    events.back().id = std::ssize(events);
  }
  return events;
}

Outcome of_its_topic(Outcome outcome) {
  outcome.endpoint.topic = true;
  return outcome;
}

void pass_through(Gate& gate, const Outcome& outcome) {
  HeldPass pass = take_pass(gate, 3, kNow);
  report_to(gate, pass, events_on({"a", "a", "a"}), std::vector(3, outcome), kNow);
}

TEST_CASE("a worker that was refused during a pause does not stop other workers from probing") {
  Gate gate;
  pass_through(gate, Outcome::unavailable("down"));
  const HeldPass refused = take_pass(gate, 1, kNow);
  REQUIRE(refused.events() == 0);
  CHECK(take_pass(gate, 1, kNow + 1s).events() == 1);
}

TEST_CASE("events that were not attempted do not count as a failed probe") {
  Gate gate;
  gate.set_probe_interval(1min);
  pass_through(gate, Outcome::not_attempted("no time"));
  CHECK(gate.tally().failures == 0);
  CHECK(take_pass(gate, 1, kNow).events() == 1);
}

TEST_CASE("an error from one endpoint counts as a sign that the destination as a whole is up") {
  Gate gate;
  pass_through(gate, of_its_topic(Outcome::retry("no such topic")));
  CHECK(gate.tally().successes == 1);
}

TEST_CASE("after a failure the next send waits only for the probe interval, and try_now ends that wait") {
  Gate gate;
  pass_through(gate, Outcome::retry("no"));
  CHECK(gate.next_time(kNow - 1ms) == kNow - 1ms);  // Another worker has read the clock a moment earlier.
  gate.set_probe_interval(1min);
  CHECK(gate.next_time(kNow) == kNow + 1min);
  gate.try_now(kNow);
  CHECK(gate.next_time(kNow) == kNow);
}

TEST_CASE("a destination that is paused by hand has no time for a next probe") {
  Gate gate;
  pass_through(gate, Outcome::unavailable("down"));
  gate.set_paused(true);
  CHECK(gate.next_time(kNow) == kNow);
}

TEST_CASE("a paused endpoint restricts claims on its own route only") {
  const auto paused = std::make_shared<const EndpointLimits>(EndpointLimits{{.topic = true}, {{{"a", "", ""}, 0}}});
  const RouteFilter routes{{RoutePattern::parse("b")}, {RoutePattern{}, true, paused}};
  EndpointQuota quota(routes);
  CHECK_FALSE(quota.allows(events_on({"a"}).front()));
  CHECK(quota.allows(events_on({"b"}).front()));
  CHECK_FALSE(accepts_all({routes.back()}));
}

/// The topic "a" has just been paused.
class PausedTopic {
 protected:
  PausedTopic() { report("a", of_its_topic(Outcome::unavailable("down"))); }
  void report(const char* topic, const Outcome& outcome, Timestamp now = kNow) {
    HeldPass pass = take_pass(gate, 1, now);
    report_to(gate, pass, events_on({topic}), {&outcome, 1}, now);
  }

  Gate gate;
};

TEST_CASE_METHOD(PausedTopic, "a destination counts as down through its endpoints only while no endpoint works") {
  REQUIRE(gate.state().down_since == kNow);
  report("b", Outcome::delivered());
  CHECK(gate.state().down_since == std::nullopt);
  CHECK(gate.state().next_try == std::nullopt);
}

}  // namespace
}  // namespace waybill::test
