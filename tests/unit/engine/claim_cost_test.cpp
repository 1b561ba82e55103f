// Claims and commits grow with the attempts, whatever fails.

#include <algorithm>
#include <map>
#include <random>

#include "engine/engine_fixture.hpp"
#include "support/seed.hpp"

namespace waybill::test {
namespace {

class ClaimCost : public Engine {
 protected:
  /// Until the backlog is gone; time passes when nothing else does.
  void work_off(Relay& relay) {
    for (int round = 0; round < 100'000; ++round) {
      const StepResult step = relay.step();
      claims += step.claimed;
      attempts += step.delivered + step.retried + step.rejected;
      batches += step.claimed > 0 ? 1 : 0;
      if (step.claimed > 0 || step.more) continue;
      if (!step.next_due) return;
      clock->advance(*step.next_due - clock->now());
    }
    FAIL("it does not end");
  }
  void append_run(int count, int budget = 5) {
    for (int number = 0; number < count; ++number) {
      NewEvent event = make_event(std::to_string(number), number % 2 == 0 ? "even" : "odd", "A");
      event.max_retry_count = budget;
      append(event);
    }
  }
  void answer_with(const std::function<Outcome(const Event&)>& outcome_of) {
    destination->answer = [outcome_of](auto events) { return answer_each(events, outcome_of); };
  }

  std::size_t claims{0};
  std::size_t attempts{0};
  std::size_t batches{0};
};

TEST_CASE_METHOD(ClaimCost, "300 events of one aggregate that are all rejected are claimed once each, in 3 batches") {
  options.claim.ordering = GENERATE(Ordering::none, Ordering::aggregate);
  options.claim.dead_head = DeadHead::skip;
  append_run(300);
  answer_with([](const Event&) { return Outcome::rejected("400"); });
  Relay relay = make_relay();
  work_off(relay);
  CHECK(store->stats({}).dead == 300);
  CHECK(claims == 300);
  CHECK(batches == 3);
  CHECK(destination->seen.size() <= 900);  // a transport may send all that it is given
}

TEST_CASE_METHOD(ClaimCost, "events of one aggregate that fail their only attempt are claimed once each") {
  options.claim.ordering = GENERATE(Ordering::none, Ordering::aggregate);
  options.claim.dead_head = DeadHead::skip;
  append_run(300, 1);
  // If all failed, the destination would be failing, and they would keep their attempt.
  answer_with([](const Event& event) { return event.topic == "odd" ? Outcome::delivered() : Outcome::retry("500"); });
  Relay relay = make_relay();
  work_off(relay);
  CHECK(store->stats({}).dead == 150);
  CHECK(claims == 300);
}

TEST_CASE_METHOD(ClaimCost, "300 ordered events that are each cancelled when dead take at most two claims each") {
  options.claim.ordering = Ordering::aggregate;
  options.cancel_dead = {"*"};
  std::vector<Route> routes;
  if (GENERATE(true, false)) routes.push_back(make_route("even", destination));
  routes.push_back(make_route("*", destination));
  append_run(300);
  answer_with([](const Event&) { return Outcome::rejected("400"); });
  Relay relay = make_relay(std::move(routes));
  work_off(relay);
  CHECK(attempts == 300);
  CHECK(claims <= 600);

  for (int number = 0; number < 600; ++number) append(make_event("later-" + std::to_string(number)));
  std::size_t largest = 0;
  for (int round = 0; round < 16; ++round) largest = std::max(largest, relay.step().claimed);
  CHECK(largest == options.claim.limit);
}

TEST_CASE_METHOD(ClaimCost,
                 "under random failures, the number of claims stays proportional to the attempts, and order holds") {
  const std::uint64_t seed = test_seed() + GENERATE(range(0U, 40U));
  CAPTURE(seed);
  std::mt19937_64 random(seed);
  const bool ordered = random() % 3 != 0;
  options.claim.ordering = ordered ? Ordering::aggregate : Ordering::none;
  options.claim.dead_head = random() % 2 == 0 ? DeadHead::skip : DeadHead::block;
  if (options.claim.dead_head == DeadHead::block) options.cancel_dead = {"*"};
  options.claim.limit = 1 + random() % 60;
  const auto aggregates = 1 + random() % 4;
  for (int number = 0; number < 100; ++number) {
    const char* topic = random() % 2 == 0 ? "a" : "b";
    append(make_event(std::to_string(number), topic, std::to_string(random() % aggregates)));
  }
  const auto failing = random() % 101;
  const std::size_t in_time = random() % 3 == 0 ? 1 + random() % 5 : 100;
  std::map<std::string, std::int64_t> last_delivered;
  std::size_t tries = 0;
  destination->answer = [&](auto events) {
    std::size_t tried = 0;
    return answer_each(events, [&](const Event& event) {
      if (++tried > in_time) return Outcome::not_attempted("no time");
      // A follower that was tried behind a failing event has spent no attempt, but its claim was not wasted.
      ++tries;
      if (ordered && last_delivered[event.aggregate_id] > event.id) FAIL_CHECK("out of order");
      if (random() % 100 < failing) return random() % 2 == 0 ? Outcome::rejected("400") : Outcome::retry("500");
      last_delivered[event.aggregate_id] = event.id;
      return Outcome::delivered();
    });
  };
  std::vector<Route> routes;
  if (random() % 2 == 0) routes.push_back(make_route("a", destination));
  routes.push_back(make_route("*", destination));
  if (random() % 2 == 0) routes.front().gate = std::make_shared<Gate>(BreakerOptions{}, RateLimit::parse("4/s"));
  Relay relay = make_relay(std::move(routes));
  work_off(relay);
  CHECK(store->backlog().depth() == 0);
  // With order, the retries that show the need for a follower probe go back, and are claimed again.
  CHECK(claims <= (ordered ? tries * 2 : tries * 3 / 2) + options.claim.limit);
}

TEST_CASE_METHOD(ClaimCost,
                 "after a failure, the rest of a batch is not sent if there is an outage, a stop or too little time") {
  append_run(2);
  options.delivery_budget = 5s;
  const int reason = GENERATE(0, 1, 2);
  Relay relay = make_relay();
  answer_with([&](const Event&) {
    if (reason == 1) relay.request_stop();
    if (reason == 2) clock->advance(options.delivery_budget / 10 + 1us);
    return reason == 0 ? Outcome::unavailable("down") : Outcome::retry("500");
  });
  (void)relay.step();
  CHECK(destination->calls == 1);
}

}  // namespace
}  // namespace waybill::test
