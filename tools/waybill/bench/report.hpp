#pragma once
// Collects the results of `waybill bench`, and formats them as a table or as one JSON object.

#include <array>
#include <cstdio>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "statistics.hpp"

namespace waybill::bench {

/// The target of a measurement. at_least() bounds Measurement::ratio, the factor by which Waybill beats the baseline,
/// so at_least(0.5) allows it to be half as good. below() bounds Measurement::waybill_value, in the line's own unit.
struct Goal {
  enum class Kind { ratio_at_least, value_below };
  Kind kind{Kind::ratio_at_least};
  double limit{0};
};

[[nodiscard]] inline Goal at_least(double ratio) { return {Goal::Kind::ratio_at_least, ratio}; }
[[nodiscard]] inline Goal below(double limit) { return {Goal::Kind::value_below, limit}; }

/// One line of the table.
struct Measurement {
  std::string benchmark_name;  ///< The measure that the line belongs to, as --only names it.
  std::string title;
  std::string unit{};  ///< The unit of `waybill_value` and `baseline_value`.
  std::optional<double> waybill_value{};
  std::optional<Goal> goal{};
  std::string note{};                      ///< The table prints it below the line.
  std::optional<double> baseline_value{};  ///< The result of the baseline that `baseline_label` names.
  std::string baseline_label{"naive"};
  std::optional<MedianAndRange> ratio{};                  ///< Above 1, waybill is better than the baseline.
  std::vector<std::pair<std::string, double>> details{};  ///< Only JSON shows them. Each key includes its unit.

  [[nodiscard]] bool is_goal_reached() const;
  /// Sets the baseline and the ratio for a figure of which less is better. `waybill_value` must be set.
  void set_baseline_cost(double baseline, std::string baseline_is);
};

/// Returns a line that compares rates in events per second. `ours` and `other` have one value for each round.
[[nodiscard]] Measurement compare_rates(std::string name, std::string title, const std::vector<double>& ours,
                                        const std::vector<double>& other, std::string baseline_label,
                                        std::optional<Goal> goal = {}, std::string note = {});

/// Formats like printf. The result is cut at 255 bytes.
template <class... Values>
[[nodiscard]] std::string formatted(const char* format, Values... values) {
  std::array<char, 256> text{};
  std::snprintf(text.data(), text.size(), format, values...);
  return text.data();
}

[[nodiscard]] inline std::string percentiles_note(const std::vector<double>& times) {
  return formatted("p50 %.2f, p99 %.2f, max %.2f ms", median(times), percentile(times, 0.99), largest(times));
}

struct RunCondition {
  std::string name;
  std::string value;
};

struct Report {
  std::vector<RunCondition> conditions;
  std::vector<Measurement> measurements;
  bool complete{true};  ///< False if the run was interrupted.
};

[[nodiscard]] std::string to_table(const Report& report);
[[nodiscard]] std::string to_json(const Report& report);

}  // namespace waybill::bench
