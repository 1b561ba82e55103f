// How a RelayService is set up, opened and ended, with and without subscriptions.

#include <future>

#include "relay_service/service_fixture.hpp"
#include "support/subscribers.hpp"

namespace waybill::test {
namespace {

class Serving : public ServiceFixture {
 protected:
  std::string refusal() {
    return refusal_of([&] { const RelayService service(options, connectors); });
  }
  int connections_of_a_drain() {
    calls.reset_counts();
    drain();
    return calls.count("connect");
  }
};

}  // namespace

TEST_CASE_METHOD(Serving, "RelayService refuses a missing store, route or connector, and a route that is shadowed") {
  std::string expected;
  SECTION("no store") {
    options.stores.clear();
    expected = "a service needs a store";
  }
  SECTION("no route and no subscription") {
    served().routes.clear();
    serve_subscriptions();
    expected = "there is no route, so events have nowhere to go";
  }
  SECTION("no way to open routes") {
    connectors.open_route = {};
    expected = "Connectors::open_route is empty";
  }
  SECTION("no way to open subscriptions") {
    served().subscriptions = {{subscription_named("audit"), {}}};
    expected = "subscriptions need Connectors::open_subscription";
  }
  SECTION("a route behind a wider one") {
    served().routes = {{RoutePattern::parse("order.*"), "test:a"}, {RoutePattern::parse("order.paid"), "test:b"}};
    expected = "route 'order.paid=test:b' would never get an event";
  }
  CAPTURE(refusal());
  CHECK(contains(refusal(), expected));
}

TEST_CASE_METHOD(Serving, "a service can't be opened twice or run twice") {
  RelayService service(options, connectors);
  service.open(RelayService::Until::drained);
  const int connections = calls.count("connect");
  CHECK(contains(refusal_of([&] { service.open(RelayService::Until::stopped); }), "the service is open already"));
  CHECK(service.drain().left == 0U);
  CHECK(calls.count("connect") == connections);
  CHECK(contains(refusal_of([&] { (void)service.run(); }), "a RelayService runs once"));
}

TEST_CASE_METHOD(Serving, "a service in the background logs why it has ended") {
  gone_for_good = "the pipe is closed";
  append_numbered({"e1"});
  RelayService service(options, connectors);
  service.start();
  CHECK(service.wait().summary.finished == "the pipe is closed");
  CHECK(log.count("the service has ended: the pipe is closed") == 1);
}

TEST_CASE_METHOD(Serving, "after stop(), every wait() returns the report once the delivery in flight has ended") {
  Hold delivery;
  answer = [&](const Event&) {
    delivery.wait();
    return Outcome::delivered();
  };
  append_numbered({"e1"});
  RelayService service(options, connectors);
  CHECK(contains(refusal_of([&] { service.wait(); }), "call start() first"));
  service.start();
  const auto wait = [&] { return service.wait().summary.total.delivered; };
  auto first = std::async(std::launch::async, wait);
  auto second = std::async(std::launch::async, wait);
  CHECK(delivery.is_reached());
  service.stop();
  CHECK(first.wait_for(10s) == std::future_status::timeout);
  delivery.release();
  CHECK(first.get() == 1);
  CHECK(second.get() == 1);
  CHECK(wait() == 1);
  CHECK(log.count("the service has ended") == 0);
}

TEST_CASE_METHOD(Serving, "RelayService::wait() rethrows the error that ended the service") {
  struct BrokenSource final : IEventSource {
    void run() override { throw TransportError("the queue was deleted"); }
    void stop() noexcept override {}
    [[nodiscard]] SourceStatus status() const override { return {}; }
  };
  served().sources = {[](const SourceContext&) { return std::make_unique<BrokenSource>(); }};
  RelayService service(options, connectors);
  service.start();
  CHECK_THROWS_AS(service.wait(), TransportError);
  CHECK(log.count("the service has ended: the queue was deleted") == 1);
}

TEST_CASE_METHOD(Serving, "the status of a running service counts the events delivered so far") {
  append_numbered({"e1"});
  RelayService service(options, connectors);
  service.start();
  let_pass();
  CHECK(service.status().total.delivered == 1);
  CHECK(service.status().problem.empty());
}

TEST_CASE_METHOD(Serving, "a service with only a source neither counts the backlog nor touches the routes") {
  record_routes({"order.*"});
  served().routes.clear();
  served().sources = {idle_source()};
  RelayService(options, connectors).check(watched);
  CHECK(calls.count("connect") == 0);
  CHECK_FALSE(drain().left.has_value());
  CHECK(calls.count("connect") == 1);
  CHECK(calls.count("backlog_by_channel") == 0);
  CHECK(calls.count("write routes") == 0);
}

TEST_CASE_METHOD(Serving, "a relay without routes serves subscriptions, but is refused if the store has had routes") {
  subscribe("audit");
  serve_subscriptions();
  served().routes.clear();
  append_numbered({"e1"});
  CHECK(drain().left == 0U);
  CHECK(refusal() == "accepted");  // The store now knows the route `subscriptions:`.
  record_routes({"order.*"});
  CHECK(contains(refusal(), "relays have had the route 'order.*=test:' on this store"));
}

TEST_CASE_METHOD(Serving, "a relay opens one extra store connection for subscriptions, and only if any exist") {
  const int for_routes = connections_of_a_drain();
  serve_subscriptions();
  CHECK(connections_of_a_drain() == for_routes);
  served().subscriptions = {{subscription_named("audit"), {.from = SubscriptionStart::From::oldest}}};
  append_numbered({"e1"});
  CHECK(connections_of_a_drain() == for_routes + 1);
  CHECK(delivered.count("e1") == 2);
  CHECK(connections_of_a_drain() == for_routes + 1);
}

TEST_CASE_METHOD(Serving, "two workers that both find a new subscription serve it once") {
  subscribe("audit");
  serve_subscriptions();
  options.workers = 2;
  Hold slow_worker;
  {
    RelayService service(options, connectors);
    service.open();
    calls.once("connect", [&] { slow_worker.wait(); });
    service.start();
    CHECK(slow_worker.is_reached());
    append_numbered({"e1"});
    CHECK(has_delivered(2));
    slow_worker.release();
  }
  CHECK(delivered.count("e1") == 2);
}

}  // namespace waybill::test
