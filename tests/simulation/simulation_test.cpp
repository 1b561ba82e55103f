#include "simulation/simulation.hpp"

#include "support/catch.hpp"
#include "support/rounds.hpp"

namespace waybill::simulation {
namespace {

using test::test_rounds;

std::string history_of(std::uint64_t seed, const StoreKind& kind) {
  std::string text;
  (void)simulate(Scenario::draw(seed), kind, [&](const std::string& line) { text += line + '\n'; });
  return text;
}

/// Runs the seeds from `first` on, and adds up what happened.
std::map<std::string_view, std::size_t> require_right(std::uint64_t first, int count, const StoreKind& kind,
                                                      int load = kUsualLoad) {
  std::map<std::string_view, std::size_t> happened;
  for (std::uint64_t seed = first; seed < first + static_cast<unsigned>(count); ++seed) {
    const Scenario scenario = Scenario::draw(seed, load);
    const Verdict verdict = simulate(scenario, kind);
    if (!verdict.right()) FAIL(report(scenario, kind, verdict));
    for (const auto& [what, times] : verdict.happened) happened[what] += times;
  }
  return happened;
}

TEST_CASE("every promise holds in histories on the memory store") {
  const auto happened = require_right(1, std::max(66, test_rounds(200)), memory_store());
  // A fault that never comes up proves nothing.
  for (const char* what : {"answer lost",
                           "buffer full",
                           "call delayed",
                           "clock stepped back",
                           "clock stepped forward",
                           "crash in a call",
                           "delivered, answer lost",
                           "delivery beside a step",
                           "destination down",
                           "destination lost half-way",
                           "disk full",
                           "killed in a delivery",
                           "lease expired",
                           "outcomes missing",
                           "relay stopped and woken",
                           "sender broke",
                           "several slots in use",
                           "shutdown",
                           "slow delivery",
                           "stale owner fenced",
                           "stopped in a delivery",
                           "store away",
                           "store busy",
                           "transport broke"}) {
    INFO(what);
    CHECK(happened.count(what) != 0);
  }
}

TEST_CASE("every promise holds in write-once histories on the memory store") {
  const auto happened = require_right(kWriteOnceSeeds, std::max(40, test_rounds(60)), memory_store());
  for (const char* what : {"purged at once", "record saved", "record saved, answer lost", "rows written once",
                           "rows written, answer lost", "stale owner fenced"}) {
    INFO(what);
    CHECK(happened.count(what) != 0);
  }
}

TEST_CASE("every promise holds in histories on SQLite") {
  (void)require_right(1000, test_rounds(40), sqlite_store());
  (void)require_right(kWriteOnceSeeds + 1000, test_rounds(10), sqlite_store());
}

#ifdef WAYBILL_WITH_MYSQL
TEST_CASE("every promise holds in histories on MySQL and MariaDB", "[slow]") {
  for (const StoreKind& server : server_stores()) {
    (void)require_right(2000, test_rounds(5), server, 20);
    (void)require_right(kWriteOnceSeeds + 2000, test_rounds(1), server, 20);
  }
}
#endif

TEST_CASE("a seed gives the same history to the byte, and on every store") {
  for (const std::uint64_t seed : {3U, 7U, 11U, 20U, 41U}) {
    const std::string history = history_of(seed, memory_store());
    REQUIRE(history.size() > 1000);
    REQUIRE(history_of(seed, memory_store()) == history);
    REQUIRE(history_of(seed, sqlite_store()) == history);
  }
}

}  // namespace
}  // namespace waybill::simulation
