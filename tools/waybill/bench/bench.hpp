#pragma once
// `waybill bench` measures the store on this machine against a hand-written loop, in the same run and on new files in
// the same directory. The store URL gives the directory and the options; its own file is never opened.

#include <iosfwd>
#include <span>
#include <string>
#include <string_view>
#include <vector>

namespace waybill::bench {

struct BenchOptions {
  std::string store{"sqlite:waybill.db"};        ///< --store URL. The run works in the folder of its path.
  std::vector<std::string> selected_benchmarks;  ///< --only NAME[,NAME…]. If empty, all suitable measures run.
  bool quick{false};                             ///< --quick uses smaller counts and takes under a minute.
  unsigned rounds{0};                            ///< --rounds N, from 1 to 99. 0 means 7, or 3 with `quick`.
  bool json{false};                              ///< --json prints one object in place of the table.
  std::string program_path;                      ///< The waybill program to measure. If empty, it is this one.
  std::ostream* progress{nullptr};               ///< Gets one line that is rewritten, so pass only a terminal.
  std::vector<std::string> brokers{};            ///< --broker URL. The measure `brokers` sends its events there.
};

struct BenchmarkInfo {
  std::string_view name;
  std::string_view help;
};
/// Returns the measures that --only accepts, in the order in which they run.
[[nodiscard]] std::span<const BenchmarkInfo> benchmarks() noexcept;

/// Measures and writes the report to `out`. Returns the exit status: 0 done, whether or not a goal was reached; 1 ended
/// by SIGINT or SIGTERM, with what was measured until then. Leaves no file behind. Call it with no other thread running
/// and no SQLite connection open: it forks. Throws ConfigError (unknown measure, bad URL), StorageError and
/// std::runtime_error (no room on disk, a child process failed).
[[nodiscard]] int run(const BenchOptions& options, std::ostream& out);

}  // namespace waybill::bench
