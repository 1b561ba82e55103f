// An event is charged only for what it has caused: not for its neighbour's crashes, an outage or a slow link.

#include <algorithm>
#include <numeric>

#include "core/internal/wait.hpp"
#include "engine/gate_driver.hpp"
#include "engine/subscription_fixture.hpp"

namespace waybill::test {
namespace {

struct Crash {};

class Blaming : public Subscribing {
 protected:
  void crash_at(const std::string& number) {
    destination->answer = [number](std::span<const Event> events) {
      return answer_each(events, [&](const Event& event) {
        if (event.event_no == number) throw Crash{};
        return Outcome::delivered();
      });
    };
  }
  /// Steps the relay for so long, and lets the time pass in which it has nothing to do.
  void run_for(Relay& routes, Duration length) {
    for (const Timestamp end = clock->now() + length; clock->now() < end;)
      if (const StepResult result = routes.step(); result.claimed == 0 && !result.more) clock->advance(500ms);
  }
  /// Refuses these events as a gateway does, or all if none is named.
  void refuse(const Names& numbers, EndpointFields endpoint = {}) {
    destination->answer = [numbers, endpoint](std::span<const Event> events) {
      return answer_each(events, [&](const Event& event) {
        const bool passes = !numbers.empty() && std::count(numbers.begin(), numbers.end(), event.event_no) == 0;
        Outcome outcome = passes ? Outcome::delivered() : Outcome::unavailable("HTTP 502");
        outcome.in_doubt = events.size() == 1;
        outcome.endpoint = endpoint;
        return outcome;
      });
    };
  }
  /// Makes a link that takes so long for each event, and gives a batch up after two seconds.
  void carry(Duration each) {
    destination->answer = [this, each](std::span<const Event> events) {
      const Duration needed = each * std::ssize(events);
      clock->advance(std::min<Duration>(needed, 2s));
      sizes.push_back(events.size());
      return std::vector(events.size(), needed > 2s ? Outcome::unavailable("timeout") : Outcome::delivered());
    };
  }
  std::uint64_t count(Status status) { return store->stats({}).of(status); }
  std::int32_t most_attempts_but(const std::string& number) {
    std::int32_t most = 0;
    for (const Event& event : store->query({}, {10'000, false, std::nullopt, false}))
      if (event.event_no != number) most = std::max(most, event.retry_count);
    return most;
  }

  std::vector<std::size_t> sizes;
};

TEST_CASE_METHOD(Blaming, "an event that crashes every relay ends up dead, and all other events are delivered") {
  const std::int32_t attempts = GENERATE(2, 5);
  const bool has_two_routes = GENERATE(false, true);
  for (int at = 0; at < 40; ++at) {
    NewEvent event = make_event("e" + std::to_string(at), at % 2 == 0 ? "orders" : "invoices");
    event.max_retry_count = attempts;
    append(event);
  }
  crash_at("e10");
  for (int life = 0; life < 2 * attempts; ++life) {
    std::vector<Route> routes;
    if (has_two_routes) routes.push_back(make_route("invoices", destination));
    routes.push_back(make_route("*", destination));
    Relay one = make_relay(std::move(routes));
    try {
      run_for(one, 40s);
    } catch (const Crash&) {
      append(make_event("new" + std::to_string(life)));
    }
  }
  CHECK(is_dead(get("e10")));
  CHECK(count(Status::succeeded) == 39U + static_cast<unsigned>(attempts));
  CHECK(most_attempts_but("e10") == std::min(2, attempts - 1));
}

TEST_CASE_METHOD(Blaming, "an event that crashes a subscription's relays ends up dead, and all others are delivered") {
  subscribe({.name = "a", .attempts = 5});
  append_many(20);
  crash_at("orders10");
  for (int life = 0; life < 7; ++life) {
    relay = start("life " + std::to_string(life));
    try {
      (void)drain();
    } catch (const Crash&) {
      wait(31s);
    }
  }
  CHECK(std::tuple(first_stats().delivered, first_stats().dead) == std::tuple(19U, 1U));
}

TEST_CASE_METHOD(Blaming, "a single relay crash does not reduce the batch size") {
  append_many(40);
  options.claim.owner = "crashed";
  REQUIRE(store->claim(options.claim).events.size() == 40);
  clock->advance(31s);
  Relay routes = make_relay();
  CHECK(routes.step().delivered == 40);
}

TEST_CASE("an event that may crash the relay is sent alone, and full batches resume a few claims later") {
  const Timestamp now = kEarliestSetClock;
  Gate gate;
  HeldPass first = take_pass(gate, 100, now);
  HeldPass second = take_pass(gate, 100, now);
  REQUIRE(gate.isolate(first, now));
  CHECK_FALSE(gate.isolate(second, now));
  CHECK(take_pass(gate, 100, now).events() == 0);
  CHECK(gate.next_time(now) > now);
  first.reduce(0);
  std::vector<std::size_t> passes(5);
  for (std::size_t& events : passes) events = take_pass(gate, 100, now).events();
  CHECK(passes == std::vector<std::size_t>{1, 1, 1, 1, 100});
}

TEST_CASE("an outage found while a suspected poison event is sent alone blocks sending for one pause only") {
  const Timestamp now = kEarliestSetClock;
  Gate gate;
  HeldPass suspect = take_pass(gate, 1, now);
  HeldPass other = take_pass(gate, 1, now);
  HeldPass late = take_pass(gate, 1, now);
  REQUIRE(gate.isolate(suspect, now));
  report_to(gate, other, std::vector{Outcome::unavailable("down")}, now);
  CHECK_FALSE(gate.isolate(late, now));
  CHECK(take_pass(gate, 1, now + 1s).events() == 1);
}

TEST_CASE_METHOD(Blaming, "an outage of hours costs no attempt, and the backlog follows within a minute") {
  options.claim.ordering = GENERATE(Ordering::none, Ordering::aggregate);
  for (int at = 0; at < 20; ++at) append(make_event("e" + std::to_string(at), "orders", "one"));
  refuse({});
  Relay routes = make_relay();
  run_for(routes, 2h);
  destination->answer = nullptr;
  run_for(routes, 61s);
  CHECK(count(Status::succeeded) == 20);
  CHECK(most_attempts_but("") == 0);
}

TEST_CASE_METHOD(Blaming,
                 "an event that gets a gateway error uses up an attempt only after another event has succeeded") {
  append({"bad"});
  refuse({"bad"}, {.topic = GENERATE(false, true)});
  Relay routes = make_relay();
  run_for(routes, 12s);  // That is between two probes, so the good event goes in a batch of its own.
  CHECK(get("bad").retry_count == 0);
  append({"good"});
  run_for(routes, 50s);
  CHECK(get("good").publish_status == Status::succeeded);
  CHECK(get("bad").retry_count == 1);
  run_for(routes, 10min);
  CHECK(get("bad").retry_count == 1);
}

TEST_CASE_METHOD(Blaming, "two events that always get HTTP 401 do not block a third by taking turns as the probe") {
  append({"bad", "worse", "good"});
  destination->answer = [](std::span<const Event> events) {
    Outcome outcome = events.front().event_no == "good" ? Outcome::delivered() : Outcome::unavailable("HTTP 401");
    outcome.in_doubt = events.size() == 1;
    return std::vector(events.size(), outcome);
  };
  Relay routes = make_relay();
  run_for(routes, 15min);
  CHECK(get("good").publish_status == Status::succeeded);
}

TEST_CASE_METHOD(Blaming,
                 "an event that always gets HTTP 401 is postponed, uses up no attempt and delays no other event") {
  const EndpointFields endpoint{.topic = GENERATE(false, true)};
  bool refuses_all = false;
  int refusals = 0;
  destination->answer = [&](std::span<const Event> events) {
    return answer_each(events, [&](const Event& event) {
      const bool is_refused = event.event_no == "bad" || refuses_all;
      refusals += is_refused ? 1 : 0;
      Outcome outcome = is_refused ? Outcome::unavailable("HTTP 401") : Outcome::delivered();
      outcome.in_doubt = is_refused && events.size() == 1;
      outcome.never_counts = is_refused;
      outcome.endpoint = endpoint;
      return outcome;
    });
  };
  append({"bad"});
  Relay routes = make_relay();
  run_for(routes, 2s);
  append({"good"});  // Until another event is taken, the refusal may be an outage.
  run_for(routes, 1min);
  CHECK(get("good").publish_status == Status::succeeded);
  for (int at = 0; at < 100; ++at) {
    append({("later" + std::to_string(at)).c_str()});
    run_for(routes, 500ms);
    REQUIRE(get("later" + std::to_string(at)).publish_status == Status::succeeded);
    run_for(routes, 30s);
  }
  CHECK(refusals < 30);

  refuses_all = true;
  append_many(20, "outage");
  refusals = 0;
  run_for(routes, 10min);
  CHECK(refusals < 200);  // A few retries go after each of about 35 pauses.
  destination->answer = nullptr;
  run_for(routes, 6min);
  CHECK(count(Status::succeeded) == 122);
  CHECK(most_attempts_but("") == 0);
}

TEST_CASE("a destination is marked as failing after three different events fail, until a delivery succeeds") {
  Timestamp now = kEarliestSetClock;
  Gate gate;
  const auto report = [&](std::vector<std::int64_t> ids, std::vector<Outcome> outcomes) {
    std::vector<Event> events(ids.size());
    for (std::size_t at = 0; at < ids.size(); ++at) events[at].id = ids[at];
    HeldPass pass = take_pass(gate, 100, now += 1min);
    return report_to(gate, pass, events, outcomes, now).attempts;
  };
  using enum Gate::Attempts;
  const Outcome failed = Outcome::retry("HTTP 500");
  CHECK_FALSE(gate.state().success_percent);
  CHECK(report({1}, {Outcome::delivered()}) == as_before);
  CHECK(report({2, 3, 4, 5}, {Outcome::delivered(), failed, failed, failed}) == first_failure);
  CHECK(gate.state().success_percent == 40U);
  CHECK(report({3, 4}, {failed, failed}) == as_before);
  const Timestamp begun = now;
  CHECK(report({3, 4, 6}, {failed, failed, Outcome::not_attempted("")}) == as_before);
  CHECK(report({6}, {Outcome::unavailable("refused")}) == as_before);
  CHECK(report({6}, {Outcome::rejected("HTTP 400")}) == failing);
  CHECK(report({7}, {failed}) == as_before);
  CHECK(gate.state().failing_since == begun);
  CHECK(report({3}, {Outcome::delivered()}) == recovered);
  CHECK_FALSE(gate.state().failing_since);
  CHECK(report(std::vector<std::int64_t>(99), std::vector(99, Outcome::delivered())) == as_before);
  CHECK(gate.state().success_percent == 100U);
  CHECK(report({8}, {failed}) == first_failure);
}

TEST_CASE_METHOD(Blaming, "a success at one endpoint does not make a failure at another endpoint count as an attempt") {
  append(make_event("bad", "orders"));
  refuse({"bad"}, {.topic = true});
  Relay routes = make_relay();
  run_for(routes, 10s);
  append(make_event("good", "invoices"));
  run_for(routes, 10min);
  CHECK(get("good").publish_status == Status::succeeded);
  CHECK(get("bad").retry_count == 0);
}

TEST_CASE_METHOD(Blaming, "an event that got HTTP 502 earlier is dead at its first HTTP 400") {
  bool has_passed = false;
  int rejections = 0;
  destination->answer = [&](std::span<const Event> events) {
    return answer_each(events, [&](const Event& event) {
      has_passed = has_passed || event.event_no == "good";
      if (event.event_no == "good") return Outcome::delivered();
      rejections += has_passed ? 1 : 0;
      Outcome outcome = has_passed ? Outcome::rejected("HTTP 400") : Outcome::unavailable("HTTP 502");
      outcome.in_doubt = events.size() == 1;
      return outcome;
    });
  };
  append({"bad"});
  Relay routes = make_relay();
  run_for(routes, 10s);
  append({"good"});
  run_for(routes, 10min);
  CHECK(is_dead(get("bad")));
  CHECK(rejections == 1);
}

TEST_CASE_METHOD(Blaming,
                 "a few poison events delay a good one by only a few probes each, with any number of workers") {
  const int workers = GENERATE(1, 4);
  CAPTURE(workers);
  options.claim.limit = 1;
  const auto gate = std::make_shared<Gate>(BreakerOptions::parse("1s"));
  std::deque<Relay> relays;
  for (int count = 0; count < workers; ++count) {
    std::vector<Route> routes;
    routes.push_back(make_route("*", destination));
    routes.back().gate = gate;
    options.claim.owner = "worker-" + std::to_string(count);
    relays.emplace_back(
        *store, std::move(routes), options, [] { return 0.5; }, telemetry, LogSink{});
  }
  append({"a", "b", "c", "d", "good"});
  refuse({"a", "b", "c", "d"});
  for (std::size_t turn = 0; turn < 1000 && destination->delivered.empty(); ++turn) {
    (void)relays[turn % relays.size()].step();
    (void)relays[turn % relays.size()].finish();
    clock->advance(1s);
  }
  CHECK(destination->delivered == Names{"good"});
  // Claims take turns among new, delayed and failed events, so every third probe at least is a new event.
  CHECK(destination->calls <= 3 * (4 + 1));
}

TEST_CASE_METHOD(Blaming, "a good event gets past a poison one in its batch even if another store does the probing") {
  destination->answer = [](std::span<const Event> events) {
    const bool has_bad =
        std::any_of(events.begin(), events.end(), [](const Event& one) { return one.event_no == "bad"; });
    Outcome outcome = has_bad ? Outcome::unavailable("HTTP 401") : Outcome::delivered();
    outcome.never_counts = has_bad;
    outcome.in_doubt = has_bad && events.size() == 1;
    return std::vector(events.size(), outcome);
  };
  append({"bad", "good"});
  Relay routes = make_relay();
  const std::shared_ptr<Gate> other = routes.routes().front().gate->with_own_pause();
  for (int turn = 0; turn < 100; ++turn) {
    if (HeldPass pass = take_pass(*other, 1, clock->now()); pass.events() > 0)
      report_to(*other, pass, std::vector{Outcome::delivered()}, clock->now());
    (void)routes.step();
    clock->advance(250ms);
  }
  CHECK(destination->delivered == Names{"good"});
}

TEST_CASE_METHOD(Blaming, "batches shrink to avoid timeouts on a slow link, and grow again when the link gets faster") {
  append_many(1500);
  carry(30ms);
  Relay routes = make_relay();
  run_for(routes, 2min);
  CHECK(count(Status::succeeded) == 1500);
  CHECK(std::accumulate(sizes.begin(), sizes.end(), std::size_t{0}) < 1950);
  carry(1ms);
  run_for(routes, 1min);
  append_many(400, "later");
  sizes.clear();
  run_for(routes, 10s);
  CHECK(*std::max_element(sizes.begin(), sizes.end()) == 100);
}

TEST_CASE_METHOD(Blaming, "an immediate refusal or a slow rejection does not reduce the batch size") {
  append_many(100);
  const bool is_slow = GENERATE(false, true);
  destination->answer = [&](std::span<const Event> events) {
    clock->advance(is_slow ? 5s : 0s);
    return std::vector(events.size(), is_slow ? Outcome::rejected("bad") : Outcome::unavailable("refused"));
  };
  Relay routes = make_relay();
  (void)routes.step();
  append_many(400, "later");
  carry(15ms);
  run_for(routes, 20s);
  CHECK(*std::max_element(sizes.begin(), sizes.end()) == 100);
}

}  // namespace
}  // namespace waybill::test
