#pragma once
// The state that all benchmarks ("measures") of one run of `waybill bench` share. Most compare two sides: Waybill
// ("ours") and a hand-written outbox loop ("naive"). A benchmark is repeated in rounds, and the median is reported.
// Within a round the sides alternate in short turns.

#include <filesystem>
#include <optional>
#include <string>
#include <vector>

#include "bench.hpp"
#include "loop.hpp"
#include "report.hpp"
#include "samples.hpp"
#include "workspace.hpp"

namespace waybill::bench {

/// The numbers of events, rows and seconds that the benchmarks use.
struct WorkloadSizes {
  std::size_t turns_per_round{10};  ///< The turns that each side gets in a round.
  std::size_t append_1_events{200};
  std::size_t batch_100_events{2000};      ///< The events of one turn.
  std::uint64_t finished_rows{1'000'000};  ///< The rows of a table with a long history.
  std::size_t latency_samples{1000};
  int commit_seconds{9};  ///< How long `steady` times an application's commits.
  /// The backlog of the benchmarks that drain a store. Several use only a fraction of it.
  std::uint64_t drain_events{1'000'000};

  [[nodiscard]] static WorkloadSizes quick();
};

/// The resources that one side used in one round.
struct ResourceUsage {
  std::size_t events{0};
  double seconds{0};
  double cpu_seconds{0};
  /// As in /proc/self/io: `wchar` counts the bytes passed to write calls, and `write_bytes` those that went to a disk.
  std::uint64_t wchar{0};
  std::uint64_t write_bytes{0};

  [[nodiscard]] double rate() const { return seconds > 0 ? static_cast<double>(events) / seconds : 0; }
  [[nodiscard]] double per_event(double amount) const { return events > 0 ? amount / static_cast<double>(events) : 0; }
};

struct RoundResult {
  ResourceUsage waybill_usage;
  std::optional<ResourceUsage> baseline_usage;
};

/// The stores of the two sides.
struct ComparedStoreFiles {
  std::filesystem::path waybill_file;
  std::filesystem::path baseline_file;
};

/// Thread-confined.
struct Context {
  const BenchOptions& options;
  BenchStoreFactory store;
  Workspace& workspace;
  Report& report;
  WorkloadSizes sizes;
  unsigned rounds{7};
  bool full_sync{true};
  EventGenerator generator{};

  void progress(const std::string& text) const;
  /// Returns the path of the waybill command, for measures of the whole program.
  [[nodiscard]] std::string program() const;
  /// Creates an empty store under a new name in the workspace, and returns its path.
  [[nodiscard]] std::filesystem::path new_store(const std::string& stem);
  /// Adds a line to the report. The reference is valid until the next line is added.
  Measurement& add_measurement(Measurement line) { return report.measurements.emplace_back(std::move(line)); }
};

}  // namespace waybill::bench
