#pragma once
// A conformance check for custom transports: check_transport() tests the behaviour that a relay relies on. See
// docs/reference/extending.md.

#include <algorithm>
#include <memory>
#include <string>
#include <vector>

#include "waybill/detail/contract_run.hpp"
#include "waybill/manual_clock.hpp"
#include "waybill/transport.hpp"

namespace waybill::testing {

/// The transport under test has to fail or reject an event with this payload, which is no JSON.
inline constexpr const char* kUndeliverablePayload = "{";

/// A transport with a destination of its own.
class TransportUnderTest {
 public:
  virtual ~TransportUnderTest() = default;
  [[nodiscard]] virtual ITransport& transport() = 0;
  /// Returns the numbers of the events that the destination has got, in that order.
  [[nodiscard]] virtual std::vector<std::string> arrived() = 0;
};
using MakeTransport = std::function<std::unique_ptr<TransportUnderTest>()>;

namespace contract {

/// Each public method is one rule. An event's aggregate is the first letter of its number.
class TransportRules {
 public:
  TransportRules(const MakeTransport& make, Duration budget) : transport_under_test_(make()), budget_(budget) {}

  void delivers_in_order() {
    expect(deliver({event("A1"), event("B1"), event("A2"), event("C1"), event("B2")}) == "+++++", "five deliveries");
    expect(transport_under_test_->arrived() == Names{"A1", "B1", "A2", "C1", "B2"}, "their arrival in that order");
    expect(transport_under_test_->transport().finished().empty(), "finished() to be empty");
  }
  void takes_empty_batch() {
    expect(deliver({}).empty() && transport_under_test_->arrived().empty(), "no outcome and no arrival");
  }
  void stops_aggregate() {
    expect(deliver({event("A1"), event("B1"), bad("A2"), event("A3"), event("B2"), bad("A4")}) == "++-.+.",
           "not_attempted for the rest of that aggregate, and delivery for the others");
    expect(transport_under_test_->arrived() == Names{"A1", "B1", "B2"}, "only the delivered events to arrive");
  }
  void tells_aggregate_types_apart() {
    std::vector events{bad("A1"), event("A2")};
    events[1].aggregate_type = "PAYMENT";
    expect(deliver(events) == "-+", "the event of the other type to be delivered");
  }
  void gives_reasons() {
    for (const Outcome& outcome :
         transport_under_test_->transport().deliver(std::vector{bad("A1"), event("A2")}, budget_))
      expect(!outcome.reason.empty() && outcome.reason.find("4711") == std::string::npos,
             "a reason without the payload");
  }
  void returns_without_time() {
    budget_ = Duration{0};
    const std::vector events{event("A1"), event("B1"), event("A2")};
    const std::string outcomes = deliver(events);
    const Names arrived = transport_under_test_->arrived();
    for (std::size_t at = 0; at < events.size(); ++at)
      expect(outcomes[at] != '+' || std::count(arrived.begin(), arrived.end(), events[at].event_no) == 1,
             "each delivered event to have arrived once");
  }
  void forgets_failures() {
    expect(deliver({bad("A1")}) == "-" && deliver({event("A2")}) == "+", "a delivery in the next batch");
    expect(transport_under_test_->arrived() == Names{"A2"}, "its arrival");
  }

 private:
  using Names = std::vector<std::string>;

  Event event(const std::string& number) {
    Event one;
    one.id = ++last_id_;
    one.event_no = number;
    one.aggregate_type = "ORDER";
    one.aggregate_id = number.substr(0, 1);
    one.event_type = "ORDER_PAID";
    one.topic = "order.paid";
    one.event_payload = R"({"card":"4711"})";
    one.publish_status = Status::in_progress;
    one.locked_by = "contract";
    one.create_time = kStartTime;
    one.last_publish_time = kStartTime;
    return one;
  }
  Event bad(const std::string& number) {
    Event one = event(number);
    one.event_payload = kUndeliverablePayload;
    return one;
  }
  /// Returns a character for each outcome: `+` delivered, `-` failed or rejected, `!` unavailable, `.` not attempted.
  std::string deliver(const std::vector<Event>& events) {
    std::string outcomes;
    for (const Outcome& outcome : transport_under_test_->transport().deliver(events, budget_))
      outcomes += std::string_view("+--!.").at(static_cast<std::size_t>(outcome.kind));
    expect(outcomes.size() == events.size(), "one outcome for each event");
    return outcomes;
  }

  std::unique_ptr<TransportUnderTest> transport_under_test_;
  Duration budget_;
  std::int64_t last_id_{1'000'000};
};

}  // namespace contract

/// Checks each rule on a new transport. `budget` is the time for one batch.
[[nodiscard]] inline Violations check_transport(const MakeTransport& make, Duration budget = std::chrono::seconds{20}) {
  using Rules = contract::TransportRules;
  Violations violations;
  const auto check = [&](const char* name, void (Rules::*rule)()) {
    contract::try_rule(violations, name, [&] { (Rules(make, budget).*rule)(); });
  };
  check("a batch is delivered in order", &Rules::delivers_in_order);
  check("a batch may be empty", &Rules::takes_empty_batch);
  check("an event that fails stops its aggregate", &Rules::stops_aggregate);
  check("the same id in another aggregate type is another aggregate", &Rules::tells_aggregate_types_apart);
  check("an event that is not delivered has a reason", &Rules::gives_reasons);
  check("a transport without time returns", &Rules::returns_without_time);
  check("a failure does not outlive its batch", &Rules::forgets_failures);
  return violations;
}

}  // namespace waybill::testing
