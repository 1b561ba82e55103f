// What write-once delivery asks of its store: it exists to save writes, and must not pay for that with queries.

#include "engine/observed_store.hpp"
#include "engine/write_once_fixture.hpp"

namespace waybill::test {
namespace {

/// The calls of `worker` are observed.
class WriteOnceCost : public WithoutClaims {
 protected:
  WriteOnceCost() {
    start_busy();
    worker = relays.at("a").wrap(std::make_unique<ObservedStore>(connect(), seen));
  }
  /// Fails the test if one of the calls is made from now on.
  void forbid(std::initializer_list<Call> calls) {
    for (const Call call : calls) meddling.next[call] = [call] { FAIL_CHECK("call " << static_cast<int>(call)); };
  }

  Observation seen;
};

TEST_CASE_METHOD(WriteOnceCost,
                 "write-once: a batch in a burst is read and marked as delivered, with no other store call") {
  append({"e1", "e2", "e3", "e4"});
  REQUIRE(worker->settle(successes(take(up_to(2)))).size() == 2);
  forbid({Call::list, Call::claim, Call::settle, Call::names});
  seen.calls.clear();
  const std::vector<Event> taken = take(up_to(2));
  CHECK(seen.calls["note"] == 0);
  CHECK(worker->extend(std::vector{token_of(taken.at(0))}, 30s) == Statuses{SettleStatus::applied});
  seen.calls.erase("note");
  CHECK(worker->settle(successes(taken)) == Statuses(2, SettleStatus::applied));
  CHECK(seen.calls["note"] == 0);
  CHECK(seen.calls["extend"] == 0);
  CHECK(log.empty());
  seen.calls.clear();
  worker->claim_slow_events();
  seen.calls.erase("now");
  CHECK(seen.calls.empty());
}

TEST_CASE_METHOD(WriteOnceCost,
                 "write-once: successes that are acknowledged again after a store error are not written twice") {
  append({"e1", "e2"});
  std::vector<Event> taken = take(up_to(1));
  clock->advance(1ms);
  taken.push_back(take().at(0));
  const std::vector outcomes{outcome(taken.at(0), Command::succeed), failure(taken.at(1))};
  meddling.fail(Call::claim);
  CHECK_THROWS_AS(worker->settle(outcomes), StorageError);
  forbid({Call::complete});
  CHECK(worker->settle(outcomes) == Statuses(2, SettleStatus::applied));
}

TEST_CASE_METHOD(WriteOnceCost, "write-once: events that wait behind an event in flight are read only once") {
  append_to("x", {"x1", "x2", "x3"});
  REQUIRE(take(in_order(1)).size() == 1);
  REQUIRE(take(in_order()).empty());
  forbid({Call::read});
  CHECK(take(in_order()).empty());
}

TEST_CASE_METHOD(WriteOnceCost, "write-once: events in flight are not listed again until they are released") {
  append({"e1", "e2", "e3"});
  const std::vector<Event> taken = take();
  REQUIRE(taken.size() == 3);
  const std::size_t without_flights = meddling.longest_list;
  append({"e4"});
  CHECK(names(take()) == Names{"e4"});
  CHECK(meddling.longest_list == without_flights);
  REQUIRE(settle(outcome(taken.at(1), Command::release)) == SettleStatus::applied);
  CHECK(names(take()) == Names{"e2"});
}

TEST_CASE_METHOD(WriteOnceCost, "write-once: a worker that asks for no partition claims nothing") {
  append_delayed("delayed", 1h);
  meddling.is_list_incomplete = GENERATE(false, true);
  REQUIRE(take().empty());
  ClaimRequest request = up_to(100);
  request.partitions = {0};
  forbid({Call::claim});
  CHECK(take(request).empty());
}

TEST_CASE_METHOD(WithoutClaims, "write-once: a store that does not support the mode is used unwrapped") {
  Observation seen;
  seen.has_tables = false;
  Connection plain = std::make_unique<ObservedStore>(connect(), seen);
  const IEventRepository* const given = plain.get();
  CHECK(WriteOnce({}).wrap(std::move(plain)).get() == given);
}

}  // namespace
}  // namespace waybill::test
