// Hundreds of customers, each with a subscription of its own: the work is done for each delivery, not for each of them.

#include <random>

#include "engine/subscription_fixture.hpp"

namespace waybill::test {
namespace {

class ManyCustomers : public Subscribing {
 protected:
  static constexpr int kCustomers = 200;

  ManyCustomers() {
    settings.relay.claim.ordering = Ordering::aggregate;
    for (int at = 0; at < kCustomers; ++at)
      subscribe({.name = name_of(at), .wants = {.topics = {name_of(at)}}, .max_age = 1h});
  }

  static std::string name_of(int customer) { return "c" + std::to_string(1000 + customer); }
  void append_for_each(const std::string& prefix, int customers = kCustomers) {
    for (int at = 0; at < customers; ++at) append(make_event(prefix + name_of(at), name_of(at)));
  }
  /// Each of these calls is a statement about one subscription.
  void check_no_call_for_one_subscription() {
    for (const char* call :
         {"state", "set_state", "queued", "queued_among", "queued_before", "enqueue", "dequeue", "held", "held_by_time",
          "held_of", "free_held", "restart_held", "count", "history_pages"}) {
      INFO(call);
      CHECK(seen.calls[call] == 0);
    }
  }
};

TEST_CASE_METHOD(ManyCustomers, "deliveries for many subscriptions take one write to claim and one to acknowledge") {
  drain();
  append_for_each("e");
  seen.calls.clear();
  const SubscriptionRelay::Step step = relay->step(kCustomers);
  for (const auto& delivery : step.deliveries) delivery();
  CHECK(relay->step(kCustomers).result.settled == kCustomers);
  CHECK(seen.calls["write"] == 2);
  CHECK(seen.calls["states"] == 2);
  check_no_call_for_one_subscription();
}

TEST_CASE_METHOD(ManyCustomers,
                 "subscriptions without a backlog cost no statement of their own at a start, an expiry or a purge") {
  append_for_each("e");
  drain();
  wait(1min);
  seen.calls.clear();
  SECTION("a relay starts") { relay = start("another"); }
  SECTION("deliveries expire") { CHECK(subscriptions.expire() == 0); }
  SECTION("attempts are forgotten") { subscriptions.forget_history(clock->now()); }
  SECTION("statistics are read") { CHECK(subscriptions.stats().size() == kCustomers); }
  drain();
  CHECK(seen.calls["fronts"] == 0);
  check_no_call_for_one_subscription();
}

TEST_CASE_METHOD(ManyCustomers, "a new event is not held up while the deliveries of other customers expire") {
  append_for_each("old", 100);
  subscriptions.update();
  wait(2h);
  append(make_event("new", name_of(150)));
  relay = start("relay");
  for (const auto& delivery : relay->step(kCustomers).deliveries) delivery();
  CHECK(destination->delivered == Names{"new"});
  CHECK(subscriptions.stats().at(99).waiting == 1);
  drain();
  CHECK(destination->delivered == Names{"new"});
  CHECK(subscriptions.stats().at(99).expired == 1);
}

TEST_CASE_METHOD(ManyCustomers, "a new event is not held up by the retries of a hundred other customers") {
  append_for_each("e", 100);
  answer_with(Outcome::retry("no"));
  drain();
  answer_with(Outcome::delivered());
  wait(1min);
  append(make_event("new", name_of(150)));
  for (const auto& delivery : relay->step(kCustomers).deliveries) delivery();
  CHECK(std::count(destination->delivered.begin(), destination->delivered.end(), "new") == 1);
  CHECK(destination->delivered.size() < 20);
  drain();
  CHECK(destination->delivered.size() == 101);
}

TEST_CASE_METHOD(Subscribing, "an event goes to just the subscriptions whose conditions it meets") {
  const std::array<std::string, 9> conditions{"headers.tenant=a", "headers.tenant=b", "headers.tenant=?",
                                              "payload.tags=x",   "payload.tags=y",   "payload.o.n=1",
                                              "payload.o.n=1*",   "payload.o.s=é",    "payload.missing=*"};
  std::mt19937 random(7);  // NOLINT(cert-msc32-c,cert-msc51-cpp): the same cases each time
  const auto one_of = [&](const auto& choices) { return std::string(*(choices.begin() + random() % choices.size())); };
  for (int at = 0; at < 60; ++at) {
    Subscription one{.name = "s" + std::to_string(100 + at)};
    for (auto count = random() % 3; count > 0; --count)
      one.wants.members.push_back(MemberMatch::parse(one_of(conditions)));
    if (random() % 3 == 0) one.wants.topics = {"orders"};
    subscribe(one);
  }
  using Texts = std::initializer_list<const char*>;
  std::size_t deliveries = 0;
  for (int at = 0; at < 100; ++at) {
    NewEvent event = make_event("e" + std::to_string(at), one_of(Texts{"orders", "invoices"}));
    event.event_headers = one_of(Texts{R"({"tenant":"a"})", R"({"tenant":"b"})", R"({"tenant":["a","b","a"]})", "{}"});
    event.event_payload = R"({"tags":)" + one_of(Texts{R"("x")", R"(["x", "y"])", "[]"}) + R"(,"o":)" +
                          one_of(Texts{R"({"n": 1 })", R"({"n":"1"})", R"({"n":12,"s":"\u00e9"})", "null"}) + "}";
    append(event);
    subscriptions.update();
    Names expected;
    for (const Subscription& one : subscriptions.all())
      if (one.wants.wants(event)) expected.push_back(one.name);
    Names got;
    for (const Delivery& one : subscriptions.deliveries_of(get(event.event_no))) got.push_back(one.subscription);
    REQUIRE(got == expected);
    deliveries += got.size();
  }
  CHECK(deliveries > 1000);
  CHECK(deliveries < 5000);
}

}  // namespace
}  // namespace waybill::test
