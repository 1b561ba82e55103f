// Delivery without claims, on every store that has Waybill's own table.

#include "waybill/write_once.hpp"

#include <algorithm>
#include <deque>
#include <map>
#include <set>

#include "contract/subscription_fixture.hpp"
#include "core/internal/store_services.hpp"
#include "core/internal/write_once_table.hpp"
#include "support/delivery_records.hpp"
#include "support/property.hpp"

namespace waybill::test {
namespace {

std::vector<Settlement> outcomes_of(const std::vector<Event>& events, Command command = Command::succeed) {
  std::vector<Settlement> outcomes;
  outcomes.reserve(events.size());
  for (const Event& event : events) outcomes.push_back(settlement_of(event, command));
  return outcomes;
}

bool are_all(const std::vector<SettleStatus>& statuses, SettleStatus wanted) {
  return std::all_of(statuses.begin(), statuses.end(), [&](SettleStatus one) { return one == wanted; });
}

/// Delivers all that it gets until nothing is left to claim.
Numbers deliver_all(IEventRepository& relay, const ClaimRequest& request) {
  Numbers all;
  for (ClaimResult claimed = relay.claim(request); !claimed.events.empty() || claimed.more;) {
    for (const Event& event : claimed.events) all.push_back(event.event_no);
    claimed = relay.exchange(outcomes_of(claimed.events), request).claimed;
  }
  return all;
}

class WritingOnce : public Contract {
 protected:
  WritingOnce() : Contract(outbox_kinds()) {}

  std::unique_ptr<IEventRepository> start(const std::string& owner, bool purge = false) {
    mode.emplace(WriteOnceOptions{.owner = owner, .purge = purge});
    return mode->wrap(database->open());
  }
  /// Starts a relay that has delivered a full batch as usual, so that it goes on without claims.
  void start_busy(bool purge = false) {
    worker = start("a", purge);
    append({"first1", "first2"});
    REQUIRE(deliver_all(*worker, claim_request(2)).size() == 2);
  }
  std::vector<Event> take(const ClaimRequest& request = claim_request()) { return worker->claim(request).events; }
  /// Leaves e1 and e2 in a delivery record, and e3 undelivered. Returns the record's name.
  std::string record_two() {
    append_many("e", 1, 3);
    return leave_delivery_record(*store, {get("e1"), get("e2")}, now());
  }

  std::optional<WriteOnce> mode;
  std::unique_ptr<IEventRepository> worker;
};

TEST_CASE_METHOD(WritingOnce,
                 "write-once: a row is not updated until its event is delivered, and then looks like any success",
                 "[built-in]") {
  start_busy();
  append({"e"});
  const Event before = get("e");
  const Timestamp sent = now();
  const std::vector<Event> taken = take();
  REQUIRE(numbers_of(taken) == Numbers{"e"});
  CHECK(get("e") == before);
  CHECK(take().empty());
  clock().advance(1s);
  CHECK(test::succeed(*worker, taken[0]) == SettleStatus::applied);
  Event expected = before;
  REQUIRE(apply(expected, CommandInput{Command::claim, sent, "x", 0, 30s, {}, {}}));
  REQUIRE(apply(expected, CommandInput{Command::succeed, now(), "x", 1, {}, {}, {}}));
  expected.update_time = now();
  CHECK(get("e") == expected);
  CHECK(test::succeed(*worker, taken[0]) == SettleStatus::fenced);
}

TEST_CASE_METHOD(WritingOnce, "write-once: marking a range of ids as delivered skips the scheduled events within it",
                 "[built-in]") {
  start_busy();
  append_many("a", 1, 100);
  append_many("later", 1, 1, now() + 1h);
  append_many("b", 1, 3);
  append_many("later", 2, 2, now() + 1h);
  append_many("c", 1, 100);
  append_many("later", 3, 3, now() + 1h);
  CHECK(deliver_all(*worker, claim_request(1000)).size() == 203);
  for (const char* number : {"a1", "a100", "b1", "b3", "c1", "c100"}) CHECK(status_of(number) == Status::succeeded);
  for (const char* number : {"later1", "later2", "later3"}) CHECK(status_of(number) == Status::pending);
}

TEST_CASE_METHOD(WritingOnce, "a claim of listed ids does not touch a row whose id now belongs to another event",
                 "[built-in]") {
  append({"meant", "other"});
  const Event other = get("other");
  const ClaimRestriction restriction{.scope = ClaimRestriction::Scope::listed,
                                     .ids = {get("meant").id, other.id},
                                     .is_meant = [](const Event& row) { return row.event_no == "meant"; }};
  ClaimRequest request = claim_request(2);
  request.restriction = &restriction;
  CHECK(numbers_of(store->claim(request).events) == Numbers{"meant"});
  CHECK(get("other") == other);
}

TEST_CASE_METHOD(WritingOnce, "write-once: under light traffic events are claimed normally, and no partition is leased",
                 "[built-in]") {
  worker = start("a");
  for (const char* number : {"e1", "e2", "e3"}) {
    append({number});
    const std::vector<Event> taken = take();
    CHECK(status_of(number) == Status::in_progress);
    CHECK(worker->exchange(outcomes_of(taken), claim_request()).claimed.events.empty());
    clock().advance(10s);
  }
  CHECK(store->note("partitions ").value_or("").empty());
}

TEST_CASE_METHOD(WritingOnce,
                 "write-once: a failure counts an attempt and blocks its aggregate, and a release does neither",
                 "[built-in]") {
  start_busy();
  for (const char* number : {"x1", "x2"}) append(make_event(number, "x"));
  append({"other"});
  const std::vector<Event> taken = take(ordered_request());
  std::vector<Settlement> outcomes = outcomes_of(taken, Command::release);
  REQUIRE(outcomes.size() == 3);
  outcomes[0].command = Command::fail;
  outcomes[0].next_retry_time = now() + 2s;
  CHECK(are_all(worker->settle(outcomes), SettleStatus::applied));
  CHECK(get("x1").retry_count == 1);
  CHECK(store->attempts(taken[0].id).size() == 1);
  CHECK(get("x2").version == 0);
  CHECK(deliver_all(*worker, ordered_request()) == Numbers{"other"});
  CHECK(worker->claim(ordered_request()).next_due == now() + 2s);
  clock().advance(2s);
  CHECK(deliver_all(*worker, ordered_request()) == Numbers{"x1", "x2"});
}

TEST_CASE_METHOD(WritingOnce, "write-once: in a burst, the rows of each batch are written before the next is taken",
                 "[built-in]") {
  start_busy();
  append_many("e", 1, 650);
  std::size_t delivered = 0;
  for (std::vector<Event> taken = take(); !taken.empty();) {
    delivered += taken.size();
    taken = worker->exchange(outcomes_of(taken), claim_request()).claimed.events;
    CHECK(store->stats({}).of(Status::succeeded) == delivered + 2);
  }
  CHECK(delivered == 650);
}

TEST_CASE_METHOD(WritingOnce, "write-once: the events of a delivery record from 0.6.0 are not repeated", "[built-in]") {
  const bool has_crashed = GENERATE(false, true);
  if (has_crashed) start_busy();
  record_two();
  const Timestamp delivered = now();
  worker = start("b");
  if (has_crashed) CHECK(worker->claim(claim_request()).limited);
  clock().advance(31s);
  CHECK(deliver_all(*worker, claim_request()) == Numbers{"e3"});
  CHECK(get("e1").published_time == delivered);
  CHECK(delivery_records(*store).empty());
}

TEST_CASE_METHOD(WritingOnce, "write-once: a damaged or mismatched delivery record loses no event", "[built-in]") {
  start_busy();
  const std::string name = record_two();
  const std::string text = *store->note(name);
  store->set_note(name, GENERATE_COPY(as<std::string>{}, "", text.substr(0, text.rfind(' ')), text + "!",
                                      text.substr(0, text.find(':')) + ":1 1"));
  mode->resign(*store);
  worker = start("b");
  Numbers numbers = deliver_all(*worker, claim_request());
  std::sort(numbers.begin(), numbers.end());
  CHECK(numbers == Numbers{"e1", "e2", "e3"});
  CHECK(delivery_records(*store).empty());
}

TEST_CASE_METHOD(WritingOnce, "write-once: cancel skips events that are delivered, but not those in flight",
                 "[built-in]") {
  start_busy();
  append_many("e", 1, 3);
  const std::vector<Event> taken =
      worker->exchange(outcomes_of(take(claim_request(2))), claim_request()).claimed.events;
  CHECK(store->cancel({}, "not wanted", 10) == 1);
  CHECK(status_of("e1") == Status::succeeded);
  (void)worker->settle(outcomes_of(taken));
  CHECK(deliver_all(*worker, claim_request()).empty());
  CHECK(status_of("e3") == Status::cancelled);
}

TEST_CASE_METHOD(WritingOnce, "write-once: a relay that has lost its partitions is fenced and changes no row",
                 "[built-in]") {
  start_busy();
  append_many("e", 1, 3);
  const std::vector<Event> stale = take(claim_request(3));
  clock().advance(20s);
  CHECK(worker->extend({{token_of(stale[0])}}, 30s).at(0) == SettleStatus::applied);
  const auto other = start("b");
  clock().advance(29s);
  CHECK(other->claim(claim_request()).events.empty());
  clock().advance(2s);
  CHECK(are_all(other->settle(outcomes_of(other->claim(claim_request(1)).events, Command::release)),
                SettleStatus::applied));
  const std::vector<Event> before = store->query({}, {});
  std::vector<Settlement> outcomes = outcomes_of(stale);
  outcomes[1].command = Command::reject;
  CHECK(are_all(worker->settle(outcomes), SettleStatus::fenced));
  CHECK(store->query({}, {}) == before);
}

TEST_CASE_METHOD(WritingOnce, "write-once: a partition moves to another relay only after its events are acknowledged",
                 "[built-in]") {
  start_busy();
  append_many("e", 1, 200);
  const std::vector<Event> under_way = take(claim_request(200));
  const auto other = start("b");
  const auto look = [&] {
    clock().advance(300ms);
    CHECK(take().empty());
    const ClaimResult result = other->claim(claim_request());
    CHECK(result.events.empty());
    return result.limited;
  };
  CHECK((look() && look()));
  CHECK(are_all(worker->settle(outcomes_of(under_way)), SettleStatus::applied));
  CHECK_FALSE(look());
  append_many("later", 1, 100);
  const std::size_t first = deliver_all(*worker, claim_request()).size();
  CHECK((first > 20 && first < 80));
  CHECK(deliver_all(*other, claim_request()).size() == 100 - first);
}

TEST_CASE_METHOD(WritingOnce, "write-once: a large blocked aggregate does not keep other events from being delivered",
                 "[built-in]") {
  start_busy();
  std::vector<NewEvent> events = make_events("blocked", 101);
  for (NewEvent& event : events) {
    event.aggregate_id = "x";
    event.event_payload = '"' + std::string(410'000, 'x') + '"';
  }
  events.front().next_retry_time = now() + kShortestSchedule;
  for (const NewEvent& event : events) append(event);
  append({"free"});
  CHECK(deliver_all(*worker, ordered_request()) == Numbers{"free"});
}

TEST_CASE_METHOD(WritingOnce, "write-once: a replay does not pass events in flight until their rows are updated",
                 "[built-in]") {
  start_busy();
  append_many("e", 1, 3);
  const std::vector<Event> first = take(claim_request(2));
  const PublishedRequest request{.owner = "relay-a"};
  CHECK(worker->published(request).in_progress == Position{now(), get("e1").id});
  CHECK(are_all(worker->settle(outcomes_of(first)), SettleStatus::applied));
  CHECK_FALSE(worker->published(request).in_progress);
  const Timestamp last = now();
  clock().advance(-500ms);
  const std::vector<Event> taken = take();
  CHECK(position_of(taken.at(0)).time > last);
  CHECK(worker->published(request).in_progress == position_of(taken[0]));
  CHECK(test::succeed(*worker, taken[0]) == SettleStatus::applied);
  CHECK(worker->published(request).seen == position_of(taken[0]));
}

TEST_CASE_METHOD(WritingOnce,
                 "write-once: with purge, a delivered row is deleted instead of updated, and all counts add up",
                 "[built-in]") {
  start_busy(true);
  append_many("e", 1, 150);
  if (GENERATE(false, true)) (void)store->rollup(10);
  CHECK(deliver_all(*worker, claim_request()).size() == 150);
  CHECK_FALSE(store->find("e1"));
  const Stats stats = store->stats({});
  CHECK(stats.purged == 150);
  CHECK(stats.of(Status::pending) == 0);
  (void)store->rollup(10);
  const std::vector<DailyCount> days = store->daily_stats({});
  REQUIRE(days.size() == 1);
  CHECK((days[0].status == Status::succeeded && days[0].count == 152));
  CHECK_FALSE(store->published({.after = position_of(get("first2")), .owner = {}}).complete);
}

using SubscribedOnce = WithSubscribers<WritingOnce>;

TEST_CASE_METHOD(SubscribedOnce, "a subscription gets events that a write-once relay already delivered to a route",
                 "[built-in]") {
  start_busy(GENERATE(false, true));
  subscribe(subscription_named("s"));
  append_many("e", 1, 3);
  CHECK(deliver_all(*worker, claim_request(2)).size() == 3);
  drain();
  CHECK(subscribers["s"].taken == Numbers{"e1", "e2", "e3"});
}

TEST_CASE_METHOD(WritingOnce, "write-once: acknowledging several batches together keeps their replay positions",
                 "[built-in]") {
  start_busy();
  append_many("e", 1, 3);
  std::vector<Event> taken = take(claim_request(1));
  clock().advance(2ms);
  taken.push_back(take(claim_request(1)).at(0));
  REQUIRE(are_all(worker->settle(outcomes_of(taken)), SettleStatus::applied));
  for (const Event& event : taken) CHECK(position_of(get(event.event_no)) == position_of(event));
}

TEST_CASE_METHOD(WritingOnce,
                 "write-once: a slow delivery gets a normal claim, and a cancel during it is marked as too late",
                 "[built-in]") {
  start_busy();
  append_many("e", 1, 2);
  const std::vector<Event> taken = take();
  EventFilter second;
  second.event_no = "e2";
  REQUIRE(store->cancel(second, "not wanted", 1) == 1);
  clock().advance(2s);
  worker->claim_slow_events();
  CHECK(get("e1").publish_status == Status::in_progress);
  CHECK(is_cancelled_too_late(*store, get("e2")));
  CHECK(are_all(worker->settle(outcomes_of(taken)), SettleStatus::applied));
  CHECK(get("e1").publish_status == Status::succeeded);
}

TEST_CASE_METHOD(WritingOnce, "write-once: two workers deliver each event once and in order, in any interleaving",
                 "[built-in]") {
  int round = 0;
  const auto property = [&] {
    const std::string prefix = "r" + std::to_string(++round) + '-';
    clock().advance(1min);
    std::array<std::unique_ptr<IEventRepository>, 2> workers{start(prefix), mode->wrap(database->open())};
    std::array<std::vector<Event>, 2> held;
    std::map<std::string, std::deque<std::string>> owed;
    const auto step = [&](std::size_t at, bool may_fail) {
      std::vector<Settlement> outcomes = outcomes_of(held[at]);
      std::set<std::string> stopped;
      for (std::size_t one = 0; one < outcomes.size(); ++one) {
        const Event& event = held[at][one];
        if (stopped.contains(event.aggregate_id)) {
          outcomes[one] = {token_of(event), Command::release, event.next_retry_time, {}};
          continue;
        }
        RC_ASSERT(!owed[event.aggregate_id].empty() && owed[event.aggregate_id].front() == event.event_no);
        if (may_fail && event.retry_count < 2 && *rc::gen::inRange(0, 6) == 0) {
          outcomes[one] = {token_of(event), Command::fail, now() + 300ms, "refused"};
          stopped.insert(event.aggregate_id);
        } else {
          owed[event.aggregate_id].pop_front();
        }
      }
      ExchangeResult result = workers[at]->exchange(outcomes, ordered_request(3));
      RC_ASSERT(are_all(result.settled, SettleStatus::applied));
      held[at] = std::move(result.claimed.events);
      return !held[at].empty() || result.claimed.more || result.claimed.next_due;
    };
    for (int number = 0, steps = *rc::gen::inRange(0, 40); steps > 0; --steps) {
      for (int more = *rc::gen::inRange(0, 4); more > 0; --more) {
        NewEvent event = make_event(prefix + std::to_string(++number), std::to_string(*rc::gen::inRange(0, 5)));
        if (*rc::gen::inRange(0, 10) == 0) event.next_retry_time = now() + 500ms;
        owed[event.aggregate_id].push_back(event.event_no);
        append(event);
      }
      step(*rc::gen::inRange<std::size_t>(0, 2), true);
      clock().advance(100ms * *rc::gen::inRange(0, 3));
    }
    for (int calm = 0, steps = 0; calm < 4 && steps < 1000; ++steps, clock().advance(100ms))
      calm = step(static_cast<std::size_t>(steps % 2), false) ? 0 : calm + 1;
    for (const auto& [aggregate, numbers] : owed) RC_ASSERT(numbers.empty());
    RC_ASSERT(store->backlog().depth() == 0U);
  };
  check_property("order, no repetition, nothing left", property, 1, share_percent());
}

}  // namespace
}  // namespace waybill::test
