// A destination with `every` rests between its rounds, and its events wait in the store meanwhile.

#include "contract/uplink_fixture.hpp"

namespace waybill::test {
namespace {

class InRounds : public Uplink {
 protected:
  InRounds() { policy.every = 5min; }

  /// Sends a first round of one event, after which the destination rests.
  void begin_resting() {
    begin();
    append_to("sensor", {"first"});
    run_for(2s);
    REQUIRE(uplink().taken == Numbers{"first"});
  }
  void append_readings(int count) {
    std::vector<NewEvent> events;
    for (int at = 0; at < count; ++at) events.push_back(make_event("r" + std::to_string(++readings), "sensor"));
    (void)store->append(events);
  }

  int readings{0};
};

}  // namespace

TEST_CASE_METHOD(InRounds, "events wait without a lease for the next round, which sends a backlog to its end",
                 "[built-in]") {
  begin_resting();
  append_readings(250);
  run_for(4min);
  CHECK(uplink().taken.size() == 1);
  CHECK(store->backlog().in_progress == 0);
  run_for(1min);
  CHECK(uplink().taken.size() == 251);
  append_readings(1);
  run_for(4min);
  CHECK(uplink().taken.size() == 251);
}

TEST_CASE_METHOD(InRounds, "a destination rests although new events come faster than its answers",
                 "[built-in][local]") {
  uplink().answer = [this](const Event&) {
    append_readings(1);
    return Outcome::delivered();
  };
  begin_resting();
  run_for(11min);
  CHECK(uplink().taken.size() == 3);
}

TEST_CASE_METHOD(InRounds, "a backlog does not wait for the next round after a failure or an outage",
                 "[built-in][local]") {
  begin_resting();
  failure = GENERATE(Outcome::retry("HTTP 500"), Outcome::unavailable("refused"));
  append_readings(30);
  is_broken = true;
  run_for(6min);
  is_broken = false;
  run_for(35s);
  CHECK(uplink().taken.size() == 31);
}

TEST_CASE_METHOD(InRounds, "a retry is sent at its time, also if other events have arrived after its failure",
                 "[built-in][local]") {
  begin_resting();
  uplink().answer = [has_failed = false](const Event& event) mutable {
    return event.event_no == "unlucky" && !std::exchange(has_failed, true) ? Outcome::retry("HTTP 500", 20s)
                                                                           : Outcome::delivered();
  };
  append_to("other", {"unlucky"});
  append_readings(3);
  run_for(5min);
  append_readings(1);
  run_for(10s);
  CHECK(std::ranges::count(uplink().taken, "unlucky") == 0);
  run_for(15s);
  CHECK(uplink().taken.size() == 6);
}

TEST_CASE_METHOD(InRounds, "a drain does not wait for a rest, but ends it", "[built-in][local]") {
  begin_resting();
  append_readings(1);
  run_for(2s);
  CHECK_FALSE(is_limited);
  look_everywhere();
  run_for(0s);
  CHECK(uplink().taken.size() == 2);
}

TEST_CASE_METHOD(InRounds, "after a round with nothing to send, the next event goes at once", "[built-in][local]") {
  begin_resting();
  run_for(6min);
  append_readings(1);
  run_for(2s);
  CHECK(uplink().taken.size() == 2);
}

TEST_CASE("a max_age that is not longer than the rest is refused", "[once]") {
  CHECK_THROWS_AS(require_valid(DeliveryPolicy{.every = 5min}, 5min), ConfigError);
  CHECK_NOTHROW(require_valid(DeliveryPolicy{.every = 5min}, 6min));
  CHECK_NOTHROW(require_valid(DeliveryPolicy{}, 1s));
}

}  // namespace waybill::test
