// What gates and breakers conclude from batches that say little about their destination.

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
  Gate::Pass pass = gate.admit(3, kNow);
  (void)gate.report(pass, events_on({"a", "a", "a"}), std::vector(3, outcome), kNow);
}

TEST_CASE("a Retry-After of zero does not trip the circuit breaker") {
  Breaker breaker;
  breaker.prolong(kNow, 0s);
  CHECK(breaker.state(kNow) == Breaker::State::closed);
}

TEST_CASE("a worker that was refused during a pause does not stop other workers from probing") {
  Gate gate;
  pass_through(gate, Outcome::unavailable("down"));
  const Gate::Pass refused = gate.admit(1, kNow);
  REQUIRE(refused.events() == 0);
  CHECK(gate.admit(1, kNow + 1s).events() == 1);
}

TEST_CASE("events that were not attempted do not count as a failed probe") {
  Gate gate;
  gate.set_probe_interval(1min);
  pass_through(gate, Outcome::not_attempted("no time"));
  CHECK(gate.tally().failures == 0);
  CHECK(gate.admit(1, kNow).events() == 1);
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
  PausedTopic() {
    REQUIRE(breakers.limits(10, kNow) == nullptr);
    report("a", of_its_topic(Outcome::unavailable("down")));
  }
  void report(const char* topic, const Outcome& outcome, Timestamp now = kNow) {
    (void)breakers.report(events_on({topic}), {&outcome, 1}, now);
  }
  [[nodiscard]] DestinationState described(DestinationState state = {}) const {
    breakers.describe(state);
    return state;
  }

  EndpointBreakers breakers;
};

TEST_CASE_METHOD(PausedTopic, "a destination counts as down through its endpoints only while no endpoint works") {
  REQUIRE(described().down_since == kNow);
  SECTION("another endpoint delivers") { report("b", Outcome::delivered()); }
  SECTION("the paused one is forgotten") { (void)breakers.limits(10, kNow + 1h); }
  CHECK(described().down_since == std::nullopt);
  CHECK(described().next_try == std::nullopt);
}

TEST_CASE_METHOD(PausedTopic, "a paused endpoint does not overwrite the down_since time of its destination") {
  DestinationState down;
  down.down_since = kNow - 1h;
  CHECK(described(down).down_since == kNow - 1h);
}

TEST_CASE_METHOD(PausedTopic, "a worker that hands back an event does not end another worker's probe of the endpoint") {
  const Timestamp later = kNow + 1s;
  REQUIRE(breakers.screen(events_on({"a"}), later).empty());
  Outcome held;
  held.claim_again = true;
  report("a", held, later);
  CHECK(breakers.screen(events_on({"a"}), later).size() == 1);
}

}  // namespace
}  // namespace waybill::test
