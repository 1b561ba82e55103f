#include "simulation/flow/flow.hpp"

#include "support/catch.hpp"
#include "support/rounds.hpp"

namespace waybill::simulation::flow {
namespace {

/// Runs the seeds from `first` on, and adds up what happened.
std::map<std::string_view, std::size_t> require_in_time(std::uint64_t first, int count, const StoreKind& kind) {
  std::map<std::string_view, std::size_t> happened;
  for (std::uint64_t seed = first; seed < first + static_cast<unsigned>(count); ++seed) {
    const Setting setting = Setting::draw(seed);
    const Verdict verdict = simulate(setting, kind);
    if (!verdict.right()) FAIL(report(setting, kind, verdict));
    for (const auto& [what, times] : verdict.happened) happened[what] += times;
  }
  return happened;
}

TEST_CASE("no event waits beside a free slot, and no outcome for another, on the memory store") {
  const auto happened = require_in_time(1, std::max(100, test::test_rounds(300)), memory_store());
  for (const char* what : {"delivery record", "events given back", "failure", "kill", "late answer", "rejection",
                           "rows written once", "slow answer", "timeout"}) {
    INFO(what);
    CHECK(happened.count(what) != 0);
  }
}

TEST_CASE("no event waits beside a free slot, and no outcome for another, on SQLite") {
  (void)require_in_time(1000, test::test_rounds(20), sqlite_store());
}

TEST_CASE("delivering batch by batch breaks the bounds of time") {
  std::map<std::string, int> broken;
  int troubled = 0;
  for (std::uint64_t seed = 1; seed <= 200; ++seed) {
    Setting setting = Setting::draw(seed);
    if (setting.relays > 1 || setting.slots == 1 || setting.kill_at) continue;
    setting.in_batches = true;
    const Verdict verdict = simulate(setting, memory_store());
    if (verdict.happened.count("slow answer") + verdict.happened.count("timeout") == 0) continue;
    ++troubled;
    ++broken[verdict.check];
  }
  CHECK(broken["begin"] > 0);
  CHECK(broken["record"] > 0);
  CHECK(broken["begin"] + broken["record"] > troubled * 3 / 4);
}

TEST_CASE("a seed gives the same times to the byte") {
  const auto history_of = [](std::uint64_t seed) {
    std::string text;
    (void)simulate(Setting::draw(seed), memory_store(), [&](const std::string& line) { text += line + '\n'; });
    return text;
  };
  for (const std::uint64_t seed : {1U, 2U, 3U, 4U, 5U}) REQUIRE(history_of(seed) == history_of(seed));
}

}  // namespace
}  // namespace waybill::simulation::flow
