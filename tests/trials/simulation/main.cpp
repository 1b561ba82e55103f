// The program behind `tools/dev/trial simulation`.

#include <CLI/CLI.hpp>
#include <chrono>
#include <iostream>
#include <random>

#include "simulation/simulation.hpp"

namespace {

using namespace waybill::simulation;

struct Arguments {
  std::uint64_t seed{0};
  int count{1};
  int minutes{0};
  int load{kUsualLoad};
  bool trace{false};
  bool shows_known{false};
  bool keep_going{false};
  std::vector<StoreKind> stores;
};

using Counts = std::map<std::string_view, int>;

/// Returns whether the history was right on all stores, and counts its known failures.
bool run(const Arguments& arguments, const Scenario& scenario, Counts& known) {
  for (const StoreKind& kind : arguments.stores) {
    History::Reader reader;
    if (arguments.trace) {
      std::cout << scenario.to_string() << '\n';
      reader = [](const std::string& line) { std::cout << line << '\n'; };
    }
    const Verdict verdict = simulate(scenario, kind, reader);
    const std::string place = kind.name + ", " + scenario.to_string();
    for (const auto& [name, what] : verdict.known_failures) {
      ++known[name];
      if (arguments.shows_known) std::cout << "known: " << name << ": " << what << "\n  " << place << std::endl;
    }
    if (verdict.failure && arguments.keep_going)
      std::cout << "broken: " << verdict.failure->check << ": " << verdict.failure->what << "\n  " << place
                << std::endl;
    else if (verdict.failure)
      std::cout << report(scenario, kind, *verdict.failure);
    if (verdict.failure) return false;
    if (arguments.trace)
      for (const auto& [what, count] : verdict.happened) std::cout << count << " x " << what << '\n';
  }
  return true;
}

int run_all(const Arguments& arguments) {
  using std::chrono::steady_clock;
  const auto end = steady_clock::now() + std::chrono::minutes(arguments.minutes);
  std::uint64_t seed = arguments.seed;
  int done = 0;
  int wrong = 0;
  Counts known;
  for (; done < arguments.count || steady_clock::now() < end; ++done, ++seed) {
    if (run(arguments, Scenario::draw(seed, arguments.load), known)) continue;
    if (!arguments.keep_going) return 1;
    ++wrong;
  }
  for (const auto& [name, count] : known) std::cout << count << " x known failure: " << name << '\n';
  std::cout << done << " histories from seed " << arguments.seed << " on, "
            << (wrong != 0      ? std::to_string(wrong) + " wrong"
                : known.empty() ? "all right"
                                : "no other failure")
            << '\n';
  return wrong == 0 ? 0 : 1;
}

}  // namespace

int main(int argc, char** argv) try {
  Arguments arguments;
  std::string store = "local";
  CLI::App app("Plays histories of producers, relays, operators and receivers in virtual time, with faults.");
  app.name("tools/dev/trial simulation");
  const auto* seed = app.add_option("--seed", arguments.seed, "the first history; by default a random one");
  app.add_option("--count", arguments.count, "how many, with the seeds that follow")->capture_default_str();
  app.add_option("--minutes", arguments.minutes, "go on for so long");
  app.add_option("--load", arguments.load, "the number of events, in percent of the usual")->capture_default_str();
  app.add_option("--store", store, "memory, sqlite, local (both) or servers (those of WAYBILL_TEST_MYSQL)")
      ->capture_default_str();
  app.add_flag("--trace", arguments.trace, "tell each step");
  app.add_flag("--known", arguments.shows_known, "print each history that has a known failure");
  app.add_flag("--keep-going", arguments.keep_going, "print a few lines for each history that fails, and go on");
  CLI11_PARSE(app, argc, argv);
  if (seed->count() == 0) arguments.seed = std::random_device{}();
  arguments.stores = stores_named(store);
  return run_all(arguments);
} catch (const std::exception& error) {
  std::cerr << "tools/dev/trial simulation: " << error.what() << '\n';
  return 2;
}
