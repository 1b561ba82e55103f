#include "core/internal/pacer.hpp"

#include "support/catch.hpp"

namespace waybill::test {

TEST_CASE("the estimated cost of a task rises only after three slow runs in a row") {
  TypicalCost cost;
  CHECK(cost.add(Duration{5}) == Duration{5});
  CHECK(cost.add(Duration{900}) == Duration{5});
  CHECK(cost.add(Duration{800}) == Duration{5});
  CHECK(cost.add(Duration{850}) == Duration{800});
}

TEST_CASE("Pacer pauses for a multiple of the last run's duration, between a minimum and a maximum") {
  using namespace std::chrono_literals;
  const auto [took, pause] = GENERATE(table<Duration, Duration>({{0ms, 200ms}, {30ms, 300ms}, {1h, 5s}}));
  Duration time = 7s;
  Pacer pacer({10, 200ms, 5s}, [&] { return time; });
  REQUIRE(pacer.is_due());
  pacer.begin();
  time += took;
  pacer.end();
  CHECK(pacer.left() == pause);
  time += pause - 1us;
  CHECK_FALSE(pacer.is_due());
  CHECK_FALSE(pacer.is_overdue());
  time += 1us;
  CHECK(pacer.is_due());
  CHECK(pacer.is_overdue() == (pause == 5s));
  pacer.pause_for(1h);
  pacer.make_due();
  CHECK(pacer.is_due());
}

}  // namespace waybill::test
