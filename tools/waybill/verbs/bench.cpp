// The verb `waybill bench`. This file reads its flags; the benchmarks are in tools/waybill/bench.

#include "bench/bench.hpp"

#include <unistd.h>

#include <CLI/CLI.hpp>
#include <algorithm>
#include <iostream>

#include "config/arguments.hpp"
#include "session.hpp"
#include "verb.hpp"

namespace waybill::cli {
namespace {

/// Returns the end of the help, with the list of measures taken from the benchmarks' own table.
std::string help_footer() {
  std::string text =
      "Measures on a fresh file, database or schema beside the store, never on the store. Performance goals are "
      "printed;\nmissing a goal does not fail the command.\nMeasures:\n";
  for (const bench::BenchmarkInfo& measure : bench::benchmarks()) {
    std::string name{measure.name};
    name.resize(std::max<std::size_t>(name.size(), 19), ' ');
    text += "  " + name + "  " + std::string{measure.help} + "\n";
  }
  return text +
         "\nExamples:\n"
         "  waybill bench --store sqlite:/var/lib/app/events.db\n"
         "  waybill bench --store 'sqlite:bench.db?synchronous=normal' --quick\n"
         "  waybill bench --store sqlite:bench.db --json > bench.json";
}

int run(bench::BenchOptions options, const Session& session) {
  options.store = session.store_url().to_string();
  // --broker adds the measure `brokers`, unless `wire` is selected, which counts the bytes sent to those brokers.
  const bool counts_bytes = std::find(options.selected_benchmarks.begin(), options.selected_benchmarks.end(), "wire") !=
                            options.selected_benchmarks.end();
  if (!options.brokers.empty() && !counts_bytes) options.selected_benchmarks.emplace_back("brokers");
  options.json = session.common.json;
  if (::isatty(STDERR_FILENO) == 1 && !session.common.quiet) options.progress = &std::cerr;
  const int status = bench::run(options, std::cout);
  if (!std::cout.flush()) throw std::runtime_error("could not write to standard output");
  return status;
}

}  // namespace

Action define_bench(CLI::App& app, Session& session) {
  struct Arguments {
    bench::BenchOptions bench;
    std::size_t rounds{0};
  };
  const auto arguments = std::make_shared<Arguments>();
  add_list(app, "--only", arguments->bench.selected_benchmarks,
           "run only these of the measures listed below: NAME[,NAME…]")
      ->delimiter(',')
      ->type_name("NAMES");
  add_list(app, "--broker", arguments->bench.brokers,
           "measure delivery to this broker URL, whose topic gets many sample events")
      ->type_name("URL");
  app.add_flag("--quick", arguments->bench.quick,
               "use smaller counts, to finish in under a minute; the results are less reliable");
  add_count(app, "--rounds", arguments->rounds, "how often each measure runs; 0 means 7 times, or 3 with --quick",
            {0, 99});
  app.footer(help_footer());
  return [arguments, &session] {
    arguments->bench.rounds = static_cast<unsigned>(arguments->rounds);
    return run(arguments->bench, session);
  };
}

}  // namespace waybill::cli
