// How one endpoint's rate and concurrency adapt. tests/trials/simulation judges what that adds up to.

#include "engine/flow_control_fixture.hpp"

namespace waybill::test {
namespace {

/// An endpoint that has delivered 100 events a second, and has just refused enough first tries for a rate limit.
class Limited : public Flowing {
 protected:
  Limited() {
    send_new(500);
    send_new(12, overload(), 0s);
    REQUIRE(limits().empty());
    send_new(1, overload(), 0s);
    REQUIRE(limits() == Limits{{"", "overloaded", 100}});
  }
};

TEST_CASE_METHOD(Limited, "the first request under a new rate limit keeps its distance from the burst") {
  CHECK(std::chrono::round<std::chrono::milliseconds>(flow.next_send_time(0) - now) == 5ms);  // 10 ms less the slack
}

TEST_CASE_METHOD(Limited, "a rate is cut once for each round trip with a delivery, and successes raise it again") {
  send_new(1, overload(), 0s);
  CHECK(rate() == 100);
  const Sent earlier = begin(fresh());
  send_new(1);
  send_new(1, overload(2s), 0s);
  CHECK(rate() == 71);
  send_new(1);
  end(earlier, overload());
  CHECK(rate() == 71);
  CHECK(flow.starts_allowed_within(1s) == 72);
  now += 1s;
  (void)fill_slots();
  CHECK(std::chrono::round<std::chrono::milliseconds>(flow.next_send_time(0) - now) == 219ms);
  send_new(300);
  CHECK(rate() > 1400);
  send_new(30);
  CHECK(limits().empty());
}

TEST_CASE_METHOD(Limited, "a rate limit is lifted if cuts do not end the refusals, and does not come back at once") {
  for (int cut = 0; cut < 4; ++cut) {
    CHECK_FALSE(limits().empty());
    send_new(1);
    send_new(1, overload(), 0s);
  }
  send_new(1);
  send_new(1, overload(), 0s);
  CHECK(limits().empty());
}

TEST_CASE_METHOD(Limited, "a long Retry-After and a refused retry do not lower the rate, and an outage lifts it") {
  send_new(1);
  const std::size_t before = rate();
  send_new(1, overload(3s));
  send(failed(fresh()), overload());
  CHECK(rate() == before);
  send_new(1, overload(), 5100ms);
  CHECK(limits().empty());
}

TEST_CASE_METHOD(Flowing, "an endpoint that refuses a quarter of its requests is not slowed") {
  for (int count = 0; count < 200; ++count) {
    send_new(3);
    send_new(1, overload());
    REQUIRE(limits().empty());
  }
}

TEST_CASE_METHOD(Flowing, "concurrency is reduced when requests queue up at the receiver, and recovers afterwards") {
  send_new(1);
  const std::vector<Sent> all = fill_slots();
  for (const Sent& one : std::span(all).first(14)) {
    now += 700ms;
    end(one);
    CHECK(flow.concurrency_limit() == (one.tried.in_flight_count < 8 ? kUnlimited : 4));
  }
  CHECK(limits() == Limits{{"", "queueing", 4}});
  send_new(50, Outcome::delivered(), 700ms);
  CHECK(flow.concurrency_limit() == 4);
  send_new(1);
  CHECK(limits().empty());
}

TEST_CASE_METHOD(Flowing, "a slow start begins with four requests, and adds more while none is answered") {
  (void)begin(fresh());
  CHECK(wait_beside(3) == 0s);
  CHECK(wait_beside(4) == 350ms);
  CHECK(wait_beside(15) == 4200ms);
  CHECK(limits().empty());
}

TEST_CASE_METHOD(Flowing, "a slow start rises to the load that a receiver with one worker could answer in time") {
  SECTION("a quick answer allows all slots") {
    send_new(1, GENERATE(Outcome::delivered(), Outcome::retry("HTTP 500")), 150ms);
    CHECK(wait_beside(15) == 0s);
  }
  SECTION("slow answers to single requests allow no more") {
    send_new(100, Outcome::delivered(), 2s);
    CHECK(wait_beside(3) == 0s);
    CHECK(wait_beside(4) == 2s);
  }
  SECTION("slow answers under load allow more, also after a later one that was alone") {
    send(fresh(), Outcome::delivered(), 2s, 4);
    send_new(1, Outcome::delivered(), 2s);
    CHECK(wait_beside(7) == 0s);
    CHECK(wait_beside(8) == 2s);
  }
}

TEST_CASE_METHOD(Flowing, "a slow start that a queue has stopped becomes a limit, which operators see") {
  std::vector<Sent> all;
  for (std::size_t load = 1; load <= 4; ++load) all.push_back(begin(fresh(), load));
  for (const Sent& one : all) {
    CHECK(limits().empty());
    now += 700ms;
    end(one);
  }
  CHECK(limits() == Limits{{"", "queueing", 4}});
}

TEST_CASE_METHOD(Flowing, "there is no slow start for a sender without a timeout") {
  settings.timeout = 0s;
  (void)begin(fresh());
  CHECK(wait_beside(999) == 0s);
}

TEST_CASE_METHOD(Flowing, "queueing at the receiver is detected even if it answers a burst in reverse order") {
  const std::vector<Sent> all = fill_slots();
  for (std::size_t at = 15; at > 7; --at) {
    now += 700ms;
    end(all[at]);
  }
  CHECK(flow.concurrency_limit() == 4);
}

TEST_CASE_METHOD(Flowing, "while an endpoint is down, a burst begins with one request, and each failure adds one") {
  send_new(1);
  send_new(1, Outcome::delivered(), 3s);
  send_new(1, doubtful(), 1s);
  const Sent first = begin(fresh());
  CHECK(wait_beside(1) == 350ms);
  end(first, doubtful());
  CHECK(wait_beside(1) == 0s);
  CHECK(wait_beside(2) == 350ms);
}

TEST_CASE_METHOD(Flowing, "a timeout with no delivery meanwhile sets the concurrency to one, unless it was alone") {
  send_new(1, doubtful(), 10s);
  CHECK(limits().empty());
  CHECK(flow.doubts_oldest_events(now));
  send(fresh(), doubtful(), 10s, 2);
  CHECK(limits() == Limits{{"", "timeouts", 1}});
  SECTION("a quick answer lifts it") {
    send_new(1);
    CHECK(limits().empty());
  }
  SECTION("slow answers raise it by fractions, while it is in use") {
    send_new(1, Outcome::delivered(), 6s);
    CHECK(flow.concurrency_limit() == 1);
    send_new(20, Outcome::delivered(), 6s);
    CHECK(flow.concurrency_limit() == 2);
  }
}

TEST_CASE_METHOD(Flowing, "a second outage right after a recovery lowers the concurrency for a while") {
  const auto crash_and_recover = [&] {
    const Event victim = fresh();
    send(victim, doubtful(), 0s, 9);
    send(fresh(), doubtful(), 5s, 16);
    send_new(1, Outcome::delivered(), 0s);
    CHECK(limits().empty());
    send(failed(victim), Outcome::delivered());
  };
  send_new(1);
  crash_and_recover();
  CHECK(limits().empty());
  const bool is_later = GENERATE(false, true);
  now += is_later ? 2s : 500ms;
  crash_and_recover();
  REQUIRE(limits().empty() == is_later);
  if (is_later) return;
  send_new(49, Outcome::delivered(), 1s);
  CHECK(limits() == Limits{{"", "outage", 6}});
  now += 1s;
  send_new(1);
  CHECK(flow.concurrency_limit() == 7);
}

TEST_CASE_METHOD(Flowing, "occasional failures at a slow endpoint do not lower the concurrency") {
  for (int count = 0; count < 5; ++count) {
    send(fresh(), doubtful(), 2s, 16);
    send(failed(fresh()), Outcome::delivered(), 2s, 16);
  }
  CHECK(limits().empty());
}

TEST_CASE_METHOD(Flowing, "a retry that succeeds long after two outages does not lower the concurrency") {
  Event victim;
  send_new(1);
  for (int outage = 0; outage < 2; ++outage) {
    send(victim = fresh(), doubtful(), 0s, 9);
    send(fresh(), doubtful(), 5s, 16);
    send_new(1, Outcome::delivered(), 0s);
  }
  now += 5s;
  send(failed(victim), Outcome::delivered());
  CHECK(limits().empty());
}

TEST_CASE_METHOD(Flowing, "the first overload answer in a batch neither lowers the rate nor is blamed on its event") {
  Sent refused = begin(fresh());
  refused.tried.supports_pacing = false;
  send_new(1);
  end(refused, overload());
  CHECK(cost_of(refused.event, overload()).repeated_refusals == 0);
  CHECK(limits().empty());
}

}  // namespace
}  // namespace waybill::test
