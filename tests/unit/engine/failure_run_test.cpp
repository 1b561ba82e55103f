// How relays share a destination's run of failures through the store, and when they end it without a delivery.

#include "engine/engine_fixture.hpp"
#include "engine/flow/outage_note.hpp"
#include "engine/gate_driver.hpp"

namespace waybill::test {
namespace {

class WithStoredRun : public Engine {
 protected:
  [[nodiscard]] EndpointFailureRun failing_now(FailureUnit unit = {}) const {
    return {std::move(unit), {clock->now(), clock->now(), true, 0, clock->now()}};
  }
  void store_runs(const EndpointFailureRuns& runs) {
    (void)edit_outages(*store, [&](StoredOutages& all) { set_stored_failure_runs(all, "route:*", runs); });
  }
  [[nodiscard]] EndpointFailureRuns stored_runs() {
    return stored_failure_runs(edit_outages(*store, [](StoredOutages&) {}), "route:*");
  }
  void look_for(Duration length) {
    for (const Duration end = stopwatch + length; stopwatch < end; stopwatch += 1s, clock->advance(1s))
      (void)watch.look(*store, stopwatch);
  }
  /// Watches a destination that always has failed events left.
  void follow_and_count_searches() {
    watch.follow({{"route:*", "*", gate, {}, [this](IEventRepository&, const FailureUnit&, bool) {
                     clock->advance(100ms);
                     return ++searches > 0;
                   }}});
  }
  void fail_events(std::size_t count, const std::string& topic) {
    destination->answer = [](std::span<const Event> events) {
      return std::vector(events.size(), Outcome::retry("no"));
    };
    for (std::size_t number = 0; number < count; ++number) append(make_event(topic + std::to_string(number), topic));
    Relay relay = make_relay();
    while (relay.step().claimed > 0) continue;
  }

  const std::shared_ptr<Gate> gate{std::make_shared<Gate>()};
  OutageWatch watch{{}, [this](LogLevel, std::string_view line) { log.emplace_back(line); }};
  Duration stopwatch{0};
  int searches{0};
};

TEST_CASE_METHOD(WithStoredRun, "storing the same failures again leaves the entry as it is, so nothing is written") {
  StoredOutages all;
  for (const char* key : {"route:a", "route:b"}) set_stored_failure_runs(all, key, {failing_now()});
  const StoredOutages before = all;
  set_stored_failure_runs(all, "route:a", {failing_now()});
  CHECK(all == before);
}

TEST_CASE_METHOD(WithStoredRun, "failures that were stored for an earlier URL of the route are dropped") {
  const FailureUnit of_topic{{.topic = true}, {"orders", {}, {}}};
  store_runs({failing_now(of_topic), failing_now({{.event_type = true}, {{}, "PAID", {}}})});
  watch.follow({{"route:*", "*", gate}});
  look_for(1s);
  REQUIRE(stored_runs().size() == 1);
  CHECK(stored_runs().front().unit == of_topic);
}

TEST_CASE_METHOD(WithStoredRun,
                 "a destination that can't be searched for failed events stays failing, without a warning") {
  store_runs({failing_now()});
  watch.follow({{"route:*", "*", gate, 1h}});
  look_for(1min);
  CHECK(gate->state().failing_since);
  CHECK(log.empty());
}

TEST_CASE_METHOD(WithStoredRun, "a slow search for failed events is repeated seldom") {
  store_runs({failing_now()});
  follow_and_count_searches();
  look_for(15s);
  CHECK(searches == 1);
}

TEST_CASE_METHOD(WithStoredRun, "events that were never tried are no failed events") {
  append({"E1"});
  CHECK_FALSE(has_failed_events(*store, {}, {}, false));
}

TEST_CASE_METHOD(WithStoredRun, "an endpoint may have failed events if those of others fill the whole sample") {
  const std::size_t others = GENERATE(199U, 200U);
  fail_events(others, "other");
  CHECK(has_failed_events(*store, {}, {{.topic = true}, {"orders", {}, {}}}, false) == (others == 200));
}

TEST_CASE_METHOD(WithStoredRun, "announcing a pause that another relay has already removed changes nothing") {
  StoredOutage outage{{"route:*", "*", clock->now()}};
  outage.paused = outage.ended_at = clock->now();
  (void)edit_outages(*store, [&](StoredOutages& all) { all.push_back({{"route:other", "other", clock->now()}}); });
  StoredOutages known{outage};
  announce_outages(*store, known, {});
  REQUIRE(known.size() == 1);
  CHECK(known.front().key == "route:other");
}

TEST_CASE_METHOD(Engine, "an outage is logged once a minute, and not at each probe") {
  destination->answer = [](std::span<const Event> events) {
    return std::vector(events.size(), Outcome::unavailable("refused"));
  };
  append({"E1"});
  Relay relay = make_relay();
  for (int second = 0; second < 59; ++second, clock->advance(1s)) (void)relay.step();
  CHECK(destination->calls > 3);
  CHECK(log.size() == 1);
}

}  // namespace
}  // namespace waybill::test
