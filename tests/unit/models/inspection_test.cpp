// What health checks and maintenance are told of subscriptions from a few rows, against what all rows say.

#include "features/subscriptions/inspection.hpp"

#include "core/internal/owed_events.hpp"
#include "models/observed.hpp"

namespace waybill::test {
namespace {

using subscribed::HeldDelivery;

struct Inspected : ObservedSubscriptions {
  void subscribe_with(Ordering ordering) {
    Subscription one = subscription_named("");
    one.order = ordering;
    subscribe(1, one);
  }
  void hold_failed(Id event, Id aggregate, Duration wait = 1min) {
    tables.put_held(1, {{{event, aggregate, kNow + wait, false, 1, "failed"}}});
  }
  void hold_dead(Id event, Id aggregate) {
    tables.put_held(1, {{{event, aggregate, HeldDelivery::kNever, true, 1, "rejected"}}});
  }
  void hold_behind(Id event, Id aggregate) { tables.put_held(1, {{{event, aggregate}}}); }
  subscribed::SubscriptionHealth health() { return subscribed::inspect_subscriptions(observed).at(0); }
  Id blocker() { return health().blocker.value_or(Event{}).id; }
};

}  // namespace

TEST_CASE("a subscription's health counts the deliveries that are behind others, and names the first one's blocker") {
  for_each_seed(200, [](Dice& dice) {
    Inspected memory;
    const bool is_ordered = dice.percent(80);
    const Ids ids = memory.append(dice, 12);
    // Some heads have lost their events, which no relay has seen yet.
    const Ids gone = dice.some_of(ids, 15);
    for (const Id id : gone) memory.seen.hidden.insert(id);
    memory.subscribe_with(is_ordered ? Ordering::aggregate : Ordering::none);
    std::map<Id, Id> heads;
    std::size_t blocked = 0;
    Id blocker = 0;
    for (const Id id : dice.some_of(ids, dice.one_of({0, 30, 90}))) {
      const auto [head, is_first] = heads.try_emplace(dice.between(1, 4), id);
      if (is_first) {
        dice.percent(50) ? memory.hold_failed(id, head->first) : memory.hold_dead(id, head->first);
        continue;
      }
      memory.hold_behind(id, head->first);
      if (is_ordered && ++blocked == 1 && !memory.seen.hidden.contains(head->second)) blocker = head->second;
    }
    REQUIRE(memory.health().blocked_count == blocked);
    REQUIRE(memory.blocker() == blocker);
    REQUIRE(subscribed::names_with_held_deliveries(memory.observed).empty() == heads.empty());
    if (heads.empty()) REQUIRE(memory.seen.calls["held"] == 0);
  });
}

TEST_CASE_METHOD(Inspected, "a blocked delivery in the middle of a large backlog is found behind the next retry") {
  append(dice, 2200);
  subscribe_with(Ordering::aggregate);
  for (Id id = 1; id <= 2200; ++id) hold_failed(id, id, id == 1100 ? 1s : 1min);
  hold_behind(1101, 1100);
  CHECK(blocker() == 1100);
}

TEST_CASE_METHOD(Inspected, "a delivery that is freed during the health check is not named as its own blocker") {
  append(dice, 2);
  subscribe_with(Ordering::aggregate);
  hold_failed(1, 1);
  hold_behind(2, 1);
  seen.next["held_of"] = [&] {
    tables.erase_held(1, Ids{1});
    hold_failed(2, 1);
  };
  CHECK(blocker() == 0);
}

TEST_CASE_METHOD(Inspected, "a subscription that is removed during a health check is left out") {
  subscribe(2);
  append(dice, 1);
  const auto relay = subscribers.relay(observed);
  const SubscriptionRelay::Step step = relay->step(2);
  seen.gone = 1;
  CHECK(subscribed::inspect_subscriptions(observed).size() == 1);
  CHECK(subscribed::leased_deliveries(observed, "") == std::map<Id, std::string>{{1, name_of(2)}});
}

TEST_CASE_METHOD(Inspected, "a subscription that is catching up is shown only for the old events that it wants") {
  append(dice, 1);
  REQUIRE(subscriptions.add(subscription_named("a", {"other"}), {SubscriptionStart::From::oldest}));
  tables.set_state(1, subscribed::SubscriptionProgress{.catch_up_end_id = 1}.text(), true);
  CHECK(subscriptions.deliveries_of(row(1)).empty());
  REQUIRE(subscriptions.change("a", [](Subscription& one) { one.wants = {}; }));
  CHECK(subscriptions.deliveries_of(row(1)).size() == 1);
}

TEST_CASE_METHOD(Inspected, "maintenance and health read no rows that can't change their answer") {
  append(dice, 3);
  SECTION("a store has no subscription") {
    CHECK(owed_to_subscriptions(observed, {}).empty());
    CHECK(subscribed::inspect_subscriptions(observed).empty());
    CHECK(seen.calls["note"] == 0);
    seen.calls.clear();
    CHECK(owed_to_subscriptions(observed, all_events(*store)).empty());
    CHECK(seen.calls["read"] == 0);
  }
  SECTION("all is delivered") {
    subscribe(3);
    append(dice, 3);
    subscribers.drain(*subscribers.relay(observed));
    seen.calls.clear();
    CHECK(subscriptions.expire() == 0);
    CHECK(seen.calls["oldest_times"] == 0);
    CHECK(owed_to_subscriptions(observed, all_events(*store)).empty());
    CHECK(seen.calls["queued_among"] == 0);
  }
  SECTION("the caller has the payload") {
    Subscription one = subscription_named("");
    one.wants.members = {MemberMatch::parse("payload.amount=199")};
    subscribe(1, one);
    const Id id = store->append(make_events("new", 1)).at(0).id;
    seen.calls.clear();
    CHECK(subscriptions.deliveries_of(row(id)).size() == 1);
    CHECK(seen.calls["payload"] == 0);
  }
}

}  // namespace waybill::test
