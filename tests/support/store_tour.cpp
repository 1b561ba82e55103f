#include "support/store_tour.hpp"

#include "core/internal/store_services.hpp"
#include "core/internal/write_once_table.hpp"
#include "support/store_calls.hpp"
#include "support/subscribers.hpp"
#include "waybill/origin.hpp"
#include "waybill/subscription_tables.hpp"

namespace waybill::test {
namespace {

using namespace std::chrono_literals;

RouteFilter without_topic(const std::string& topic) {
  RouteRule down;
  down.pattern.topic = topic;
  down.take = false;
  return {down, RouteRule{}};
}

void append_one(IEventRepository& store, const NewEvent& event) { (void)store.append({&event, 1}); }

void keep_notes(IEventRepository& store) {
  store.set_note("routes", "all");
  (void)store.note("routes");
  (void)store.services().is_consumed("tour", "none");
  NewEvent reread = make_event("reread");
  reread.id = 1'000'000;
  if (!store.store_traits().has_existing_table) store.services().replace_dead({&reread, 1});
  (void)store.replace_note("routes", "all", "none");
  (void)store.services().find_all(std::vector<std::string>{"F1"});
}

void ask_as_views_do(IEventRepository& store, EventFilter of_aggregate) {
  of_aggregate.statuses = {Status::pending};
  (void)store.query(of_aggregate, {});
  (void)store.count_all();
  (void)store.sample_backlog(10);
  (void)store.recent_attempts(10);
}

}  // namespace

void write_once_in_every_way(IEventRepository& store) {
  IWriteOnceTable& table = *store.services().write_once_table();
  const auto deliver = [&](const std::string& number) {
    append_one(store, make_event(number));
    const std::vector<std::int64_t> ids = table.list_new({.limit = 1}).ids;
    REQUIRE(table.read_unclaimed(ids, 0).events.size() == 1);
    const std::vector<Completion> events{{ids.front(), fingerprint_of_number(number), store.now(), store.now()},
                                         {1'000'000, 0, store.now(), store.now()}};
    CHECK(table.complete(events, true) == std::vector{SettleStatus::applied, SettleStatus::fenced});
  };
  deliver("purged");
  REQUIRE(Subscriptions(store).add(subscription_named("tour")));
  deliver("kept");
  (void)table.list_new({.partitions = Partitions{1}, .limit = 1});
  store.set_note("tour", "");
  table.erase_notes(table.note_names("tour"));
  const ClaimRestriction restriction{.note = "tour", .allows = [](std::string_view) { return true; }};
  ClaimRequest request = claim_request();
  request.restriction = &restriction;
  (void)store.claim(request);
  NewEvent with_id = make_event("with an id");
  with_id.id = store.find("kept").value().id + 10;
  append_one(store, with_id);
}

void subscribe_in_every_way(IEventRepository& store, ManualClock& clock) {
  Subscriptions subscriptions(store);
  Subscription subscription = subscription_named("tour");
  subscription.max_age = 1h;
  REQUIRE(subscriptions.add(subscription));
  Subscribers subscribers;
  subscribers["tour"].answer = [](const Event&) { return Outcome::retry("refused"); };
  const auto relay = subscribers.relay(store);
  for (const char* number : {"S1", "S2"}) {
    append_one(store, make_event(number, "same"));
    subscribers.stopwatch += 2min;
    subscribers.drain(*relay);
  }
  (void)subscriptions.stats();
  (void)store.services().count_scheduled({});
  (void)subscriptions.replay("tour", {});
  REQUIRE(subscriptions.change("tour", [](Subscription& one) { one.rate = "1/s"; }));
  ISubscriptionTables& tables = *store.subscription_tables();
  tables.write([&] {
    (void)tables.unmarked(1, 2, 1);
    (void)tables.count_scheduled(clock.now());
    (void)tables.queued_before(1, clock.now(), 1);
    (void)tables.held_before(1, clock.now(), 1);
    (void)tables.held_by_time(1, clock.now(), 1);
    (void)tables.restart_held(1, clock.now(), clock.now());
    tables.free_held(0, clock.now());
    tables.dequeue_all({{1, 1000}});
  });
  finish_by_route(store);
  clock.advance(1s);
  CHECK(store.purge(clock.now(), 1) == 0);
  CHECK(subscriptions.cancel("tour", {}) == 2);
  CHECK(store.purge(clock.now(), 1) == 1);
  REQUIRE(subscriptions.remove("tour"));
}

void claim_in_every_way(IEventRepository& store, ManualClock& clock) {
  std::vector<NewEvent> events;
  for (int i = 0; i < 1500; ++i) events.push_back(make_event("F" + std::to_string(i), i < 1200 ? "hot" : ""));
  events.back().next_retry_time = clock.now() + 1h;
  (void)store.append(events);
  ClaimRequest request = claim_request(1);
  request.ordering = Ordering::aggregate;
  const Event head = store.claim(request).events.at(0);  // its 1199 followers are in the way from now on
  for (int i = 0; i < 3; ++i) (void)store.claim(request);
  (void)succeed(store, head);
  (void)store.claim(request);  // the run behind it, by a hint
  request.dead_head = DeadHead::skip;
  (void)store.claim(request);
  request.routes = without_topic("closed");
  (void)store.exchange({}, request);
  const Event plain = store.claim(claim_request(1)).events.at(0);
  Settlement failed = settlement_of(plain, Command::fail);
  failed.next_retry_time = clock.now();
  failed.charge = AttemptCharge{};
  (void)settle(store, failed);
  (void)store.claim(claim_request());
  events.clear();
  for (int i = 0; i < 300; ++i) events.push_back(make_event("L" + std::to_string(i), "long"));
  events.back().next_retry_time = clock.now() - 1h;  // It is found by that time, far behind its aggregate's head.
  (void)store.append(events);
  request = claim_request();
  request.ordering = Ordering::aggregate;
  (void)store.claim(request);
}

void settle_in_every_way(IEventRepository& store, ManualClock& clock) {
  for (const Command command : {Command::succeed, Command::fail, Command::reject, Command::release, Command::expire}) {
    append_one(store, make_event("S-" + std::string(to_string(command))));
    ClaimRequest request = claim_request(10'000);
    request.lease = 1s;
    const Event event = store.claim(request).events.at(0);
    const Token token = token_of(event);
    clock.advance(1h);
    (void)store.extend({&token, 1}, 1s);
    clock.advance(-1h);
    (void)store.expired(1);  // starts the lease again
    clock.advance(1s);
    (void)store.expired(1);
    Settlement settlement = settlement_of(event, command);
    settlement.cancel_if_dead = command == Command::reject;
    (void)settle(store, settlement);
  }
  append_one(store, make_event("S-1"));
  append_one(store, make_event("S-2"));
  std::vector<Settlement> together;
  for (const Event& event : store.claim(claim_request(10'000)).events)
    together.push_back(settlement_of(event, Command::succeed));
  (void)store.settle(together);
}

std::vector<Settlement> fail_many(IEventRepository& store, const std::string& prefix, int count) {
  (void)store.append(make_events(prefix, count));
  std::vector<Settlement> failures;
  for (const Event& event : store.claim(claim_request(static_cast<std::size_t>(count))).events)
    failures.push_back(settlement_of(event, Command::fail));
  (void)store.settle(failures);
  return failures;
}

void ask_in_every_way(IEventRepository& store, ManualClock& clock) {
  for (const char* number : {"F1", "no such number"}) (void)store.find(number);
  EventFilter filter;
  for (const Status status : kAllStatuses) {
    filter.statuses = {status};
    (void)store.query(filter, {});
  }
  filter = {};
  filter.event_no = "F1";
  (void)store.query(filter, {});
  filter = {};
  filter.aggregate_type = "ORDER";
  filter.aggregate_id = "hot";
  (void)store.query(filter, {});
  ask_as_views_do(store, filter);
  filter.aggregate_type.reset();
  filter.aggregate_id = "none";
  (void)store.query(filter, {});
  filter.aggregate_id.reset();
  filter.aggregate_type = "ORDER";
  (void)store.query(filter, {});
  filter.aggregate_type = "NONE";
  (void)store.query(filter, {});
  filter = {};
  filter.trace_id = "trace";
  (void)store.query(filter, {});
  filter = {};
  filter.created_from = clock.now();
  (void)store.query(filter, {});
  filter.topic = "order.event";
  (void)store.query(filter, {});
  filter.event_type = "ORDER_CREATED";
  (void)store.query(filter, {});
  StatsRequest by_type;
  by_type.event_type = "ORDER_CREATED";
  StatsRequest by_topic;
  by_topic.topic = "order.event";
  for (const StatsRequest& request : {StatsRequest{}, by_type, by_topic}) (void)store.stats(request);
  (void)store.backlog();
  (void)store.backlog_by_channel();
  (void)store.published({});
  (void)store.diagnose();
  keep_notes(store);
  NewEvent old = make_event("of another day");
  old.create_time = clock.now() - 48h;
  append_one(store, old);
  for (const unsigned days : {1U, 10U}) (void)store.rollup(days);  // At first the other day waits.
  (void)store.requeue({}, 10);
  (void)store.make_due({}, 1);
  (void)store.set_due_time({}, store.now(), 1);
  (void)store.cancel({}, "not wanted", 10);
  (void)store.rollup(10);
  (void)store.daily_stats({});
  clock.advance(1h);
  (void)store.archive(clock.now(), 3);
  append_one(store, make_event("after"));  // looks into the archive
  (void)store.purge(clock.now(), 10'000);
  finish_under_a_wrong_clock(store, clock);
  (void)store.rollup(10);  // in the background
}

void finish_under_a_wrong_clock(IEventRepository& store, ManualClock& clock) {
  for (const Duration step : {0h, -48h}) {
    clock.advance(step);
    append_one(store, make_event("at " + std::to_string(step.count())));
    for (const Event& event : store.claim(claim_request()).events) (void)succeed(store, event);
  }
  clock.advance(49h);
  (void)store.services().count_due(Removal::purge, clock.now(), 1);
  (void)store.purge(clock.now(), 10);
  store.services().work_in_background();
  (void)store.purge(clock.now(), 10);
}

void adopt_in_every_way(const std::function<std::unique_ptr<IEventRepository>(const TableModel&)>& adopt,
                        const std::function<void(const std::string&)>& run) {
  std::uint64_t scans = 0;
  const auto deliver = [&](IEventRepository& store) {
    ClaimRequest request = claim_request();
    request.full_scan = ++scans;
    for (const Event& event : store.claim(request).events) (void)succeed(store, event);
  };
  const auto model_of = [](const std::string& table, const std::string& filter, const std::string& delivery_table) {
    TableModel model;
    model.table = table;
    model.filter = filter;
    model.delivery_table = delivery_table;
    model.columns = {{"event_payload", "body"}, {"publish_status", "done"}, {"create_time", "made"}};
    model.status = {{"0"}, {}, {}, {"1"}, {}, {}, false};
    return model;
  };
  const std::string columns = " (id INTEGER NOT NULL, body VARCHAR(9) NOT NULL, done INT, made DATETIME, PRIMARY KEY ";
  run("CREATE TABLE chore" + columns + "(id), UNIQUE (body, done))");
  const auto chores = adopt(model_of("CHORE", "t.id < 9", "chore_delivery"));
  for (const char* statement : {"INSERT INTO chore VALUES (1, 'a', 0, NULL), (2, 'b', 0, NULL)",
                                "DELETE FROM chore WHERE id = 2", "INSERT INTO chore VALUES (2, 'a', 0, NULL)"}) {
    run(statement);
    deliver(*chores);
  }
  (void)adopt(model_of("CHORE", "t.id > 9", "chore_delivery"));

  run("CREATE TABLE pair" + columns + "(id, body))");
  run("INSERT INTO pair VALUES (1, 'a', 1, '2020-01-01 00:00:00'), (1, 'b', 0, '2020-01-01 00:00:00')");
  const auto pairs = adopt(model_of("pair", "", "pair_delivery"));
  (void)pairs->backlog();
  (void)pairs->purge(pairs->now(), 1);
  for (const std::string filter : {"", "t.id > 0"}) {
    TableModel model = model_of("pair", filter, "copied_" + std::to_string(filter.size()));
    model.columns = {{"event_no", "body"}, {"event_payload", "body"}};
    model.status = {};
    const auto copies = adopt(model);
    deliver(*copies);
    (void)copies->purge(copies->now() + std::chrono::hours{1}, 1);
    (void)copies->diagnose();
    model.columns["event_type"] = "done";
    model.skip_existing = true;
    (void)adopt(model);
  }

  run("CREATE TABLE timer" + columns + "(id))");
  run("INSERT INTO timer VALUES (1, 'a', 0, '2099-01-01 00:00:00'), (2, 'b', 0, '2099-01-01 00:00:00')");
  TableModel timers = model_of("timer", "", "timer_delivery");
  timers.columns = {{"event_payload", "body"}, {"next_retry_time", "made"}};
  timers.status = {};
  timers.time_zone = "+00:00";
  const auto copies = adopt(timers);
  for (const char* statement :
       {"UPDATE timer SET done = 1", "UPDATE timer SET made = '2098-01-01 00:00:00'", "DELETE FROM timer"}) {
    run(statement);
    deliver(*copies);
  }
}

}  // namespace waybill::test
