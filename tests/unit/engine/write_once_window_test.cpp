// Write-once delivery under a window: a worker claims while events of its own are under way, some of them for long.

#include "engine/write_once_fixture.hpp"

namespace waybill::test {
namespace {

/// The relay "a" is busy, and has gates and perhaps a rival.
class WriteOnceWindow : public WithoutClaims {
 protected:
  WriteOnceWindow() {
    const WriteOnceOptions given{.owner = "a", .gates = gates};
    relays.try_emplace("a", given).first->second.yield_to([this](IEventRepository&) { return has_rival; });
    start_busy();
  }
  bool holds_partitions() { return store->note("partitions ").value_or("").find(" a") != std::string::npos; }
  void slow_down() {
    for (const auto& gate : gates) gate->set_slow(true);
  }
  void append_followers(int count) {
    for (int number = 0; number < count; ++number) append(make_event("x" + std::to_string(number), "orders", "x"));
  }
  /// Claims until the worker would sleep.
  ClaimResult claim_until_quiet() {
    ClaimResult result = worker->claim(in_order());
    for (int round = 0; result.events.empty() && result.more; ++round) {
      REQUIRE(round < 100);
      result = worker->claim(in_order());
    }
    return result;
  }

  std::vector<std::shared_ptr<Gate>> gates{std::make_shared<Gate>(), std::make_shared<Gate>()};
  bool has_rival{false};
};

TEST_CASE_METHOD(WriteOnceWindow, "write-once: only a slow delivery's row is claimed, and only by its own worker") {
  append({"slow"});
  const Event slow = take().at(0);
  clock->advance(1s);
  append({"quick"});
  const Event quick = take().at(0);
  clock->advance(990ms);
  worker_of("a")->claim_slow_events();
  CHECK(status_of("slow") == Status::pending);
  worker->claim_slow_events();
  CHECK(status_of("slow") == Status::in_progress);
  CHECK(status_of("quick") == Status::pending);
  CHECK(settle(outcome(quick, Command::succeed)) == SettleStatus::applied);
  append({"later"});
  CHECK(names(take()) == Names{"later"});
  CHECK(status_of("later") == Status::pending);
  clock->advance(20s);
  CHECK(worker_of("a")->extend(std::vector{token_of(slow)}, 30s) == Statuses{SettleStatus::applied});
  clock->advance(20s);
  CHECK(store->expired(10).empty());
  CHECK(settle(outcome(slow, Command::succeed)) == SettleStatus::applied);
  CHECK(status_of("slow") == Status::succeeded);
}

TEST_CASE_METHOD(WriteOnceWindow,
                 "write-once: a worker that falls back to normal claims does not wait for its own events in flight") {
  append_to("x", {"x1", "x2"});
  const Event head = take(in_order(1)).at(0);
  append({"other"});
  clock->advance(300ms);
  SECTION("it has a rival") { has_rival = true; }
  SECTION("its work is slow") { slow_down(); }
  SECTION("it is crowded") { meddling.is_list_incomplete = true; }
  CHECK(names(claim_until_quiet().events) == Names{"other"});
  CHECK(status_of("other") == Status::in_progress);
  CHECK(holds_partitions() == meddling.is_list_incomplete);
  CHECK(store->claim(in_order()).events.empty());
  CHECK(settle(outcome(head, Command::succeed)) == SettleStatus::applied);
  CHECK(names(take(in_order())) == Names{"x2"});
}

TEST_CASE_METHOD(WriteOnceWindow,
                 "write-once: a relay that is busy with slow deliveries leaves the remaining events to other relays") {
  append({"job1", "job2", "job3", "job4"});
  const std::vector<Event> jobs = take(up_to(3));
  const Connection idle = worker_of("b");
  REQUIRE(idle->claim(up_to(100)).events.empty());
  clock->advance(1s);
  gates[0]->set_slow(true);
  worker->claim_slow_events();
  CHECK(holds_partitions());  // Its other route is quick.
  gates[1]->set_paused(true);
  SECTION("it claims its slow events") { worker->claim_slow_events(); }
  SECTION("it settles") { CHECK(settle(outcome(jobs.at(0), Command::succeed)) == SettleStatus::applied); }
  CHECK(names(idle->claim(up_to(100)).events) == Names{"job4"});
  CHECK(worker->extend(std::vector{token_of(jobs.at(1))}, 30s) == Statuses{SettleStatus::applied});
  CHECK_FALSE(holds_partitions());
  CHECK(settle(outcome(jobs.at(1), Command::succeed)) == SettleStatus::applied);
}

TEST_CASE_METHOD(
    WriteOnceWindow,
    "write-once: a relay keeps its partitions while a slow event's row is locked, unless it is cancelled") {
  append({"e"});
  const Event event = take().at(0);
  meddling.locked = {event.id};
  slow_down();
  worker->claim_slow_events();
  CHECK(holds_partitions());
  meddling.locked.clear();
  cancel("e");
  worker->claim_slow_events();
  CHECK(worker->extend(std::vector{token_of(event)}, 30s) == Statuses{SettleStatus::applied});
  CHECK_FALSE(holds_partitions());
  CHECK(settle(outcome(event, Command::succeed)) == SettleStatus::applied);
  CHECK(status_of("e") == Status::cancelled);
}

TEST_CASE_METHOD(WriteOnceWindow,
                 "write-once: an event in flight can be acknowledged after the answer to its claim was lost") {
  append({"e"});
  const Event event = take().at(0);
  REQUIRE(store->claim(up_to(1)).events.size() == 1);
  clock->advance(2s);
  worker->claim_slow_events();
  CHECK(settle(outcome(event, Command::succeed)) == SettleStatus::applied);
  CHECK(status_of("e") == Status::succeeded);
}

TEST_CASE_METHOD(WriteOnceWindow,
                 "write-once: the successes of several batches share one commit, and keep their replay positions") {
  append({"e1", "e2"});
  std::vector<Event> taken = take(up_to(1));
  clock->advance(1ms);
  taken.push_back(take().at(0));
  meddling.next[Call::complete] = [&] { meddling.fail(Call::complete); };
  CHECK(worker->settle(successes(taken)) == Statuses(2, SettleStatus::applied));
  for (const Event& event : taken) CHECK(position_of(get(event.event_no)) == position_of(event));
}

TEST_CASE_METHOD(WriteOnceWindow, "one aggregate's long backlog is not reread while it is delivered event by event") {
  append_followers(12'000);
  std::vector<Event> head = take(in_order(1));
  REQUIRE(claim_until_quiet().rescan_in == Duration{500ms});
  std::size_t rows = 0;
  meddling.edit_rows = [&](UnclaimedEvents& read) { rows += read.events.size(); };
  for (int second = 0; second < 12; ++second) {
    clock->advance(1s);
    head = worker->exchange(successes(head), in_order(1)).claimed.events;
    REQUIRE(status_of(head.at(0).event_no) == Status::pending);
    REQUIRE(claim_until_quiet().events.empty());
  }
  CHECK(rows < 1000);

  append({"behind"});
  clock->advance(1s);
  CHECK(names(claim_until_quiet().events) == Names{"behind"});
}

TEST_CASE_METHOD(WithoutClaims, "write-once: an aggregate's backlog needs no claims after its first, claimed events") {
  worker = worker_of("a");
  for (int number = 0; number < 1500; ++number) append(make_event("x" + std::to_string(number), "orders", "x"));
  const std::vector<Event> claimed = take(in_order(2));
  REQUIRE(status_of("x0") == Status::in_progress);
  for (int look = 0; look < 3; ++look) REQUIRE(take(in_order()).empty());
  CHECK(names(worker->exchange(successes(claimed), in_order(1)).claimed.events) == Names{"x2"});
  CHECK(status_of("x2") == Status::pending);
}

}  // namespace
}  // namespace waybill::test
