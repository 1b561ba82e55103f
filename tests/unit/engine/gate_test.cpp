#include "waybill/gate.hpp"

#include <vector>

#include "engine/gate_driver.hpp"
#include "support/catch.hpp"
#include "support/manual_clock.hpp"

namespace waybill::test {
namespace {

using namespace std::chrono_literals;
using News = Gate::News;

std::vector<Outcome> all(std::size_t count, const Outcome& outcome) { return std::vector<Outcome>(count, outcome); }

/// Sends what is let through, and reports it at once.
std::size_t send(Gate& gate, Timestamp now, const Outcome& outcome = Outcome::delivered(), std::size_t most = 100) {
  HeldPass pass = take_pass(gate, most, now);
  const std::size_t events = pass.events();
  report_to(gate, pass, all(events, outcome), now);
  return events;
}

DestinationState succeeding(unsigned percent, DestinationState state) {
  state.success_percent = percent;
  return state;
}

TEST_CASE("a gate lets all through, and says what is known of its destination") {
  Gate gate;
  CHECK(send(gate, kNow) == 100);
  CHECK(gate.next_time(kNow) == kNow);
  CHECK(gate.state() == succeeding(100, {}));
  HeldPass pass = take_pass(gate, 5, kNow);
  CHECK(report_to(gate, pass, all(5, Outcome::unavailable("refused")), kNow) == News::down);
  CHECK(gate.state() == succeeding(100, {kNow, kNow + 1s, "refused", kNow}));
  CHECK(gate.next_time(kNow) == kNow + 1s);
  CHECK(send(gate, kNow + 999ms) == 0);

  pass = take_pass(gate, 5, kNow + 1s);
  CHECK(report_to(gate, pass, all(1, Outcome::unavailable("time-out")), kNow + 2s) == News::down);
  CHECK(gate.state() == succeeding(100, {kNow, kNow + 3s, "time-out", kNow + 2s}));
  pass = take_pass(gate, 5, kNow + 4s);
  CHECK(report_to(gate, pass, all(1, Outcome::delivered()), kNow + 4s) == News::back);
  // What was wrong can still be read when it is over.
  CHECK(gate.state() == succeeding(100, {std::nullopt, std::nullopt, "time-out", kNow + 2s}));
}

TEST_CASE("a relay does not leave its events to others because one of its own workers is claiming") {
  Gate gate;
  (void)send(gate, kNow, Outcome::unavailable("refused"));
  (void)send(gate, kNow + 1s);  // Claims now ramp up, so one worker at a time gets a pass.
  Outcome timeout = Outcome::unavailable("no answer");
  timeout.in_doubt = true;
  HeldPass failing = take_pass(gate, 1, kNow + 3s);
  report_to(gate, failing, std::vector<Event>(1), all(1, timeout), kNow + 3s);
  REQUIRE(gate.is_down());
  REQUIRE(gate.may_deliver(kNow + 5s));
  const HeldPass pass = take_pass(gate, 100, kNow + 5s);
  REQUIRE(gate.next_time(kNow + 5s) > kNow + 5s);
  CHECK(gate.may_deliver(kNow + 5s));
}

TEST_CASE("an event's own failure is a last error, too, and no outage") {
  Gate gate;
  CHECK(send(gate, kNow, Outcome::rejected("400")) == 100);
  CHECK(send(gate, kNow + 1s, Outcome::retry("500")) == 100);
  CHECK(send(gate, kNow + 2s, Outcome::not_attempted("no time")) == 100);
  CHECK(gate.state() == succeeding(0, {std::nullopt, std::nullopt, "500", kNow + 1s}));
}

TEST_CASE("after an outage one worker tries the destination for all, with more events each time") {
  Gate gate;
  (void)send(gate, kNow, Outcome::unavailable("down"));
  const Timestamp later = kNow + 1s;
  for (const std::size_t events : {1U, 2U, 4U, 8U}) {
    HeldPass trial = take_pass(gate, 100, later);
    CHECK(trial.events() == events);
    CHECK(take_pass(gate, 100, later).events() == 0);
    CHECK(gate.next_time(later) > later);
    report_to(gate, trial, all(events, Outcome::delivered()), later);
  }
  CHECK(gate.next_time(later) == later);
}

TEST_CASE("a worker that found no event to try with, or hangs, does not keep the others out") {
  Gate gate;
  (void)send(gate, kNow, Outcome::unavailable("down"));
  { const HeldPass unused = take_pass(gate, 100, kNow + 1s); }
  const HeldPass hanging = take_pass(gate, 100, kNow + 1s);
  CHECK(hanging.events() == 1);
  CHECK(take_pass(gate, 100, kNow + 15s).events() == 0);
  CHECK(take_pass(gate, 100, kNow + 2min).events() == 1);
}

TEST_CASE("a trial that began before the clock was set back keeps nobody out") {
  Gate gate;
  (void)send(gate, kNow, Outcome::unavailable("down"));
  const HeldPass hanging = take_pass(gate, 100, kNow + 1s);
  REQUIRE(hanging.events() == 1);
  gate.try_now(kNow - 1h);
  CHECK(take_pass(gate, 100, kNow - 1h).events() == 1);
}

TEST_CASE("gates to one destination share its rate and its outage, and are paused apart") {
  Gate first(BreakerOptions{}, RateLimit::parse("5/s"));
  const std::shared_ptr<Gate> second = first.with_own_pause();
  second->set_paused(true);
  CHECK(send(*second, kNow) == 0);
  CHECK(send(first, kNow, Outcome::delivered(), 3) == 3);
  second->set_paused(false);
  CHECK(send(*second, kNow, Outcome::unavailable("down")) == 2);
  CHECK(first.is_down());
}

TEST_CASE("what was sent before an outage was noticed says nothing new about it") {
  Gate gate;
  std::vector<HeldPass> under_way;
  for (int worker = 0; worker < 16; ++worker) under_way.push_back(take_pass(gate, 10, kNow));
  CHECK(report_to(gate, under_way[0], all(10, Outcome::unavailable("refused")), kNow) == News::down);
  for (std::size_t worker = 1; worker < 15; ++worker)
    CHECK(report_to(gate, under_way[worker], all(10, Outcome::unavailable("refused")), kNow) == News::none);
  CHECK(report_to(gate, under_way[15], all(10, Outcome::delivered()), kNow) == News::none);
  CHECK(gate.next_time(kNow) == kNow + 1s);  // and not the longest pause after fifteen failures
  CHECK(gate.state().down_since == kNow);
}

TEST_CASE("the longest wish counts, of a batch and of all workers") {
  Gate gate;
  HeldPass first = take_pass(gate, 10, kNow);
  HeldPass second = take_pass(gate, 10, kNow);
  HeldPass third = take_pass(gate, 10, kNow);
  const std::vector mixed{Outcome::unavailable("502"), Outcome::unavailable("429", 1min),
                          Outcome::unavailable("429", 5s)};
  report_to(gate, first, mixed, kNow);
  CHECK(gate.next_time(kNow) == kNow + 1min);
  report_to(gate, second, all(1, Outcome::unavailable("429", 1h)), kNow);
  report_to(gate, third, mixed, kNow);
  CHECK(gate.next_time(kNow) == kNow + 1h);
  CHECK(take_pass(gate, 10, kNow - 1ms).events() == 0);  // a worker that read the clock a moment before
}

TEST_CASE("events that were held back use up nothing of the rate") {
  Gate gate{{}, RateLimit::parse("100/s")};
  CHECK(send(gate, kNow, Outcome::not_attempted("behind a failure")) == 100);
  CHECK(send(gate, kNow) == 100);
}

TEST_CASE("the rate is that of all workers together, and what did not go is not counted") {
  Gate gate{{}, RateLimit::parse("100/s")};
  {
    HeldPass first = take_pass(gate, 70, kNow);
    const HeldPass second = take_pass(gate, 70, kNow);
    CHECK(first.events() == 70);
    CHECK(second.events() == 30);
    CHECK(gate.next_time(kNow) == kNow + 50ms);
    report_to(gate, first, all(60, Outcome::delivered()), kNow);
  }
  CHECK(send(gate, kNow) == 40);
  CHECK(send(gate, kNow) == 0);
}

TEST_CASE("what a worker claimed less than it might have is the others' while it delivers") {
  Gate gate{{}, RateLimit::parse("100/s")};
  HeldPass slow = take_pass(gate, 100, kNow);
  slow.reduce(5);
  CHECK(slow.events() == 5);
  CHECK(take_pass(gate, 100, kNow).events() == 95);
  slow.reduce(50);
  CHECK(slow.events() == 5);
}

}  // namespace
}  // namespace waybill::test
