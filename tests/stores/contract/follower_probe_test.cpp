// Where a dead event is skipped, the later events of its aggregate show whether a failure is the event's own.

#include "contract/uplink_fixture.hpp"

namespace waybill::test {
namespace {

class LoneSensor : public Uplink {
 protected:
  LoneSensor() { policy.breaker = "30s"; }  // Fewer tries make a quicker test.

  /// Appends the readings PREFIX1 to PREFIXn, and returns their numbers.
  Numbers read(const std::string& prefix, int count) {
    std::vector<NewEvent> events;
    Numbers numbers;
    for (int at = 1; at <= count; ++at)
      events.push_back(make_event(numbers.emplace_back(prefix + std::to_string(at)), "sensor"));
    (void)store->append(events);
    return numbers;
  }
  void fail_without_answer() {
    failure = Outcome::unavailable("the receiver has hung up");
    failure.in_doubt = true;
  }
};

}  // namespace

TEST_CASE_METHOD(LoneSensor, "bad events are dead once a later event of their aggregate arrives, after ten minutes",
                 "[built-in]") {
  begin();
  const Numbers bad = read("bad", 3);
  const Numbers good = read("good", 300);
  run_for(9min);
  CHECK(uplink().offered == Numbers(uplink().offered.size(), "bad1"));
  run_for(4min);
  CHECK(uplink().taken == good);
  CHECK(dead() == bad);
}

TEST_CASE_METHOD(LoneSensor, "an event at which the receiver hangs or hangs up is passed within an hour",
                 "[built-in][local]") {
  fail_without_answer();
  answer_takes = GENERATE(0s, 10s);
  begin();
  const Numbers bad = read("bad", 1);
  const Numbers good = read("good", 3);
  run_for(1h);
  CHECK(uplink().taken == good);
  CHECK(dead() == bad);
}

TEST_CASE_METHOD(LoneSensor, "relays that run for a moment each quarter of an hour get past bad events too",
                 "[built-in][local]") {
  if (GENERATE(false, true)) fail_without_answer();
  begin();
  const Numbers bad = read("bad", 3);
  const Numbers good = read("good", 3);
  for (int run = 0; run < 10; ++run) {
    run_for(0s);
    stop();
    wait(15min);
  }
  CHECK(uplink().taken == good);
  CHECK(dead() == bad);
}

TEST_CASE_METHOD(LoneSensor, "a long series of bad events is passed too", "[built-in][local]") {
  begin();
  const Numbers bad = read("bad", 12);
  const Numbers good = read("good", 1);
  run_for(1h);
  CHECK(uplink().taken == good);
  CHECK(dead() == bad);
}

TEST_CASE_METHOD(LoneSensor, "only the first bad event of a backlog takes ten minutes", "[built-in][local]") {
  policy.breaker.clear();
  begin();
  Numbers good;
  for (const char* letter : {"a", "b", "c", "d", "e"}) {
    (void)read(std::string("bad-") + letter, 1);
    good.push_back(read(letter, 1).front());
  }
  run_for(14min);
  CHECK(uplink().taken == good);

  // A newer event gets its full time, since its failure may be a new outage.
  (void)read("bad-later", 1);
  (void)read("later", 1);
  run_for(5min);
  CHECK(uplink().taken == good);
}

TEST_CASE_METHOD(LoneSensor, "a bad event is passed as soon while other aggregates' events arrive",
                 "[built-in][local]") {
  begin();
  const Numbers bad = read("bad", 2);
  (void)read("good", 1);
  const auto has_arrived = [&] { return std::ranges::count(uplink().taken, "good1") == 1; };
  for (int minute = 0; minute < 25; ++minute) {
    if (minute == 9) CHECK_FALSE(has_arrived());
    append(make_event("other" + std::to_string(minute), "other sensor"));
    run_for(1min);
  }
  CHECK(has_arrived());
  CHECK(dead() == bad);
}

TEST_CASE_METHOD(LoneSensor, "the backlogs of aggregates with only bad events do not take all the probes",
                 "[built-in][local]") {
  const int broken_sensors = GENERATE(1, 6);
  const bool runs_from_timer = GENERATE(false, true);
  CAPTURE(broken_sensors, runs_from_timer);
  begin();
  std::vector<NewEvent> broken;
  for (int at = 0; at < 300; ++at)
    broken.push_back(make_event("bad-always" + std::to_string(at), "broken " + std::to_string(at % broken_sensors)));
  (void)store->append(broken);
  (void)read("bad", 1);
  const Numbers good = read("good", 3);
  for (int runs = 0; runs < (runs_from_timer ? 200 : 40) && uplink().taken.empty(); ++runs) {
    run_for(runs_from_timer ? 0min : 15min);
    if (!runs_from_timer) continue;
    stop();
    wait(15min);
  }
  CHECK(uplink().taken == good);
}

TEST_CASE_METHOD(LoneSensor, "a relay that runs from a timer finds followers behind many blocked events",
                 "[built-in][large]") {
  begin();
  std::vector<NewEvent> blocked;
  for (int at = 0; at < 3000; ++at) blocked.push_back(make_event("bad-always" + std::to_string(at), "broken"));
  (void)store->append(blocked);
  (void)read("bad", 1);
  const Numbers good = read("good", 3);
  for (int runs = 0; runs < 100 && uplink().taken.empty(); ++runs) {
    run_for(0s);
    stop();
    wait(15min);
  }
  CHECK(uplink().taken == good);
}

TEST_CASE_METHOD(LoneSensor, "followers that fail in an outage stay as they were, and arrive in order after it",
                 "[built-in][local]") {
  if (GENERATE(false, true)) fail_without_answer();
  is_broken = true;
  begin();
  const Numbers good = read("good", 20);
  run_for(25min);
  CHECK(std::ranges::count(uplink().offered, "good2") == 2);
  CHECK(std::ranges::count(uplink().offered, "good6") == 1);
  CHECK(std::ranges::count(uplink().offered, "good10") == 0);
  is_broken = false;
  run_for(1min);
  CHECK(uplink().taken == good);
}

TEST_CASE_METHOD(LoneSensor, "no follower is tried under dead-head=block, or after a refusal or a Retry-After",
                 "[built-in][local]") {
  const int reason = GENERATE(0, 1, 2);
  if (reason == 0) subscribers.options.relay.claim.dead_head = DeadHead::block;
  if (reason == 1) failure.retry_after = 30s;
  if (reason == 2) fail_without_answer();
  failure.never_counts = reason == 2;
  begin();
  (void)read("bad", 1);
  (void)read("good", 1);
  run_for(25min);
  CHECK(uplink().offered == Numbers(uplink().offered.size(), "bad1"));
  CHECK(dead().empty());
}

TEST_CASE_METHOD(LoneSensor, "under dead-head=block, an event is passed if it is cancelled when dead",
                 "[built-in][local]") {
  subscribers.options.relay.claim.dead_head = DeadHead::block;
  policy.cancel_dead = true;
  begin();
  (void)read("bad", 2);
  const Numbers good = read("good", 9);
  run_for(13min);
  CHECK(uplink().taken == good);
  CHECK(dead().empty());
}

TEST_CASE_METHOD(LoneSensor, "an event for another address shows nothing about one that gets no answer",
                 "[built-in][local]") {
  fail_without_answer();
  failure.endpoint = {.topic = true};
  begin();
  (void)read("bad", 1);
  NewEvent other = make_event("other", "sensor");
  other.topic = "elsewhere";
  append(other);
  run_for(25min);
  CHECK(uplink().offered == Numbers(uplink().offered.size(), "bad1"));
}

}  // namespace waybill::test
