// Write-once delivery beside others: locked rows, leases that change hands, and rows that change under a relay.

#include "engine/write_once_fixture.hpp"

namespace waybill::test {
namespace {

TEST_CASE_METHOD(WithoutClaims,
                 "write-once: a failed event whose row is locked counts its attempt once the lock is released") {
  start_busy();
  append({"e"});
  const Event event = take().at(0);
  meddling.locked = {event.id};
  CHECK(settle(failure(event)) == SettleStatus::locked);
  CHECK(take().empty());
  meddling.locked.clear();
  CHECK(settle(failure(event)) == SettleStatus::applied);
  CHECK(get("e").retry_count == 1);
  CHECK(take().empty());
  clock->advance(2s);
  CHECK(deliver_all(*worker) == Names{"e"});
}

TEST_CASE_METHOD(WithoutClaims,
                 "write-once: a failure is recorded even if its row gets locked between the claim and the outcome") {
  start_busy();
  append({"e"});
  const Event event = take().at(0);
  meddling.next[Call::settle] = [&] { meddling.locked = {event.id}; };
  CHECK(settle(failure(event)) == SettleStatus::locked);
  clock->advance(20s);
  CHECK(worker->extend(std::vector{token_of(event)}, 30s) == Statuses{SettleStatus::applied});
  clock->advance(20s);
  CHECK(store->expired(10).empty());
  meddling.locked.clear();
  CHECK(settle(failure(event)) == SettleStatus::applied);
  CHECK(get("e").retry_count == 1);
}

TEST_CASE_METHOD(WithoutClaims,
                 "write-once: a failure that can't be recorded is fenced, unless a retry could get past a row lock") {
  start_busy();
  append({"e"});
  const Event event = take().at(0);
  Settlement failed = failure(event);
  SECTION("the event was cancelled") { cancel("e"); }
  SECTION("the row was deleted") {
    meddling.locked = {event.id};
    meddling.edit_rows = [](UnclaimedEvents& read) { read.events.clear(); };
  }
  SECTION("the partition was taken away") { store->set_note("partitions ", ""); }
  SECTION("the caller does not skip locked rows") {
    meddling.locked = {event.id};
    failed.skip_locked = false;
  }
  CHECK(settle(failed) == SettleStatus::fenced);
  CHECK(get("e").retry_count == 0);
}

TEST_CASE_METHOD(WithoutClaims, "write-once: a delivered event whose row is locked holds up only its own aggregate") {
  start_busy();
  append_to("x", {"x1", "x2"});
  append({"other"});
  const Event head = take(in_order(1)).at(0);
  meddling.locked = {head.id};
  CHECK(settle(outcome(head, Command::succeed)) == SettleStatus::locked);
  CHECK(deliver_all(*worker, in_order()) == Names{"other"});
  CHECK(settle(outcome(head, Command::succeed)) == SettleStatus::locked);
  meddling.locked.clear();
  CHECK(settle(outcome(head, Command::succeed)) == SettleStatus::applied);
  CHECK(status_of("x1") == Status::succeeded);
  CHECK(deliver_all(*worker, in_order()) == Names{"x2"});
}

TEST_CASE_METHOD(WithoutClaims, "write-once: the partition of a locked row is served while another relay joins") {
  start_busy();
  for (int number = 0; number < 8; ++number)
    append(make_event("old" + std::to_string(number), "orders", std::to_string(number)));
  const std::vector<Event> taken = take();
  for (const Event& event : taken) meddling.locked.insert(event.id);
  REQUIRE(worker->settle(successes(taken)) == Statuses(8, SettleStatus::locked));
  const Connection newcomer = worker_of("b");
  for (IEventRepository* one : {newcomer.get(), worker.get(), newcomer.get()}) {
    clock->advance(300ms);
    REQUIRE(one->claim(up_to(100)).events.empty());
  }
  for (int number = 0; number < 8; ++number)
    append(make_event("new" + std::to_string(number), "orders", std::to_string(number)));
  CHECK(deliver_all(*newcomer).empty());
  CHECK(deliver_all(*worker).size() == 8);
}

TEST_CASE_METHOD(WithoutClaims,
                 "write-once: with very many locked rows, a relay claims, and so passes over further ones") {
  start_busy();
  for (int number = 0; number < 1000; ++number) append(make_event("e" + std::to_string(number)));
  const std::vector<Event> taken = take(up_to(1000));
  for (const Event& event : taken) meddling.locked.insert(event.id);
  REQUIRE(worker->settle(successes(taken)) == Statuses(1000, SettleStatus::locked));
  append({"next"});
  CHECK(names(take(up_to(1001))) == Names{"next"});
  CHECK(status_of("next") == Status::in_progress);
}

TEST_CASE_METHOD(WithoutClaims, "after a crash, an event whose row is locked is not overtaken in its aggregate") {
  start_after_crash();
  append_to("x", {"x1", "x2"});
  append({"other"});
  meddling.locked = {get("x1").id};
  const bool release_fails = GENERATE(false, true);
  if (release_fails) meddling.fail(Call::settle);
  const ClaimResult first = worker->claim(in_order());
  CHECK(names(first.events) == Names{"other"});
  CHECK(first.more);
  CHECK(worker->settle(successes(first.events)) == Statuses{SettleStatus::applied});
  meddling.locked.clear();
  if (release_fails) {
    const Settlement expiry{token_of(get("x2")), Command::expire, clock->now(), "the lease ran out"};
    clock->advance(31s);
    REQUIRE(store->settle({&expiry, 1}) == Statuses{SettleStatus::applied});
  }
  CHECK(deliver_all(*worker, in_order()) == Names{"x1", "x2"});
  CHECK(status_of("x2") == Status::succeeded);
}

TEST_CASE_METHOD(WithoutClaims, "after a crash, a locked row delays no other event if order is not asked for") {
  start_after_crash();
  append_to("x", {"x1", "x2"});
  meddling.locked = {get("x1").id};
  CHECK(names(take()) == Names{"x2"});
}

TEST_CASE_METHOD(WithoutClaims,
                 "write-once: a worker takes no event from partitions that its relay gave away during the claim") {
  constexpr std::size_t kEvents = 40;
  start_busy();
  append_delayed("later", 1h);
  REQUIRE(take().empty());
  clock->advance(1s);
  const Connection colleague = worker_of("a");
  const Connection newcomer = worker_of("b");
  // The worker looks for delayed events first, and the others act while it waits for that answer.
  meddling.next[Call::claim] = [&] {
    for (IEventRepository* one : {newcomer.get(), colleague.get(), newcomer.get()}) {
      clock->advance(300ms);
      REQUIRE(one->claim(up_to(100)).events.empty());
    }
    for (std::size_t number = 0; number < kEvents; ++number) append(make_event("e" + std::to_string(number)));
  };
  const std::vector<Event> under_way = take();
  REQUIRE(meddling.next.empty());
  const std::size_t theirs = deliver_all(*newcomer).size();
  CHECK(theirs > 0);
  (void)worker->settle(successes(under_way));
  CHECK(under_way.size() + theirs + deliver_all(*worker).size() == kEvents);
}

TEST_CASE_METHOD(WithoutClaims, "a write-once relay that waits for partitions claims nothing and reads one row") {
  start_busy();
  append({"e"});
  append_delayed("due", 0s);
  meddling.longest_list = 0;
  const ClaimResult waiting = worker_of("b")->claim(up_to(100));
  CHECK(waiting.events.empty());
  CHECK(waiting.rescan_in == Duration{250ms});
  CHECK(meddling.longest_list == 1);  // One row is read so that the next wait for work does not end at once.
}

TEST_CASE_METHOD(WithoutClaims,
                 "write-once: a normal claim takes nothing if another relay has just leased the partitions") {
  worker = worker_of("a");
  const Connection other = worker_of("b");
  std::vector<Event> theirs;
  meddling.next[Call::claim] = [&] {
    append({"first1", "first2"});
    REQUIRE(deliver_all(*other, up_to(2)).size() == 2);
    append({"e"});
    theirs = other->claim(up_to(100)).events;
  };
  CHECK(take().empty());
  CHECK(names(theirs) == Names{"e"});
}

TEST_CASE_METHOD(WithoutClaims,
                 "write-once: a worker takes no new event while another worker's normal claim is running") {
  worker = worker_of("a");
  const Connection colleague = worker_of("a");
  meddling.next[Call::claim] = [&] {
    append({"first1", "first2"});
    REQUIRE(colleague->claim(up_to(2)).events.size() == 2);
    append({"e"});
    CHECK(colleague->claim(up_to(100)).events.empty());
  };
  CHECK(take().empty());
  CHECK(deliver_all(*worker) == Names{"e"});
}

TEST_CASE_METHOD(WithoutClaims,
                 "write-once: a heartbeat is fenced after a takeover, even if the relay has its partitions back") {
  start_busy();
  append({"e"});
  const Event event = take().at(0);
  REQUIRE(deliver_all(*take_over()) == Names{"e"});
  if (GENERATE(false, true)) relays.at("b").resign(*store);
  CHECK(worker->extend(std::vector{token_of(event)}, 30s) == Statuses{SettleStatus::fenced});
  CHECK(settle(outcome(event, Command::succeed)) == SettleStatus::fenced);
}

TEST_CASE_METHOD(WithoutClaims, "write-once: a relay that has given up its partitions can't record a delivery") {
  start_busy();
  append({"e"});
  const Event event = take().at(0);
  relays.at("a").resign(*store);
  CHECK(settle(outcome(event, Command::succeed)) == SettleStatus::fenced);
  CHECK(deliver_all(*worker) == Names{"e"});
}

TEST_CASE_METHOD(WithoutClaims,
                 "write-once: a lease expiry or another owner's outcome does not end a delivery in flight") {
  start_busy();
  append({"e"});
  const Event event = take().at(0);
  Settlement foreign = outcome(event, GENERATE(Command::expire, Command::succeed));
  if (foreign.command == Command::succeed) foreign.token.owner = "another";
  CHECK(settle(foreign) == SettleStatus::fenced);
  CHECK(get("e").version == 0);
  CHECK(take().empty());
  CHECK(settle(outcome(event, Command::succeed)) == SettleStatus::applied);
}

TEST_CASE_METHOD(WithoutClaims, "write-once: an event that is released with a delay waits for that time") {
  start_busy();
  append({"e"});
  Settlement release = outcome(take().at(0), Command::release);
  release.next_retry_time = clock->now() + 2s;
  CHECK(settle(release) == SettleStatus::applied);
  CHECK(take().empty());
  clock->advance(2s);
  CHECK(deliver_all(*worker) == Names{"e"});
  CHECK(get("e").retry_count == 0);
}

TEST_CASE_METHOD(WithoutClaims, "write-once: an event is not claimed again by the same call that releases it") {
  start_busy();
  append({"e"});
  const ExchangeResult result = worker->exchange(std::vector{outcome(take().at(0), Command::release)}, up_to(100));
  CHECK(result.claimed.events.empty());
  CHECK(result.claimed.more);
  CHECK(names(take()) == Names{"e"});
}

TEST_CASE_METHOD(WithoutClaims, "write-once: an event's outcome is not applied to another event that reuses its id") {
  start_busy();
  append({"new"});
  meddling.edit_rows = [](UnclaimedEvents& read) { read.events.at(0).event_no = "old"; };
  const Event old = take().at(0);
  meddling.edit_rows = nullptr;
  (void)settle(outcome(old, GENERATE(Command::succeed, Command::reject)));
  CHECK(status_of("new") == Status::pending);
  CHECK(get("new").retry_count == 0);
  CHECK(deliver_all(*worker) == Names{"new"});
}

TEST_CASE_METHOD(WithoutClaims,
                 "write-once: a claim does not touch a row of another aggregate that reuses the event's id") {
  const bool has_failed = GENERATE(false, true);
  has_failed ? start_busy() : start_after_crash();
  append_to("theirs", {"new"});
  meddling.edit_rows = [this](UnclaimedEvents& read) {
    read.events.at(0).aggregate_id = "ours";
    meddling.next[Call::claim] = [this] { meddling.edit_rows = nullptr; };
  };
  const std::vector<Event> taken = take();
  REQUIRE(taken.size() == (has_failed ? 1 : 0));
  if (has_failed) {
    Settlement failure = outcome(taken.front(), Command::reject);
    failure.skip_locked = true;
    CHECK(settle(failure) == SettleStatus::fenced);
  }
  CHECK(get("new").version == 0);
  CHECK(deliver_all(*worker) == Names{"new"});
}

TEST_CASE_METHOD(WithoutClaims,
                 "write-once: a row that needs repair is claimed normally, and delivered in its repaired form") {
  start_busy();
  append({"e"});
  meddling.edit_rows = [](UnclaimedEvents& read) {
    read.events.at(0).event_no = "before the repair";
    read.needs_claim = true;
  };
  const std::vector<Event> taken = take();
  CHECK(names(taken) == Names{"e"});
  CHECK(status_of("e") == Status::in_progress);
  CHECK(worker->settle(successes(taken)) == Statuses{SettleStatus::applied});
  CHECK(status_of("e") == Status::succeeded);
}

TEST_CASE_METHOD(WithoutClaims, "write-once: an event that is cancelled or deleted just before it is read is skipped") {
  start_busy();
  append_to("x", {"x1", "x2"});
  SECTION("it is cancelled") {
    meddling.next[Call::read] = [&] { cancel("x1"); };
  }
  SECTION("its row is deleted") {
    meddling.edit_rows = [](UnclaimedEvents& read) { read.events.erase(read.events.begin()); };
  }
  SECTION("it is marked as deleted") {
    meddling.edit_rows = [](UnclaimedEvents& read) { read.events.at(0).deleted = true; };
  }
  CHECK(names(take(in_order())) == Names{"x2"});
}

TEST_CASE_METHOD(WithoutClaims, "an event that another program claims just before it is read holds up its aggregate") {
  start_busy();
  append_to("x", {"x1", "x2"});
  append({"other"});
  meddling.next[Call::read] = [&] { REQUIRE(names(store->claim(up_to(1)).events) == Names{"x1"}); };
  const std::vector<Event> taken = take(in_order());
  CHECK(names(taken) == Names{"other"});
  CHECK(status_of("other") == Status::pending);
}

TEST_CASE_METHOD(WithoutClaims,
                 "write-once: a row is not taken if its id now belongs to an event of another partition") {
  start_busy();
  append({"e"});
  ClaimRequest request = up_to(100);
  request.partitions.bits = std::uint64_t{1} << (Partitions::hash_of("e") % Partitions::kCount);
  REQUIRE_FALSE(request.partitions.has("elsewhere"));
  meddling.edit_rows = [](UnclaimedEvents& read) { read.events.at(0).aggregate_id = "elsewhere"; };
  CHECK(take(request).empty());
}

TEST_CASE_METHOD(WithoutClaims,
                 "write-once: a delivered event that was cancelled before its row was updated is logged") {
  start_busy();
  append({"e1", "e2"});
  const std::vector<Event> taken = take(up_to(2));
  cancel("e1");
  CHECK(worker->settle(successes(taken)) == Statuses(2, SettleStatus::applied));
  CHECK(deliver_all(*worker).empty());
  CHECK(log == Names{"others have changed, claimed or removed 1 delivered event before the delivery was written"});
}

TEST_CASE_METHOD(WithoutClaims,
                 "write-once: falling back to normal claims repeats no event that is in flight or delivered") {
  start_busy();
  append({"e1", "e2", "e3"});
  const std::vector<Event> under_way = take(up_to(2));
  if (GENERATE(false, true)) (void)worker->settle(successes(under_way));
  meddling.is_list_incomplete = true;
  CHECK(take().empty());
  CHECK(names(take()) == Names{"e3"});
  CHECK(status_of("e3") == Status::in_progress);
  CHECK(take().empty());
}

TEST_CASE_METHOD(WithoutClaims, "write-once: a replay does not wait for events in flight at another relay or route") {
  start_busy();
  append({"e"});
  const Event event = take().at(0);
  CHECK(worker->published({.owner = "worker"}).in_progress == position_of(event));
  CHECK_FALSE(worker->published({.owner = "another"}).in_progress);
  CHECK_FALSE(worker->published({.routes = {{RoutePattern::parse("invoices")}}, .owner = "worker"}).in_progress);
}

TEST_CASE_METHOD(WithoutClaims, "write-once claims alternate between new events and due scheduled events") {
  start_busy();
  for (int number = 0; number < 20; ++number) {
    append_delayed("delayed" + std::to_string(number), 0s);
    append(make_event("new" + std::to_string(number)));
  }
  CHECK(names(take(up_to(4))) == Names{"new0", "new1", "new2", "new3"});
  CHECK(names(take(up_to(4))) == Names{"delayed0", "delayed1"});
  CHECK(names(take(up_to(4))) == Names{"new4", "new5", "new6", "new7"});
}

TEST_CASE_METHOD(WithoutClaims,
                 "write-once: a full scan queries the store again even if events from the last query are left") {
  start_busy();
  append({"e1", "e2", "e3", "e4"});
  REQUIRE(take(up_to(1)).size() == 1);
  ClaimRequest request = up_to(1);
  request.full_scan = 1;
  bool has_listed = false;
  meddling.next[Call::list] = [&] { has_listed = true; };
  CHECK(names(take(request)) == Names{"e2"});
  CHECK(has_listed);
}

TEST_CASE_METHOD(WithoutClaims, "write-once: an event is not claimed again by the same call that fences its outcome") {
  start_busy();
  append({"e"});
  const std::vector<Event> taken = take();
  relays.at("a").resign(*store);
  const ExchangeResult result = worker->exchange(successes(taken), up_to(100));
  CHECK(result.settled == Statuses{SettleStatus::fenced});
  CHECK(result.claimed.events.empty());
}

TEST_CASE_METHOD(WithoutClaims, "a released event is not overtaken in its aggregate") {
  start_busy();
  append_to("x", {"x1", "x2", "x3"});
  CHECK(settle(outcome(take(in_order(1)).at(0), Command::release)) == SettleStatus::applied);
  CHECK(deliver_all(*worker, in_order(1)) == Names{"x1", "x2", "x3"});
}

TEST_CASE_METHOD(WithoutClaims,
                 "write-once: a relay without new events does not repeat a slow delivery that is still in flight") {
  start_busy();
  append({"slow"});
  REQUIRE(take().size() == 1);
  clock->advance(20s);
  CHECK(take().empty());
}

TEST_CASE_METHOD(WithoutClaims,
                 "write-once: falling back to normal claims does not wait for another route's deliveries") {
  start_busy();
  append({"order"});
  REQUIRE(take().size() == 1);
  append(make_event("invoice", "invoices"));
  meddling.is_list_incomplete = true;
  ClaimRequest request = up_to(100);
  request.routes = {{RoutePattern::parse("invoices")}};
  REQUIRE(worker->claim(request).more);
  CHECK(names(take(request)) == Names{"invoice"});
}

TEST_CASE_METHOD(WithoutClaims, "write-once: probing a destination that is down leases no partition") {
  worker = worker_of("a");
  append({"e1", "e2", "e3"});
  ClaimRequest probe = up_to(1);
  probe.probe = true;
  for (int round = 0; round < 3; ++round) REQUIRE(take(probe).size() == 1);
  CHECK_FALSE(store->note("partitions "));
}

TEST_CASE_METHOD(WithoutClaims, "a worker that widens its claim to more partitions gets their oldest event first") {
  start_busy();
  append_to("x", {"x1"});
  append_to("y", {"y1"});
  append_to("x", {"x2"});
  ClaimRequest narrow = up_to(1);
  narrow.partitions.bits = std::uint64_t{1} << (Partitions::hash_of("x") % Partitions::kCount);
  REQUIRE(names(take(narrow)) == Names{"x1"});
  CHECK(names(take(up_to(1))) == Names{"y1"});
}

TEST_CASE("write-once delivery refuses a lease of no length") {
  CHECK_THROWS_AS(WriteOnce({.lease = 0s}), ConfigError);
}

}  // namespace
}  // namespace waybill::test
