// The pauses of a destination that can't be reached, and how its claims grow afterwards.

#include "waybill/breaker.hpp"

#include <vector>

#include "engine/gate_driver.hpp"
#include "support/catch.hpp"
#include "support/manual_clock.hpp"
#include "waybill/error.hpp"

namespace waybill::test {
namespace {

using namespace std::chrono_literals;

/// Lets one delivery find the destination unavailable, and moves `now` to the end of the pause. Returns its length.
Duration sit_out_a_pause(Gate& gate, Timestamp& now, std::optional<Duration> retry_after = {}) {
  HeldPass pass = take_pass(gate, 1, now);
  REQUIRE(pass.events() == 1);
  report_to(gate, pass, std::vector{Outcome::unavailable("refused", retry_after)}, now);
  const Duration pause = gate.next_time(now) - now;
  now += pause;
  return pause;
}

/// Returns how many events the gate has let through.
std::size_t deliver_all_admitted(Gate& gate, Timestamp now) {
  HeldPass pass = take_pass(gate, 2000, now);
  const std::size_t events = pass.events();
  report_to(gate, pass, std::vector(events, Outcome::delivered()), now);
  return events;
}

TEST_CASE("a pause is a fifth of the outage so far, within the first and the longest") {
  Gate gate(BreakerOptions{1s, 5s});
  Timestamp now = kNow;
  for (const auto& [outage, pause] : {std::pair{0s, 1s}, {3s, 1s}, {10s, 2s}, {20s, 4s}, {60s, 5s}}) {
    now = kNow + outage;
    REQUIRE(sit_out_a_pause(gate, now) == pause);
  }
  REQUIRE(deliver_all_admitted(gate, now) == 1);
  REQUIRE(sit_out_a_pause(gate, now) == 1s);
}

TEST_CASE("after an outage twice as many events go each time, until all do") {
  Gate gate;
  Timestamp now = kNow;
  sit_out_a_pause(gate, now);
  std::vector<std::size_t> ramp(11);
  for (std::size_t& events : ramp) events = deliver_all_admitted(gate, now);
  REQUIRE(ramp == std::vector<std::size_t>{1, 2, 4, 8, 16, 32, 64, 128, 256, 512, 2000});
}

TEST_CASE("pauses are read from a text") {
  Gate gate(BreakerOptions::parse("2s,3s"));
  Timestamp now = kNow;
  REQUIRE(sit_out_a_pause(gate, now) == 2s);
  REQUIRE(sit_out_a_pause(gate, now += 1h) == 3s);
  for (const char* text : {"", "1s,", "0s,1s", "3s,2s", "soon", "1s,2s,3s"})
    REQUIRE_THROWS_AS(BreakerOptions::parse(text), ConfigError);
}

TEST_CASE("the destination's wish counts, also beyond the longest pause, but not beyond a day") {
  Gate gate(BreakerOptions{1s, 30s});
  Timestamp now = kNow;
  REQUIRE(sit_out_a_pause(gate, now, 10s) == 10s);
  REQUIRE(sit_out_a_pause(gate, now, 1h) == 1h);
  REQUIRE(sit_out_a_pause(gate, now, 24h * 365) == 24h);
  REQUIRE(sit_out_a_pause(gate, now) == 30s);  // no wish any more
}

}  // namespace
}  // namespace waybill::test
