// Scheduled events under Ordering::aggregate, for routes with and without write-once, and for subscriptions.

#include <algorithm>

#include "contract/subscription_fixture.hpp"
#include "simulation/chance.hpp"
#include "support/seed.hpp"
#include "waybill/write_once.hpp"

namespace waybill::test {
namespace {

/// Returns events that are due at that time, in turn for so many aggregates: A, B and so on.
std::vector<NewEvent> reminders(int count, Timestamp due, int aggregates = 1) {
  std::vector<NewEvent> events = make_events("reminder", count);
  for (std::size_t at = 0; at < events.size(); ++at) {
    events[at].aggregate_id = std::string(1, static_cast<char>('A' + static_cast<int>(at) % aggregates));
    events[at].next_retry_time = due;
  }
  return events;
}

std::size_t make_due(IEventRepository& store, const std::string& number, Timestamp due) {
  EventFilter filter;
  filter.event_no = number;
  return store.change(filter, {EventChange::Kind::set_due_time, {}, due}, 1);
}

/// All events are of the aggregate A, and each check leaves it without an event that holds it.
class Scheduling : public Contract {
 protected:
  /// It is shorter than write-once keeps its list of new events, and its partitions without traffic.
  static constexpr Duration kSoon = 100ms;
  using Contract::Contract;

  void add(const std::string& number, std::optional<Duration> due_in = {}, Duration age = 0s) {
    NewEvent event = make_event(number, "A");
    event.create_time = now() - age;
    if (due_in) event.next_retry_time = now() + *due_in;
    REQUIRE(append(event).status == AppendStatus::inserted);
  }
  IEventRepository& relay() { return worker ? *worker : *store; }
  std::vector<Event> take(std::size_t limit = 10) {
    ClaimResult result = relay().claim(ordered_request(limit));
    for (int again = 0; again < 5 && result.events.empty() && result.more; ++again)
      result = relay().claim(ordered_request(limit));
    return result.events;
  }
  Event take_one(const std::string& number, std::size_t limit = 10) {
    const std::vector<Event> events = take(limit);
    REQUIRE(numbers_of(events) == Numbers{number});
    return events.front();
  }
  void end(const Event& event, Command command = Command::succeed, std::optional<Timestamp> again = {}) {
    Settlement settlement = settlement_of(event, command);
    settlement.next_retry_time = again;
    REQUIRE(test::settle(relay(), settlement) == SettleStatus::applied);
  }

  void check_that_it_takes_its_turn() {
    add("tomorrow", 24h);
    add("timeout", kSoon, 1h);
    add("paid");
    end(take_one("paid"));
    add("shipped");
    clock().advance(kSoon);
    const Event timeout = take_one("timeout", 1);
    CHECK(take().empty());
    end(timeout);
    end(take_one("shipped"));
  }

  void check_that_it_waits_for_a_later_delivery() {
    add("overtaken", kSoon, 1h);
    add("slow");
    const Event slow = take_one("slow");
    clock().advance(kSoon);
    CHECK(take().empty());
    end(slow, Command::fail, now() + kSoon);
    end(take_one("overtaken"));
    clock().advance(kSoon);
    end(take_one("slow"));
  }

  void check_that_other_waits_hold() {
    add("early", kSoon, kShortestSchedule - kSoon);
    add("follower");
    for (const Command command : {Command::release, Command::fail, Command::succeed}) {
      CHECK(take().empty());
      clock().advance(kSoon);
      end(take_one("early", 1), command, command == Command::succeed ? std::nullopt : std::optional(now() + kSoon));
    }
    end(take_one("follower"));
  }

  void check_all() {
    check_that_it_takes_its_turn();
    check_that_it_waits_for_a_later_delivery();
    check_that_other_waits_hold();
  }

  std::optional<WriteOnce> mode;
  std::unique_ptr<IEventRepository> worker;
};

/// Its relay has delivered a full batch as usual, so it goes on without claims.
class SchedulingOnce : public Scheduling {
 protected:
  SchedulingOnce() : Scheduling(outbox_kinds()) {
    worker = mode.emplace(WriteOnceOptions{.owner = "a", .most_unwritten = 0}).wrap(database->open());
    append({"first1", "first2"});
    for (const Event& event : take(2)) end(event);
  }
};

TEST_CASE_METHOD(Scheduling, "a scheduled event holds up nothing until it is due, and then takes its turn",
                 "[ordering]") {
  check_that_it_takes_its_turn();
}

TEST_CASE_METHOD(Scheduling, "a scheduled event waits for a later one in progress, but not for its retry",
                 "[ordering]") {
  check_that_it_waits_for_a_later_delivery();
}

TEST_CASE_METHOD(Scheduling, "a retry, a postponed event and one due within 5s of its creation hold their aggregate",
                 "[ordering]") {
  check_that_other_waits_hold();
}

TEST_CASE_METHOD(Scheduling, "a scheduled event that is moved to a later time lets its followers go", "[ordering]") {
  add("moved", 3s);
  add("follower");
  CHECK(take().empty());
  REQUIRE(make_due(*store, "moved", now() + 6s) == 1);
  (void)take_one("follower");
}

TEST_CASE_METHOD(SchedulingOnce, "write-once: scheduled events have the same place in the order as with claims",
                 "[ordering][built-in]") {
  add("unclaimed");
  const Event event = take_one("unclaimed");
  REQUIRE(status_of("unclaimed") == Status::pending);
  end(event);
  check_all();
}

TEST_CASE_METHOD(SchedulingOnce, "write-once: a scheduled event that is sent early holds the events already listed",
                 "[ordering][built-in]") {
  add("reminder", 24h);
  for (const char* number : {"a1", "a2", "a3"}) add(number);
  end(take_one("a1", 1));
  REQUIRE(make_due(*store, "reminder", now()) == 1);
  std::vector<Event> taken;
  for (int claims = 0; claims < 4; ++claims)
    for (const Event& event : take(1)) taken.push_back(event);
  CHECK(taken.size() == 1);
}

TEST_CASE_METHOD(Scheduling, "thousands of scheduled events in an aggregate do not change its order",
                 "[ordering][large]") {
  (void)store->append(reminders(2500, now() + GENERATE(5min, 60min)));
  check_all();
}

TEST_CASE_METHOD(SchedulingOnce, "write-once: thousands of scheduled events in an aggregate do not change its order",
                 "[ordering][large][built-in]") {
  (void)store->append(reminders(2500, now() + GENERATE(5min, 60min)));
  check_all();
}

TEST_CASE_METHOD(SchedulingOnce, "more scheduled events than a claim reads by state do not change the order",
                 "[ordering][large][built-in]") {
  worker.reset();
  (void)store->append(reminders(20'100, now() + 5min));
  check_all();
}

TEST_CASE_METHOD(Scheduling, "a scheduled event waits for one in progress that is hundreds of due events later",
                 "[ordering][large]") {
  add("overtaken", kSoon, 1h);
  append_many("other", 1, 600, now() + kSoon);
  add("slow");
  (void)take_one("slow");
  clock().advance(kSoon);
  CHECK(numbers_of(take(2)) == Numbers{"other1", "other2"});
}

/// Plays random commands beside thousands of scheduled events, and returns what each claim has taken.
std::vector<Numbers> claims_beside_reminders(const StoreKind& kind, std::uint64_t seed) {
  const std::unique_ptr<TestDatabase> database = kind.make({});
  const std::unique_ptr<IEventRepository> store = database->open();
  ManualClock& clock = database->clock();
  simulation::Chance chance(seed);
  (void)store->append(reminders(2000, clock.now() + 720h, 2));
  // The rows of a user's table get into its delivery table a part at a time.
  for (const auto other = database->open(); other->claim(ordered_request()).more;) {
  }
  std::vector<Numbers> claims;
  std::vector<Event> held;
  for (int round = 0; round < 100; ++round) {
    // One long run makes the claims read more new events than they do at first.
    const bool is_long_run = round == 70;
    std::vector<NewEvent> events = make_events("e" + std::to_string(round) + "-", is_long_run ? 120 : 2);
    for (NewEvent& event : events) {
      event.aggregate_id = is_long_run ? "A" : chance.one_of<const char*>({"A", "B", "C"});
      if (!is_long_run && chance.permille(400))
        event.next_retry_time = clock.now() + chance.one_of<Duration>({5s, 6s, 20s, 11min});
    }
    (void)store->append(events);
    const DeadHead dead_head = chance.permille(200) ? DeadHead::block : DeadHead::skip;
    const ClaimResult claimed = store->claim(ordered_request(chance.one_of<std::size_t>({1, 3, 20}), dead_head));
    claims.push_back(numbers_of(claimed.events));
    held.insert(held.end(), claimed.events.begin(), claimed.events.end());
    std::vector<Settlement> settlements;
    for (const Event& event : std::exchange(held, {})) {
      if (chance.permille(200)) {
        held.push_back(event);
        continue;
      }
      const Command other = chance.one_of<Command>({Command::fail, Command::release, Command::reject});
      Settlement& one = settlements.emplace_back(settlement_of(event, chance.permille(800) ? Command::succeed : other));
      if (one.command == Command::fail || one.command == Command::release) one.next_retry_time = clock.now() + 8s;
    }
    (void)store->settle(settlements);
    clock.advance(round == 50 ? 10min : chance.one_of<Duration>({0s, 1s, 5s, 10s}));
  }
  return claims;
}

TEST_CASE("beside thousands of scheduled events in few aggregates, every store claims what memory claims",
          "[ordering][large]") {
  const std::uint64_t seed = test_seed();
  const std::vector<Numbers> expected = claims_beside_reminders(reference_kind(), seed);
  REQUIRE(std::count(expected.begin(), expected.end(), Numbers{}) < 80);
  for (const StoreKind& kind : store_kinds()) {
    const std::vector<Numbers> claims = claims_beside_reminders(kind, seed);
    for (std::size_t at = 0; at < claims.size(); ++at) {
      INFO(kind.name << ", WAYBILL_TEST_SEED=" << seed << ", claim " << at);
      REQUIRE(claims[at] == expected[at]);
    }
  }
}

// --- Subscriptions ---

TEST_CASE_METHOD(Subscribed, "a scheduled delivery holds up nothing until it is due, and then takes its turn",
                 "[built-in]") {
  subscribe(subscription_named("one"));
  append_delayed("tomorrow", "a", 24h);
  append_delayed("timeout", "a", 30s);
  append_to("a", {"paid"});
  refuse("one", "paid", Outcome::retry("HTTP 500"));
  drain();
  CHECK(subscribers["one"].offered == Numbers{"paid"});
  wait(45s);
  refuse("one", "timeout", Outcome::retry("HTTP 500"));
  drain();
  CHECK(subscribers["one"].offered == Numbers{"paid", "timeout"});
  subscribers["one"].answer = {};
  append_to("a", {"shipped"});
  wait(30s);  // The retry of `paid` is due, but it is behind that of `timeout` now.
  drain();
  CHECK(subscribers["one"].taken.empty());
  wait(1min);
  drain();
  CHECK(subscribers["one"].taken == Numbers{"timeout", "paid", "shipped"});
}

TEST_CASE_METHOD(Subscribed, "a scheduled delivery waits for a later one that is under way", "[built-in]") {
  subscribe(subscription_named("one"));
  append_delayed("timeout", "a", 6s);
  append_to("a", {"slow"});
  const auto elsewhere = database->open();
  const auto other = subscribers.relay(*elsewhere, "relay-b");
  const SubscriptionRelay::Step step = other->step(1);
  REQUIRE(step.result.claimed == 1);
  for (const auto& deliver : step.deliveries) deliver();  // Only the next step records the outcome.
  wait(6s);
  drain();
  CHECK(subscribers["one"].offered == Numbers{"slow"});
  subscribers.drain(*other);
  CHECK(subscribers["one"].offered == Numbers{"slow", "timeout"});
}

TEST_CASE_METHOD(Subscribed, "a delivery due within 5s of its creation holds its aggregate, unless it is moved",
                 "[built-in]") {
  subscribe(subscription_named("one"));
  append_delayed("early", "a", kShortestSchedule);
  append_delayed("moved", "b", kShortestSchedule);
  append_to("a", {"a2"});
  append_to("b", {"b2"});
  drain();
  CHECK(subscribers["one"].offered.empty());
  REQUIRE(make_due(*store, "moved", now() + 1h) == 1);
  wait(kShortestSchedule);
  drain();
  CHECK(subscribers["one"].offered == Numbers{"early", "a2", "b2"});
}

TEST_CASE_METHOD(Subscribed, "a scheduled delivery is not overtaken while hundreds are due before it", "[built-in]") {
  subscribers.options.relay.claim.limit = 20;
  subscribe(subscription_named("one"));
  append_many("other", 1, 250, now() + 1min);
  append_delayed("tomorrow", "a", 24h);
  append_delayed("late", "a", 3min);
  append_delayed("soon", "a", 30s);
  drain();
  wait(3min);
  append_to("a", {"new"});
  drain();
  Numbers taken = subscribers["one"].taken;
  CHECK(std::erase_if(taken, [](const std::string& number) { return number.starts_with("other"); }) == 250);
  CHECK(taken == Numbers{"late", "soon", "new"});
}

}  // namespace
}  // namespace waybill::test
