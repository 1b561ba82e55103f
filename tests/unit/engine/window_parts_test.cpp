// A window by itself, with its gate and its measure of speed. window_test.cpp has windows within relays.

#include "engine/relay/window.hpp"
#include "support/catch.hpp"
#include "support/manual_clock.hpp"
#include "waybill/relay.hpp"

namespace waybill::test {
namespace {

using namespace std::chrono_literals;

/// A window of four slots.
class BareWindow {
 protected:
  BareWindow() { window.set_sender(4); }
  /// Each name is both the aggregate and the topic of an event.
  [[nodiscard]] std::vector<Event> events_of(std::initializer_list<const char*> names) {
    std::vector<Event> events;
    for (const char* name : names) {
      Event& event = events.emplace_back();
      event.id = ++last_id_;
      event.topic = event.aggregate_id = name;
    }
    return events;
  }
  void add(std::initializer_list<const char*> names, Duration start_deadline = Duration::max()) {
    (void)window.add(events_of(names),
                     {.budget_per_delivery = 10s, .start_deadline = start_deadline, .flow_time_at_zero = kNow});
  }
  void send(const char* name, const Outcome& outcome) {
    add({name});
    BegunEvent* const one = window.begin_next();
    REQUIRE(one != nullptr);
    now += 10ms;
    window.end(*one, outcome);
    (void)window.take_ended();
  }

  Duration now{0};
  Route route;
  Window window{[this] { return now; }, route.gate.get(), &route.retry};

 private:
  std::int64_t last_id_{0};
};

TEST_CASE_METHOD(BareWindow, "a follower begins only once, and not after its claim's deadline") {
  add({"a", "a", "a"}, 2s);
  BegunEvent* const first = window.begin_next();
  BegunEvent* const second = window.begin_follower(*first);
  REQUIRE(second != nullptr);
  CHECK(window.begin_follower(*first) == nullptr);
  now = 2s;
  CHECK(window.begin_follower(*second) == nullptr);
}

TEST_CASE_METHOD(BareWindow, "a delivery that outlasts its claim's deadline is reported once") {
  add({"a"}, 2s);
  (void)window.begin_next();
  now = 2s;
  CHECK(window.release_overdue_events());
  CHECK_FALSE(window.release_overdue_events());
}

TEST_CASE_METHOD(BareWindow, "for borrowed events, a window returns the outcomes but not the events") {
  const std::vector<Event> events = events_of({"a", "b"});
  window.add_borrowed(events, {});
  window.end(*window.begin_next(), Outcome::delivered());
  const EndedEvents ended = window.take_ended().at(0);
  CHECK(ended.outcomes.size() == 1);
  CHECK(ended.events.empty());
}

TEST_CASE_METHOD(BareWindow, "claimed events of a paused address go back unsent, and those behind them are sent") {
  Outcome refused = Outcome::unavailable("refused");
  refused.endpoint = {.topic = true};
  send("paused", refused);
  add({"paused", "well"});
  const std::vector<BegunEvent*> begun =
      GENERATE(false, true) ? window.begin_batch() : std::vector{window.begin_next()};
  REQUIRE(begun.size() == 1);
  CHECK(begun.front()->event->topic == "well");
  CHECK(window.load().ready_to_record == 1);
}

TEST_CASE_METHOD(BareWindow, "a receiver that is down gets one request at first, but a whole batch") {
  Outcome gateway = Outcome::unavailable("HTTP 502");
  gateway.in_doubt = true;
  send("a", gateway);
  add({"b", "c"});
  SECTION("requests") {
    CHECK(window.begin_next() != nullptr);
    CHECK(window.begin_next() == nullptr);
  }
  SECTION("a batch") { CHECK(window.begin_batch().size() == 2); }
}

TEST_CASE_METHOD(BareWindow, "a follower that meets a rate limit in a probe is never passed") {
  using Kind = Outcome::Kind;
  Outcome overloaded = Outcome::unavailable("HTTP 503 or 429");
  overloaded.in_doubt = overloaded.overloaded = true;
  const int variant = GENERATE(0, 1, 2);
  overloaded.never_counts = variant == 1;
  (void)window.add(events_of({"a", "a", "a"}), {.dead_head = DeadHead::skip,
                                                .budget_per_delivery = 10s,
                                                .flow_time_at_zero = kNow,
                                                .probe_roles = {{true, 1}, {true, 0}, {true, 0}}});
  const auto answer = [&](std::int64_t id, const Outcome& outcome) {
    BegunEvent* const one = window.begin_next();
    REQUIRE(one != nullptr);
    REQUIRE(one->event->id == id);
    window.end(*one, outcome);
  };
  const bool is_head_overloaded = variant == 2;
  answer(1, is_head_overloaded ? overloaded : Outcome::retry("HTTP 500"));
  answer(2, overloaded);
  REQUIRE(window.begin_next() == nullptr);
  if (is_head_overloaded) {
    CHECK(window.take_ended().at(0).outcomes.size() == 3);
    return;
  }
  CHECK(window.time_to_paced_start() == 1s);
  now += 1s;
  SECTION("it arrives") {
    answer(2, Outcome::delivered());
    const std::vector<Outcome> outcomes = window.take_ended().at(0).outcomes;
    CHECK(outcomes.at(0).kind == Kind::rejected);
    CHECK(outcomes.at(1).kind == Kind::delivered);
  }
  SECTION("it is refused again") {
    answer(2, overloaded);
    const std::vector<Outcome> outcomes = window.take_ended().at(0).outcomes;
    CHECK(outcomes.at(0).kind == Kind::retry);
    CHECK(outcomes.at(1).kind == (overloaded.never_counts ? Kind::unavailable : Kind::not_attempted));
    CHECK(outcomes.at(2).kind == Kind::not_attempted);
  }
}

TEST_CASE_METHOD(BareWindow, "a sender waits for answers only until the rate lets the next event begin") {
  CHECK(window.await_paced_start(1s) == 1s);
  Outcome overloaded = Outcome::unavailable("HTTP 429");
  overloaded.in_doubt = overloaded.never_counts = overloaded.overloaded = true;
  for (int count = 0; count < 20; ++count) send("a", Outcome::delivered());
  for (int count = 0; count < 13; ++count) send("b", overloaded);  // A third of the last tries.
  now += 200ms;                                                    // The first request under the new limit waits too.
  add({"c", "d"});
  REQUIRE(window.begin_next() != nullptr);
  REQUIRE(window.begin_next() == nullptr);
  const Duration wait = window.await_paced_start(1s);
  CHECK((wait > 0s && wait < 200ms));
  now += wait;
  CHECK(window.begin_next() != nullptr);
}

TEST_CASE("outcomes are recorded at once when they are as many as a claim") {
  const WindowLimits limits{.claim_size = 10, .max_record_delay = 250ms, .store_may_have_more = false};
  CHECK(outcome_record_deadline({.under_way = 1, .ready_to_record = 9}, limits) == 250ms);
  CHECK(outcome_record_deadline({.under_way = 1, .ready_to_record = 10}, limits) == 0ms);
}

TEST_CASE("the measured speed of a destination is changed neither by idle time nor by a late reading of the clock") {
  const auto speed_after = [](Duration idle, Duration lateness) {
    DeliveryTimeAverage average;
    Duration now{0};
    for (int count = 0; count < 10; ++count) {
      average.advance_to(1, 1, now += 10ms);
      average.count_finished_delivery();
    }
    average.advance_to(0, 1, now += idle);
    average.advance_to(1, 1, now - lateness);
    average.advance_to(1, 1, now + 100ms);
    average.count_finished_delivery();
    return average.events_deliverable_in(1s, 1);
  };
  const std::size_t usual = speed_after(0s, 0s);
  CHECK((usual > 40 && usual < 60));
  CHECK(speed_after(1h, 0s) == usual);
  CHECK(speed_after(0s, 50ms) == usual);
}

}  // namespace
}  // namespace waybill::test
