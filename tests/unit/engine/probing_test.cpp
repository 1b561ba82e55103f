// Retries and probes under the default policy. tests/trials/simulation judges their times.

#include "engine/subscription_fixture.hpp"
#include "waybill/forwarding_repository.hpp"
#include "waybill/health.hpp"

namespace waybill::test {
namespace {

/// Events whose numbers begin with `bad` always fail, and all do while `is_broken`.
class Probed : public Subscribing {
 protected:
  Probed() {
    settings.retry = policy;
    destination->answer = [this](std::span<const Event> events) {
      return answer_each(events, [this](const Event& event) {
        return is_broken || event.event_no.starts_with("bad") ? failure : Outcome::delivered();
      });
    };
  }
  void restart(IEventRepository& connection) {
    if (routed) (void)routed->finish();
    std::vector<Route> routes;
    routes.push_back(make_route("*", destination));
    routes.front().retry = policy;
    gate = routes.front().gate;
    options.claim.owner = "relay";
    routed = std::make_unique<Relay>(
        connection, std::move(routes), options, [] { return 0.0; }, telemetry);
    watch.follow({{"route:*", "*", gate}});
  }
  void run_for(Duration length) {
    if (!routed) restart(*store);
    for (const Timestamp end = clock->now() + length;;) {
      (void)watch.look(*store, stopwatch);
      const StepResult step = routed->step();
      ++steps;
      if (step.claimed > 0 || step.more) continue;
      if (clock->now() >= end) return;
      wait(std::min(step.next_due.value_or(end), end) - clock->now());
    }
  }
  void append_limited(const std::string& number, std::int32_t attempts) {
    NewEvent event = make_event(number);
    event.max_retry_count = attempts;
    append(event);
  }

  /// Keeps other events arriving, so that each failure of a bad one counts.
  void run_among_good_events(int rounds, Duration each) {
    for (; rounds > 0; --rounds) {
      append(make_event("good" + std::to_string(++good_events)));
      run_for(each);
    }
  }
  [[nodiscard]] std::ptrdiff_t tries_of(const std::string& number) const {
    return std::count(destination->seen.begin(), destination->seen.end(), number);
  }

  int good_events{0};
  RetryPolicy policy;
  Outcome failure{Outcome::retry("HTTP 500")};
  bool is_broken{false};
  int steps{0};
  std::shared_ptr<Gate> gate;
  std::unique_ptr<Relay> routed;
  OutageWatch watch;
};

TEST_CASE_METHOD(Probed, "an event is tried as often as its own max_retry_count says, over hours") {
  const std::int32_t limit = GENERATE(1, 3, 5, 8);
  append_limited("bad", limit);
  run_for(6h);
  CHECK(is_dead(get("bad")) == (limit == 1));
  run_for(3h);
  CHECK(tries_of("bad") == limit);
  CHECK(std::pair(get("bad").retry_count, get("bad").max_retry_count) == std::pair(limit, limit));
}

TEST_CASE_METHOD(Probed, "a policy's attempts replace 40, upward or downward, and no other limit") {
  const std::int32_t attempts = GENERATE(1, 3, 60);
  policy = RetryPolicy::parse("1s;attempts=" + std::to_string(attempts));
  const std::int32_t limit = GENERATE(5, kDefaultAttempts, 50);
  CAPTURE(attempts, limit);
  append_limited("bad", limit);
  run_among_good_events(200, 500ms);
  const std::int32_t expected = limit == kDefaultAttempts ? attempts : limit;
  CHECK(tries_of("bad") == expected);
  CHECK(std::pair(get("bad").retry_count, get("bad").max_retry_count) == std::pair(expected, expected));
}

TEST_CASE_METHOD(Probed, "a limit that was the default when its row was written counts as not set") {
  struct OlderStore final : ForwardingRepository {
    using ForwardingRepository::ForwardingRepository;
    [[nodiscard]] StoreTraits store_traits() const override {
      return {.former_default_attempts = {.limits = {5}, .last_id = 2}};
    }
  } older(make_memory_repository(database));
  append_limited("bad and old", 5);
  append_limited("bad with a limit", 4);
  append_limited("bad and new", 5);
  restart(older);
  run_for(0s);
  routed.reset();  // It must not outlive its store.
  CHECK(get("bad and old").max_retry_count == kDefaultAttempts);
  CHECK(get("bad and old").next_retry_time == clock->now() + 500ms);
  CHECK(get("bad with a limit").max_retry_count == 4);
  CHECK(get("bad and new").max_retry_count == 5);
}

TEST_CASE_METHOD(Probed, "a policy without attempts retries at its intervals, and gives up after 40") {
  policy = RetryPolicy::parse("10m");
  append({"bad"});
  run_among_good_events(77, 5min);
  CHECK(tries_of("bad") == 39);
  run_among_good_events(1, 5min);
  CHECK(is_dead(get("bad")));
}

TEST_CASE_METHOD(Probed, "under a policy without attempts, a day of failures costs an event only its first attempt") {
  policy = RetryPolicy::parse("1m");
  is_broken = true;
  append_many(3);
  run_for(24h);
  is_broken = false;
  run_for(90s);
  CHECK(destination->delivered.size() == 3);
  for (const Event& event : store->query({}, {})) CHECK(event.retry_count == 1);
}

TEST_CASE_METHOD(Probed, "a policy's long delays do not hold back events once their destination is available again") {
  policy = RetryPolicy::parse("1h");
  failure = Outcome::unavailable("HTTP 502 or 429");
  failure.in_doubt = true;
  failure.never_counts = GENERATE(false, true);
  is_broken = true;
  append_many(3);
  run_for(1min);
  is_broken = false;
  run_for(20s);
  CHECK(destination->delivered.size() == 3);
  for (const Event& event : store->query({}, {})) CHECK(event.retry_count == 0);
}

TEST_CASE_METHOD(Probed, "a postponement of any length holds its aggregate, and costs no attempt") {
  const Duration length = GENERATE(as<Duration>{}, 5min, 6min, 72h);
  const std::int32_t limit = GENERATE(0, 1, kDefaultAttempts);
  failure = {.kind = Outcome::Kind::not_attempted, .reason = "later", .retry_after = length, .claim_again = true};
  is_broken = true;
  append_limited("head", limit);
  append(make_event("behind", "orders", "head"));
  run_for(2 * length - 1s);
  CHECK(tries_of("head") == 2);
  // Beside very many scheduled events, a claim looks only minutes ahead for pending ones that hold their aggregates.
  CHECK(get("head").publish_status == (length > 5min ? Status::failed : Status::pending));
  CHECK(gate->state().last_error.empty());
  is_broken = false;
  run_for(0s);
  CHECK(destination->delivered.empty());
  run_for(1s);
  CHECK(destination->delivered == Names{"head", "behind"});
  CHECK(get("head").retry_count == 0);
}

TEST_CASE_METHOD(Probed, "a relay does not wake for each retry that falls due while a failing receiver is paused") {
  is_broken = true;
  for (int number = 0; number < 200; ++number) {
    append(make_event("E" + std::to_string(number), std::to_string(number)));
    run_for(1ms);
  }
  steps = 0;
  run_for(700ms);
  CHECK(destination->seen.size() == 200);
  CHECK(steps <= 10);
  is_broken = false;
  run_for(1s);
  CHECK(get("E199").publish_status == Status::succeeded);
}

TEST_CASE_METHOD(Probed, "a poison event among good ones is tried 40 times over more than three days") {
  append({"bad"});
  run_among_good_events(40, 250ms);
  run_for(72h);
  CHECK_FALSE(is_dead(get("bad")));
  run_among_good_events(24, 1h);
  CHECK(get("bad").retry_count == get("bad").max_retry_count);
  CHECK(tries_of("bad") == 40);
}

TEST_CASE_METHOD(Probed, "a poison event keeps its last attempt until another event has arrived") {
  append({"bad"});
  run_among_good_events(40, 250ms);
  run_for(10 * 24h);
  CHECK(get("bad").retry_count == 39);
  CHECK(tries_of("bad") < 70);
  run_among_good_events(7, 1h);
  CHECK(is_dead(get("bad")));
}

TEST_CASE_METHOD(Probed, "no outage and no step of the clock uses up the attempts of the only pending event") {
  append({"bad"});
  run_for(1min);
  clock->advance(24h * 365);
  run_for(72h);
  CHECK(get("bad").retry_count == 1);
  restart(*store);
  run_for(48h);
  CHECK(get("bad").retry_count == 1);
}

TEST_CASE_METHOD(Probed,
                 "a success from before the clock was set back does not make later failures count as attempts") {
  append({"good"});
  run_for(1s);
  clock->advance(-24h);
  is_broken = true;
  append({"lonely"});
  run_for(1h);
  CHECK(get("lonely").retry_count == 1);
  is_broken = false;
  run_for(1min);
  CHECK(get("lonely").publish_status == Status::succeeded);
}

TEST_CASE_METHOD(Probed, "new events are delivered promptly while poison events keep a destination marked as failing") {
  append_many(300, "bad");
  run_for(1h);
  const auto is_failing_as_a_whole = [&] {
    return gate->state().failing_since && gate->state().failing_endpoint.empty();
  };
  REQUIRE(is_failing_as_a_whole());
  // A single success may be a moment between two outages, and chance passes some of the bad events over.
  for (const char* number : {"good", "better", "best", "last"}) {
    append({number});
    run_for(400ms);
    CHECK(get(number).publish_status == Status::succeeded);
    run_for(1h);
  }
  CHECK_FALSE(is_failing_as_a_whole());
}

TEST_CASE_METHOD(Probed,
                 "events for a failing destination show their error but use up no attempts, also after a restart") {
  is_broken = true;
  append_many(3);
  run_for(1h);
  restart(*store);
  append_limited("once", 1);
  append_limited("never", 0);
  append_many(40, "later");
  run_for(1min);
  const std::optional<std::string> note = store->note("outages");
  run_for(2h);
  CHECK(store->note("outages") == note);
  CHECK(get("later39").fail_reason == "HTTP 500");
  CHECK(get("later39").retry_count + get("once").retry_count + get("never").retry_count == 0);
  cancel_event("never");

  is_broken = false;
  SECTION("until a try by hand") { gate->try_now(clock->now()); }
  SECTION("until one is retried by hand") { REQUIRE(store->requeue(numbered("once"), 1) == 1); }
  run_for(2s);
  CHECK(destination->delivered.size() == 44);
  CHECK(store->note("outages") == "");
}

TEST_CASE_METHOD(Probed, "a handler that always fails is reported as failing, and does not slow down other handlers") {
  failure.of_handler = true;
  for (int at = 0; at < 50; ++at) {
    NewEvent mail = make_event("bad" + std::to_string(at));
    mail.event_type = "MAIL";
    append(mail);
  }
  run_for(1min);
  append_many(500);
  run_for(0s);
  CHECK(destination->delivered.size() == 500);
  CHECK(gate->state().failing_since);
  CHECK(gate->state().failing_endpoint == "event_type=MAIL");
  NewEvent late = make_event("bad mail");
  late.event_type = "MAIL";
  append(late);
  run_for(1s);
  CHECK(get("bad mail").fail_reason == "HTTP 500 (no attempt counted)");
}

TEST_CASE_METHOD(Probed, "one event that always times out does not make new events wait for the next probe") {
  failure = Outcome::unavailable("timeout");
  failure.in_doubt = true;
  append({"bad"});
  run_for(10min + GENERATE(0s, 10s, 20s));
  CHECK(get("bad").fail_reason == "timeout");
  append({"good"});
  run_for(1s);
  CHECK(get("good").publish_status == Status::succeeded);
}

TEST_CASE_METHOD(Probed, "events that a handler postpones do not reduce the batch size") {
  failure = {.kind = Outcome::Kind::not_attempted, .reason = "later", .retry_after = 1h, .claim_again = true};
  append_many(1000, "bad");
  run_for(0s);
  CHECK(destination->calls == 10);
}

TEST_CASE_METHOD(Probed, "a webhook subscription gets 40 attempts, and stops failing once its retries are cancelled") {
  REQUIRE(subscriptions.add({.name = "a", .to = "https://example.com/"}));
  append_many(3, "bad");
  (void)drain();
  CHECK(delivery_of("bad0").next_try == clock->now() + 500ms);
  CHECK(subscriptions.query("a", {}, {}).at(0).max_retry_count == 40);
  REQUIRE(first_stats().failing_since);
  const bool cancels = GENERATE(false, true);
  if (cancels) REQUIRE(subscriptions.cancel("a", {}) == 3);
  wait(1min);
  (void)drain();
  CHECK(first_stats().failing_since.has_value() != cancels);
}

TEST_CASE_METHOD(Probed, "a subscription reports an endpoint that is down while another endpoint works") {
  subscribe({.name = "a"});
  failure = Outcome::unavailable("HTTP 429");
  failure.endpoint.topic = true;
  append_many(1, "bad");
  append_many(1);
  (void)drain();
  CHECK(destination_of(first_stats()).state.endpoints.at(0).name == "topic=bad");
  REQUIRE(subscriptions.cancel("a", {}) == 1);
  CHECK(first_stats().endpoints_paused == 0);
}

TEST_CASE_METHOD(Probed,
                 "a subscription's backlog for an endpoint that is down does not block retries for another endpoint") {
  const int waiting = GENERATE(50, 1500);
  subscribe({.name = "a"});
  bool is_down = true;
  int flaky_failures = 1;
  destination->answer = [&](std::span<const Event> events) {
    return answer_each(events, [&](const Event& event) {
      Outcome outcome = Outcome::delivered();
      if (event.topic == "down" && is_down) outcome = Outcome::unavailable("HTTP 429");
      if (event.topic == "flaky" && flaky_failures-- > 0) outcome = Outcome::retry("HTTP 500");
      outcome.endpoint.topic = true;
      return outcome;
    });
  };
  append_many(waiting, "down");
  append_many(1, "flaky");
  (void)drain();
  wait(1min);
  (void)drain();
  CHECK(first_stats().delivered == 1);

  is_down = false;
  wait(30s);
  (void)drain();
  if (waiting > 100) {  // The claim of the probe has postponed some, by a pause at most.
    CHECK(first_stats().delivered > 1000);
    wait(30s);
    (void)drain();
  }
  CHECK(first_stats().delivered == static_cast<std::uint64_t>(waiting) + 1);
}

}  // namespace
}  // namespace waybill::test
