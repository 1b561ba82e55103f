// What one endpoint of a route answers concerns no other.

#include <algorithm>
#include <map>
#include <random>

#include "engine/engine_fixture.hpp"
#include "engine/gate_driver.hpp"
#include "support/seed.hpp"
#include "waybill/forwarding_repository.hpp"

namespace waybill::test {
namespace {

/// A route whose endpoints answer as `answers` says; the others take everything.
class ManyEndpoints : public Engine {
 protected:
  ManyEndpoints() {
    destination->answer = [this](auto events) {
      return answer_each(events, [this](const Event& event) {
        const Endpoint endpoint = Endpoint::of(fields, event);
        const auto found = answers.find(endpoint.topic + endpoint.event_type + endpoint.routing_key);
        Outcome outcome = found == answers.end() ? Outcome::delivered() : found->second;
        outcome.endpoint = fields;
        return outcome;
      });
    };
  }
  void append_for(const std::string& endpoint, int count, const std::string& aggregate = {}) {
    for (; count > 0; --count) {
      NewEvent event = make_event(std::to_string(++appended), fields.topic ? endpoint : "orders", aggregate);
      if (fields.event_type) event.event_type = endpoint;
      if (fields.routing_key) event.routing_key = endpoint;
      append(event);
    }
  }
  /// Returns the claims.
  std::size_t run_for(Relay& relay, Duration length) {
    const Timestamp end = clock->now() + length;
    std::size_t claims = 0;
    while (claims < 50'000) {
      const StepResult step = relay.step();
      claims += step.claimed;
      if (step.claimed > 0 || step.more) continue;
      if (clock->now() == end) break;
      clock->advance(std::min(step.next_due.value_or(end), end) - clock->now());
    }
    return claims;
  }
  [[nodiscard]] Relay worker(IEventRepository& repository) {
    std::vector<Route> routes;
    routes.push_back(make_route("*", destination));
    routes.front().gate = gate;
    return make_relay(repository, std::move(routes), "worker");
  }
  [[nodiscard]] static Outcome silence() {
    Outcome outcome = Outcome::unavailable("502");
    outcome.maybe_all = true;
    return outcome;
  }

  EndpointFields fields{.topic = true};
  std::map<std::string, Outcome> answers;
  std::shared_ptr<Gate> gate{std::make_shared<Gate>()};
  std::size_t appended{0};
};

TEST_CASE_METHOD(ManyEndpoints, "an error at one endpoint does not delay the events of other endpoints") {
  const std::uint64_t seed = test_seed() + GENERATE(range(0U, 24U));
  CAPTURE(seed);
  std::mt19937_64 random(seed);
  fields = {seed % 3 == 0, seed % 3 == 1, seed % 3 == 2};
  const bool ordered = random() % 2 == 0;
  options.claim.ordering = ordered ? Ordering::aggregate : Ordering::none;
  options.claim.limit = 1 + random() % 40;
  const std::vector troubles{Outcome::unavailable("410", 1h), Outcome::unavailable("401"),
                             Outcome::unavailable("429", 7s), silence()};
  Relay relay = worker(*store);
  std::size_t good = 0;
  for (int round = 0; round < 20; ++round) {
    const std::string bad = "bad" + std::to_string(random() % 4);
    answers[bad] = troubles[random() % troubles.size()];
    append_for(bad, static_cast<int>(random() % 6), ordered ? bad : "shared");
    append_for("good", 1, "shared");
    run_for(relay, 0s);
    REQUIRE(destination->delivered.size() == ++good);
    run_for(relay, std::chrono::seconds(random() % 5));
  }
  answers.clear();
  run_for(relay, 1h + 2min);
  CHECK(destination->delivered.size() == appended);
  CHECK(gate->state().endpoints_paused == 0);
  EventFilter paid;
  paid.min_retry_count = 1;
  CHECK(store->query(paid, {}).empty());
}

TEST_CASE_METHOD(ManyEndpoints,
                 "a paused endpoint is probed with one claim per pause, and is shown in the route's state") {
  answers["slow"] = Outcome::unavailable("429", 1min);
  append_for("slow", 300);
  append_for("good", 1);
  const Timestamp begun = clock->now();
  Relay relay = worker(*store);
  CHECK(run_for(relay, 0s) == 101);
  CHECK(run_for(relay, 10min) == 10);
  CHECK_FALSE(gate->state().down_since);
  CHECK(gate->state().endpoints == std::vector<PausedEndpoint>{{"topic=slow", begun, begun + 11min, "429"}});
  CHECK(log.size() == 1);
  SECTION("no step of the clock makes the pause longer") {
    answers.clear();
    clock->advance(-GENERATE(Duration{30s}, Duration{24h * 3650}));
    CHECK(run_for(relay, 1min) == 300);
  }
  SECTION("without events it is forgotten") {
    REQUIRE(store->cancel({}, "given up", 1000) == 300);
    run_for(relay, 12min);
    CHECK(gate->state().endpoints_paused == 0);
  }
}

TEST_CASE_METHOD(ManyEndpoints, "a host whose endpoints all time out is probed as a whole, and not once per endpoint") {
  const int endpoints = GENERATE(5, 60);
  Outcome silent = silence();
  silent.in_doubt = GENERATE(false, true);
  options.claim.limit = 20;
  for (int number = 0; number < endpoints; ++number) {
    answers[std::to_string(number)] = silent;
    append_for(std::to_string(number), 1);
  }
  Relay relay = worker(*store);
  run_for(relay, 2min);
  CHECK(gate->state().down_since);
  // Five retries follow each of 12 pauses at most. Events that are not in doubt have probes of their own.
  CHECK(run_for(relay, 5min) <= 12 * (silent.in_doubt ? 5U : appended));
  answers = {{"0", silent}};  // the oldest event must not be the only probe
  run_for(relay, 2min);
  CHECK(destination->delivered.size() == appended - 1);
}

TEST_CASE_METHOD(ManyEndpoints,
                 "when too many endpoints are paused to track, events for a further one are rescheduled in the store") {
  answers["gone"] = Outcome::unavailable("410", 1h);
  answers["gone"].endpoint = fields;
  constexpr std::size_t kMostTracked = 10'000;
  std::vector<Event> others(kMostTracked);
  for (std::size_t at = 0; at < others.size(); ++at) others[at].topic = std::to_string(at);
  HeldPass pass = take_pass(*gate, others.size(), clock->now());
  report_to(*gate, pass, others, std::vector(others.size(), answers["gone"]), clock->now());
  append_for("gone", 1);
  Relay relay = worker(*store);
  (void)relay.step();
  (void)relay.finish();
  CHECK(get("1").next_retry_time == clock->now() + 1h);
  CHECK(gate->state().endpoints_paused == kMostTracked);
}

TEST_CASE_METHOD(ManyEndpoints,
                 "a store that can't filter by endpoint does not make the relay spin on a paused endpoint's events") {
  class Unaware final : public ForwardingRepository {
   public:
    using ForwardingRepository::ForwardingRepository;
    ClaimResult claim(const ClaimRequest& request) override { return exchange({}, request).claimed; }
    ExchangeResult exchange(std::span<const Settlement> settlements, const ClaimRequest& request) override {
      ClaimRequest plain = request;
      plain.routes.clear();
      return inner_->exchange(settlements, plain);
    }
  } unaware(make_memory_repository(database));
  answers["gone"] = Outcome::unavailable("410", 1h);
  append_for("gone", 150);
  append_for("good", 1);
  Relay relay = worker(unaware);
  CHECK(run_for(relay, 10s) == 251);
  CHECK(destination->delivered.size() == 1);
}

TEST_CASE_METHOD(ManyEndpoints, "the first dead event is logged at once, and those that follow are summed up") {
  Relay relay = worker(*store);
  answers["wrong"] = Outcome::rejected("400");
  append_for("wrong", 1);
  run_for(relay, 0s);
  CHECK(log.back() == "*: 1 is dead: 400");
  append_for("wrong", 3);
  run_for(relay, 9s);
  CHECK(log.back() == "* is failing: 400");
  log.clear();
  run_for(relay, 1s);
  CHECK(log == std::vector<std::string>{"*: 4 and 2 more are dead: 400"});
}

}  // namespace
}  // namespace waybill::test
