// purge_aggregate(), on every store.

#include "contract/subscription_fixture.hpp"
#include "waybill/admin.hpp"

namespace waybill::test::erasure {

AggregatePurge purge_of(const std::string& id, bool unfinished) {
  return {.type = make_event("any", id).aggregate_type, .id = id, .unfinished = unfinished, .wait = Duration{0}};
}

TEST_CASE_METHOD(Contract, "an erasure refuses what is owed, and if told takes all events of that aggregate alone") {
  add_in(Status::succeeded, make_event("sent", "ada"));
  add_in(Status::succeeded, make_event("other", "grace"));
  add_in(Status::failed, make_event("failed", "ada"));
  append(make_event("waiting", "ada"));
  const AggregatePurgeResult refused = purge_aggregate(*store, purge_of("ada", false));
  CHECK(std::tuple(refused.purged, refused.owed, refused.left) == std::tuple(0U, 2U, 3U));
  CHECK(status_of("waiting") == Status::pending);

  const std::int64_t failed = get("failed").id;
  const AggregatePurgeResult result = purge_aggregate(*store, purge_of("ada", true));
  CHECK(store->attempts(failed).empty());
  CHECK(std::tuple(result.purged, result.owed, result.left) == std::tuple(3U, 2U, 0U));
  CHECK(numbers_of(store->query({}, {})) == Numbers{"other"});
  CHECK(store->stats({}).purged == 3);
  CHECK(purge_aggregate(*store, purge_of("ada", false)).purged == 0);
}

TEST_CASE_METHOD(Contract, "an erasure leaves an event that is being sent, until its lease has run out") {
  const Event claimed = add_in(Status::in_progress, make_event("sending", "ada"));
  CHECK(purge_aggregate(*store, purge_of("ada", true)).left == 1);
  clock().advance(claimed.lock_until.value() - now() + 1s);
  CHECK(purge_aggregate(*store, purge_of("ada", true)).purged == 1);
  CHECK(succeed(claimed) == SettleStatus::fenced);
}

TEST_CASE_METHOD(SubscribedAndArchiving, "an erasure takes archived events, deliveries and answers", "[built-in]") {
  add_in(Status::succeeded, make_event("archived", "ada"));
  clock().advance(1s);
  REQUIRE(store->archive(now(), 10) == 1);
  subscribe(subscription_named("crm"));
  subscribers["crm"].answer = [](const Event& event) { return Outcome::rejected("who is " + event.aggregate_id); };
  add_in(Status::succeeded, make_event("hers", "ada"));
  add_in(Status::succeeded, make_event("other", "grace"));
  drain();
  CHECK(purge_aggregate(*store, purge_of("ada", false)).owed == 1);
  CHECK(purge_aggregate(*store, purge_of("ada", true)).purged == 2);
  CHECK_FALSE(store->find("archived"));
  CHECK(std::pair(stats_of("crm").dead, stats_of("crm").cancelled) == std::pair<std::uint64_t, std::uint64_t>(1, 1));
  CHECK(subscriptions().history_of(get("other")).at(0).answer == "who is grace");
}

}  // namespace waybill::test::erasure
