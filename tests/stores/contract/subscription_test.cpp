// Subscriptions on every store, rule by rule.

#include "contract/subscription_fixture.hpp"
#include "core/internal/store_services.hpp"
#include "waybill/subscription_tables.hpp"

namespace waybill::test {
namespace {

TEST_CASE_METHOD(Subscribed, "a subscription is read back as it was added, and its name can't be used twice",
                 "[built-in]") {
  CHECK_FALSE(subscriptions().any());
  CHECK(subscriptions().stats().empty());
  CHECK_FALSE(subscriptions().remove("billing"));
  const Subscription full{"billing",
                          {{"MQ"}, {"order.*", "größe"}, {"A?"}, {"ORDER"}, {MemberMatch::parse("headers.a.b=*='")}},
                          "https://example.com/😀",
                          "1s,2s",
                          "1s,5s",
                          "10/s",
                          3s,
                          7,
                          Ordering::none,
                          DeadHead::block,
                          true,
                          48h,
                          "whsec_a",
                          "whsec_b",
                          now(),
                          false,
                          Subscription::Pause{now(), "ops", "moving"}};
  subscribe(full);
  subscribe(subscription_named("Billing"));
  CHECK_FALSE(subscriptions().add(subscription_named("billing")));
  CHECK_THROWS_AS(subscriptions().add(subscription_named("two words")), ConfigError);
  reopen();
  CHECK(subscriptions().all() == std::vector{subscription_named("Billing"), full});
  CHECK(subscriptions().remove("billing"));
  CHECK(subscriptions().remove("Billing"));
  CHECK_FALSE(subscriptions().any());
  CHECK_THROWS_AS(subscriptions().replay("billing", {}), StorageError);
}

TEST_CASE_METHOD(Subscribed, "each subscription gets its matching events once, independently of routes", "[built-in]") {
  subscribe(subscription_named("all"));
  subscribe(subscription_named("users", {"user.*"}));
  Subscription large = subscription_named("large");
  large.wants.members = {MemberMatch::parse("payload.tags=large")};
  subscribe(large);
  NewEvent user = make_event("user");
  user.topic = "user.created";
  user.event_payload = R"({"tags": ["new", "large"]})";
  append(user);
  finish_by_route(*store);
  append({"order"});
  CHECK(stats_of("users").waiting == 1);  // before any relay has seen it
  drain();
  CHECK(drain().claimed == 0);
  CHECK(subscribers["all"].offered == Numbers{"user", "order"});
  CHECK(subscribers["users"].offered == Numbers{"user"});
  CHECK(subscribers["large"].offered == Numbers{"user"});
  CHECK(status_of("order") == Status::pending);
  CHECK(subscriptions().deliveries_of(get("order")) == std::vector{Delivery{"all", DeliveryIs::delivered}});
  CHECK(stats_of("all").delivered == 2);
}

TEST_CASE_METHOD(Subscribed, "a narrowed filter cancels the queued and the failing deliveries that it excludes",
                 "[built-in]") {
  const auto append_for = [&](const std::string& number, const std::string& tenant) {
    NewEvent event = make_event(number, "one aggregate");
    event.event_payload = R"({"tenant": ")" + tenant + "\"}";
    append(event);
  };
  subscribe(subscription_named("acme"));
  subscribers["acme"].answer = [](const Event&) { return Outcome::retry("not now"); };
  append_for("failing", "globex");
  drain();
  append_for("first", "acme");
  append_for("queued", "globex");
  append_for("second", "acme");
  subscriptions().update();
  REQUIRE(subscriptions().change(
      "acme", [](Subscription& one) { one.wants.members = {MemberMatch::parse("payload.tenant=acme")}; }));
  subscribers["acme"].answer = [](const Event&) { return Outcome::delivered(); };
  wait(1h);
  drain();
  CHECK(subscribers["acme"].offered == Numbers{"failing", "first", "second"});
  CHECK(stats_of("acme").cancelled == 2);
  CHECK(subscriptions().deliveries_of(get("queued")).at(0).state == DeliveryIs::cancelled);
}

TEST_CASE_METHOD(Subscribed, "a subscription can start at new events, a given time, or the oldest event",
                 "[large][built-in]") {
  const bool another_was_first = GENERATE(false, true);
  if (another_was_first) subscribe(subscription_named("first"));
  append({"old"});
  wait(1h);
  const Timestamp between = now();
  append_many("recent", 1, 1200);
  subscribe(subscription_named("now"));
  subscribe(subscription_named("time"), {SubscriptionStart::From::time, between});
  subscribe(subscription_named("oldest"), {SubscriptionStart::From::oldest});
  append({"new"});
  CHECK(delivery("new", "now").state == DeliveryIs::waiting);
  drain();
  relay->look_everywhere();
  drain();
  Numbers expected;
  for (const NewEvent& event : make_events("recent", 1200)) expected.push_back(event.event_no);
  expected.emplace_back("new");
  CHECK(subscribers["now"].offered == Numbers{"new"});
  CHECK(subscribers["time"].offered == expected);
  expected.insert(expected.begin(), "old");
  CHECK(subscribers["oldest"].offered == expected);
}

TEST_CASE_METHOD(Subscribed, "a failed delivery blocks only its own aggregate in its own subscription", "[built-in]") {
  subscribe(subscription_named("sick"));
  subscribe(subscription_named("well"));
  refuse("sick", "a1", Outcome::retry("HTTP 500"));
  append_to("a", {"a1", "a2"});
  append_to("b", {"b1"});
  drain();
  append_to("a", {"a3"});
  drain();
  CHECK(subscribers["well"].taken == Numbers{"a1", "a2", "b1", "a3"});
  CHECK(subscribers["sick"].offered == Numbers{"a1", "b1"});
  CHECK(delivery("a1", "sick") == Delivery{"sick", DeliveryIs::retrying, 1, now() + 1min, now(), "HTTP 500"});
  CHECK(delivery("a3", "sick").state == DeliveryIs::behind);
  const SubscriptionStats stats = stats_of("sick");
  CHECK(std::tuple(stats.waiting, stats.retrying, stats.dead, stats.delivered, stats.last_error) ==
        std::tuple(2U, 1U, 0U, 1U, "HTTP 500"));
  CHECK(listed("sick", with_status(Status::pending)) == Numbers{"a2", "a3"});
  CHECK(listed("sick", with_status(Status::succeeded)) == Numbers{"b1"});
  CHECK(listed("sick", {}, {2, true, get("a3").id}) == Numbers{"b1", "a2"});
  subscribers["sick"].answer = {};
  wait(59s);
  CHECK(drain().claimed == 0);
  wait(1s);
  drain();
  CHECK(subscribers["sick"].taken == Numbers{"b1", "a1", "a2", "a3"});
}

TEST_CASE_METHOD(Subscribed, "a dead delivery blocks until it is retried or cancelled, unless the dead are skipped",
                 "[built-in]") {
  Subscription one = subscription_named("retried");
  one.attempts = 2;
  for (const char* name : {"retried", "cancelled", "skipping", "tidy", "changed"}) {
    one.name = name;
    one.dead_head = one.name == "skipping" ? DeadHead::skip : DeadHead::block;
    one.cancel_dead = one.name == "tidy";
    subscribe(one);
    refuse(name, "a1", Outcome::retry("HTTP 500"));
  }
  append_to("a", {"a1", "a2"});
  drain();
  wait(1min);
  CHECK(drain().dead == 5);
  CHECK(subscribers["skipping"].taken == Numbers{"a2"});
  CHECK(subscribers["tidy"].taken == Numbers{"a2"});
  CHECK(delivery("a1", "tidy").state == DeliveryIs::cancelled);
  EventFilter dead;
  dead.dead = true;
  for (const char* name : {"retried", "cancelled", "changed"}) {
    CHECK(subscribers[name].taken.empty());
    CHECK(listed(name, dead) == Numbers{"a1"});
    subscribers[name].answer = {};
  }
  CHECK(subscriptions().requeue("retried", dead) == 1);
  CHECK(subscriptions().cancel("cancelled", dead) == 1);
  CHECK(subscriptions().change("changed", [](Subscription& changed) { changed.order = Ordering::none; }));
  drain();
  CHECK(subscribers["retried"].taken == Numbers{"a1", "a2"});
  CHECK(subscribers["cancelled"].taken == Numbers{"a2"});
  CHECK(subscribers["changed"].taken == Numbers{"a2"});
  CHECK(listed("cancelled", with_status(Status::cancelled)) == Numbers{"a1"});
}

TEST_CASE_METHOD(Subscribed, "the number of claims grows only linearly when all deliveries of one aggregate fail",
                 "[large][built-in]") {
  Subscription one = subscription_named("refusing");
  one.dead_head = DeadHead::skip;
  one.attempts = 2;
  subscribe(one);
  subscribers["refusing"].answer = [](const Event& event) {
    return event.aggregate_id == "a" ? Outcome::retry("HTTP 500") : Outcome::delivered();
  };
  constexpr std::size_t kEvents = 60;
  for (std::size_t at = 0; at < kEvents; ++at) append(make_event("a" + std::to_string(at), "a"));
  std::size_t claimed = 0;
  for (std::size_t round = 0; round <= kEvents; ++round, wait(1min)) {
    append(make_event("good" + std::to_string(round)));  // A destination that takes nothing costs no attempts.
    claimed += drain().claimed;
  }
  CHECK(stats_of("refusing").dead == kEvents);
  CHECK(claimed <= 7 * kEvents);
}

TEST_CASE_METHOD(Subscribed, "a down or paused subscription uses up no attempts, and gets all its events afterwards",
                 "[built-in]") {
  subscribe(subscription_named("down"));
  subscribe(subscription_named("paused"));
  subscribers["down"].answer = [](const Event&) { return Outcome::unavailable("refused"); };
  pause("paused", true);
  const Timestamp begun = now();
  append_to("a", {"a1", "a2", "a3"});
  for (int round = 0; round < 10; ++round, wait(1min)) drain();
  CHECK(relay->is_any_down());
  CHECK(stats_of("down").down_since == begun);
  CHECK(stats_of("paused").oldest == begun);
  CHECK(delivery("a1", "down") == Delivery{"down", DeliveryIs::waiting});
  CHECK(delivery("a1", "paused").paused);
  CHECK(subscribers["paused"].offered.empty());
  subscribers["down"].answer = {};
  pause("paused", false);
  drain();
  CHECK(subscribers["down"].taken == Numbers{"a1", "a2", "a3"});
  CHECK(subscribers["paused"].taken == Numbers{"a1", "a2", "a3"});
  CHECK_FALSE(stats_of("down").down_since);
}

TEST_CASE_METHOD(Subscribed, "subscriptions wait for a scheduled event, and never get one that was cancelled",
                 "[built-in]") {
  subscribe(subscription_named("one"));
  for (const char* number : {"later", "never"}) {
    NewEvent event = make_event(number, number);
    event.next_retry_time = now() + 1h;
    append(event);
  }
  drain();
  CHECK(subscribers["one"].offered.empty());
  CHECK(subscriptions().deliveries_of(get("later")).empty());
  REQUIRE(cancel_event("never") == 1);
  wait(1h);
  drain();
  CHECK(subscribers["one"].offered == Numbers{"later"});
  CHECK(delivery("never", "one").state == DeliveryIs::cancelled);
}

TEST_CASE_METHOD(Subscribed, "a replay sends what matches again, to one subscription", "[built-in]") {
  append({"before"});
  subscribe(subscription_named("again"));
  subscribe(subscription_named("other"));
  NewEvent paid = make_event("paid");
  paid.event_type = "PAID";
  append(paid);
  append({"created"});
  drain();
  EventFilter filter;
  filter.event_type = "ORDER_CREATED";
  CHECK(subscriptions().replay("again", with_status(Status::pending)) == 0);
  CHECK(subscriptions().replay("again", filter) == 2);
  CHECK(subscriptions().replay("again", filter) == 2);
  drain();
  CHECK(subscribers["again"].offered == Numbers{"paid", "created", "before", "created"});
  CHECK(subscribers["other"].offered == Numbers{"paid", "created"});
}

TEST_CASE_METHOD(Subscribed, "after a crash, only the aggregates that the relay had taken wait for its lease",
                 "[built-in]") {
  subscribe(subscription_named("one"));
  append_to("taken", {"t1"});
  REQUIRE(crash_with_a_batch() == 1);
  append_to("taken", {"t2"});
  append_to("free", {"f1", "f2"});
  drain();
  CHECK(subscribers["one"].offered == Numbers{"f1", "f2"});
  wait(30s);
  drain();
  CHECK(subscribers["one"].offered == Numbers{"f1", "f2", "t1", "t2"});
}

TEST_CASE_METHOD(Subscribed, "a store's bulk calls for many subscriptions give the same results as single calls",
                 "[built-in]") {
  using Tables = ISubscriptionTables;
  constexpr Tables::Id kMany = 70;  // One statement takes 64.
  subscribe(subscription_named("first"));
  Tables& tables = *store->subscription_tables();
  tables.write([&] {
    Tables::Ids ids;
    Tables::BySubscription<Tables::Queued> queued;
    Tables::BySubscription<Tables::Id> arrived;
    Tables::BySubscription<std::string> states;
    Tables::BySubscription<std::size_t> limits;
    for (Tables::Id at = 0; at < kMany; ++at) {
      const Tables::Id id = ids.emplace_back(tables.insert({0, "s" + std::to_string(at), ""}));
      for (Tables::Id event = 1; event <= at % 13; ++event) {
        queued.push_back({id, {event, Timestamp{Duration{100 + event}}}});
        if (event <= at % 7) arrived.emplace_back(id, event);
      }
      const Timestamp due = at % 2 == 0 ? Timestamp{Duration{at}} : Tables::Held::kNever;
      if (at % 3 == 0)
        tables.put_held(id, std::vector<Tables::Held>{{.event = 50, .due = due, .queued = Timestamp{7us}}});
      if (at % 5 == 0) tables.put_history_pages(id, std::vector<Tables::HistoryPage>{{1, "in"}, {3, "out"}});
      states.emplace_back(id, "état '" + std::to_string(at) + "', \\" + std::string(at == 9 ? 30'000 : 0, 'x'));
      limits.emplace_back(id, static_cast<std::size_t>(at % 4));
    }
    tables.enqueue_all(queued);
    tables.dequeue_all(arrived);
    tables.set_states(states);

    const std::vector<Tables::Front> fronts = tables.fronts(limits);
    const auto stored = tables.states(ids);
    const auto pages = tables.history_pages_between(ids, 0, 2);
    std::map<Tables::Id, Tables::Counts> counts;
    for (const auto& one : tables.counts()) counts.insert(one);
    std::map<Tables::Id, Timestamp> oldest;
    for (const auto& [id, time] : tables.oldest_times())
      oldest[id] = std::min(time, oldest.try_emplace(id, time).first->second);
    CHECK(std::set(stored.begin(), stored.end()) == std::set(states.begin(), states.end()));
    CHECK(pages.size() == kMany / 5);
    for (const auto& [id, page] : pages) CHECK(((id - ids.front()) % 5 == 0 && page.text == "in"));
    for (Tables::Id at = 0; at < kMany; ++at) {
      INFO(at);
      const Tables::Id id = ids[static_cast<std::size_t>(at)];
      const Tables::Front& front = fronts.at(static_cast<std::size_t>(at));
      const Tables::Id left = std::max<Tables::Id>(at % 13 - at % 7, 0);
      REQUIRE(std::ssize(front.queued) == std::min(left, at % 4));
      for (Tables::Id row = 0; row < std::ssize(front.queued); ++row)
        CHECK(front.queued[static_cast<std::size_t>(row)].event == at % 7 + 1 + row);
      CHECK(front.first_due == (at % 3 != 0   ? std::nullopt
                                : at % 2 == 0 ? std::optional(Timestamp{Duration{at}})
                                              : Tables::Held::kNever));
      CHECK(std::cmp_equal(counts[id].waiting, left + (at % 3 == 0 ? 1 : 0)));
      CHECK(oldest.contains(id) == (left > 0 || at % 3 == 0));
      if (oldest.contains(id)) CHECK(oldest[id] == Timestamp{Duration{at % 3 == 0 ? 7 : 101 + at % 7}});
    }
  });
}

TEST_CASE_METHOD(Subscribed,
                 "a relay can't take deliveries that another has leased, and is fenced once its own lease is lost",
                 "[built-in]") {
  subscribe(subscription_named("one"));
  append({"e1"});
  const auto elsewhere = database->open();
  const auto stale = subscribers.relay(*elsewhere, "stale");
  const SubscriptionRelay::Step taken = stale->step(1);
  REQUIRE(taken.deliveries.size() == 1);
  refuse("one", "e1", Outcome::rejected("HTTP 400"));
  taken.deliveries.front()();
  subscribers["one"].answer = {};
  CHECK(drain().claimed == 0);
  CHECK(stats_of("one").served_by == "stale");
  wait(30s);
  CHECK(drain().claimed == 1);
  CHECK(stale->finish().fenced == 1);
  CHECK(delivery("e1", "one").state == DeliveryIs::delivered);
}

TEST_CASE_METHOD(Subscribed, "a delivery that is cancelled while it fails stays cancelled", "[built-in]") {
  subscribe(subscription_named("one"));
  append({"e1"});
  subscribers["one"].answer = [&](const Event&) {
    CHECK(subscriptions().cancel("one", {}) == 1);
    return Outcome::retry("HTTP 500");
  };
  drain();
  CHECK(delivery("e1", "one").state == DeliveryIs::cancelled);
}

TEST_CASE_METHOD(Subscribed, "a clock that is set back delays a subscription's retry by no more than its length",
                 "[built-in]") {
  subscribe(subscription_named("one"));
  refuse("one", "e1", Outcome::retry("HTTP 500"));
  append({"e1"});
  drain();
  subscribers["one"].answer = {};
  clock().advance(-24h);
  CHECK(drain().claimed == 0);
  wait(1min);
  drain();
  CHECK(subscribers["one"].taken == Numbers{"e1"});
}

TEST_CASE_METHOD(Subscribed, "an event is purged when all subscriptions are done with it, or it has expired",
                 "[built-in]") {
  Subscription impatient = subscription_named("impatient", {"b"});
  impatient.max_age = 24h;
  for (const Subscription& one : {subscription_named("paused", {"a"}), impatient, subscription_named("dead", {"c"})})
    subscribe(one);
  pause("paused", true);
  pause("impatient", true);
  refuse("dead", "c", Outcome::rejected("HTTP 400"));
  for (const char* topic : {"a", "b", "c", "d", "last"}) {
    NewEvent event = make_event(topic);
    event.topic = topic;
    append(event);
  }
  finish_by_route(*store);
  wait(1h);
  const auto left = [&] {
    const std::size_t due = store->services().count_due(Removal::purge, now(), 100);
    CHECK(store->purge(now(), 100) == due);
    Numbers numbers = numbers_of(store->query({}, {}));
    std::erase(numbers, "last");  // may stay in a table that would give its key again
    return numbers;
  };
  CHECK(left() == Numbers{"a", "b", "c", "d"});  // no relay has offered them
  drain();
  CHECK(left() == Numbers{"a", "b", "c"});
  wait(24h);
  CHECK(subscriptions().expire() == 0);
  wait(1s);
  CHECK(subscriptions().expire() == 1);
  CHECK(delivery("b", "impatient").state == DeliveryIs::expired);
  CHECK(stats_of("impatient").expired == 1);
  CHECK(left() == Numbers{"a", "c"});
  CHECK(subscriptions().remove("dead"));
  pause("paused", false);
  drain();
  CHECK(subscribers["paused"].taken == Numbers{"a"});
  CHECK(left().empty());
}

TEST_CASE_METHOD(SubscribedAndArchiving, "an event is archived when all subscriptions are done with it", "[built-in]") {
  append({"before"});
  subscribe(subscription_named("one"));
  refuse("one", "owed", Outcome::retry("HTTP 500"));
  append({"owed", "done"});
  finish_by_route(*store);
  drain();
  relay->look_everywhere();
  drain();
  clock().advance(1s);
  CHECK(store->archive(now(), 100) == 2);
  CHECK(numbers_of(store->query({}, {})) == Numbers{"owed"});
  relay->look_everywhere();
  drain();
  ISubscriptionTables& tables = *store->subscription_tables();
  ISubscriptionTables::Ids marked;
  tables.read([&] { marked = tables.marked({100}); });
  CHECK(marked == std::vector{get("owed").id});
}

TEST_CASE_METHOD(Subscribed, "a subscription with a corrupt definition is paused, loses no event and blocks no other",
                 "[built-in]") {
  subscribe(subscription_named("spoilt"));
  ISubscriptionTables& tables = *store->subscription_tables();
  const char* definition = GENERATE("{", R"({"to": "test:", "rate": "fast"})");
  tables.write([&] { tables.define(tables.rows().at(0).id, definition); });
  subscribe(subscription_named("well"));
  append({"e1"});
  drain();
  CHECK(subscribers["well"].taken == Numbers{"e1"});
  CHECK(delivery("e1", "spoilt").paused);
  CHECK(subscriptions().change("spoilt", [](Subscription& one) { one = subscription_named("spoilt"); }));
  drain();
  CHECK(subscribers["spoilt"].taken == Numbers{"e1"});
}

TEST_CASE_METHOD(Subscribed, "a config file's subscription hides its secret, and is served only with that file",
                 "[built-in]") {
  Subscription own = subscription_named("own");
  own.to = "https://user:hunter2@example.com/hook";
  own.secret = "whsec_hunter2";
  subscribers.options.configured = {{own, {}}};
  const auto elsewhere = database->open();
  const auto configured = subscribers.relay(*elsewhere, "configured");
  subscribers.options.configured.clear();
  const Subscription listed = subscriptions().all().at(0);
  CHECK(listed.configured);
  CHECK((listed.to + listed.secret).find("hunter2") == std::string::npos);
  append({"e1"});
  CHECK(drain().claimed == 0);
  CHECK(subscribers.drain(*configured).claimed == 1);
}

}  // namespace
}  // namespace waybill::test
