#include "simulation/simulation.hpp"

#include <algorithm>
#include <deque>

#include "simulation/director.hpp"
#include "simulation/known_failures.hpp"
#include "simulation/random_device.hpp"

namespace waybill::simulation {
namespace {

/// No step of the engine takes so many locks, so only a loop that never waits uses up a slice.
constexpr int kTimeSlice = 5'000'000;

World* current_world = nullptr;

Verdict verdict_of(const World& world) {
  Verdict verdict{world.violation, {}, world.history.counts()};
  for (const Finding& finding : world.findings) {
    if (const KnownFailure* const known = known_failure_for(world.scenario, finding))
      verdict.known_failures.emplace(known->name, finding.check + ": " + finding.what);
    else if (!verdict.failure)
      verdict.failure = {finding.check, finding.what};
  }
  return verdict;
}

}  // namespace

Verdict simulate(const Scenario& given, const StoreKind& kind, History::Reader reader) {
  Scenario scenario = given;
  if (!kind.can_be_bounded) scenario.max_events = 0;
  if (!kind.is_built_in) {
    scenario.write_once = scenario.purge_at_once = scenario.has_built_in_store = false;
    scenario.destinations.resize(scenario.routes);
  }
  // Without a rule, a dead event blocks only in memory, and a store of a user's own gets no rules.
  if (scenario.setup == Setup::older && kind.name == "memory") scenario.dead_head = DeadHead::block;
  if (scenario.setup == Setup::plain && !kind.is_built_in) scenario.dead_head = DeadHead::skip;
  const test::VirtualTime time({.seed = scenario.seed, .start = kStart, .time_slice = kTimeSlice});
  World world(scenario, kind, std::move(reader));
  const SeededRandomDevice random_device(scenario.seed);
  current_world = &world;
  play(world);
  current_world = nullptr;
  return verdict_of(world);
}

std::string report(const Scenario& scenario, const StoreKind& kind, const Violation& failure) {
  constexpr std::size_t kLines = 40;
  std::deque<std::string> last;
  const Verdict second = simulate(scenario, kind, [&](const std::string& line) {
    if (!last.empty() && last.back().ends_with(failure.what)) return;  // The history goes on after a missed bound.
    last.push_back(line);
    if (last.size() > kLines) last.pop_front();
  });
  std::string text = scenario.to_string() + '\n';
  for (const std::string& line : last) text += line + '\n';
  text += "broken: " + failure.check + ": " + failure.what + '\n';
  if (!second.failure || second.failure->what != failure.what)
    text += "NOT REPEATABLE: the second run ended otherwise\n";
  const std::string load = scenario.load == kUsualLoad ? "" : " --load " + std::to_string(scenario.load);
  return text + "repeat with tools/dev/trial simulation --seed " + std::to_string(scenario.seed) + load + " --store " +
         kind.name + " --trace\n";
}

}  // namespace waybill::simulation

// See core/src/base/invariant.hpp. The history ends, and can be told.
extern "C" [[gnu::visibility("default")]] void waybill_broken_invariant(const char* what) noexcept {
  using namespace waybill::simulation;
  if (current_world != nullptr) current_world->judge([what] { throw Violation{"invariant", what}; });
}
