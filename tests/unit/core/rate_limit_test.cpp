#include "waybill/rate_limit.hpp"

#include "support/catch.hpp"
#include "support/manual_clock.hpp"
#include "support/property.hpp"
#include "waybill/error.hpp"

namespace waybill::test {
namespace {

using namespace std::chrono_literals;

TEST_CASE("without a limit everything may go, at any time") {
  RateLimit none;
  none.take(1'000'000'000);
  REQUIRE(none.available(kNow) > 1'000'000);
  REQUIRE(none.next_time(kNow) == kNow);
}

TEST_CASE("a bucket holds one second's events and fills up evenly") {
  RateLimit limit = RateLimit::parse("10/s");
  REQUIRE(limit.available(kNow) == 10);
  limit.take(10);
  REQUIRE(limit.available(kNow) == 0);
  REQUIRE(limit.next_time(kNow) == kNow + 100ms);
  REQUIRE(limit.available(kNow + 99ms) == 0);
  REQUIRE(limit.available(kNow + 100ms) == 1);
  REQUIRE(limit.available(kNow + 1h) == 10);
}

TEST_CASE("less than one event a second: one at once, then each in its time") {
  RateLimit limit = RateLimit::parse("60/h");
  REQUIRE(limit.available(kNow) == 1);
  limit.take(1);
  REQUIRE(limit.next_time(kNow) == kNow + 1min);
  REQUIRE(limit.available(kNow + 1min) == 1);
}

TEST_CASE("a fast route gets a twentieth of a second's events at a time") {
  RateLimit limit = RateLimit::parse("1000/s");
  limit.take(limit.available(kNow));
  REQUIRE(limit.next_time(kNow) == kNow + 50ms);
  REQUIRE(limit.available(kNow + 49ms) == 0);
  REQUIRE(limit.available(kNow + 50ms) == 50);
}

TEST_CASE("what did not go comes back, up to one bucket") {
  RateLimit limit = RateLimit::parse("10/s");
  limit.take(limit.available(kNow));
  limit.give_back(4);
  REQUIRE(limit.available(kNow) == 4);
  limit.give_back(100);
  REQUIRE(limit.available(kNow) == 10);
}

TEST_CASE("workers whose clocks differ a little get no more together") {
  RateLimit limit = RateLimit::parse("10/s");
  limit.take(limit.available(kNow));
  std::size_t given = 0;
  for (Duration passed{0}; passed < 1s; passed += 5ms) {
    const std::size_t now = limit.available(kNow + passed + (passed.count() % 10'000 == 0 ? 20ms : 0ms));
    limit.take(now);
    given += now;
  }
  REQUIRE(given <= 10);
}

TEST_CASE("a clock that steps back neither shuts a route nor gives it more") {
  RateLimit limit = RateLimit::parse("10/s");
  REQUIRE(limit.available(kNow) == 10);
  limit.take(10);
  REQUIRE(limit.available(kNow - 24h) == 0);
  REQUIRE(limit.next_time(kNow - 24h) == kNow - 24h + 100ms);
  REQUIRE(limit.available(kNow - 24h + 1s) == 10);
}

TEST_CASE("what is no rate is refused, with what to write") {
  for (const char* text : {"", "10", "/s", "0/s", "-1/s", "1.5/s", "10/d", "10 /s", "1000001/s", "99999999999/s"}) {
    INFO(text);
    REQUIRE_THROWS_WITH(RateLimit::parse(text), Catch::Matchers::Contains("100/s"));
  }
}

TEST_CASE("whatever is asked when, no more goes than the rate and one bucket") {
  check_property("rate limit", [] {
    const int rate = *rc::gen::inRange(1, 2000);
    RateLimit limit = RateLimit::parse(std::to_string(rate) + "/s");
    Timestamp now = kNow;
    std::size_t gone = 0;
    for (const int pause : *rc::gen::container<std::vector<int>>(rc::gen::inRange(0, 500'000))) {
      now += Duration{pause};
      const std::size_t may = limit.available(now);
      const std::size_t taken = std::min<std::size_t>(may, *rc::gen::inRange<std::size_t>(0, 3000));
      limit.take(taken);
      gone += taken;
      const double seconds = std::chrono::duration<double>(now - kNow).count();
      RC_ASSERT(static_cast<double>(gone) <= rate * (1 + seconds) + 1e-6);
      RC_ASSERT(limit.next_time(now) - now <=
                std::chrono::ceil<Duration>(std::chrono::duration<double>(std::max(0.05, 1.0 / rate))));
    }
  });
}

}  // namespace
}  // namespace waybill::test
