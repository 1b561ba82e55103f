// The ages of events, by which a route's max_age goes. contract/max_age_test.cpp has what a relay does with them.

#include "engine/relay/age_limit.hpp"

#include "support/catch.hpp"
#include "support/manual_clock.hpp"

namespace waybill::test {
namespace {

using namespace std::chrono_literals;

Event event_created_at(Timestamp time, std::int64_t id = 1) {
  Event event;
  event.id = id;
  event.create_time = time;
  return event;
}

TEST_CASE("a clock that is set back makes no event older") {
  AgeLimit ages{StoreTraits{}};
  ages.observe_clock(kNow, 0s);
  ages.observe_clock(kNow + 50min, 1h);
  CHECK(ages.age_of(event_created_at(kNow), kNow + 50min) == 50min);
}

TEST_CASE("events from an earlier run keep their age when a device first sets its clock") {
  AgeLimit ages{StoreTraits{}};
  ages.observe_clock(Timestamp{1h}, 0s);
  ages.observe_clock(kNow, 1s);
  CHECK(ages.age_of(event_created_at(kNow - 2h), kNow) == 2h);
}

TEST_CASE("an event that waits for a retry keeps its age, however many others are delivered") {
  AgeLimit ages{StoreTraits{}};
  Event waiting = event_created_at(kNow);
  ages.record_settlement(waiting, {token_of(waiting), Command::release, kNow + 1h, {}, false}, kNow + 1min);
  for (std::int64_t id = 2; id < 20'000; ++id) {
    const Event other = event_created_at(kNow, id);
    ages.record_settlement(other, {token_of(other), Command::succeed, {}, {}, false}, kNow + 1min);
  }
  waiting.next_retry_time = kNow + 1h;
  CHECK(ages.age_of(waiting, kNow + 2h) == 2h);
}

}  // namespace
}  // namespace waybill::test
