// What relays record about their routes: the present state, and the history.

#include "core/internal/route_history.hpp"
#include "core/internal/saved_routes.hpp"
#include "relay_service/watched_store.hpp"
#include "waybill/health.hpp"

namespace waybill::test {
namespace {

class Sampling : public WatchedStore {
 protected:
  NoTelemetry next;
  RouteSampler sampler{{{RoutePattern{}, "*=test:"}}, next};
  const Labels route{.route = "*=test:"};
  const std::vector<Duration> ages{1s, 1s, 1s, 60s};
};

}  // namespace

TEST_CASE_METHOD(Sampling, "the history has a route's failures, deliveries and latencies") {
  sampler.count("events_failed_total", route, 2);
  sampler.count("events_rejected_total", route, 1);
  sampler.observe("event_age_at_delivery_seconds", route, ages);
  add_to_history(*store, kNow, sampler.take());
  const RouteSample sample = read_history(*store, kNow, kByMinute, 1).at(0).at("*");
  CHECK(sample.failed == 3);
  CHECK(sample.delivered() == 4);
  CHECK(std::abs(sample.latency(50).value() - 1) <= 0.125);
  CHECK(sample.latency(99) == 60.0);
}

TEST_CASE_METHOD(Sampling, "unrelated metrics and those of subscriptions cause no write to the route history") {
  const Labels subscription{.route = "subscription:audit"};
  sampler.count("events_delivered_total", route, 1);
  sampler.observe("delivery_duration_seconds", route, ages);
  sampler.count("events_failed_total", subscription, 1);
  sampler.observe("event_age_at_delivery_seconds", subscription, ages);
  add_to_history(*store, kNow, sampler.take());
  CHECK(calls.count("write") == 0);
}

TEST_CASE_METHOD(WatchedStore, "a route's last error outlasts a restart, until that route has a new one") {
  const RoutesWriter writer{.others = [] { return std::vector<std::uint64_t>{}; }};
  const auto errors_after = [&](const std::string& of_orders) {
    std::vector<RouteState> routes{{RoutePattern::parse("order.*"), "order.*=test:"}, {{}, "*=test:"}};
    if (!of_orders.empty()) routes[0].destination = {{}, {}, of_orders, kNow};
    save_routes(*store, routes, writer);
    routes = saved_routes(*store).value();
    return routes.at(0).destination.last_error + "|" + routes.at(1).destination.last_error;
  };
  CHECK(errors_after("HTTP 500") == "HTTP 500|");
  CHECK(errors_after("") == "HTTP 500|");
  CHECK(errors_after("HTTP 503") == "HTTP 503|");
  calls.reset_counts();
  CHECK(errors_after("HTTP 503") == "HTTP 503|");
  CHECK(calls.count("write") == 0);
}

TEST_CASE("a route's estimated next try follows the circuit breaker, unless its relay has ended") {
  RouteState route{{}, "*=test:", {kNow, kNow + 1s, "refused", kNow}};
  estimate_next_tries(route, kNow + 5s);
  CHECK(route.destination.next_try == kNow + 1s);
  route.longest_pause = 30s;
  estimate_next_tries(route, kNow + 4500ms);
  CHECK(route.destination.next_try == kNow + 5s);
}

TEST_CASE_METHOD(WatchedStore, "a down route's next try is estimated from pauses in proportion to the outage") {
  const Timestamp down = plain->now() - 16s;
  RouteState route{{}, "*=test:", {down, down + 1s, "refused", down}, 30s};
  const auto next_try = read_health(*plain, count_unfinished(*plain), {route}).routes.at(0).state.next_try;
  // A pause is a fifth of the 16 seconds at most.
  CHECK(next_try >= down + 16s);
  CHECK(next_try < down + 20s);
}

}  // namespace waybill::test
