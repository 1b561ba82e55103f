// The rules of one endpoint, one by one. tests/trials/simulation judges what they add up to.

#include "engine/flow_control_fixture.hpp"

namespace waybill::test {
namespace {

TEST_CASE_METHOD(Flowing, "sixteen failures in a row throttle retries, but never new events") {
  send_new(1);
  send_new(15, Outcome::retry("HTTP 500"));
  CHECK(flow.retry_limit(now, settings) == kUnlimited);
  CHECK_FALSE(flow.yields_to_other_relays(now, settings));
  send_new(1, Outcome::retry("HTTP 500"));
  CHECK(flow.retry_limit(now + 999ms, settings) == 0);
  CHECK(flow.yields_to_other_relays(now, settings));
  CHECK(flow.retry_limit(now + 1s, settings) == 5);
  CHECK_FALSE(flow.yields_to_other_relays(now + 1s, settings));
  send_new(10'000, GENERATE(Outcome::retry("HTTP 500"), doubtful()));
  CHECK(flow.claim_limit(now) == kUnlimited);
  CHECK(flow.next_pause_length(now, settings) > 19s);
  now += 1min;
  (void)begin(failed(fresh()));
  CHECK(flow.next_retries_at(now, settings) == now + 30s);
  send_new(1);
  CHECK(flow.retry_limit(now, settings) == kUnlimited);
  CHECK(flow.is_healthy_and_unlimited());
}

TEST_CASE_METHOD(Flowing,
                 "a failure does not count against the endpoint if another event succeeded while it was in flight") {
  const std::vector<Sent> all = fill_slots();
  end(all.back());
  now += 2s;
  for (const Sent& one : std::span(all).first(15)) end(one, doubtful());
  CHECK(flow.is_healthy_and_unlimited());
}

TEST_CASE_METHOD(Flowing, "new events no longer go one at a time once a probe has reached the endpoint") {
  const Sent earlier = begin(fresh());
  send_new(1, Outcome::unavailable("connection refused"));
  now += 1s;
  end(earlier, doubtful());
  REQUIRE(flow.claim_limit(now) == 1);
  send_new(1, doubtful(), 10s);
  CHECK(flow.condition() == DestinationCondition::down);
  CHECK(flow.claim_limit(now) == kUnlimited);
  CHECK(flow.retry_limit(now, settings) == 0);
}

TEST_CASE_METHOD(Flowing, "an endpoint is down after one second of ambiguous failures, or after sixteen in a row") {
  send_new(1);
  SECTION("a second") {
    send_new(1, doubtful(), 999ms);
    CHECK(flow.condition() == DestinationCondition::suspect);
    send_new(1, doubtful(), 1ms);
  }
  SECTION("sixteen") {
    send_new(15, doubtful());
    CHECK(flow.condition() == DestinationCondition::failing);
    send_new(1, doubtful());
  }
  CHECK(flow.down_since() == now);
  CHECK(flow.next_retries_at(now, settings) == now + 1s);
  send_new(1, Outcome::retry("HTTP 500"));
  CHECK_FALSE(flow.down_since());
}

TEST_CASE_METHOD(Flowing, "consecutive refusals pause an endpoint, and each further one pauses it again") {
  std::vector<int> rounds(7);
  const Duration retry_after = GENERATE(0s, 45s);
  for (int& round : rounds) {
    for (; flow.claim_limit(now) > 0; ++round) send_new(1, refusal(retry_after), 0s);
    CHECK(flow.pause_end() == now + std::max(retry_after, flow.next_pause_length(now, settings)));
    now = flow.pause_end();
  }
  CHECK(rounds == std::vector{16, 1, 1, 1, 1, 1, 1});
  CHECK(flow.doubts_oldest_events(now + 19s));
  CHECK_FALSE(flow.doubts_oldest_events(now + 20s));
  send_new(1);
  send_new(16, refusal());
  CHECK(flow.claim_limit(now) == 0);
}

TEST_CASE_METHOD(Flowing, "Retry-After delays all retries, only its event after a success, and none after try_now") {
  const Event event = fresh();
  send(event, refusal(1h));
  const Timestamp end = now + 1h;
  CHECK(cost_of(event, refusal(1h)).delay < 1s);
  CHECK(flow.next_retries_at(now, settings) == end);
  CHECK(flow.claim_limit(now) == kUnlimited);
  const bool is_tried = GENERATE(false, true);
  is_tried ? flow.try_now(now) : send_new(1);
  CHECK(flow.retry_limit(now, settings) > 0);
  CHECK(flow.take_retry_after(event) == (is_tried ? Timestamp{} : end));
  CHECK(flow.take_retry_after(event) == Timestamp{});
}

TEST_CASE_METHOD(Flowing, "an often refused event waits alone, and longer each time") {
  const Event bad = fresh();
  send(bad, refusal());
  send_new(1);
  for (const Duration wait : {1500ms, 2250ms, 3375ms}) {
    send(bad, refusal());
    CHECK(cost_of(bad, refusal()).delay == wait);
  }
  CHECK(cost_of(bad, refusal(1min)).delay == 1min);
  for (int count = 0; count < 40; ++count) send(bad, refusal());
  CHECK(cost_of(bad, refusal()).delay == 5min);
  CHECK_FALSE(flow.down_since());
}

TEST_CASE_METHOD(Flowing, "an unreachable endpoint gets one probe at a time, unless that probe hangs for a minute") {
  const Sent earlier = begin(fresh());
  send_new(1, Outcome::unavailable("refused"));
  now += 1s;
  const Sent probe = begin(fresh());
  end(earlier, Outcome::unavailable("refused"));
  CHECK(flow.outage_count() == 1);
  CHECK(flow.claim_limit(now + 59s) == 0);
  CHECK(flow.claim_limit(now + 1min) == 1);
  flow.note_not_sent(probe.tried);
  CHECK(flow.claim_limit(now) == 1);
}

TEST_CASE_METHOD(Flowing, "an endpoint is no longer reported as down once no events are left to probe it") {
  send_new(1, GENERATE(Outcome::unavailable("refused", 1min), refusal(1min)));
  const auto is_down_after = [&](Duration time) {
    flow.note_claim(now += time, settings);
    return flow.down_since().has_value();
  };
  CHECK(is_down_after(1s));
  CHECK(is_down_after(59s));
  CHECK(flow.down_expires_at() == now + 20s);
  CHECK(is_down_after(19s));
  CHECK_FALSE(is_down_after(1s));
}

TEST_CASE_METHOD(Flowing, "retries may use a quarter of the concurrency, plus two requests per successful retry") {
  CHECK(flow.take_retry_allowance(16, 1) == 3);
  CHECK(flow.take_retry_allowance(2, 0) == 1);
  send_new(5);
  for (int count = 0; count < 3; ++count) send(failed(fresh()), Outcome::delivered());
  CHECK(flow.take_retry_allowance(16, 9) == 6);
  CHECK(flow.take_retry_allowance(16, 9) == 0);
}

TEST_CASE_METHOD(Flowing, "a timeout after a slow success reduces concurrency, but uniformly slow requests do not") {
  send_new(1);
  const std::vector<Sent> all = fill_slots();
  now += 6s;
  std::size_t expected = kUnlimited;
  SECTION("all are slow") {
    for (const Sent& one : all) end(one);
  }
  SECTION("a later one has overtaken") {
    send(fresh(), Outcome::delivered(), 10ms, 16);
    end(all[5]);
  }
  SECTION("one has arrived") {
    end(all[0]);
    end(all[4], doubtful());
    expected = 3;
  }
  CHECK(flow.concurrency_limit() == expected);
}

TEST_CASE_METHOD(Flowing,
                 "a failure counts as an attempt if it is the event's first, or another event has succeeded since") {
  const Outcome failure = Outcome::retry("HTTP 500");
  CHECK(cost_of(fresh(), failure, false).attempts == 1);
  CHECK(cost_of(fresh(), failure, true).attempts == 0);
  send_new(1);
  now += 1ms;
  const Event event = failed(fresh(), 1);
  CHECK(cost_of(event, failure, false).attempts == 0);
  CHECK(cost_of(failed(fresh(), 5), failure, false).attempts == 1);
  send_new(1);
  CHECK(cost_of(event, failure, true).attempts == 1);
  for (int count = 0; count < 3; ++count) send(failed(fresh(), 2), failure);
  CHECK(flow.condition() == DestinationCondition::suspect);
}

TEST_CASE_METHOD(Flowing,
                 "a second outage that fails many new events lowers the concurrency, unless the requests hang") {
  const Duration takes = GENERATE(Duration{100ms}, Duration{10s});
  send_new(1);
  for (int outage = 0; outage < 2; ++outage) {
    for (int count = 0; count < 16; ++count) send(fresh(), doubtful(), count == 0 ? 0s : takes, 9);
    send_new(1);
  }
  CHECK(flow.concurrency_limit() == (takes == 10s ? kUnlimited : 6));
}

TEST_CASE_METHOD(Flowing, "refused connections and known poison events do not count towards sixteen failures") {
  SECTION("connections") { send_new(20, Outcome::unavailable("refused")); }
  SECTION("poison") {
    for (int count = 0; count < 20; ++count) send(failed(fresh(), 5), Outcome::retry("HTTP 500"));
  }
  send_new(1, Outcome::retry("HTTP 500"));
  CHECK(flow.retry_limit(now, settings) == kUnlimited);
}

TEST_CASE_METHOD(Flowing, "three scheduled events, or three with their own max_retry_count, make an endpoint failing") {
  const bool is_scheduled = GENERATE(false, true);
  send_new(1);
  for (int count = 0; count < 3; ++count) {
    Event event = is_scheduled ? fresh() : failed(fresh(), 2);
    event.next_retry_time = now - 1min;
    if (!is_scheduled) event.max_retry_count = 8;
    send(event, Outcome::retry("HTTP 500"));
  }
  CHECK(flow.condition() == DestinationCondition::failing);
}

TEST_CASE_METHOD(Flowing, "claims for a healthy endpoint set no timer") {
  flow.note_claim(now, settings);
  CHECK_FALSE(flow.down_expires_at());
}

TEST_CASE_METHOD(Flowing, "failures recorded by another relay throttle this relay's retries until a success") {
  const FailureRun noted{now - 50s, now - 50s, true};
  CHECK_FALSE(flow.is_failure_run_over(noted));
  flow.merge_stored_failure_run(noted);
  (void)begin(failed(fresh()));
  CHECK(flow.next_retries_at(now, settings) == now + 10s);
  CHECK_FALSE(flow.yields_to_other_relays(now, settings));
  CHECK_FALSE(flow.is_probe_overdue(now + 12s));
  CHECK(flow.is_probe_overdue(now + 13s));
  SECTION("by a delivery") { send_new(1); }
  SECTION("with no failed event left") { flow.end_failure_run(now); }
  CHECK(flow.is_failure_run_over(noted));
  CHECK(flow.is_healthy_and_unlimited());
}

TEST_CASE_METHOD(Flowing, "the probe of an endpoint that is also down is overdue two seconds after its pause") {
  send_new(3, Outcome::retry("HTTP 500"));
  send_new(1, GENERATE(Outcome::unavailable("refused", 60s), refusal(60s)));
  REQUIRE(flow.condition() == DestinationCondition::down);
  CHECK_FALSE(flow.is_probe_overdue(now + 62s));
  CHECK(flow.is_probe_overdue(now + 63s));
}

}  // namespace
}  // namespace waybill::test
