// Proof that the simulation sees faults: each mutant must be found, by the check that is about it.

#include <cstdio>
#include <vector>

#include "simulation/flow/flow.hpp"
#include "simulation/mutants/switch.hpp"
#include "simulation/outage/outage.hpp"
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
  bool flow;
  bool outage;
};

const std::vector<Mutant>& mutants() {
  static const std::vector<Mutant> all{
#include "mutants.inc"
  };
  return all;
}

constexpr std::uint64_t kSeeds = 400;  // most need fewer than ten

/// The first seed from the mutant's own on that finds it, and what is broken there; 0 when none does.
std::pair<std::uint64_t, Verdict> hunt(const StoreKind& kind, const Mutant& mutant) {
  const std::uint64_t first = mutant.seed;
  const std::uint64_t block = first / kWriteOnceSeeds * kWriteOnceSeeds;
  for (std::uint64_t tried = 0; tried < kSeeds; ++tried) {
    const std::uint64_t seed =
        mutant.flow || mutant.outage ? first + tried : block + (first - block - 1 + tried) % kSeeds + 1;
    const Verdict verdict = mutant.outage ? simulate(outage::Setting::draw(seed), kind)
                            : mutant.flow ? simulate(flow::Setting::draw(seed), kind)
                                          : simulate(Scenario::draw(seed), kind);
    if (!verdict.right()) return {seed, verdict};
  }
  return {0, Verdict{}};
}

TEST_CASE("every deliberate fault is found, by the check that is about it") {
  for (std::size_t at = 0; at < mutants().size(); ++at) {
    const Mutant& mutant = mutants()[at];
    for (const StoreKind& kind : stores_named("local")) {
      if (mutant.stores.find(kind.name) == std::string_view::npos) continue;
      waybill_mutant_at_work = static_cast<int>(at) + 1;
      const auto [seed, verdict] = hunt(kind, mutant);
      waybill_mutant_at_work = 0;
      std::printf("%-60s %-7s seed %3d  %s: %s\n", std::string(mutant.name).c_str(), kind.name.c_str(),
                  static_cast<int>(seed), verdict.check.c_str(), verdict.what.c_str());
      INFO(mutant.name << " on " << kind.name);
      CHECK(seed != 0);
      CHECK(mutant.check.find(verdict.check) != std::string_view::npos);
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
