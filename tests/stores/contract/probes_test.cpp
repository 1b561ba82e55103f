// The claims with which a relay gets past the oldest events while those may all be bad.

#include <set>

#include "contract/contract_fixture.hpp"

namespace waybill::test {
namespace {

TEST_CASE_METHOD(Contract,
                 "a claim of the newest events takes the first waiting one of each newest aggregate that can go",
                 "[claim]") {
  append(make_event("dead", "blocked"));
  REQUIRE(reject(claim_one("dead")) == SettleStatus::applied);
  append_many("old", 1, 60);
  for (const auto& [number, aggregate] : {std::pair{"b1", "b"}, {"b2", "b"}, {"b3", "b"}, {"behind", "blocked"}})
    append(make_event(number, aggregate));
  const bool is_ordered = GENERATE(false, true);
  ClaimRequest request = is_ordered ? ordered_request(1) : claim_request(1);
  request.newest_first = true;
  CHECK(store->claim(request).events.at(0).event_no == (is_ordered ? "b1" : "behind"));
  CHECK(store->claim(request).events.at(0).event_no == (is_ordered ? "old60" : "b3"));
  request.limit = 100;
  CHECK(store->claim(request).events.size() == (is_ordered ? 59 : 62));
}

TEST_CASE_METHOD(Contract, "a round of probes has the newest retry that is due, and four that its seed draws",
                 "[claim]") {
  std::vector<NewEvent> events = make_events("e", 50);
  for (NewEvent& event : events) event.max_retry_count = 40;
  (void)store->append(events);
  for (const Event& event : claim())
    REQUIRE(fail(event, now() + (event.event_no == events[49].event_no ? 1h : 1s)) == SettleStatus::applied);
  clock().advance(2s);
  ClaimRequest request = GENERATE(claim_request(100), ordered_request(100));
  request.routes = {{{}, true, nullptr, std::make_shared<const RetryLimits>(RetryLimits{5})}};
  std::set<std::string> drawn;
  for (request.probe_seed = 1; request.probe_seed <= 6; ++request.probe_seed) {
    const std::vector<Event> probes = store->claim(request).events;
    REQUIRE(probes.size() == 5);
    CHECK(probes.back().event_no == events[48].event_no);
    for (const Event& event : probes) {
      drawn.insert(event.event_no);
      REQUIRE(fail(event, now() + 1s) == SettleStatus::applied);
    }
    clock().advance(2s);
  }
  CHECK(drawn.size() > 15);
}

}  // namespace
}  // namespace waybill::test
