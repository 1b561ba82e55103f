// Write-once when a call fails halfway or another connection acts in the middle of it, and the calls that it saves.

#include "engine/observed_store.hpp"
#include "engine/write_once_fixture.hpp"

namespace waybill::test {
namespace {

/// The relay "a" is busy, and the calls of its worker are counted.
class CountedWithoutClaims : public WithoutClaims {
 protected:
  CountedWithoutClaims() {
    start_busy();
    worker = relays.at("a").wrap(std::make_unique<ObservedStore>(connect(), seen));
  }
  /// At a stop, another connection gives back the events of a worker that is stuck in this call.
  void give_back_during(Call call, const Event& event) {
    meddling.next[call] = [this, release = outcome(event, Command::release)] {
      REQUIRE(worker_of("a")->settle({&release, 1}) == Statuses{SettleStatus::applied});
    };
  }

  Observation seen;
};

TEST_CASE_METHOD(WithoutClaims,
                 "write-once: a relay without a lease or any work does not even read the store's clock") {
  Observation seen;
  worker = WriteOnce({.owner = "a"}).wrap(std::make_unique<ObservedStore>(connect(), seen));
  seen.calls.clear();
  worker->claim_slow_events();
  CHECK(seen.calls.empty());
}

TEST_CASE_METHOD(CountedWithoutClaims, "write-once: a repeated settlement does not reach the store a second time") {
  append({"e1", "e2"});
  const std::vector<Event> events = take();
  const std::vector<Settlement> outcomes{outcome(events.at(0), Command::succeed), failure(events.at(1))};
  meddling.fail(Call::claim);
  REQUIRE_THROWS_AS(worker->settle(outcomes), StorageError);
  CHECK(settle(outcomes[0]) == SettleStatus::applied);
  CHECK(seen.calls["settle"] == 0);
}

TEST_CASE_METHOD(CountedWithoutClaims, "write-once: a failed event that was given back meanwhile is not claimed") {
  append({"e1", "e2"});
  const std::vector<Event> events = take();
  give_back_during(Call::complete, events.at(1));
  const std::vector<Settlement> outcomes{outcome(events[0], Command::succeed), failure(events[1])};
  CHECK(worker->settle(outcomes) == Statuses{SettleStatus::applied, SettleStatus::fenced});
  CHECK(seen.calls["claim"] == 0);
  CHECK(names(take()) == Names{"e2"});
}

TEST_CASE_METHOD(CountedWithoutClaims,
                 "write-once: of slow events, only those are read again that a claim has missed") {
  append({"e1", "e2", "e3"});
  const std::vector<Event> events = take();
  meddling.locked = {events.at(1).id, events.at(2).id};
  give_back_during(Call::claim, events[2]);
  int reads = 0;
  meddling.edit_rows = [&](UnclaimedEvents&) { ++reads; };
  clock->advance(2s);
  worker->claim_slow_events();
  CHECK(status_of("e1") == Status::in_progress);
  CHECK(reads == 1);
}

TEST_CASE_METHOD(CountedWithoutClaims,
                 "write-once: an event that is given back while its row is claimed disturbs no other") {
  append({"e1", "e2"});
  const std::vector<Event> events = take();
  give_back_during(Call::claim, events.at(0));
  clock->advance(2s);
  worker->claim_slow_events();
  CHECK(status_of("e1") == Status::in_progress);  // Its lease runs out, as after a crash.
  CHECK(settle(outcome(events.at(1), Command::succeed)) == SettleStatus::applied);
  CHECK(status_of("e2") == Status::succeeded);
}

TEST_CASE_METHOD(CountedWithoutClaims, "write-once: a batch keeps its bytes though the store has read beyond them") {
  append({"small1", "small2"});
  REQUIRE(deliver_all(*worker).size() == 2);
  append({"e1", "e2", "e3"});
  meddling.edit_rows = [](UnclaimedEvents& read) {
    for (Event& event : read.events) event.event_payload = std::string(100, '1');
  };
  ClaimRequest request = up_to(100);
  request.max_bytes = 150;
  CHECK(names(take(request)) == Names{"e1", "e2"});
  CHECK(names(take(request)) == Names{"e3"});
}

TEST_CASE_METHOD(CountedWithoutClaims, "write-once: only a full disk or a missing right may hide a late cancel") {
  const ErrorCode code = GENERATE(ErrorCode::denied, ErrorCode::full, ErrorCode::unavailable);
  append({"e"});
  const std::vector<Settlement> outcomes = successes(take());
  cancel("e");
  seen.fail("replace_note", code);
  if (code == ErrorCode::unavailable) CHECK_THROWS_AS(worker->settle(outcomes), StorageError);
  CHECK(worker->settle(outcomes) == Statuses{SettleStatus::applied});
  CHECK(is_cancelled_too_late(*store, get("e")) == (code == ErrorCode::unavailable));

  seen.fail("note", code);
  if (code == ErrorCode::denied)
    CHECK_FALSE(is_cancelled_too_late(*worker, get("e")));
  else
    CHECK_THROWS_AS(is_cancelled_too_late(*worker, get("e")), StorageError);
}

}  // namespace
}  // namespace waybill::test
