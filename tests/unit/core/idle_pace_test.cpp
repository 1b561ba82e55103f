#include "waybill/detail/idle_pace.hpp"

#include "support/catch.hpp"

namespace waybill::test {

using namespace std::chrono_literals;

TEST_CASE("a relay polls more slowly only if the rule is set and no event has come for two seconds") {
  CHECK_FALSE(IdlePace{0s, 1h}.is_slow());
  CHECK_FALSE(IdlePace{1s, 1999ms}.is_slow());
  CHECK(IdlePace{1s, 2s}.is_slow());
}

TEST_CASE("an idle relay's polling interval grows gradually, up to the configured maximum") {
  const auto [quiet, look] = GENERATE(table<Duration, Duration>({{2s, 50ms}, {10s, 250ms}, {40s, 1s}, {1000h, 1s}}));
  CHECK(IdlePace{1s, quiet}.look() == look);
  CHECK(IdlePace{100ms, quiet}.look() == std::min<Duration>(look, 100ms));
}

TEST_CASE("an idle worker's claim interval grows with the number of workers, up to five minutes") {
  CHECK(IdlePace{1s, 2s}.step(1) == 1s);
  CHECK(IdlePace{1s, 1h}.step(1) == 30s);
  CHECK(IdlePace{1s, 1h}.step(4) == 2min);
  CHECK(IdlePace{1s, 1h}.step(256) == 5min);
}

TEST_CASE("an idle relay's metrics are a minute old at most") {
  CHECK(IdlePace{1s, 10s}.count() == 5s);
  CHECK(IdlePace{1s, 1h}.count() == 1min);
}

}  // namespace waybill::test
