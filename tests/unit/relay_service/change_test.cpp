// Retrying, cancelling and replaying by hand.

#include "relay_service/watched_store.hpp"
#include "support/subscribers.hpp"
#include "support/text.hpp"
#include "waybill/admin.hpp"
#include "waybill/forwarding_repository.hpp"
#include "waybill/health.hpp"

namespace waybill::test {
namespace {

class Changing : public WatchedStore {
 protected:
  /// Returns why the event was not retried, or `retried`.
  std::string retry(const std::string& number, const std::string& subscription = {}) {
    const ChangeResult result = retry_events(*store, {.search = {.subscription = subscription}, .numbers = {number}});
    REQUIRE(result.changed + result.refused.size() == 1);
    return result.refused.empty() ? "retried" : result.refused[0].second;
  }
};

/// As an existing table does with a row that is invalid, it leaves the event dead.
class StoreRefusingRetries final : public ForwardingRepository {
 public:
  using ForwardingRepository::ForwardingRepository;
  std::size_t change(const EventFilter& /*filter*/, const EventChange& /*change*/, std::size_t /*limit*/) override {
    return 0;
  }
};

}  // namespace

TEST_CASE_METHOD(Changing, "an event that can't be retried is refused with the reason") {
  attempt(make_event("archived"), Command::succeed);
  clock->advance(1s);
  REQUIRE(plain->archive(clock->now(), 10) == 1);
  attempt(make_event("done"), Command::succeed);
  attempt(make_event("dead"), Command::reject, "bad row");
  CHECK(retry("unknown") == "there is no such event");
  CHECK(retry("archived") == "it is in the archive");
  CHECK(retry("done") == "it is succeeded");

  StoreRefusingRetries refusing{make_memory_repository(database)};
  CHECK(retry_events(refusing, {.numbers = {"dead"}}).refused.at(0).second == "it stays dead: bad row");

  calls.once("requeue", [this] { (void)plain->cancel({}, "by another operator", 1); });
  CHECK(retry("dead") == "it changed meanwhile, try again");
}

TEST_CASE_METHOD(Changing, "cancel waits out the length of a lease that was taken before the clock was set back") {
  append_numbered({"e1"});
  REQUIRE(plain->claim(claim_request()).events.size() == 1);
  clock->advance(-1h);
  const ChangeResult early = cancel_events(*store, {.numbers = {"e1"}});
  CHECK(contains(early.refused.at(0).second, "the clock was set back: try again in 30s"));
  CHECK(status_of("e1") == Status::in_progress);
}

TEST_CASE_METHOD(Changing, "a retry or cancellation for a subscription changes its delivery and not the event") {
  subscribe("audit");
  append_numbered({"e1"});
  reject_deliveries("audit", "no thanks");
  CHECK(retry("e2", "audit") == "audit has no delivery of such an event");
  CHECK(retry("e1", "audit") == "retried");
  CHECK(retry("e1", "audit") == "its delivery for audit is pending");
  CHECK(cancel_events(*store, {.search = {.subscription = "audit"}}).changed == 1);
  CHECK(Subscriptions{*plain}.stats().at(0).cancelled == 1);
  CHECK(status_of("e1") == Status::pending);
}

TEST_CASE_METHOD(Changing, "renew_subscriptions() shows a subscription's new outage without recounting the store") {
  subscribe("audit");
  StoreCounts counts = count_store(*plain);
  clock->advance(1s);
  append_numbered({"e1"});
  Subscribers subscribers;
  subscribers["audit"].answer = [](const Event& /*event*/) { return Outcome::unavailable("refused"); };
  const auto relay = subscribers.relay(*plain);
  subscribers.drain(*relay);
  renew_subscriptions(*store, counts);
  CHECK(counts.subscriptions.at(0).down_since);

  // As for `check`, it is no longer down once a count has found that nothing waits for it.
  REQUIRE(Subscriptions{*plain}.cancel("audit", {}) == 1);
  clock->advance(1s);
  counts = count_store(*plain);
  renew_subscriptions(*store, counts);
  CHECK_FALSE(counts.subscriptions.at(0).down_since);
}

TEST_CASE_METHOD(Changing,
                 "cancelling by pattern changes the matching events in batches, and refuses a batch size of zero") {
  append_numbered({"a1", "b1", "a2", "a3"});
  ChangeRequest request{.search = make_search(*store, {{"event_no_like", "a"}}), .batch = 2};
  std::vector<std::size_t> totals;
  request.progress = [&](std::size_t total) { totals.push_back(total); };
  CHECK(cancel_events(*store, request).changed == 3);
  CHECK(totals == std::vector<std::size_t>{2, 3});
  CHECK(status_of("b1") == Status::pending);
  CHECK(refusal_of([&] { (void)cancel_events(*store, {.batch = 0}); }) == "a batch must have at least one event");
}

TEST_CASE_METHOD(Changing, "a replay selects events by their event numbers, or else by a search") {
  append_numbered({"a1", "a2", "b1"});
  subscribe("audit");
  const Subscription audit = subscription_named("audit");
  CHECK(replay_events(*store, audit, {.numbers = {"b1"}}) == 1);
  CHECK(replay_events(*store, audit, {.search = make_search(*store, {{"event_no_like", "a"}}), .dry_run = true}) == 2);
  CHECK(Subscriptions{*plain}.stats().at(0).waiting == 1);
}

TEST_CASE_METHOD(Changing, "replay_events() makes no more queries than Subscriptions::replay()") {
  append_numbered({"a1", "a2"});
  subscribe("audit");
  subscribe("billing");
  REQUIRE(Subscriptions{*store}.replay("billing", {}) == 2);
  const int needed = calls.count("query");
  calls.reset_counts();
  CHECK(replay_events(*store, subscription_named("audit"), {}) == 2);
  CHECK(calls.count("query") == needed);
}

}  // namespace waybill::test
