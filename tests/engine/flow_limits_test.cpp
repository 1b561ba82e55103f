// How one endpoint's rate and concurrency adapt. tests/simulation judges what that adds up to.

#include "engine/flow_control_fixture.hpp"

namespace waybill::test {
namespace {

TEST_CASE_METHOD(Flowing,
                 "an overloaded receiver lowers the send rate once per round trip, and successes raise it again") {
  send_new(500);
  const std::vector<Sent> all = fill_slots();
  end(all[0], overload());
  CHECK(limits() == Limits{{"", "overloaded", 200}});
  now += 10ms;
  end(all[1]);
  end(all[2], overload());
  CHECK(rate() == 202);
  send_new(1, overload(2s), 0s);
  send_new(3, overload(), 0s);
  CHECK(rate() == 141);
  CHECK(flow.starts_allowed_within(1s) == 142);
  now += 1s;
  (void)fill_slots();
  CHECK(std::chrono::round<std::chrono::milliseconds>(flow.next_send_time(0) - now) == 108ms);
  send_new(240);
  CHECK(rate() > 1400);
  send_new(30);
  CHECK(limits().empty());
}

TEST_CASE_METHOD(Flowing,
                 "the adaptive send rate stays near the rate of successes, and never falls below one a second") {
  const Duration takes = GENERATE(Duration{10ms}, Duration{900ms});
  for (int count = 0; count < 500; ++count) {
    send_new(1, Outcome::delivered(), takes);
    send_new(1, overload(), 0s);
  }
  CHECK(rate() == (takes == 10ms ? 70 : 1));
}

TEST_CASE_METHOD(Flowing, "a long Retry-After, an outage or one event's repeated refusals do not lower the send rate") {
  send_new(10);
  send_new(1, overload(3s));
  CHECK(limits().empty());
  const Event bad = fresh();
  std::vector<std::size_t> rates;
  for (int count = 0; count < 3; ++count) {
    send(bad, overload());
    rates.push_back(rate());
    send_new(1);
  }
  CHECK(rates == std::vector<std::size_t>{30, 31, 45});
  send_new(1, overload(), 5100ms);
  CHECK(limits().empty());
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
  send_new(11);
  CHECK(flow.concurrency_limit() == 15);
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

TEST_CASE_METHOD(Flowing, "an endpoint at which everything times out gets fewer and fewer requests at once") {
  send_new(64, doubtful(), 10s);
  CHECK(limits().empty());
  send_new(64, doubtful(), 10s);
  CHECK(limits() == Limits{{"", "timeouts", 8}});
  send_new(1);
  CHECK(limits().empty());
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
