// Events that wait from before a subscription must not be finished unsent by the route `subscriptions:`.

#include "relay_service/service_fixture.hpp"
#include "waybill/route_state.hpp"

namespace waybill::test {
namespace {

class OnlySubscriptions : public ServiceFixture {
 protected:
  OnlySubscriptions() {
    serve_subscriptions();
    served().routes.clear();
  }
  void add(const std::string& name, const std::string& topic = "*", SubscriptionStart start = {}) {
    REQUIRE(Subscriptions{*plain}.add({.name = name, .wants = {.topics = {topic}}, .to = "test:"}, start));
  }
  void append_to(const std::string& topic, const std::string& number) {
    NewEvent event = make_events(number, 1).at(0);
    event.event_no = number;
    event.topic = topic;
    append(event);
  }
  Numbers given_to(const std::string& name) {
    Numbers numbers;
    for (const Event& event : Subscriptions{*plain}.query(name, {}, {})) numbers.push_back(event.event_no);
    return numbers;
  }
};

}  // namespace

TEST_CASE_METHOD(OnlySubscriptions, "events that wait from before the first subscriptions reach each of them once") {
  options.write_once = GENERATE(false, true);
  (void)plain->append(make_events("e", 1100));
  add("billing");
  add("mail");
  CHECK(drain().summary.total.delivered == 2200);
  CHECK(drain().summary.total.delivered == 0);
}

TEST_CASE_METHOD(OnlySubscriptions, "a configured subscription gets the events that waited for the first relay") {
  append_numbered({"e1", "e2"});
  served().subscriptions.push_back({{.name = "billing", .to = "test:", .configured = true}, {}});
  CHECK(drain().summary.total.delivered == 2);
}

TEST_CASE_METHOD(OnlySubscriptions, "a later subscription gets only the waiting events that no other has taken") {
  add("billing", "order");
  append_to("order", "taken");
  append_to("user", "untaken");
  add("audit");
  (void)drain();
  CHECK(given_to("billing") == Numbers{"taken"});
  CHECK(given_to("audit") == Numbers{"untaken"});
}

TEST_CASE_METHOD(OnlySubscriptions, "a new subscription gets no earlier event that is finished or has a route") {
  attempt(make_events("finished", 1).at(0), Command::succeed);
  append_to("order", "routed");
  append_to("user", "unrouted");
  served().routes = {{RoutePattern::parse("order"), "test:"}, {.url = std::string(kHandoverUrl)}};
  add("audit");
  (void)drain();
  CHECK(given_to("audit") == Numbers{"unrouted"});
}

TEST_CASE_METHOD(OnlySubscriptions, "a subscription that begins at a time gets no waiting event from before it") {
  append_numbered({"old"});
  clock->advance(1h);
  add("billing", "*", {SubscriptionStart::From::time, clock->now()});
  append_numbered({"new"});
  (void)drain();
  CHECK(given_to("billing") == Numbers{"new"});
}

}  // namespace waybill::test
