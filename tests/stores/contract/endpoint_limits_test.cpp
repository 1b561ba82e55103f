// Claims heed what a relay says of single endpoints.

#include <map>

#include "contract/contract_fixture.hpp"
#include "waybill/endpoint.hpp"

namespace waybill::test {
namespace {

class LimitedEndpoints : public Contract {
 protected:
  using Counts = std::map<std::string, int>;

  /// Returns their endpoint; its name is their aggregate's type, too.
  Endpoint append_for(const std::string& name, int count, std::optional<Timestamp> due = std::nullopt) {
    std::vector<NewEvent> events(static_cast<std::size_t>(count));
    for (NewEvent& event : events) {
      event.event_no = event.aggregate_id = std::to_string(++appended_);
      event.aggregate_type = name;
      event.event_type = limits.fields.event_type ? name : "T";
      if (limits.fields.topic) event.topic = name;
      if (limits.fields.routing_key) event.routing_key = name;
      event.event_payload = "{}";
      event.next_retry_time = due;
    }
    (void)store->append(events);
    return Endpoint::of(limits.fields, events.front());
  }
  /// Of the first claim that takes something or has seen all.
  Counts claimed(ClaimRequest request) {
    request.routes = {{RoutePattern{}, true, std::make_shared<EndpointLimits>(limits), retries}};
    ClaimResult result = store->claim(request);
    while (result.events.empty() && result.more) result = store->claim(request);
    Counts counts;
    for (const Event& event : result.events) ++counts[event.aggregate_type];
    return counts;
  }

  EndpointLimits limits;
  std::shared_ptr<RetryLimits> retries;

 private:
  int appended_{0};
};

TEST_CASE_METHOD(LimitedEndpoints, "a claim takes no more for an endpoint than its limit", "[claim]") {
  for (const int field : {0, 1, 2}) {
    CAPTURE(field);
    limits = {{field == 0, field == 1, field == 2}, {}};
    limits.most[append_for("paused", 2, now() - 1s)] = 0;
    append_for("paused", 2);
    limits.most[append_for("probe", 3)] = 1;
    limits.most[append_for("one probe too many", 1)] = 1;
    limits.most[append_for("back", 3)] = 2;
    append_for("Paused", 3);
    CHECK(claimed(field == 1 ? ordered_request() : claim_request()) ==
          Counts{{"probe", 1}, {"back", 2}, {"Paused", 3}});
    (void)store->cancel({}, "done with", 100);
  }
}

TEST_CASE_METHOD(LimitedEndpoints, "a claim takes only the event types that its route accepts", "[claim]") {
  for (const bool is_ordered : {false, true}) {
    CAPTURE(is_ordered);
    limits = {{.event_type = true}, {}};
    for (const char* type : {"other", "known", "Known"}) {
      append_for(type, 1, now() - 1s);
      append_for(type, 2);
    }
    limits = {};
    limits.takes_type = [](std::string_view type) { return type == "known"; };
    CHECK(claimed(is_ordered ? ordered_request() : claim_request()) == Counts{{"known", 3}});
    (void)store->cancel({}, "done with", 100);
  }
}

TEST_CASE_METHOD(LimitedEndpoints,
                 "claims skip the long backlog of a paused endpoint, and find it at once when the pause ends",
                 "[claim]") {
  limits.fields.topic = true;
  const Endpoint paused = append_for("paused", 1000);
  limits.most[paused] = 0;
  append_for("up", 1);
  CHECK(claimed(claim_request()) == Counts{{"up", 1}});
  CHECK(claimed(claim_request()).empty());
  limits.most[paused] = 2;
  ++limits.recoveries;
  CHECK(claimed(claim_request()) == Counts{{"paused", 2}});
}

TEST_CASE_METHOD(LimitedEndpoints, "a claim's limit on retries does not hold back new or scheduled events", "[claim]") {
  limits.fields.topic = true;
  const Endpoint sick = append_for("sick", 5);
  append_for("well", 5);
  std::vector<Settlement> failures;
  for (const Event& event : store->claim(claim_request()).events)
    failures.push_back({token_of(event), Command::fail, now() - 1s, "no"});
  REQUIRE(store->settle(failures).size() == 10);
  append_for("sick", 1);
  append_for("sick", 1, now() - 1s);
  retries = std::make_shared<RetryLimits>(RetryLimits{0, limits.fields});
  CHECK(claimed(claim_request()) == Counts{{"sick", 2}});
  *retries = {3, limits.fields, {{sick, 1}}};
  CHECK(claimed(ordered_request()) == Counts{{"sick", 1}, {"well", 2}});
  retries.reset();
  CHECK(claimed(claim_request()) == Counts{{"sick", 4}, {"well", 3}});
}

TEST_CASE_METHOD(LimitedEndpoints, "a failure adds the given count to retry_count, and replaces max_retry_count",
                 "[settle]") {
  append_for("one", 1);
  const auto fail = [&](AttemptCharge charge, std::optional<Timestamp> again) {
    Settlement failure{token_of(store->claim(claim_request()).events.at(0)), Command::fail, again, "no"};
    failure.charge = charge;
    CHECK(store->settle({&failure, 1}).at(0) == SettleStatus::applied);
    CHECK(store->settle({&failure, 1}).at(0) == SettleStatus::fenced);
    const Event event = store->query({}, {}).at(0);
    CHECK(event.fail_reason == "no");
    return std::tuple(event.retry_count, event.max_retry_count, is_dead(event));
  };
  CHECK(fail({0, 2}, now()) == std::tuple(0, 2, false));
  CHECK(fail({0, 0}, now()) == std::tuple(0, 2, false));
  CHECK(fail({1, 40}, now()) == std::tuple(1, 40, false));
  CHECK(fail({39, 40}, std::nullopt) == std::tuple(40, 40, true));
}

}  // namespace
}  // namespace waybill::test
