// The rules of every lease, and how the partitions of each route change hands.

#include "core/internal/lease.hpp"

#include <bit>

#include "core/internal/notes.hpp"
#include "core/internal/partition_lease.hpp"
#include "engine/gate_driver.hpp"
#include "engine/write_once_fixture.hpp"

namespace waybill::test {
namespace {

TEST_CASE("a clock change neither ends a lease nor extends it beyond its length") {
  const Timestamp start = kEarliestSetClock + 24h;
  const Lease lease = Lease::starting(start, 30s);
  const Timestamp later = start + 10s;
  CHECK_FALSE(lease.corrected({later, later}));
  CHECK_FALSE(lease.corrected({later + 1s, later}));
  CHECK(lease.corrected({later - 1h, later}) == Lease::starting(later - 1h, 30s));
  CHECK(lease.corrected({later + 1h, later}) == Lease::starting(later + 1h, 20s));
  CHECK_FALSE(lease.corrected({start + 1h, start + 30s}));
  CHECK_FALSE(Lease::starting(later + 1h, 20s).corrected({later + 1h, later}));
}

TEST_CASE("StepDetector reports a clock jump until accept(), and a forward jump only with a monotonic clock") {
  const Timestamp start = kEarliestSetClock + 24h;
  StepDetector steps;
  CHECK(steps.read(start, 5s).unstepped == start);
  steps.accept();
  CHECK(steps.read(start + 1h, 7s).has_stepped_forward());
  CHECK(steps.read(start + 1h, 8s).unstepped == start + 3s);
  steps.accept();
  CHECK_FALSE(steps.read(start + 2h, std::nullopt).has_stepped_forward());
  CHECK(steps.read(start, std::nullopt).has_stepped_back());
}

TEST_CASE_METHOD(Engine, "updating a metadata entry fails with an error if others keep changing it") {
  int rounds = 0;
  const auto outrun = [&](std::string& text) {
    store->set_note("note", std::to_string(++rounds));
    text = "ours";
  };
  CHECK_THROWS_WITH(Note<std::string>{"note"}.edit(*store, outrun), "others keep changing the note 'note'");
}

/// Two relays with two routes each, which share the partitions evenly.
class TwoHolders : public Engine {
 protected:
  using Demands = std::vector<PartitionLease::Demand>;
  using Counts = std::vector<int>;

  TwoHolders() { REQUIRE(shares() == Counts{32, 32, 32, 32}); }
  /// Lets both renew until nothing changes, and returns the counts of `first` and then those of `second`.
  Counts shares(const Demands& of_first = Demands(2)) {
    for (int round = 0; round < 3; ++round) {
      (void)first.renew_routes(*store, of_first);
      (void)second.renew(*store);
    }
    return {count(first, 0), count(first, 1), count(second, 0), count(second, 1)};
  }
  static int count(const PartitionLease& lease, std::size_t route) { return std::popcount(lease.held(route).bits); }
  void wait(Duration length) {
    clock->advance(length);
    stopwatch += length;
  }

  Duration stopwatch{0};
  PartitionLease first{"g", "a", 20s, 2, [this] { return stopwatch; }};
  PartitionLease second{"g", "b", 20s, 2, [this] { return stopwatch; }};
};

TEST_CASE_METHOD(TwoHolders, "after a clock change, a silent relay keeps its partitions for the rest of its lease") {
  const Duration step = GENERATE(Duration{-1h}, Duration{-8s}, Duration{25s}, Duration{1h});
  wait(5s);
  clock->advance(step);
  CHECK(second.look(*store).others);
  wait(14s);
  (void)second.renew(*store);
  CHECK(count(second, 0) == 32);
  wait(6s);
  (void)second.renew(*store);
  CHECK(count(second, 0) == 64);
}

TEST_CASE_METHOD(TwoHolders, "a renewal writes nothing until a quarter of the lease has passed") {
  const std::optional<std::string> before = store->note(first.note_name());
  wait(4s);
  (void)first.renew(*store);
  CHECK(store->note(first.note_name()) == before);
  wait(2s);
  (void)first.renew(*store);
  CHECK(store->note(first.note_name()) != before);
}

TEST_CASE_METHOD(Engine, "PartitionLease without a route takes all partitions, and gives up half when a relay joins") {
  PartitionLease first("g", "a", 20s);
  PartitionLease second("g", "b", 20s);
  const auto note = [&] { return store->note(first.note_name()).value_or(""); };
  REQUIRE(first.renew(*store));
  CHECK(first.gained().all());
  CHECK_FALSE(first.has_others_in(note(), store->now()));
  CHECK_FALSE(second.renew(*store));
  (void)first.renew(*store, Partitions{});
  CHECK(std::popcount(first.held().bits) == 32);
  CHECK(first.kept().all());
  CHECK(first.own_in(note()).all());
  CHECK(first.has_others_in(note(), store->now()));
  CHECK_FALSE(first.has_others_in(note(), store->now() + 21s));
}

TEST_CASE_METHOD(TwoHolders,
                 "a relay gives up the partitions of a route that it stops serving, and gets them back later") {
  CHECK(shares({{.wanted = false}, {}}) == Counts{0, 32, 64, 32});
  CHECK(first.share(0).is_whole);
  CHECK(shares() == Counts{32, 32, 32, 32});
  CHECK(shares({{.wanted = false}, {.wanted = false}}) == Counts{0, 0, 64, 64});
  CHECK_FALSE(second.look(*store).others);
  CHECK_FALSE(first.look(*store).owner);
}

TEST_CASE_METHOD(TwoHolders,
                 "a relay hands over one route's partitions while it still has deliveries on another route") {
  second.resign(*store);
  REQUIRE(first.renew(*store));
  CHECK(shares({{.busy = Partitions{}}, {}}) == Counts{32, 32, 0, 32});
  CHECK_FALSE(second.share(0).is_whole);
}

TEST_CASE_METHOD(TwoHolders, "partition leases are stored in a format that earlier releases can read") {
  CHECK(store->note("partitions g")->find('\t') == std::string::npos);
  REQUIRE(shares({{.wanted = false}, {}}) == Counts{0, 32, 64, 32});
  CHECK_THAT(*store->note("partitions g"), Catch::Matchers::Contains(" 18446744073709551615 b\t"));
}

/// The relays "a" and "b" have the routes `orders` and `invoices`, with a gate for each.
class WithRoutes : public WithoutClaims {
 protected:
  WithRoutes() {
    for (const char* owner : {"a", "b"}) {
      gates[owner] = {std::make_shared<Gate>(), std::make_shared<Gate>()};
      const WriteOnceOptions given{.owner = owner, .gates = gates[owner], .stopwatch = [this] { return stopwatch; }};
      relays.try_emplace(owner, given).first->second.yield_to([this](IEventRepository&) { return has_rival; });
    }
    start_busy();
  }
  static ClaimRequest of_route(std::size_t route, std::size_t limit = 100) {
    ClaimRequest request = up_to(limit);
    request.routes = {{RoutePattern::parse("orders"), route == 0}, {RoutePattern::parse("invoices"), route == 1}};
    return request;
  }
  void append_many(const std::string& topic, int count = 60) {
    for (int at = 0; at < count; ++at) append(make_event(topic + std::to_string(++appended), topic));
  }
  void wait(Duration length) {
    clock->advance(length);
    stopwatch += length;
  }
  /// Lets "b" join, and returns its worker.
  Connection join() {
    Connection other = worker_of("b");
    for (IEventRepository* one : {other.get(), worker.get(), other.get()}) {
      wait(300ms);
      REQUIRE(one->claim(of_route(1)).events.empty());
    }
    return other;
  }
  void fail_at(const std::string& owner) {
    Gate& gate = *gates[owner][0];
    HeldPass pass = take_pass(gate, 1, clock->now());
    report_to(gate, pass, std::vector{Outcome::unavailable("down")}, clock->now());
  }

  std::map<std::string, std::vector<std::shared_ptr<Gate>>> gates;
  Duration stopwatch{0};
  bool has_rival{false};
  int appended{0};
};

TEST_CASE_METHOD(WithRoutes, "a slow delivery on one route does not keep another route's partitions from a new relay") {
  append_many("orders");
  const std::vector<Event> slow = take(of_route(0));
  REQUIRE(slow.size() == 60);
  const Connection other = join();
  append_many("invoices");
  const std::size_t theirs = deliver_all(*other, of_route(1)).size();
  CHECK(theirs > 0);
  CHECK(theirs + deliver_all(*worker, of_route(1)).size() == 60);
  CHECK(other->claim(of_route(0)).events.empty());
  CHECK(worker->settle(successes(slow)) == Statuses(60, SettleStatus::applied));
}

TEST_CASE_METHOD(WithRoutes,
                 "a relay whose destination is down leaves its events to another relay, except for a probe") {
  const Connection other = join();
  append_many("orders");
  std::vector<Settlement> releases;
  for (const Event& event : take(of_route(0))) releases.push_back(outcome(event, Command::release));
  fail_at("a");
  (void)worker->settle(releases);
  wait(300ms);
  CHECK(deliver_all(*other, of_route(0)).size() == 60);

  wait(1s);
  HeldPass pass = take_pass(*gates["a"][0], 1, clock->now());
  ClaimRequest probe = of_route(0, 1);
  probe.probe = true;
  REQUIRE(take(probe).empty());
  REQUIRE(other->claim(of_route(0)).events.empty());
  append_many("orders");
  wait(300ms);
  const std::vector<Event> probed = take(probe);
  REQUIRE(probed.size() == 1);
  // The probe's row is claimed, so it keeps only its own aggregate from the other relay, and not its partition.
  CHECK(status_of(probed[0].event_no) == Status::in_progress);
  CHECK(deliver_all(*other, of_route(0)).size() == 59);
}

TEST_CASE_METHOD(WithRoutes,
                 "a relay gives up the partitions of a route that is down at its next claim for any route") {
  const auto holds_orders = [&] {
    const std::vector<PartitionLease::Holder> holders = PartitionLease::holders(*store, "", 0);
    return std::any_of(holders.begin(), holders.end(), [](const auto& one) { return one.partitions.bits != 0; });
  };
  REQUIRE(take(of_route(1)).empty());
  REQUIRE(holds_orders());
  fail_at("a");
  REQUIRE(take(of_route(1)).empty());
  CHECK_FALSE(holds_orders());
}

TEST_CASE_METHOD(WithRoutes, "a relay that holds a partition for one route can't claim from it for another route") {
  const Connection other = join();
  fail_at("a");
  (void)worker->settle({});
  wait(300ms);
  REQUIRE(other->claim(of_route(0)).events.empty());
  append_many("invoices");
  const std::size_t theirs = other->claim(of_route(1)).events.size();
  CHECK(theirs < 60);
  CHECK(theirs + take(of_route(1)).size() == 60);
}

TEST_CASE_METHOD(WithRoutes,
                 "after a clock change, a relay without a lease does not take the events of a running relay") {
  const Connection other = worker_of("b");
  relays.at("a").resign(*store);
  REQUIRE(other->claim(of_route(0)).events.empty());
  append_many("orders");
  REQUIRE(take(of_route(0)).size() == 60);
  clock->advance(GENERATE(Duration{-1h}, Duration{1h}));
  CHECK(other->claim(of_route(0)).events.empty());
}

TEST_CASE_METHOD(WithRoutes, "write-once: a relay that sees a conflicting relay falls back to claims") {
  const auto is_leased = [&] { return PartitionLease("", "a", 30s).look(*store).owner; };
  append_many("orders", 6);
  (void)worker->settle(successes(take(of_route(0, 2))));
  const std::vector<Event> under_way = take(of_route(0, 2));
  REQUIRE(is_leased());
  has_rival = true;
  wait(300ms);
  CHECK(take(of_route(0, 2)).size() == 2);
  CHECK(worker->settle(successes(under_way)) == Statuses(2, SettleStatus::applied));
  CHECK(status_of("orders6") == Status::in_progress);
  CHECK_FALSE(is_leased());

  has_rival = false;
  wait(300ms);
  append_many("orders", 1);
  CHECK(take(of_route(0)).size() == 1);
  CHECK(status_of("orders7") == Status::pending);
}

TEST_CASE_METHOD(WithRoutes,
                 "write-once: a relay that falls back to claims does not take events that its peers have in flight") {
  const Connection other = join();
  append_many("orders");
  const std::vector<Event> under_way = other->claim(of_route(0)).events;
  has_rival = true;
  wait(300ms);
  CHECK(take(of_route(0)).empty());
  CHECK_FALSE(PartitionLease("", "a", 30s).look(*store).owner);
  (void)other->settle(successes(under_way));
  CHECK(deliver_all(*other, of_route(0)).size() == 60 - under_way.size());
}

TEST_CASE_METHOD(WithoutClaims, "a row that was updated after it was read is not marked as sent") {
  start_busy();
  append({"changed", "same", "next"});
  const std::vector<Event> taken = take(up_to(2));
  // A claim and a release raise the version, as an application's UPDATE does.
  const Settlement release = outcome(store->claim(up_to(1)).events.at(0), Command::release);
  REQUIRE(store->settle({&release, 1}) == Statuses{SettleStatus::applied});
  (void)worker->settle(successes(taken));
  Names again = deliver_all(*worker);
  std::sort(again.begin(), again.end());
  CHECK(again == Names{"changed", "next"});
  CHECK(status_of("changed") == Status::succeeded);
}

TEST_CASE_METHOD(WithoutClaims, "write-once: events that wait for a paused route are not read again and again") {
  start_busy();
  for (int at = 0; at < 1200; ++at) append(make_event("parked" + std::to_string(at), "paused"));
  std::size_t read = 0;
  meddling.edit_rows = [&](UnclaimedEvents& rows) { read += rows.events.size(); };
  ClaimRequest request = up_to(100);
  request.routes = {{RoutePattern::parse("orders")}};
  for (int second = 0; second < 30; ++second) {
    clock->advance(1s);
    append(make_event("e" + std::to_string(second)));
    REQUIRE(deliver_all(*worker, request).size() == 1);
  }
  CHECK(read < 1300);
}

}  // namespace
}  // namespace waybill::test
