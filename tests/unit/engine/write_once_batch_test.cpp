// Write-once batches that are mixed, cut short, or settled by two threads.

#include "engine/write_once_fixture.hpp"

namespace waybill::test {
namespace {

TEST_CASE_METHOD(WithoutClaims,
                 "write-once: due scheduled events are delivered one after another when there is no new event") {
  start_busy();
  append_delayed("d1", 1s);
  append_delayed("d2", 1s);
  REQUIRE(take().empty());
  clock->advance(1s);
  CHECK(names(take(up_to(1))) == Names{"d1"});
  CHECK(names(take(up_to(1))) == Names{"d2"});
}

TEST_CASE_METHOD(WithoutClaims, "write-once: a malformed row is reported as dead even while scheduled events are due") {
  start_busy();
  append_delayed("d1", 1s);
  append_delayed("d2", 1s);
  REQUIRE(take().empty());
  clock->advance(1s);
  REQUIRE(take(up_to(1)).size() == 1);
  append({"unfit"});
  meddling.edit_rows = [](UnclaimedEvents& read) { read.needs_claim = true; };
  meddling.unfit = get("unfit").id;
  CHECK(names(worker->claim(up_to(1)).dead) == Names{"unfit"});
}

TEST_CASE_METHOD(WithoutClaims,
                 "write-once: batches keep their size limit and repeat nothing after many events were skipped") {
  start_busy();
  append_to("x", {"x1", "x2", "x3", "x4", "x5"});
  append({"gone", "y1", "y2", "y3"});
  REQUIRE(take(in_order(1)).size() == 1);
  meddling.edit_rows = [](UnclaimedEvents& read) {
    std::erase_if(read.events, [](const Event& event) { return event.event_no == "gone"; });
  };
  CHECK(names(take(in_order(1))) == Names{"y1"});
  CHECK(names(take(in_order(1))) == Names{"y2"});
}

TEST_CASE_METHOD(WithoutClaims, "write-once: a batch is empty if all its rows are deleted just before they are read") {
  start_busy();
  append({"e"});
  meddling.edit_rows = [](UnclaimedEvents& read) { read.events = std::vector<Event>(); };
  CHECK(take().empty());
}

TEST_CASE_METHOD(WithoutClaims, "write-once: events in flight are not repeated when their ids have gaps") {
  start_busy();
  append({"e1", "e2", "gap", "e3", "e4", "e5"});
  cancel("gap");
  for (int batch = 0; batch < 2; ++batch) REQUIRE(take(up_to(2)).size() == 2);
  CHECK(names(take()) == Names{"e5"});
}

TEST_CASE_METHOD(WithoutClaims, "write-once: a heartbeat extends the lease of an event that was claimed normally") {
  worker = worker_of("a");
  append({"e"});
  const Token token = token_of(take().at(0));
  CHECK(worker->extend({&token, 1}, 1h) == Statuses{SettleStatus::applied});
  CHECK(get("e").lock_until == clock->now() + 1h);
}

TEST_CASE_METHOD(WithoutClaims,
                 "write-once: acknowledging with a command that is not an outcome fails, and changes no row") {
  start_busy();
  append({"e"});
  const Event event = take().at(0);
  CHECK_THROWS_AS(settle(outcome(event, Command::requeue)), StorageError);
  CHECK(status_of("e") == Status::pending);
}

TEST_CASE_METHOD(WithoutClaims,
                 "write-once: an acknowledgement that is retried after a long store outage is not fenced") {
  worker = worker_of("a");
  append({"claimed1", "claimed2", "unclaimed"});
  std::vector<Event> taken = take(up_to(2));
  taken.push_back(take().at(0));
  meddling.fail(Call::settle);
  CHECK_THROWS_AS(worker->exchange(successes(taken), up_to(100)), StorageError);
  clock->advance(20s);
  CHECK(worker->exchange(successes(taken), up_to(100)).settled == Statuses(3, SettleStatus::applied));
}

TEST_CASE_METHOD(WithoutClaims,
                 "write-once: an event that could not be released after a crash is delivered when its lease expires") {
  start_after_crash();
  append_to("x", {"x1", "x2", "x3"});
  meddling.locked = {get("x1").id};
  meddling.fail(Call::settle);
  CHECK(take(in_order(2)).empty());
  meddling.locked.clear();
  clock->advance(31s);
  const Settlement expiry{store->expired(1).at(0).token, Command::expire, clock->now(), "the lease ran out"};
  REQUIRE(store->settle({&expiry, 1}) == Statuses{SettleStatus::applied});
  CHECK(deliver_all(*worker, in_order()) == Names{"x1", "x2", "x3"});
}

TEST_CASE_METHOD(WithoutClaims,
                 "write-once: a late success does not fence the worker that took the event after its release") {
  start_busy();
  append({"e"});
  const Event stuck = take().at(0);
  const Connection colleague = worker_of("a");
  std::vector<Event> again;
  meddling.next[Call::complete] = [&] {
    (void)colleague->settle(std::vector{outcome(stuck, Command::release)});
    ClaimRequest request = up_to(100);
    request.owner = "colleague";
    again = colleague->claim(request).events;
  };
  CHECK(settle(outcome(stuck, Command::succeed)) == SettleStatus::applied);
  CHECK(colleague->settle(successes(again)) == Statuses{SettleStatus::applied});
}

TEST_CASE_METHOD(WithoutClaims,
                 "write-once: a failure is fenced if its event is released and cancelled at the same moment") {
  start_busy();
  append({"e"});
  const Event stuck = take().at(0);
  meddling.next[Call::claim] = [&] {
    (void)worker_of("a")->settle(std::vector{outcome(stuck, Command::release)});
    cancel("e");
  };
  CHECK(settle(failure(stuck)) == SettleStatus::fenced);
}

TEST_CASE_METHOD(WithoutClaims,
                 "write-once: a locked row of a delivered event neither blocks normal claims, nor is sent by one") {
  start_busy();
  append({"locked"});
  meddling.locked = {get("locked").id};
  const std::vector<Settlement> outcomes = successes(take());
  REQUIRE(worker->settle(outcomes) == Statuses{SettleStatus::locked});
  append({"e"});
  meddling.is_list_incomplete = true;
  REQUIRE(take().empty());
  meddling.next[Call::claim] = [&] { meddling.locked.clear(); };
  CHECK(names(take()) == Names{"e"});
  CHECK(worker->settle(outcomes) == Statuses{SettleStatus::applied});
  CHECK(status_of("locked") == Status::succeeded);
}

TEST_CASE_METHOD(WithoutClaims,
                 "write-once: a relay's fenced deliveries do not keep partitions from a relay that joins") {
  start_busy();
  for (int number = 0; number < 50; ++number) append(make_event(std::to_string(number)));
  const std::vector tokens{token_of(take().at(0))};
  (void)take_over()->claim(up_to(1));
  relays.at("b").resign(*store);
  REQUIRE(worker->extend(tokens, 30s) == Statuses{SettleStatus::fenced});
  const Connection joining = worker_of("c");
  REQUIRE(joining->claim(up_to(1)).limited);
  (void)worker->extend(tokens, 30s);
  clock->advance(1s);
  CHECK_FALSE(joining->claim(up_to(1)).limited);
}

TEST_CASE_METHOD(WithoutClaims,
                 "write-once: an event whose success was fenced is sent again before its aggregate's next event") {
  start_busy();
  append_to("x", {"x1", "x2"});
  append({"other"});
  const Event lost = take(in_order(1)).at(0);
  const Connection heir = take_over();
  ClaimRequest nothing = up_to(1);
  nothing.partitions = {0};
  (void)heir->claim(nothing);
  relays.at("b").resign(*store);
  REQUIRE(names(take(in_order(1))) == Names{"other"});
  REQUIRE(settle(outcome(lost, Command::succeed)) == SettleStatus::fenced);
  CHECK(names(take(in_order(1))) == Names{"x1"});
}

TEST_CASE_METHOD(WithoutClaims, "write-once: after a failed read, a relay queries new events again and skips none") {
  start_busy();
  append({"e1", "e2", "e3"});
  REQUIRE(take(up_to(1)).size() == 1);
  meddling.fail(Call::read);
  CHECK_THROWS_AS(take(up_to(1)), StorageError);
  meddling.longest_list = 0;
  CHECK(names(take(up_to(1))) == Names{"e2"});
  CHECK(meddling.longest_list > 0);
}

TEST_CASE_METHOD(WithoutClaims,
                 "write-once: a relay without a logger does not crash when a delivered event is cancelled") {
  relays.try_emplace("a", WriteOnceOptions{.owner = "a"});
  start_busy();
  append({"e"});
  const std::vector<Event> taken = take();
  cancel("e");
  CHECK(worker->settle(successes(taken)) == Statuses{SettleStatus::applied});
}

}  // namespace
}  // namespace waybill::test
