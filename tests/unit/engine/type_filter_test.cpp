// A gate that takes only some event types, and what it says of the others.

#include "engine/gate_driver.hpp"
#include "support/catch.hpp"
#include "waybill/gate.hpp"
#include "waybill/manual_clock.hpp"

namespace waybill::test {
namespace {

using namespace std::chrono_literals;

class TypedGate {
 protected:
  TypedGate() {
    gate.take_only({"PAID"}, [this](const PausedEndpoint& one) { told.push_back(one.name); });
  }

  /// Plays a claim that meets so many events of a type without a handler.
  void claim_after(Duration pause, int others) {
    now += pause;
    const HeldPass pass = take_pass(gate, 100, now);
    REQUIRE(pass.endpoints()->takes_type("PAID"));
    while (others > 0 && !pass.endpoints()->takes_type("NEW")) --others;
    REQUIRE(others == 0);
  }
  [[nodiscard]] bool names_a_type() const { return gate.state().endpoints_paused > 0; }

  Gate gate;
  Timestamp now{testing::kStartTime};
  std::vector<std::string> told;
};

TEST_CASE_METHOD(TypedGate, "an event type without a handler is reported while its events wait") {
  claim_after(0s, 1);
  CHECK_FALSE(names_a_type());
  CHECK(gate.next_probe(now).has_value());
  claim_after(1s, 1);
  claim_after(1s, 1);
  CHECK(told == std::vector<std::string>{"event_type=NEW"});
  CHECK(gate.state().endpoints.at(0).error == "the service has no handler for the type 'NEW', and none for '*'");
  CHECK_FALSE(gate.is_down());
  for (int claims = 0; claims < 4; ++claims) claim_after(1s, 0);
  CHECK_FALSE(names_a_type());
  CHECK(gate.next_probe(now).has_value());
  claim_after(1s, 0);
  CHECK_FALSE(gate.next_probe(now).has_value());
}

TEST_CASE_METHOD(TypedGate,
                 "an event type without a handler is not reported if another relay takes its events at once") {
  for (int round = 0; round < 10; ++round) {
    claim_after(400ms, 1);
    claim_after(400ms, 0);
  }
  CHECK(told.empty());
}

TEST_CASE_METHOD(TypedGate, "a large backlog of a type without a handler stays reported between the store's scans") {
  claim_after(0s, 100'000);
  for (int sweep = 0; sweep < 2; ++sweep) {
    for (int claims = 0; claims < 10; ++claims) claim_after(1s, 0);
    claim_after(1s, 100'000);
  }
  CHECK(names_a_type());
  CHECK(told.size() == 1);
}

}  // namespace
}  // namespace waybill::test
