// Destinations that go away and come back.

#include "waybill/outage.hpp"

#include "engine/engine_fixture.hpp"
#include "engine/gate_driver.hpp"
#include "waybill/forwarding_repository.hpp"

namespace waybill::test {
namespace {

using Numbers = std::vector<std::string>;

std::vector<Outcome> down(std::span<const Event> events) {
  return std::vector<Outcome>(events.size(), Outcome::unavailable("connection refused"));
}

TEST_CASE_METHOD(Engine, "an outage burns no attempt, and the backlog drains at once when it ends") {
  append({"a", "b", "c"});
  destination->answer = down;
  Relay relay = make_relay();
  const StepResult first = relay.step();
  REQUIRE(first.released == 3);
  REQUIRE(first.next_due == clock->now() + 1s);
  (void)relay.step();
  REQUIRE(get("a").publish_status == Status::pending);
  REQUIRE(get("a").retry_count == 0);
  REQUIRE(destination->calls == 1);

  clock->advance(1s);
  REQUIRE(relay.step().claimed == 1);  // the probe fails: one event only was tried
  REQUIRE(destination->seen == Numbers{"a", "b", "c", "a"});
  clock->advance(999ms);
  REQUIRE(relay.step().claimed == 0);
  clock->advance(1ms);
  destination->answer = nullptr;
  REQUIRE(relay.step().delivered == 1);  // one event goes first, then twice as many each time
  REQUIRE(relay.step().delivered == 2);
  (void)relay.step();
  for (const char* number : {"a", "b", "c"}) {
    REQUIRE(get(number).publish_status == Status::succeeded);
    REQUIRE(get(number).retry_count == 0);
  }
}

TEST_CASE_METHOD(Engine, "a TransportError is an outage") {
  append({"a"});
  destination->answer = [](auto) -> std::vector<Outcome> { throw TransportError("no route to host"); };
  Relay relay = make_relay();
  REQUIRE(relay.step().released == 1);
  REQUIRE(relay.routes().front().gate->state().last_error == "no route to host");
}

TEST_CASE_METHOD(Engine, "a route that is down does not hold back the others") {
  auto healthy = std::make_shared<Destination>();
  destination->answer = down;
  std::vector<Route> routes;
  routes.push_back(make_route("down", destination));
  routes.push_back(make_route("*", healthy));
  Relay relay = make_relay(std::move(routes));
  for (int number = 0; number < 500; ++number) append(make_event("down-" + std::to_string(number), "down"));
  (void)relay.step();
  for (int number = 0; number < 50; ++number) append(make_event("up-" + std::to_string(number), "up"));
  (void)relay.step();
  REQUIRE(healthy->delivered.size() == 50);
  REQUIRE(destination->calls == 1);
}

TEST_CASE_METHOD(Engine, "10,000 events wait for a destination and drain as soon as it is back, a few at first") {
  constexpr std::size_t kEvents = 10'000;
  std::vector<NewEvent> events;
  for (std::size_t number = 0; number < kEvents; ++number) events.push_back(make_event("e" + std::to_string(number)));
  REQUIRE(store->append(events).size() == kEvents);
  destination->answer = down;
  Relay relay = make_relay();
  for (int second = 0; second < 3600; ++second) {
    (void)relay.step();
    clock->advance(1s);
  }
  // The first batch, some 20 probes while the pause grows, and then one each 30 s.
  CHECK(destination->calls < 3600 / 30 + 25);
  CHECK(destination->seen.size() == 100 + destination->calls - 1);

  clock->advance(30s);
  std::vector<std::size_t> batches;
  destination->answer = [&](auto batch) {
    batches.push_back(batch.size());
    return std::vector<Outcome>(batch.size(), Outcome::delivered());
  };
  while (relay.step().claimed > 0) {  // the clock stands still: nothing waits for anything
  }
  CHECK(std::vector(batches.begin(), batches.begin() + 9) ==
        std::vector<std::size_t>{1, 2, 4, 8, 16, 32, 64, 100, 100});
  CHECK(destination->delivered.size() == kEvents);
  CHECK(store->stats({}).of(Status::succeeded) == kEvents);
  for (const Event& event : store->query({}, {kEvents, false, {}})) {
    if (event.retry_count == 0) continue;
    FAIL_CHECK(event.event_no << " lost an attempt");
    break;
  }
}

TEST_CASE_METHOD(Engine, "a failed probe that is the event's own fault closes the breaker") {
  append({"bad", "good"});
  destination->answer = down;
  Relay relay = make_relay();
  (void)relay.step();
  clock->advance(1s);
  destination->answer = [](auto events) {
    return answer_each(events, [](const Event& event) {
      return event.event_no == "bad" ? Outcome::rejected("400") : Outcome::delivered();
    });
  };
  (void)relay.step();  // the destination answered: it is up
  (void)relay.step();
  (void)relay.step();
  REQUIRE(is_dead(get("bad")));
  REQUIRE(get("good").publish_status == Status::succeeded);
}

TEST_CASE_METHOD(Engine, "a retried event that meets an outage keeps its count") {
  append({"a"});
  destination->answer = [](auto events) { return std::vector<Outcome>(events.size(), Outcome::retry("500")); };
  Relay relay = make_relay();
  (void)relay.step();
  (void)relay.step();
  clock->advance(1min);
  destination->answer = down;
  (void)relay.step();
  (void)relay.step();
  REQUIRE(get("a").retry_count == 1);
  clock->advance(10s);
  destination->answer = nullptr;
  (void)relay.step();
  (void)relay.step();
  REQUIRE(get("a").publish_status == Status::succeeded);
}

TEST_CASE_METHOD(Engine, "a destination that is gone for good is told") {
  append({"a"});
  destination->answer = [this](auto events) {
    destination->finished = "the reader is gone";
    return down(events);
  };
  Relay relay = make_relay();
  REQUIRE(relay.step().finished == "the reader is gone");
  (void)relay.finish();
  REQUIRE(get("a").publish_status == Status::pending);
  REQUIRE(get("a").retry_count == 0);
}

/// Lets a test refuse what an OutageWatch asks of its store, or act just before it.
class WatchedRepository final : public ForwardingRepository {
 public:
  using ForwardingRepository::ForwardingRepository;

  std::optional<std::string> note(std::string_view name) override {
    ++reads;
    if (refuses_reads) throw StorageError(ErrorCode::denied, "no right to read");
    return inner_->note(name);
  }
  bool replace_note(std::string_view name, std::string_view expected, std::string_view value) override {
    ++writes;
    if (refuses_writes) throw StorageError(ErrorCode::full, "no room");
    if (before_write) std::exchange(before_write, {})();
    return !loses_races && inner_->replace_note(name, expected, value);
  }
  std::vector<AppendResult> append_if_room(std::span<const NewEvent> events) override {
    offered.push_back(events.front().event_type);
    if (events.front().event_type.ends_with(refused_type)) throw StorageError(refusal, "not taken");
    return inner_->append_if_room(events);
  }

  bool refuses_reads{false};
  bool refuses_writes{false};
  bool loses_races{false};
  std::function<void()> before_write;
  std::string refused_type{"none"};  ///< Events whose type ends with this are refused.
  ErrorCode refusal{ErrorCode::full};
  int reads{0};
  int writes{0};
  std::vector<std::string> offered;  ///< The types of all events that were to be appended.
};

/// One destination that is paused after an hour of failures.
class WatchedDestination : public Engine {
 protected:
  WatchedDestination() { follow(1h); }

  void follow(std::optional<Duration> pause_after) { watch.follow({{key, "orders", gate, pause_after}}); }
  void report(const Outcome& outcome) {
    HeldPass pass = take_pass(*gate, 0, clock->now());
    report_to(*gate, pass, std::span(&outcome, 1), clock->now());
  }
  bool look_after(Duration time) {
    clock->advance(time);
    return watch.look(watched, stopwatch += time);
  }
  void fail_after(Duration time, const std::string& error = "refused") {
    report(Outcome::unavailable(error));
    (void)look_after(time);
  }
  bool deliver_after(Duration time) {
    report(Outcome::delivered());
    return look_after(time);
  }
  void go_down() {
    fail_after(1s);
    fail_after(1h);
    REQUIRE(is_paused());
  }
  bool is_paused() const { return gate->probe_interval() > 0s; }
  /// Returns the last word of the type of each event in the store.
  Numbers told() {
    Numbers words;
    for (const Event& event : store->query({}, {1000, false, {}}))
      words.push_back(event.event_type.substr(event.event_type.rfind('.') + 1));
    return words;
  }
  std::ptrdiff_t lines_with(std::string_view words) const {
    return std::count_if(log.begin(), log.end(), [&](const auto& line) { return line.find(words) != line.npos; });
  }

  std::string key{"route:*:orders"};
  WatchedRepository watched{make_memory_repository(database)};
  std::shared_ptr<Gate> gate{std::make_shared<Gate>()};
  OutageWatch watch{{}, [this](LogLevel, std::string_view line) { log.emplace_back(line); }};
  Duration stopwatch{0};
};

TEST_CASE_METHOD(WatchedDestination, "failed probes leave the time and the error of a pause as they were") {
  go_down();
  const std::vector<Outage> paused = paused_destinations(*store);
  REQUIRE(paused.size() == 1);
  const int writes = watched.writes;
  fail_after(5min, "another error");
  CHECK(paused_destinations(*store).at(0).paused == paused[0].paused);
  CHECK(paused_destinations(*store).at(0).error == "refused");
  CHECK(watched.writes == writes);
  CHECK(told() == Numbers{"paused"});
  CHECK(lines_with("orders is paused") == 1);
}

TEST_CASE_METHOD(WatchedDestination, "a clock that is set for the first time does not make an outage long") {
  clock->set(Timestamp{10min});
  fail_after(1s);
  clock->set(kNow);
  fail_after(1s);
  CHECK_FALSE(is_paused());
  fail_after(1h);
  CHECK(is_paused());
}

TEST_CASE_METHOD(WatchedDestination, "a destination that is paused after a short time is probed as often") {
  follow(10s);
  go_down();
  CHECK(gate->probe_interval() == 10s);
}

TEST_CASE_METHOD(WatchedDestination, "a failure that a delivery has followed begins no outage") {
  report(Outcome::unavailable("refused"));
  (void)deliver_after(1s);
  fail_after(2h);
  CHECK_FALSE(is_paused());
}

TEST_CASE_METHOD(WatchedDestination,
                 "the store is asked at once when an outage begins or ends, else once a second or not at all") {
  (void)look_after(0s);
  watched.reads = 0;
  (void)look_after(1h);
  CHECK(watched.reads == 0);
  CHECK_FALSE(watch.next_look());
  (void)deliver_after(0s);
  CHECK(watched.reads == 1);
  (void)deliver_after(1ms);
  CHECK(watched.reads == 1);
  fail_after(1ms);
  CHECK(watched.reads == 2);
  fail_after(1ms);
  CHECK(watched.reads == 2);
  (void)deliver_after(1ms);
  CHECK(watched.reads == 3);
}

TEST_CASE_METHOD(WatchedDestination, "a store that refuses the note is asked once a second, and warned of once") {
  watched.refuses_writes = true;
  fail_after(1s);
  (void)deliver_after(1ms);
  CHECK(watched.reads == 1);
  fail_after(1s);
  CHECK(watched.reads == 2);
  CHECK(lines_with("can't be noted") == 1);
  watched.refuses_writes = false;
  fail_after(1s);
  watched.refuses_writes = true;
  fail_after(1h);
  CHECK(lines_with("can't be noted") == 2);
}

TEST_CASE_METHOD(WatchedDestination, "a relay that pauses nothing does not warn of notes that it may not read") {
  follow(std::nullopt);
  watched.refuses_reads = true;
  fail_after(1s);
  CHECK(watched.reads == 1);
  CHECK(log.empty());
}

TEST_CASE_METHOD(WatchedDestination, "a relay that pauses nothing notes no outage") {
  follow(std::nullopt);
  fail_after(1s);
  fail_after(1ms);
  CHECK(watched.reads == 1);
  CHECK(watched.writes == 0);
}

TEST_CASE_METHOD(WatchedDestination, "a reload keeps the start of an outage that the store has not taken yet") {
  watched.refuses_writes = true;
  fail_after(1s);
  const Timestamp since = clock->now();
  report(Outcome::unavailable("refused"));
  follow(1h);
  watched.refuses_writes = false;
  (void)look_after(1h);
  CHECK(paused_destinations(*store).at(0).since == since);
}

TEST_CASE_METHOD(WatchedDestination, "a delivery from before a destination was watched lifts no pause") {
  go_down();
  gate = std::make_shared<Gate>();
  report(Outcome::delivered());
  follow(1h);
  (void)look_after(0s);
  CHECK(is_paused());
}

TEST_CASE_METHOD(WatchedDestination, "the end of a run notes an outage's last failure, and else waits for no store") {
  (void)look_after(0s);
  report(Outcome::delivered());
  watch.last_look(watched);
  CHECK(watched.reads == 1);
  fail_after(1s);
  clock->advance(1h);
  report(Outcome::unavailable("refused"));
  watch.last_look(watched);
  CHECK(told() == Numbers{"paused"});
}

TEST_CASE_METHOD(WatchedDestination, "a destination that a person resumes is tried at once") {
  go_down();
  HeldPass probe = take_pass(*gate, 1, clock->now());
  REQUIRE(probe.events() == 1);
  report_to(*gate, probe, std::vector{Outcome::unavailable("refused")}, clock->now());
  (void)watch.look(watched, stopwatch += 1s);
  REQUIRE(resume_destination(*store, key, ""));
  CHECK(store->query({}, {}).at(1).event_payload.find(R"("resumed_by":"unknown")") != std::string::npos);
  CHECK(watch.look(watched, stopwatch + 1s));
  CHECK(take_pass(*gate, 1, clock->now()).events() == 1);
  CHECK(lines_with("orders is resumed") == 1);
}

TEST_CASE_METHOD(WatchedDestination, "resume works on a full store, and a relay tells of it later") {
  go_down();
  watched.refused_type = "resumed";
  CHECK(resume_destination(watched, key, "alice"));
  CHECK(paused_destinations(*store).empty());
  (void)look_after(1s);
  CHECK(watch.next_look());
  watched.refused_type = "none";
  CHECK(look_after(1s));
  CHECK(told() == Numbers{"paused", "resumed"});
}

TEST_CASE_METHOD(WatchedDestination, "a pause is told once although the event of its end is refused") {
  watched.refused_type = "paused";
  go_down();
  watched.refused_type = "resumed";
  watched.offered.clear();
  (void)deliver_after(1s);
  CHECK(lines_with("can't be noted or told") == 1);
  CHECK_FALSE(look_after(1s));
  watched.refused_type = "none";
  (void)look_after(1s);
  CHECK(std::count(watched.offered.begin(), watched.offered.end(), kPausedEventType) == 1);
  CHECK(told() == Numbers{"paused", "resumed"});
}

TEST_CASE_METHOD(WatchedDestination, "an event about an outage that the table can never take is logged and given up") {
  watched.refused_type = "paused";
  watched.refusal = ErrorCode::invalid;
  go_down();
  (void)look_after(1s);
  CHECK(lines_with("is left out") == 1);
  watched.refused_type = "resumed";
  CHECK(resume_destination(watched, key, "alice"));
  CHECK(store->note("outages").value_or("").empty());
}

TEST_CASE_METHOD(WatchedDestination, "a full store is owed the events of a hundred outages at most") {
  watched.refused_type = "";
  go_down();
  (void)deliver_after(1s);
  std::string hundred;
  for (int outage = 0; outage < 100; ++outage) hundred += store->note("outages").value();
  store->set_note("outages", hundred);
  go_down();
  (void)deliver_after(1s);
  CHECK(store->note("outages") == hundred);
}

TEST_CASE_METHOD(WatchedDestination, "a destination that is forgotten while its pause is told stays forgotten") {
  watched.refused_type = "paused";
  go_down();
  watched.refused_type = "none";
  watched.before_write = [&] { forget_destination(*store, key); };
  (void)look_after(1s);
  CHECK(paused_destinations(*store).empty());
  CHECK_FALSE(is_paused());
}

TEST_CASE_METHOD(WatchedDestination, "resume reports a busy store when others always change the note first") {
  go_down();
  watched.loses_races = true;
  CHECK_THROWS_AS(resume_destination(watched, key, "alice"), StorageError);
  CHECK(paused_destinations(*store).size() == 1);
}

TEST_CASE_METHOD(WatchedDestination, "a destination whose key is longer than an aggregate's id has its events too") {
  key = "route:*:" + std::string(200, 'x');
  follow(1h);
  go_down();
  CHECK(told() == Numbers{"paused"});
}

TEST_CASE_METHOD(WatchedDestination, "what can't be read in the note of the outages counts as not there") {
  const std::string paused = R"("paused":"2026-01-01T00:00:00Z","told":"pause")";
  store->set_note("outages", "no JSON\n{" + paused + "}\n{\"key\":12345," + paused + "}\n{\"key\":\"" + key + "\"," +
                                 paused +
                                 ",\"since\":\"once\",\"probe_interval\":\"often\",\"new\":[1]}\n{\"key\":\"cut");
  (void)look_after(0s);
  REQUIRE(paused_destinations(*store).size() == 1);
  CHECK(gate->probe_interval() == kLongestProbeInterval);
  CHECK(deliver_after(1s));
  CHECK(told() == Numbers{"resumed"});
}

}  // namespace
}  // namespace waybill::test
