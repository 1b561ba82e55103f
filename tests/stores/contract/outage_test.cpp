// A destination that stays down is paused, and events of Waybill's own say so and say when it is back.

#include "waybill/outage.hpp"

#include <nlohmann/json.hpp>

#include "contract/subscription_fixture.hpp"
#include "engine/gate_driver.hpp"
#include "waybill/forwarding_repository.hpp"

namespace waybill::test {
namespace {

/// Refuses what the test says, as a full disk or a crash between two transactions would.
class RefusingStore final : public ForwardingRepository {
 public:
  using ForwardingRepository::ForwardingRepository;
  std::vector<AppendResult> append_if_room(std::span<const NewEvent> events) override {
    if (appends) throw StorageError(*appends, "no event");
    std::vector<AppendResult> results = inner_->append_if_room(events);
    notes = notes || notes_after_append;
    return results;
  }
  bool replace_note(std::string_view name, std::string_view expected, std::string_view value) override {
    if (notes) throw StorageError(ErrorCode::full, "no note");
    return inner_->replace_note(name, expected, value);
  }

  std::optional<ErrorCode> appends;
  bool notes{false};
  bool notes_after_append{false};
};

class WithOutage : public Subscribed {
 protected:
  WithOutage() { subscribers.options.relay.claim.ordering = Ordering::none; }
  ~WithOutage() { relay.reset(); }

  /// The subscription "one" is paused after an hour, and its receiver is down.
  void begin(const Outcome& answer = Outcome::unavailable("refused")) {
    Subscription one = subscription_named("one");
    one.pause_after = 1h;
    one.attempts = 1000;
    subscribe(one);
    subscribers["one"].answer = [=](const Event&) { return answer; };
  }
  void pass(Duration length, int times = 1) {
    for (int time = 0; time < times; ++time) {
      wait(length);
      drain();
      drain();  // The watch rests for a second after each look.
    }
  }
  void go_down() {
    append({"e1"});
    pass(1h, 2);
  }
  RefusingStore& relay_on_refusing_store() {
    refusing = std::make_unique<RefusingStore>(database->open());
    relay = subscribers.relay(*refusing);
    return *refusing;
  }
  bool is_paused() { return stats_of("one").outage.has_value(); }
  std::vector<Event> notices() {
    std::vector<Event> events = store->query({}, {});
    std::erase_if(events, [](const Event& event) { return !event.event_type.starts_with("waybill."); });
    return events;
  }
  Numbers told() {
    Numbers words;
    for (const Event& event : notices()) words.push_back(event.event_type.substr(event.event_type.rfind('.') + 1));
    return words;
  }

  std::unique_ptr<RefusingStore> refusing;
};

TEST_CASE_METHOD(WithOutage, "a receiver that stays down is paused, probed rarely, and resumed when it is back",
                 "[built-in]") {
  begin();
  append({"e1", "e2"});
  pass(0s);
  const Timestamp since = now();
  pass(59min);
  CHECK_FALSE(is_paused());
  pass(1min);
  CHECK(is_paused());
  subscribers["one"].offered.clear();
  pass(1min, 10);
  CHECK(subscribers["one"].offered.size() == 2);
  CHECK(told() == Numbers{"paused"});  // The notice waits for this very receiver, and brings no further one.

  subscribers["one"].answer = {};
  pass(5min);
  CHECK_FALSE(is_paused());
  REQUIRE(told() == Numbers{"paused", "resumed"});
  CHECK(subscribers["one"].taken.size() == 4);
  const nlohmann::json payload = nlohmann::json::parse(notices().back().event_payload);
  CHECK(payload["name"] == "one");
  CHECK(payload["error"] == "refused");
  CHECK(payload["down_since"] == format_time(since));
  CHECK(payload["resumed_by"].is_null());
}

TEST_CASE_METHOD(WithOutage, "no automatic pause happens without pause_after, or if a delivery ends the outage",
                 "[built-in]") {
  subscribe(subscription_named("plain"));
  subscribers["plain"].answer = [](const Event&) { return Outcome::unavailable("refused"); };
  begin();
  append({"e1"});
  pass(0s);
  const auto down = std::exchange(subscribers["one"].answer, {});
  pass(50min);
  subscribers["one"].answer = down;
  append({"e2"});
  pass(50min, 2);
  CHECK(told().empty());
}

TEST_CASE_METHOD(WithOutage, "a receiver that fails three different events is paused automatically, but not after two",
                 "[built-in]") {
  begin(Outcome::retry("HTTP 500"));
  append({"e1", "e2"});
  pass(1h, 3);
  CHECK_FALSE(is_paused());
  append({"e3"});
  pass(1h, 2);
  CHECK(is_paused());
  subscribers["one"].offered.clear();
  pass(5min);
  CHECK(subscribers["one"].offered.size() == 1);
  CHECK(told() == Numbers{"paused"});
}

TEST_CASE_METHOD(WithOutage, "resuming by hand lifts an automatic pause at once, and restarts the outage timer",
                 "[built-in]") {
  begin();
  go_down();
  CHECK(subscriptions().resume("one", "alice"));
  CHECK_FALSE(subscriptions().resume("one", "bob"));
  REQUIRE(told() == Numbers{"paused", "resumed"});
  CHECK(nlohmann::json::parse(notices().back().event_payload)["resumed_by"] == "alice");
  subscribers["one"].offered.clear();
  pass(0s);
  CHECK_FALSE(subscribers["one"].offered.empty());
  pass(59min);
  CHECK_FALSE(is_paused());
  pass(1min);
  CHECK(told() == Numbers{"paused", "resumed", "paused"});
}

TEST_CASE_METHOD(WithOutage,
                 "a receiver's recovery does not lift a manual pause, and removing the subscription clears its outage",
                 "[built-in]") {
  begin();
  go_down();
  pause("one", true);
  subscribers["one"].answer = {};
  pass(1h, 2);
  CHECK(subscribers["one"].taken.empty());
  CHECK(stats_of("one").subscription.paused);
  REQUIRE(subscriptions().remove("one"));
  CHECK(paused_destinations(*store).empty());
  CHECK(told() == Numbers{"paused"});
}

TEST_CASE_METHOD(WithOutage, "each automatic pause and resume is announced once, even with several relays that restart",
                 "[built-in]") {
  begin();
  append({"e1"});
  const auto connection = database->open();
  const auto other = subscribers.relay(*connection, "relay-b");
  for (int turn = 0; turn < 5; ++turn) {
    relay.reset();
    pass(20min);
    subscribers.drain(*other);
  }
  CHECK(told() == Numbers{"paused"});
  subscribers["one"].answer = {};
  pass(5min);
  // The other relay has last seen the receiver down, and has nothing left to try.
  for (int turn = 0; turn < 2; ++turn) {
    wait(2h);
    subscribers.drain(*other);
  }
  CHECK(told() == Numbers{"paused", "resumed"});
}

TEST_CASE_METHOD(WithOutage,
                 "a pause is announced exactly once, even if the relay dies just before or after announcing it",
                 "[built-in]") {
  begin();
  RefusingStore& dying = relay_on_refusing_store();
  const bool dies_after = GENERATE(false, true);
  dying.notes_after_append = dies_after;
  if (!dies_after) dying.appends = ErrorCode::unavailable;
  go_down();
  CHECK(is_paused());
  CHECK(told().size() == (dies_after ? 1 : 0));
  relay.reset();
  pass(0s);
  CHECK(told() == Numbers{"paused"});
}

TEST_CASE_METHOD(WithOutage,
                 "an automatic pause holds even if the store refuses its metadata entry or its announcement",
                 "[built-in]") {
  begin();
  RefusingStore& full = relay_on_refusing_store();
  full.notes = true;
  go_down();
  subscribers["one"].offered.clear();
  pass(1min, 4);
  CHECK(subscribers["one"].offered.empty());
  full.notes = false;
  full.appends = ErrorCode::invalid;  // The store never will, so the event is given up.
  pass(1min);
  CHECK(is_paused());
  full.appends.reset();
  pass(1min);
  CHECK(told().empty());
}

TEST_CASE_METHOD(WithOutage, "a clock that steps back delays a probe by one interval at most", "[built-in]") {
  begin();
  append({"e1"});
  pass(0s);
  clock().advance(-240h);
  pass(1min, 2);
  pass(1h);
  CHECK(is_paused());
  clock().advance(-240h);
  subscribers["one"].answer = {};
  pass(5min, 2);
  CHECK(told() == Numbers{"paused", "resumed"});
}

class BoundedOutage : public Contract {
 protected:
  BoundedOutage() : Contract(bounded_kinds()) {}
};

TEST_CASE_METHOD(BoundedOutage,
                 "announcements of a route's pause wait for room in a full store instead of dropping events",
                 "[local][built-in]") {
  restart({.max_events = 2, .drop_oldest = GENERATE(false, true)});
  append({"e1", "e2"});
  const auto gate = std::make_shared<Gate>();
  OutageWatch watch({{Outage::key_of_route({}), "*=test:", gate, 1h}});
  Duration stopwatch{0};
  const auto try_after = [&](Duration time, const Outcome& outcome) {
    clock().advance(time);
    HeldPass pass = take_pass(*gate, 1, now());
    REQUIRE(pass.events() == 1);
    report_to(*gate, pass, std::span(&outcome, 1), now());
    watch.look(*store, stopwatch += time);
  };
  try_after(1h, Outcome::unavailable("refused"));
  try_after(1h, Outcome::unavailable("refused"));
  CHECK(gate->next_time(now()) == now() + kLongestProbeInterval);
  try_after(5min, Outcome::delivered());
  CHECK(paused_destinations(*store).empty());
  CHECK(store->stats({}).dropped == 0);

  finish_by_route(*store);
  CHECK(watch.look(*store, stopwatch + 1s));
  const std::vector<Event> events = claim();
  REQUIRE(events.size() == 2);
  CHECK(events[0].event_type == kPausedEventType);
  CHECK(events[1].event_type == kResumedEventType);
  CHECK(watch.next_look() == std::nullopt);
}

}  // namespace
}  // namespace waybill::test
