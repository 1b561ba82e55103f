// Events that a publisher holds back behind one that it refuses.

#include "support/catch.hpp"
#include "transports/sample_events.hpp"
#include "transports/zmq_fixture.hpp"

namespace waybill::test {
namespace {

TEST_CASE("a publisher asks to reclaim a held-back event only if a later event was published before it") {
  PublisherBed bed;
  for (const bool overtaken : {false, true}) {
    std::vector events{sample_event("bad", "A", "{"), sample_event("held", "A")};
    if (overtaken) events.push_back(sample_event("other", "B"));
    const std::vector<Outcome> outcomes = bed.transport().deliver(events, kBudget);
    REQUIRE(outcomes[1].kind == Outcome::Kind::not_attempted);
    CHECK(outcomes[1].claim_again == overtaken);
  }
}

}  // namespace
}  // namespace waybill::test
