// The table of a destination's conditions, and a Breaker beside a model that only counts.

#include <set>

#include "support/manual_clock.hpp"
#include "support/property.hpp"
#include "waybill/breaker.hpp"

namespace waybill::test {
namespace {

using namespace std::chrono_literals;

constexpr Probing kAllProbing{true, true, true, true};

struct ModelledBreaker {
  Breaker breaker{};
  Timestamp now{kNow};
  bool is_down{false};
  bool has_failed{false};
  std::set<std::int64_t> failed{};

  void take_any_step() {
    now += *rc::gen::element<Duration>(0s, 10ms, 2s, 1h, -24h);
    breaker.sending(*rc::gen::arbitrary<bool>(), now, kAllProbing);
    const int step = *rc::gen::resize(100, rc::gen::inRange(0, 12));
    if (step == 0) breaker.delivered(now, kAllProbing);
    if (step == 1) breaker.emptied();
    if (step == 2) breaker.refused(now, 0s, kAllProbing, *rc::gen::arbitrary<bool>());
    if (step == 3) breaker.succeeded();
    if (step <= 1) {
      has_failed = false;
      failed.clear();
    }
    is_down = step == 2 || (is_down && step != 3);
    if (step < 4) return;
    const auto weight = *rc::gen::element(FailureWeight::full, FailureWeight::light, FailureWeight::none);
    breaker.failed({step, weight, *rc::gen::arbitrary<bool>()}, now);
    has_failed = has_failed || weight != FailureWeight::none;
    if (weight == FailureWeight::full) failed.insert(step);
  }

  [[nodiscard]] DestinationCondition expected() const {
    if (is_down) return DestinationCondition::down;
    if (failed.size() >= 3) return DestinationCondition::failing;
    return has_failed ? DestinationCondition::suspect : DestinationCondition::up;
  }
};

TEST_CASE("a circuit breaker's state matches a model after any sequence of outcomes") {
  check_property("as the model", [] {
    ModelledBreaker model;
    for (int step = 0; step < 100; ++step) {
      model.take_any_step();
      RC_ASSERT(static_cast<int>(model.breaker.condition()) == static_cast<int>(model.expected()));
    }
  });
}

TEST_CASE("a circuit breaker always allows a probe within its longest pause, even after clock changes") {
  check_property("opens in time", [] {
    ModelledBreaker model;
    for (int step = 0; step < 100; ++step) {
      model.take_any_step();
      const Breaker& breaker = model.breaker;
      const Timestamp then = std::max(breaker.next_event(model.now, kAllProbing).value_or(model.now),
                                      breaker.next_round(model.now, kAllProbing).value_or(model.now));
      RC_ASSERT(then - model.now <= 31s);
      RC_ASSERT(breaker.most_events(then, kAllProbing) > 0U);
      RC_ASSERT(breaker.most_retries(then, kAllProbing) > 0U);
      RC_ASSERT(breaker.most_retries(model.now, {}) == Breaker::kAll);
    }
  });
}

TEST_CASE("circuit breaker pauses that the user has configured double each time, whatever the store's rules") {
  Breaker usual;
  Breaker chosen(BreakerOptions::parse("1s,30s"));
  for (const Duration time : {0s, 1s, 3s, 10s})
    for (Breaker* breaker : {&usual, &chosen}) breaker->refused(kNow + time, 0s, kAllProbing, false);
  CHECK(usual.probe_time() == kNow + 12s);
  CHECK(chosen.probe_time() == kNow + 18s);
}

}  // namespace
}  // namespace waybill::test
