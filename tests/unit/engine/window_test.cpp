// A relay that delivers beside its steps. The test is both of its threads.

#include <thread>

#include "engine/runner_fixture.hpp"
#include "engine/window_fixture.hpp"
#include "waybill/forwarding_repository.hpp"

namespace waybill::test {
namespace {

class Windowed : public Engine {
 protected:
  using Names = std::vector<std::string>;

  Windowed() {
    options.claim.owner = "relay-a";
    options.claim.ordering = Ordering::aggregate;
    options.stopwatch = [this] { return clock->now().time_since_epoch(); };
    options.on_work = [this] { is_delivering = true; };
    options.on_outcomes = [] {};
  }

  void start(IEventRepository* repository = nullptr, std::unique_ptr<ITransport> transport = {}) {
    std::vector<Route> routes;
    routes.push_back(make_route("*", destination));
    routes.front().transport = transport ? std::move(transport) : std::make_unique<SlotTransport>(slots);
    relay = std::make_unique<Relay>(
        repository != nullptr ? *repository : *store, std::move(routes), options, [] { return 0.0; }, telemetry);
  }
  void deliver() { is_delivering = is_delivering && relay->deliver(Duration{0}); }
  /// Steps and delivers until only time can change anything.
  void run() {
    if (!relay) start();
    for (int round = 0; round < 10'000; ++round) {
      deliver();
      const StepResult step = relay->step();
      if (step.claimed == 0 && !step.more && relay->step_due_in() != Duration{0}) return;
    }
    FAIL("the relay does not come to rest");
  }
  /// Lets the time pass, and steps only when the relay has asked for it.
  void run_for(Duration length) {
    for (const Timestamp end = clock->now() + length; clock->now() < end;) {
      deliver();
      const Duration due = relay->step_due_in().value_or(Duration::max());
      clock->advance(std::min<Duration>(due, end - clock->now()));
      if (relay->step_due_in() == Duration{0}) run();
    }
  }
  void append_each(const std::string& prefix, int count, const std::string& aggregate = {},
                   const std::string& topic = "orders") {
    for (int at = 0; at < count; ++at) append(make_event(prefix + std::to_string(at), topic, aggregate));
  }
  /// Shows the window that the destination is quick, so that it takes whole batches.
  void warm_up() {
    slots.answer = all_but_slow;
    append_each("warm", 20);
    run();
  }
  /// Appends the event "suspect", and claims it for a relay that crashes. Its lease runs out after a second.
  void append_suspect() {
    NewEvent suspect = make_event("suspect");
    suspect.max_retry_count = 2;
    append(suspect);
    ClaimRequest crashed = options.claim;
    crashed.lease = 1s;
    (void)store->claim(crashed);
  }
  [[nodiscard]] std::uint64_t count(Status status) { return store->stats({}).of(status); }

  Slots slots;
  bool is_delivering{false};
  std::unique_ptr<Relay> relay;
};

TEST_CASE_METHOD(Windowed, "a hanging delivery delays neither other events nor the recording of their outcomes") {
  options.claim.ordering = GENERATE(Ordering::none, Ordering::aggregate);
  slots.answer = all_but_slow;
  append({"slow"});
  append_each("e", 500);
  run();
  run_for(1s);
  CHECK(count(Status::succeeded) == 500);
  append({"later"});
  run();
  CHECK(slots.has_begun("later"));
  run_for(options.record_within);
  CHECK(get("later").publish_status == Status::succeeded);
  CHECK(relay->in_flight().size() == 1);
  slots.answers["slow"] = Outcome::delivered();
  run();
  CHECK(relay->settled());
  CHECK(slots.begun.size() == 502);
}

TEST_CASE_METHOD(Windowed, "when deliveries are slow, a worker claims only one event for each slot") {
  append_each("job", 50);
  run();
  for (int job = 0; job < 20; ++job) {
    CHECK(count(Status::in_progress) == 4);
    run_for(3s);
    slots.answers["job" + std::to_string(job)] = Outcome::delivered();
    run_for(options.record_within / 10);
    CHECK(slots.under_way.size() == 4);
  }
  CHECK(relay->routes().front().gate->is_slow());
}

TEST_CASE_METHOD(Windowed, "events that were claimed ahead are released when deliveries turn out to be slow") {
  warm_up();
  append_each("slow", 60);
  run();
  CHECK(count(Status::in_progress) == 60);
  run_for(2s);
  CHECK(count(Status::in_progress) == 4);
  CHECK(get("slow59").retry_count == 0);
}

TEST_CASE_METHOD(Windowed, "a relay that was frozen releases the events that it had claimed instead of sending them") {
  append({"a", "b"});
  start();
  CHECK(relay->step().claimed == 2);
  clock->advance(3s);
  deliver();
  CHECK(slots.begun.empty());
  CHECK(relay->finish().released == 2);
}

TEST_CASE_METHOD(Windowed, "many events queued behind a slow one in its aggregate do not block other aggregates") {
  warm_up();
  append(make_event("slow", "orders", "hot"));
  append_each("follower", 300, "hot");
  append({"other"});
  run();
  run_for(250ms);
  CHECK(slots.has_begun("other"));
  CHECK_FALSE(slots.has_begun("follower0"));
}

TEST_CASE_METHOD(Windowed, "a few events behind a slow one stay claimed while they keep no other event out") {
  warm_up();
  append(make_event("slow", "orders", "hot"));
  append_each("follower", 3, "hot");
  run();
  run_for(1s);
  CHECK(count(Status::in_progress) == 4);
}

TEST_CASE_METHOD(Windowed,
                 "without order, events queued behind a hanging one in its aggregate do not block other aggregates") {
  options.claim.ordering = Ordering::none;
  warm_up();
  append(make_event("slow", "orders", "hot"));
  append_each("follower", 150, "hot");
  append({"other"});
  run();
  run_for(2100ms);
  CHECK(slots.has_begun("other"));
  CHECK_FALSE(slots.has_begun("follower0"));
}

TEST_CASE_METHOD(Windowed, "without order, the backlog of one aggregate arrives in sequence, and takes few claims") {
  options.claim.ordering = Ordering::none;
  std::size_t claims = 0;
  options.on_claim = [&] { ++claims; };
  append_each("e", 150, "hot");
  run();
  Names expected;
  for (int number = 0; number < 150; ++number) {
    run_for(210ms);
    slots.answers[expected.emplace_back("e" + std::to_string(number))] = Outcome::delivered();
    run();
  }
  CHECK(slots.begun == expected);
  CHECK(claims <= 250);
}

TEST_CASE_METHOD(Windowed, "a sender that overlaps claims fills many slots from one batch of one aggregate") {
  options.claim.ordering = Ordering::none;
  slots.overlaps_claims = true;
  slots.count = 12;
  append_each("job", 200, "same");
  run();
  deliver();
  CHECK(slots.under_way.size() == 12);
}

TEST_CASE_METHOD(Windowed,
                 "after a failure, the aggregate's later events are sent only if the ordering rules allow it") {
  options.claim.ordering = GENERATE(Ordering::none, Ordering::aggregate);
  options.claim.dead_head = GENERATE(DeadHead::block, DeadHead::skip);
  const bool is_fatal = GENERATE(false, true);
  append_each("e", 3, "A");
  run();
  CHECK(slots.begun == Names{"e0"});
  slots.answers["e0"] = is_fatal ? Outcome::rejected("400") : Outcome::retry("500");
  run();
  CHECK(slots.has_begun("e1") ==
        (options.claim.ordering == Ordering::none || (is_fatal && options.claim.dead_head == DeadHead::skip)));
  CHECK_FALSE(slots.has_begun("e2"));
}

TEST_CASE_METHOD(Windowed, "events of one aggregate run side by side only without order, and if the sender allows it") {
  options.claim.ordering = GENERATE(Ordering::none, Ordering::aggregate);
  slots.overlaps_claims = GENERATE(false, true);
  append_each("job", 30, "same");
  run();
  deliver();
  CHECK(slots.under_way.size() == (options.claim.ordering == Ordering::none && slots.overlaps_claims ? 4 : 1));
}

TEST_CASE_METHOD(Windowed, "a worker has at most one unacknowledged batch, or two with the overlap option") {
  options.claim.limit = 10;
  options.overlap = GENERATE(false, true);
  warm_up();
  append_each("e", 100);
  while (relay->step().more) continue;
  deliver();
  CHECK(slots.begun.size() - 20 == (options.overlap ? 20 : 10));
  CHECK(count(Status::succeeded) == 20);
}

TEST_CASE_METHOD(Windowed,
                 "an outage, a pause or a stop releases the events not yet started, and lets those in flight finish") {
  const std::string trouble = GENERATE("outage", "pause", "stop");
  warm_up();
  append_each("slow", 20);
  run();
  if (trouble == "outage") slots.answers["slow0"] = Outcome::unavailable("down");
  if (trouble == "pause") relay->routes().front().gate->set_paused(true);
  if (trouble == "stop") relay->request_stop();
  run();
  CHECK(count(Status::in_progress) == slots.under_way.size());
  slots.answer = [](const Event&) { return Outcome::delivered(); };
  run();
  CHECK(relay->finish().under_way == 0);
  CHECK(slots.begun.size() == 24);
  CHECK(count(Status::succeeded) == (trouble == "outage" ? 23 : 24));
}

TEST_CASE_METHOD(Windowed, "after an event times out, a different event is used as the next probe") {
  slots.answer = all_but_slow;
  append({"slow"});
  run();
  run_for(10s);
  Outcome silence = Outcome::unavailable("no answer");
  silence.in_doubt = true;
  slots.answers["slow"] = silence;
  run();
  append({"good"});
  clock->advance(1s);
  run();
  CHECK(slots.begun.at(1) == "good");
}

TEST_CASE_METHOD(Windowed, "a slow topic uses at most half of the concurrent deliveries, so other topics get through") {
  slots.count = 8;
  slots.shared_by.topic = true;
  slots.answer = all_but_slow;
  append_each("slow", 100, {}, "sick");
  run();
  run_for(1500ms);
  for (const auto& [number, begun] : slots.under_way) slots.answers[number] = Outcome::delivered();
  run();
  CHECK(slots.under_way.size() == 4);
  append(make_event("good", "healthy"));
  run();
  CHECK(slots.has_begun("good"));
}

TEST_CASE_METHOD(Windowed,
                 "an event that may crash the relay is not sent together with deliveries that have just begun") {
  append_suspect();
  append({"slow"});
  run();
  clock->advance(1100ms);
  run();
  CHECK(get("suspect").retry_count == 1);
  CHECK_FALSE(slots.has_begun("suspect"));
  run_for(1s);
  run();
  CHECK(slots.has_begun("suspect"));
}

TEST_CASE_METHOD(Windowed, "an event that may crash the relay gets its turn in a steady stream of slow deliveries") {
  slots.count = 16;
  append_suspect();
  append({"slow"});
  run();
  for (int second = 0; second < 10; ++second) {
    append_each("slow-" + std::to_string(second) + '-', 1);
    run();
    run_for(1s);
  }
  CHECK(slots.has_begun("suspect"));
  CHECK(get("suspect").version == 3);  // It was claimed by the relay that crashed, once in vain, and now.
}

TEST_CASE_METHOD(Windowed, "an event that may crash its relay is not claimed again and again while a batch is sent") {
  options.overlap = true;
  options.claim.limit = 1;
  start(nullptr, make_transport(destination));
  append({"quick"});
  run();
  append_suspect();
  append({"slow"});
  (void)relay->step();
  clock->advance(1100ms);
  // These steps run while the transport has the batch.
  destination->answer = [this](std::span<const Event> events) {
    for (int step = 0; step < 20; ++step) (void)relay->step();
    return std::vector(events.size(), Outcome::delivered());
  };
  deliver();
  REQUIRE(destination->delivered == Names{"quick", "slow"});
  CHECK(get("suspect").version == 2);
}

TEST_CASE_METHOD(Windowed, "an exception from the transport costs only one of the events in flight an attempt") {
  append({"a", "b"});
  run();
  slots.answer = [](const Event&) -> Outcome { throw std::runtime_error("broken"); };
  deliver();
  CHECK(relay->finish().retried == 1);
  CHECK(get("a").retry_count + get("b").retry_count == 1);
  CHECK(count(Status::in_progress) == 0);
}

TEST_CASE_METHOD(Windowed, "a store error loses no outcome of concurrent deliveries") {
  struct Failing final : ForwardingRepository {
    using ForwardingRepository::ForwardingRepository;
    ExchangeResult exchange(std::span<const Settlement> settlements, const ClaimRequest& request) override {
      if (++exchanges == 1) throw StorageError(ErrorCode::unavailable, "away");
      return inner_->exchange(settlements, request);
    }
    int exchanges{0};
  } failing(make_memory_repository(database));
  slots.answer = all_but_slow;
  append_each("e", 10);
  start(&failing);
  (void)relay->step();
  deliver();
  CHECK_THROWS_AS(relay->step(), StorageError);
  CHECK(relay->step().delivered == 4);
  run();
  CHECK(count(Status::succeeded) == 10);
  CHECK(slots.begun.size() == 10);
}

TEST_CASE_METHOD(Windowed, "a batch-only transport delivers within the relay's step, unless overlap is on") {
  options.claim.limit = 2;
  options.overlap = GENERATE(false, true);
  append_each("e", 10);
  start(nullptr, make_transport(destination));
  (void)relay->step();
  CHECK(is_delivering == options.overlap);
  CHECK(destination->calls == (options.overlap ? 0 : 1));
  deliver();
  while (options.overlap && relay->step().more) continue;
  CHECK(count(Status::in_progress) == (options.overlap ? 4 : 2));
  while (!relay->settled()) run();
  (void)relay->finish();
  CHECK(count(Status::succeeded) == 10);
  CHECK(destination->calls == 5);
}

TEST_CASE("deliver_batch() skips an aggregate's later events after a failure, and delivers other aggregates") {
  Slots slots;
  slots.answer = [](const Event& event) {
    return event.event_no == "a1" ? Outcome::retry("500") : Outcome::delivered();
  };
  std::vector<Event> events(4);
  for (std::size_t at = 0; const char* number : {"a1", "b1", "a2", "b2"}) {
    events[at].event_no = number;
    events[at++].aggregate_id = number[0];
  }
  const std::vector<Outcome> outcomes = SlotTransport(slots).deliver(events, 1min);
  using enum Outcome::Kind;
  std::vector<Outcome::Kind> kinds(outcomes.size());
  std::transform(outcomes.begin(), outcomes.end(), kinds.begin(), [](const Outcome& one) { return one.kind; });
  CHECK(kinds == std::vector{retry, delivered, not_attempted, delivered});
  CHECK(slots.begun == std::vector<std::string>{"a1", "b1", "b2"});
}

TEST_CASE_METHOD(Running, "two runners with overlapping batches and shared partitions deliver each event once") {
  options.overlap = options.drain = true;
  options.partition_group = "all";
  options.relay.claim.limit = 10;
  options.relay.claim.ordering = GENERATE(Ordering::none, Ordering::aggregate);
  append(2000);
  RelayRunner first = make_runner();
  options.relay.claim.owner = "second";
  RelayRunner second = make_runner();
  RunSummary other;
  std::thread running([&] { other = second.run(); });
  const RunSummary summary = first.run();
  running.join();
  CHECK(summary.total.delivered + other.total.delivered == 2000);
  CHECK(stats().of(Status::succeeded) == 2000);
  CHECK(make_memory_repository(database)->note("partitions all") == "");
}

}  // namespace
}  // namespace waybill::test
