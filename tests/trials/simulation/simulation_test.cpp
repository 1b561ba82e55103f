#include "simulation/simulation.hpp"

#include <algorithm>

#include "simulation/known_failures.hpp"
#include "support/catch.hpp"
#include "support/rounds.hpp"

namespace waybill::simulation {
namespace {

using test::test_rounds;
using Happened = std::map<std::string_view, std::size_t>;
using Wanted = bool (*)(const Scenario&);

Verdict require_right(const Scenario& scenario, const StoreKind& kind) {
  Verdict verdict = simulate(scenario, kind);
  if (verdict.failure) FAIL(report(scenario, kind, *verdict.failure));
  return verdict;
}

/// Runs the first `count` seeds that are wanted, and adds up what happened.
Happened require_right(int count, const StoreKind& kind, Wanted is_wanted, int load = kUsualLoad) {
  Happened happened;
  for (std::uint64_t seed = 1; count > 0; ++seed) {
    const Scenario scenario = Scenario::draw(seed, load);
    if (!is_wanted(scenario)) continue;
    --count;
    for (const auto& [what, times] : require_right(scenario, kind).happened) happened[what] += times;
  }
  return happened;
}

// A fault that never comes up proves nothing.
void check_came_up(const Happened& happened, std::initializer_list<const char*> all) {
  for (const char* what : all) {
    INFO(what);
    CHECK(happened.contains(what));
  }
}

bool is_short(const Scenario& one) { return one.length() < 5min && !one.awaits_deaths && one.traffic.events <= 300; }

std::string history_of(const Scenario& scenario, const StoreKind& kind) {
  std::string text;
  (void)simulate(scenario, kind, [&](const std::string& line) { text += line + '\n'; });
  return text;
}

bool has_faults(const Scenario& one) { return one.has_faults(); }
bool has_only_troubled_receivers(const Scenario& one) { return is_short(one) && !one.has_faults(); }

TEST_CASE("every promise holds while stores, relays and clocks fail") {
  (void)require_right(25, memory_store(), has_faults, 50);
}

TEST_CASE("generated receivers are served within the bounds, apart from the known failures") {
  (void)require_right(30, memory_store(), has_only_troubled_receivers, 50);
}

TEST_CASE("every fault comes up in many histories, and breaks no promise", "[slow]") {
  const Happened happened = require_right(std::max(250, test_rounds(500)), memory_store(), has_faults, 50);
  check_came_up(happened, {"answer lost", "buffer full", "call delayed", "clock stepped back", "clock stepped forward",
                           "crash in a call", "disk full", "lease expired", "stale owner fenced", "store away"});
  check_came_up(happened,
                {"destination lost half-way", "frozen in a delivery", "killed in a delivery", "outcomes missing",
                 "relay frozen and woken", "sender broke", "slow delivery", "store busy", "transport broke"});
  check_came_up(happened, {"cancelled by hand", "purged at once", "rows written, answer lost",
                           "subscriptions written, answer lost"});
}

TEST_CASE("every trouble of receivers comes up in many histories, and breaks no further bound", "[slow]") {
  const Happened happened = require_right(std::max(150, test_rounds(500)), memory_store(), has_only_troubled_receivers);
  check_came_up(happened, {"bad event", "failure by chance", "outage", "overload", "refused relay", "Retry-After",
                           "delivered, answer lost", "several slots in use", "kill", "restart", "rows written once"});
}

TEST_CASE("bad readings silence no aggregate of a device") {
  const auto is_wanted = [](const Scenario& one) { return one.has_bad_readings && is_short(one); };
  check_came_up(require_right(test_rounds(15), memory_store(), is_wanted, 50), {"failing event passed"});
}

TEST_CASE("every promise holds while destinations send in rounds") {
  const auto is_wanted = [](const Scenario& one) { return one.every && is_short(one); };
  (void)require_right(test_rounds(50), memory_store(), is_wanted, 50);
}

TEST_CASE("every promise holds in histories on SQLite") { (void)require_right(5, sqlite_store(), is_short, 20); }

TEST_CASE("every promise holds in many histories on SQLite", "[slow]") {
  (void)require_right(std::max(30, test_rounds(100)), sqlite_store(), is_short, 50);
}

TEST_CASE("every promise holds in histories on the example store of the manual") {
  (void)require_right(15, manual_store(), has_faults, 50);
}

TEST_CASE("every promise holds in many histories on the example store of the manual", "[slow]") {
  const Happened happened = require_right(std::max(100, test_rounds(300)), manual_store(), is_short, 50);
  check_came_up(happened, {"answer lost", "cancelled by hand", "clock stepped back", "lease expired", "outage"});
}

#ifdef WAYBILL_WITH_MYSQL
TEST_CASE("every promise holds in histories on MySQL and MariaDB", "[slow]") {
  const auto is_small = [](const Scenario& one) {
    return one.length() <= 30s && !one.awaits_deaths && one.has_faults() && one.faults.clock_steps == 0;
  };
  for (const StoreKind& server : server_stores()) (void)require_right(test_rounds(10), server, is_small, 20);
}
#endif

TEST_CASE("each known failure is still found") {
  for (const KnownFailure& known : known_failures()) {
    INFO("if it is mended, remove it from known_failures.cpp: " << known.name);
    CHECK(require_right(Scenario::draw(known.seed), memory_store()).known_failures.contains(known.name));
  }
}

// Few histories get there. If what a seed draws is changed, take the rule out of Queue::claim() to find new ones.
TEST_CASE("a subscription whose address is paused does not claim again and again") {
  for (const std::uint64_t seed : {111U, 202U}) {
    const Scenario scenario = Scenario::draw(seed);
    const DestinationPlan& last = scenario.destinations.back();
    REQUIRE((last.is_subscription && last.has_endpoints && !last.receiver.outages.empty()));
    (void)require_right(scenario, memory_store());
  }
}

// As above, with next_claim_time(). In the second history, only the retries of one address are held.
TEST_CASE("a subscription whose retries are held does not wake for each one that falls due", "[slow]") {
  (void)require_right(Scenario::draw(GENERATE(100141U, 6308U)), memory_store());
}

// As above, with Lane::awaits_isolation().
TEST_CASE("a crash suspect is not claimed and released again and again while an outcome waits to be recorded") {
  const Scenario scenario = Scenario::draw(104956);
  REQUIRE(scenario.faults.crash > 0);
  (void)require_right(scenario, memory_store());
}

// As above, with WriteOnce::Shared::is_lease_certainly_valid().
TEST_CASE("a relay whose partitions were taken early does not claim again and again") {
  const Scenario scenario = Scenario::draw(GENERATE(106103U, 108253U));
  REQUIRE((scenario.write_once && scenario.faults.clock_skews > 0));
  (void)require_right(scenario, memory_store());
}

// As above, with kMinRowsExamined.
TEST_CASE("a subscription with batches of one event needs no transaction for each follower of a failed delivery") {
  const Scenario scenario = Scenario::draw(9817);
  REQUIRE((scenario.batch == 1 && scenario.traffic.aggregates == 1));
  (void)require_right(scenario, memory_store());
}

// As above, with the pause in Runner::wait_for_work().
TEST_CASE("a worker that pauses after an empty claim still records its outcomes in time") {
  for (const std::uint64_t seed : {1240U, 4427U}) {
    const Scenario scenario = Scenario::draw(seed);
    REQUIRE(scenario.workers > 1);
    (void)require_right(scenario, memory_store());
  }
}

// As above, with the rule in Connection::claim_in_held_partitions().
TEST_CASE("a write-once relay notices an event that is committed while it looks for delayed ones") {
  const Scenario scenario = Scenario::draw(6683);
  REQUIRE((scenario.write_once && scenario.traffic.delayed != 0));
  (void)require_right(scenario, memory_store());
}

TEST_CASE("busy aggregates go on beside their scheduled events, which take their turn when they are due") {
  Scenario scenario{.seed = 1, .relays = 2, .write_once = GENERATE(false, true)};
  scenario.traffic = {.length = 30s, .events = 150, .aggregates = 3, .delayed = 150};
  scenario.destinations = {{.name = "route-0", .slots = 4},
                           {.name = "subscriber-1", .is_subscription = true, .slots = 4}};
  for (DestinationPlan& plan : scenario.destinations) plan.receiver.usual = 300ms;
  const StoreKind kind = GENERATE(memory_store(), sqlite_store());
  CHECK(require_right(scenario, kind).happened["scheduled event passed"] >= 20);
}

TEST_CASE("an application cancels and reschedules around the due time, and every answer holds") {
  Scenario scenario{.seed = 1, .relays = 2, .write_once = GENERATE(false, true), .changes_timeouts = true};
  scenario.traffic = {.length = 120s, .events = 200, .aggregates = 8, .delayed = 500};
  scenario.destinations = {{.name = "route-0", .slots = 4},
                           {.name = "subscriber-1", .is_subscription = true, .slots = 4}};
  const StoreKind kind = GENERATE(memory_store(), sqlite_store());
  check_came_up(require_right(scenario, kind).happened,
                {"cancel done", "cancel too late", "reschedule done", "reschedule too late"});
}

TEST_CASE("relays that start together repeat at most 5% of a backlog at a receiver with one worker") {
  Scenario scenario{.seed = GENERATE(1U, 2U)};
  scenario.relays = GENERATE(1, 2);
  scenario.write_once = scenario.seed == 2;
  scenario.traffic = {.shape = Traffic::Shape::backlog, .length = 60s, .events = 300, .aggregates = 300};
  DestinationPlan& route = scenario.destinations.emplace_back(DestinationPlan{.name = "route-0", .slots = 16});
  route.receiver.usual = 930ms;  // A request takes from half of this time to all of it, so 0.7 s on average.
  route.receiver.capacity = {.kind = Capacity::Kind::workers, .limit = 1};
  Happened happened = require_right(scenario, memory_store()).happened;
  CHECK(happened["success"] >= 300);
  CHECK(happened["overload"] <= 15);
}

TEST_CASE("after an outage, good events do not wait behind the bad ones that have failed before them") {
  Scenario scenario{.seed = 1};
  scenario.traffic = {.length = 30s, .events = 300, .aggregates = 300, .bad = 600, .bad_come_together = true};
  scenario.destinations = {{.name = "route-0", .slots = 16}, {.name = "subscriber-1", .is_subscription = true}};
  for (DestinationPlan& plan : scenario.destinations) {
    plan.receiver.when_bad = Failure{400};
    plan.receiver.outages = {{.begins = 0s, .length = 100s, .failure = {502}}};
  }
  scenario.destinations.back().slots = 1;
  (void)require_right(scenario, memory_store());
}

TEST_CASE("a write-once relay whose requests all fail leaves the events to another one, even if that is slow") {
  Scenario scenario{.seed = 2, .relays = 2};
  scenario.write_once = true;
  scenario.traffic = {.shape = Traffic::Shape::backlog, .length = 60s, .events = 600, .aggregates = 600};
  DestinationPlan& route = scenario.destinations.emplace_back(DestinationPlan{.name = "route-0", .slots = 16});
  route.receiver.usual = 1s;
  route.receiver.refused_relay = 0;
  (void)require_right(scenario, memory_store());
}

TEST_CASE("a subscription is no longer shown as failing once its failed deliveries have expired") {
  const Scenario scenario = Scenario::draw(1755);
  REQUIRE((scenario.destinations.back().max_age && !scenario.destinations.back().receiver.outages.empty()));
  (void)require_right(scenario, memory_store());
}

TEST_CASE("long outages and large backlogs are served within the bounds", "[slow]") {
  (void)require_right(test_rounds(50), memory_store(),
                      [](const Scenario& one) { return !is_short(one) && one.length() < 6h && !one.awaits_deaths; });
}

TEST_CASE("good events outlive an outage of three days", "[slow]") {
  (void)require_right(1, memory_store(), [](const Scenario& one) {
    return !one.is_tuned() && one.length() >= 72h && one.destinations.front().receiver.has_only_outages();
  });
}

TEST_CASE("a bad event still dies", "[slow]") {
  check_came_up(require_right(1, memory_store(), [](const Scenario& one) { return one.awaits_deaths; }),
                {"death awaited"});
}

TEST_CASE("a seed gives the same history to the byte") {
  for (const std::uint64_t seed : {1U, 2U, 3U, 4U, 5U, 6U}) {
    const Scenario scenario = Scenario::draw(seed, 20);
    const StoreKind kind = seed % 3 == 0 ? sqlite_store() : memory_store();
    if (!is_short(scenario)) continue;
    const std::string history = history_of(scenario, kind);
    REQUIRE(history.size() > 300);
    REQUIRE(history_of(scenario, kind) == history);
  }
}

}  // namespace
}  // namespace waybill::simulation
