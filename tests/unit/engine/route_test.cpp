// What a route says beside where: how fast, how long, what becomes of dead events; and routes that several relays
// share.

#include "engine/engine_fixture.hpp"

namespace waybill::test {
namespace {

using Numbers = std::vector<std::string>;

std::vector<Outcome> reject_all(std::span<const Event> events) {
  return std::vector<Outcome>(events.size(), Outcome::rejected("400"));
}

TEST_CASE_METHOD(Engine, "a route's rate holds events back, and says until when") {
  append({"a", "b", "c", "d", "e"});
  std::vector<Route> routes;
  routes.push_back(make_route("*", destination));
  routes.front().gate = std::make_shared<Gate>(BreakerOptions{}, RateLimit::parse("2/s"));
  Relay relay = make_relay(std::move(routes));
  const StepResult first = relay.step();
  REQUIRE(first.delivered == 2);
  REQUIRE(first.limited);
  REQUIRE(first.next_due == clock->now() + 500ms);
  REQUIRE(relay.step().claimed == 0);
  REQUIRE(get("c").publish_status == Status::pending);
  REQUIRE(get("c").version == 0);  // not even claimed
  clock->advance(500ms);
  REQUIRE(relay.step().delivered == 1);
  clock->advance(10s);
  REQUIRE(relay.step().delivered == 2);
  REQUIRE(destination->delivered == Numbers{"a", "b", "c", "d", "e"});
}

TEST_CASE_METHOD(Engine, "a route's rate does not slow the others of the same relay") {
  auto fast = std::make_shared<Destination>();
  std::vector<Route> routes;
  routes.push_back(make_route("slow", destination));
  routes.front().gate = std::make_shared<Gate>(BreakerOptions{}, RateLimit::parse("1/s"));
  routes.push_back(make_route("*", fast));
  Relay relay = make_relay(std::move(routes));
  for (int number = 0; number < 20; ++number) {
    append(make_event("slow-" + std::to_string(number), "slow"));
    append(make_event("fast-" + std::to_string(number), "fast"));
  }
  for (int round = 0; round < 20; ++round) (void)relay.step();
  REQUIRE(fast->delivered.size() == 20);
  REQUIRE(destination->delivered.size() == 1);
  REQUIRE(get("slow-1").retry_count == 0);
}

TEST_CASE_METHOD(Engine, "a route without a transport is another relay's: its events are left alone") {
  auto other = std::make_shared<Destination>();
  const auto routes_of = [&](std::size_t only) {
    std::vector<Route> routes;
    routes.push_back(make_route("a", destination));
    routes.push_back(make_route("*", other));
    routes[1 - only].transport.reset();
    return routes;
  };
  Relay first = make_relay(routes_of(0), "first");
  Relay second = make_relay(routes_of(1), "second");
  append(make_event("1", "a"));
  append(make_event("2", "b"));
  REQUIRE(second.step().delivered == 1);
  REQUIRE(first.step().delivered == 1);
  REQUIRE(destination->delivered == Numbers{"1"});
  REQUIRE(other->delivered == Numbers{"2"});
}

TEST_CASE_METHOD(Engine, "a route may cancel its dead events, but no critical ones") {
  std::vector<Route> routes;
  routes.push_back(make_route("lossy", destination));
  routes.front().cancel_dead = true;
  routes.push_back(make_route("*", destination));
  destination->answer = reject_all;
  NewEvent critical = make_event("critical", "lossy");
  critical.event_type = "PAYMENT_DONE";
  append(critical);
  append(make_event("cheap", "lossy"));
  append(make_event("dear", "other"));
  options.critical = {"PAYMENT_*"};
  Relay relay = make_relay(std::move(routes));
  (void)relay.step();
  (void)relay.step();
  REQUIRE(get("cheap").publish_status == Status::cancelled);
  REQUIRE(is_dead(get("critical")));
  REQUIRE(is_dead(get("dear")));
}

TEST_CASE_METHOD(Engine, "a route's deadline is its transport's budget, and not longer than the relay's") {
  class BudgetTransport final : public ITransport {
   public:
    explicit BudgetTransport(Duration& seen) : seen_(seen) {}
    std::vector<Outcome> deliver(std::span<const Event> events, Duration budget) override {
      seen_ = budget;
      return std::vector<Outcome>(events.size(), Outcome::delivered());
    }

   private:
    Duration& seen_;
  };
  Duration seen{0};
  const auto routes_with = [&](std::optional<Duration> budget) {
    std::vector<Route> routes;
    routes.push_back(Route{RoutePattern{}, "timed", std::make_unique<BudgetTransport>(seen)});
    routes.front().budget = budget;
    return routes;
  };
  append({"a", "b"});
  options.claim.limit = 1;
  Relay timed = make_relay(routes_with(3s));
  (void)timed.step();
  REQUIRE(seen == 3s);
  Relay plain = make_relay(routes_with(std::nullopt), "plain");
  (void)plain.step();
  REQUIRE(seen == options.delivery_budget);
  for (const std::optional<Duration> deadline : {std::optional<Duration>{}, std::optional<Duration>{3s}}) {
    append(make_event(deadline ? "c" : "d"));
    std::vector<Route> routes = routes_with(deadline);
    routes.front().timeout = 1min;
    (void)make_relay(std::move(routes), "patient").step();
    REQUIRE(seen == deadline.value_or(options.delivery_budget / 2 + 1min));
  }
  REQUIRE_THROWS_AS(make_relay(routes_with(options.delivery_budget + 1s)), ConfigError);
  REQUIRE_THROWS_AS(make_relay(routes_with(Duration{0})), ConfigError);
}

TEST_CASE_METHOD(Engine, "a route's dead events are cancelled, too, when a lost lease used up their budget") {
  std::vector<Route> routes;
  routes.push_back(make_route("lossy", destination));
  routes.front().cancel_dead = true;
  routes.push_back(make_route("*", destination));
  for (const char* topic : {"lossy", "other"}) {
    NewEvent event = make_event(topic, topic);
    event.max_retry_count = 1;
    append(event);
  }
  Relay relay = make_relay(std::move(routes));
  {
    Relay crashed = make_relay();
    REQUIRE(crashed.step().claimed == 2);
  }
  clock->advance(options.claim.lease);
  (void)relay.step();
  REQUIRE(get("lossy").publish_status == Status::cancelled);
  REQUIRE(is_dead(get("other")));
}

TEST_CASE_METHOD(Engine, "with order by aggregate an event waits for the one before it that goes elsewhere") {
  auto other = std::make_shared<Destination>();
  std::vector<Route> routes;
  routes.push_back(make_route("late", other));  // first in the list, so its batch goes first
  routes.push_back(make_route("*", destination));
  options.claim.ordering = Ordering::aggregate;
  append(make_event("1", "first", "A"));
  append(make_event("2", "late", "A"));
  append(make_event("3", "first", "A"));
  append(make_event("4", "late", "B"));
  destination->answer = [](auto events) { return std::vector<Outcome>(events.size(), Outcome::retry("500")); };
  Relay relay = make_relay(std::move(routes));
  (void)relay.step();
  (void)relay.step();
  REQUIRE(destination->seen == Numbers{"1"});
  REQUIRE(other->seen == Numbers{"4"});
  destination->answer = nullptr;
  clock->advance(1min);
  for (int round = 0; round < 5; ++round) (void)relay.step();
  REQUIRE(destination->delivered == Numbers{"1", "3"});
  REQUIRE(other->delivered == Numbers{"4", "2"});
  for (const char* number : {"2", "3"}) REQUIRE(get(number).retry_count == 0);
}

}  // namespace
}  // namespace waybill::test
