// Proof that the simulation sees faults: each mutant must be found, by the check that is about it.

#include <cstdio>
#include <cstdlib>
#include <vector>

#include "simulation/mutants/switch.hpp"
#include "simulation/simulation.hpp"
#include "support/catch.hpp"

namespace waybill::simulation {
namespace {

struct SqlEdit {
  std::string_view text;
  std::string_view replacement;
};

struct Mutant {
  std::string_view name;
  std::string_view check;
  std::string_view stores;
  std::vector<SqlEdit> sql;
  std::uint64_t seed;
  bool (*is_among)(const Scenario&, const DestinationPlan&);
};

#define WAYBILL_AMONG(...) \
  [](const Scenario& one, [[maybe_unused]] const DestinationPlan& first) { return __VA_ARGS__; }

const std::vector<Mutant>& mutants() {
  static const std::vector<Mutant> all{
#include "mutants.inc"
  };
  return all;
}

constexpr int kLoad = 50;
constexpr int kMostHistories = 300;              // most need fewer than ten
constexpr std::uint64_t kMostSeeds = 5'000'000;  // ends the search if no scenario meets a mutant's condition

// The engine is not optimised here, so only short histories are played.
bool is_cheap(const Scenario& one) {
  return !one.has_subscriptions() && one.length() <= 3min && one.traffic.events <= 150 && !one.awaits_deaths;
}

/// Returns the first seed from the mutant's own on in which its check fails, and how; 0 when there is none.
std::pair<std::uint64_t, Violation> hunt(const StoreKind& kind, const Mutant& mutant) {
  Violation last;
  int tried = 0;
  for (std::uint64_t seed = mutant.seed; tried < kMostHistories && seed - mutant.seed < kMostSeeds; ++seed) {
    const Scenario scenario = Scenario::draw(seed, kLoad);
    if (!is_cheap(scenario) || !mutant.is_among(scenario, scenario.destinations.front())) continue;
    ++tried;
    const std::optional<Violation> failure = simulate(scenario, kind).failure;
    if (failure && mutant.check.find(failure->check) != std::string_view::npos) return {seed, *failure};
    last = failure.value_or(last);
  }
  return {0, last};
}

TEST_CASE("every deliberate fault is found, by the check that is about it") {
  const char* const only = std::getenv("WAYBILL_MUTANT");  // A part of the name of those to try.
  for (std::size_t at = 0; at < mutants().size(); ++at) {
    const Mutant& mutant = mutants()[at];
    if (only != nullptr && mutant.name.find(only) == std::string_view::npos) continue;
    for (const StoreKind& kind : stores_named("local")) {
      if (mutant.stores.find(kind.name) == std::string_view::npos) continue;
      waybill_mutant_at_work = static_cast<int>(at) + 1;
      const auto [seed, verdict] = hunt(kind, mutant);
      waybill_mutant_at_work = 0;
      std::printf("%-60s %-7s seed %5d  %s: %s\n", std::string(mutant.name).c_str(), kind.name.c_str(),
                  static_cast<int>(seed), verdict.check.c_str(), verdict.what.c_str());
      (void)std::fflush(stdout);
      INFO(mutant.name << " on " << kind.name);
      CHECK(seed != 0);
    }
  }
}

}  // namespace
}  // namespace waybill::simulation

std::string waybill_mutated_sql(std::string_view text) {
  std::string result(text);
  if (waybill_mutant_at_work == 0) return result;
  const auto& mutant = waybill::simulation::mutants()[static_cast<std::size_t>(waybill_mutant_at_work) - 1];
  for (const auto& edit : mutant.sql) {
    const std::size_t found = result.find(edit.text);
    if (found != std::string::npos) result.replace(found, edit.text.size(), edit.replacement);
  }
  return result;
}
