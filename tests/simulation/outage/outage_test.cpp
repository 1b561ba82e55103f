#include "simulation/outage/outage.hpp"

#include "support/catch.hpp"
#include "support/rounds.hpp"

namespace waybill::simulation::outage {
namespace {

/// Runs the first `count` seeds that are wanted, and adds up what happened.
std::map<std::string_view, std::size_t> require_recovery(int count, const StoreKind& kind,
                                                         bool (*is_wanted)(const Setting&)) {
  std::map<std::string_view, std::size_t> happened;
  for (std::uint64_t seed = 1; count > 0; ++seed) {
    const Setting setting = Setting::draw(seed);
    if (!is_wanted(setting)) continue;
    --count;
    const Verdict verdict = simulate(setting, kind);
    if (!verdict.right()) FAIL(report(setting, kind, verdict));
    for (const auto& [what, times] : verdict.happened) happened[what] += times;
  }
  return happened;
}

bool is_short(const Setting& setting) { return setting.length < std::chrono::minutes{30} && !setting.awaits_death; }

TEST_CASE("delivery resumes soon after an outage, on the memory store") {
  const auto happened = require_recovery(std::max(50, test::test_rounds(100)), memory_store(), is_short);
  for (const char* what : {"Retry-After", "failed request", "relay of a route", "relay of a subscription", "restart"}) {
    INFO(what);
    CHECK(happened.count(what) != 0);
  }
}

TEST_CASE("delivery resumes soon after an outage, on SQLite") {
  (void)require_recovery(test::test_rounds(12), sqlite_store(), is_short);
}

TEST_CASE("a relay that has not seen an address recover holds back none of a subscription's deliveries") {
  for (const std::uint64_t seed : {1293U, 1391U, 2825U}) {
    const Setting setting = Setting::draw(seed);
    REQUIRE((setting.subscribes && setting.relays == 3));
    if (const Verdict verdict = simulate(setting, memory_store()); !verdict.right())
      FAIL(report(setting, memory_store(), verdict));
  }
}

TEST_CASE("good events outlive an outage of three days") {
  (void)require_recovery(1, memory_store(), [](const Setting& one) {
    return one.length == std::chrono::days{3} && one.relays == 1 && !one.subscribes && one.trouble == Trouble::fails;
  });
}

TEST_CASE("a bad event still dies after an outage") {
  const auto happened = require_recovery(
      1, memory_store(), [](const Setting& one) { return one.awaits_death && one.relays == 1 && !one.subscribes; });
  CHECK(happened.count("history with a death") != 0);
}

TEST_CASE("a seed gives the same outage to the byte") {
  const auto history_of = [](std::uint64_t seed) {
    std::string text;
    (void)simulate(Setting::draw(seed), memory_store(), [&](const std::string& line) { text += line + '\n'; });
    return text;
  };
  for (const std::uint64_t seed : {1U, 2U, 3U, 4U, 5U}) REQUIRE(history_of(seed) == history_of(seed));
}

}  // namespace
}  // namespace waybill::simulation::outage
