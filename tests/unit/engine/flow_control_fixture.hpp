#pragma once
// One endpoint's flow control, and the requests and answers with which tests drive it.

#include "engine/flow/flow_control.hpp"
#include "support/catch.hpp"
#include "support/manual_clock.hpp"

namespace waybill::test {

using namespace std::chrono_literals;
using Limits = std::vector<EndpointLimit>;

inline Outcome doubtful(std::optional<Duration> retry_after = {}) {
  Outcome outcome = Outcome::unavailable("HTTP 502", retry_after);
  outcome.in_doubt = true;
  return outcome;
}

inline Outcome refusal(std::optional<Duration> retry_after = {}) {
  Outcome outcome = doubtful(retry_after);
  outcome.never_counts = true;
  return outcome;
}

inline Outcome overload(std::optional<Duration> retry_after = {}) {
  Outcome outcome = refusal(retry_after);
  outcome.overloaded = true;
  return outcome;
}

/// An endpoint with 16 slots and a timeout of 10 s.
class Flowing {
 protected:
  struct Sent {
    Event event;
    DeliveryStart tried;
  };

  Event fresh() {
    Event event;
    event.id = ++last_id;
    event.max_retry_count = 40;
    return event;
  }
  /// Returns the event as a claim has it that follows its failure now.
  [[nodiscard]] Event failed(Event event, std::int32_t attempts = 0) const {
    event.fail_reason = "failed";
    event.retry_count = attempts;
    event.next_retry_time = now + policy.delay(attempts, 1);
    return event;
  }
  Sent begin(const Event& event, std::size_t load = 1) {
    flow.note_delivery_start(event, load == 1, now, settings);
    return {event, {{now, ++number}, load, 16, true}};
  }
  void end(const Sent& sent, const Outcome& outcome = Outcome::delivered()) {
    flow.record_outcome(sent.event, outcome, sent.tried, {now, ++number}, settings);
  }
  void send(const Event& event, const Outcome& outcome, Duration takes = 10ms, std::size_t load = 1) {
    const Sent sent = begin(event, load);
    now += takes;
    end(sent, outcome);
  }
  void send_new(int count, const Outcome& outcome = Outcome::delivered(), Duration takes = 10ms) {
    for (; count > 0; --count) send(fresh(), outcome, takes);
  }
  std::vector<Sent> fill_slots() {
    std::vector<Sent> all;
    for (std::size_t load = 1; load <= 16; ++load) all.push_back(begin(fresh(), load));
    return all;
  }
  [[nodiscard]] FailureCost cost_of(const Event& event, const Outcome& outcome, bool was_failing = false) const {
    return flow.cost_of(event, outcome, {.was_failing = was_failing}, settings);
  }
  [[nodiscard]] Limits limits() const {
    Limits all;
    flow.report_limits("", all);
    return all;
  }
  /// Returns how long one more request must wait beside those under way.
  [[nodiscard]] std::chrono::milliseconds wait_beside(std::size_t under_way) const {
    return std::chrono::round<std::chrono::milliseconds>(std::max(flow.next_send_time(under_way), now) - now);
  }
  [[nodiscard]] std::size_t rate() const { return limits().at(0).value; }

  const RetryPolicy policy{};
  FlowSettings settings{{}, &policy, 10s};
  FlowControl flow;
  Timestamp now{kNow};
  std::uint64_t number{0};
  std::int64_t last_id{0};
};

}  // namespace waybill::test
