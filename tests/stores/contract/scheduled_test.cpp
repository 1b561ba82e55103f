// Events that are scheduled for later are not owed yet, so the counts keep them apart from the backlog.

#include "contract/contract_fixture.hpp"
#include "support/subscribers.hpp"
#include "waybill/health.hpp"

namespace waybill::test {
namespace {

class Scheduling : public Contract {
 protected:
  using Owed = std::pair<std::uint64_t, std::uint64_t>;  ///< The backlog, and what is scheduled.
  using Contract::Contract;

  /// Returns what the counts say of the events, and checks that every way of counting agrees.
  Owed owed() {
    const Backlog backlog = store->backlog();
    const Owed expected{backlog.depth(), backlog.scheduled};
    for (const StoreCounts& counts : {count_store(*store), count_unfinished(*store)}) {
      CHECK(Owed{counts.backlog.depth(), counts.stats.scheduled} == expected);
      CHECK(counts.backlog.oldest.has_value() == (backlog.depth() > 0));
      CHECK(counts.stats.of(Status::pending) == backlog.pending);
      CHECK_FALSE(counts.is_sampled);
    }
    for (const auto& lines : {store->backlog_by_channel(), store->count_all().by_channel}) {
      Owed sums;
      for (const ChannelBacklog& one : lines) sums = {sums.first + one.depth, sums.second + one.scheduled};
      CHECK(sums == expected);
    }
    return expected;
  }
  Owed owed_to_subscription() {
    const SubscriptionStats one = Subscriptions{*store}.stats().at(0);
    CHECK(one.oldest.has_value() == (one.waiting + one.retrying > 0));
    return {one.waiting + one.retrying, one.scheduled};
  }
  bool has_problems() { return !read_health(*store, count_store(*store)).problems.empty(); }
};

}  // namespace

TEST_CASE_METHOD(Scheduling, "a scheduled event joins the backlog when it is due", "[scheduled]") {
  append_many("soon", 1, 2, now() + 1h);
  append_many("late", 1, 3, now() + 3h);
  CHECK(owed() == Owed{0, 5});
  append_many("new", 1, 1);
  CHECK(owed() == Owed{1, 5});
  clock().advance(1h);
  CHECK(owed() == Owed{3, 3});
}

TEST_CASE_METHOD(Scheduling, "an event that waits for a retry or was postponed is in the backlog", "[scheduled]") {
  add_in(Status::failed, "failed");
  const Event postponed = add_in(Status::in_progress, "postponed");
  const Settlement release{token_of(postponed), Command::release, now() + 2h, {}};
  REQUIRE(store->settle({&release, 1}).at(0) == SettleStatus::applied);
  append_many("scheduled", 1, 1, now() + 2h);
  CHECK(owed() == Owed{2, 1});
}

TEST_CASE_METHOD(Scheduling, "an event that is due within seconds of its creation is in the backlog", "[scheduled]") {
  append_many("rounded", 1, 1, now() + 2s);
  CHECK(store->backlog().depth() == 1);
}

TEST_CASE_METHOD(Scheduling, "stats() counts the scheduled events among those that it selects", "[scheduled]") {
  append_many("early", 1, 1, now() + 5h);
  clock().advance(1h);
  append_many("late", 1, 2, now() + 5h);
  StatsRequest request;
  request.created_from = now();
  CHECK(store->stats(request).scheduled == 2);
  std::swap(request.created_from, request.created_until);
  request.event_type = get("early1").event_type;
  request.topic = get("early1").topic;
  CHECK(store->stats(request).scheduled == 1);
  request.event_type = "ANOTHER";
  CHECK(store->stats(request).scheduled == 0);
}

TEST_CASE_METHOD(Scheduling, "a subscription has no delivery of a scheduled event until that is due",
                 "[scheduled][built-in]") {
  REQUIRE(Subscriptions{*store}.add(subscription_named("audit")));
  append_many("reminder", 1, 3, now() + 2h);
  CHECK(owed_to_subscription() == Owed{0, 0});
  CHECK_FALSE(has_problems());

  Subscribers subscribers;
  subscribers["audit"].answer = [](const Event&) { return Outcome::retry("refused"); };
  append_many("new", 1, 1);
  (void)subscribers.drain(*subscribers.relay(*store));
  CHECK(owed_to_subscription() == Owed{1, 0});
  CHECK(totals_of(count_store(*store)).scheduled == 3);

  clock().advance(2h);
  CHECK(owed_to_subscription() == Owed{4, 0});
  CHECK(has_problems());
}

TEST_CASE_METHOD(Scheduling, "a queued delivery stays in the backlog when the clock is set back",
                 "[scheduled][built-in]") {
  Subscription paused = subscription_named("audit");
  paused.paused = Subscription::Pause{};
  REQUIRE(Subscriptions{*store}.add(paused));
  append_many("new", 1, 1);
  Subscribers subscribers;
  (void)subscribers.drain(*subscribers.relay(*store));
  clock().advance(-1h);
  CHECK(owed_to_subscription() == Owed{1, 0});
}

}  // namespace waybill::test
