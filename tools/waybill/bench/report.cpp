// Formats the results of `waybill bench` as a table or as JSON.

#include "report.hpp"

#include <array>
#include <nlohmann/json.hpp>

namespace waybill::bench {
namespace {

constexpr std::size_t kColumnCount = 6;
using Row = std::array<std::string, kColumnCount>;

/// Uses fewer decimals for larger values: 12345.6 becomes `12346`, and 1.2345 becomes `1.23`.
std::string format_number(double value) {
  return formatted("%.*f", std::abs(value) >= 100 ? 0 : std::abs(value) >= 10 ? 1 : 2, value);
}

std::string with_unit(const std::optional<double>& value, const std::string& unit) {
  return value ? format_number(*value) + " " + unit : "-";
}

std::string ratio_text(const Measurement& line) {
  if (!line.ratio) return "-";
  return format_number(line.ratio->median) + " [" + format_number(line.ratio->min) + "-" +
         format_number(line.ratio->max) + "]";
}

std::string goal_text(const Measurement& line) {
  if (!line.goal) return "-";
  if (line.goal->kind == Goal::Kind::ratio_at_least) return ">= " + format_number(line.goal->limit);
  return "< " + format_number(line.goal->limit) + " " + line.unit;
}

std::string padded(const std::string& text, std::size_t width, bool right) {
  const std::string fill(width > text.size() ? width - text.size() : 0, ' ');
  return right ? fill + text : text + fill;
}

Row row_of(const Measurement& line) {
  return {line.title,
          with_unit(line.waybill_value, line.unit),
          with_unit(line.baseline_value, line.unit),
          ratio_text(line),
          goal_text(line),
          line.goal ? (line.is_goal_reached() ? "yes" : "NO") : "-"};
}

std::string join(const Row& row, const std::array<std::size_t, kColumnCount>& widths) {
  std::string line;
  for (std::size_t column = 0; column < kColumnCount; ++column) {
    const bool last = column + 1 == kColumnCount;
    line += padded(row[column], last ? 0 : widths[column], column == 1 || column == 2) + (last ? "" : "  ");
  }
  return line + "\n";
}

}  // namespace

bool Measurement::is_goal_reached() const {
  if (!goal) return true;
  if (goal->kind == Goal::Kind::ratio_at_least) return ratio && ratio->median >= goal->limit;
  return waybill_value && *waybill_value < goal->limit;
}

void Measurement::set_baseline_cost(double baseline, std::string baseline_is) {
  baseline_value = baseline;
  baseline_label = std::move(baseline_is);
  if (const double cost = waybill_value.value_or(0); cost > 0) ratio = median_and_range_of({baseline / cost});
}

Measurement compare_rates(std::string name, std::string title, const std::vector<double>& ours,
                          const std::vector<double>& other, std::string baseline_label, std::optional<Goal> goal,
                          std::string note) {
  std::vector<double> ratios;
  for (std::size_t round = 0; round < ours.size(); ++round) ratios.push_back(ours[round] / other[round]);
  Measurement line{std::move(name), std::move(title), "events/s", median(ours), goal, std::move(note)};
  line.baseline_value = median(other);
  line.baseline_label = std::move(baseline_label);
  line.ratio = median_and_range_of(ratios);
  return line;
}

std::string to_table(const Report& report) {
  std::string text;
  for (const RunCondition& condition : report.conditions)
    text += padded(condition.name, 14, false) + condition.value + "\n";
  const Row heading{"measure", "ours", "naive", "ratio [min-max]", "goal", "reached"};
  std::array<std::size_t, kColumnCount> widths{};
  for (std::size_t column = 0; column < kColumnCount; ++column) widths[column] = heading[column].size();
  for (const Measurement& line : report.measurements) {
    const Row row = row_of(line);
    for (std::size_t column = 0; column < kColumnCount; ++column)
      widths[column] = std::max(widths[column], row[column].size());
  }
  text += "\n" + join(heading, widths);
  for (const Measurement& line : report.measurements) {
    text += join(row_of(line), widths);
    if (!line.note.empty()) text += "    " + line.note + "\n";
  }
  if (!report.complete) text += "\ninterrupted: not everything was measured\n";
  return text;
}

std::string to_json(const Report& report) {
  nlohmann::ordered_json json;
  json["complete"] = report.complete;
  for (const RunCondition& condition : report.conditions) json["conditions"][condition.name] = condition.value;
  json["measures"] = nlohmann::ordered_json::array();
  for (const Measurement& line : report.measurements) {
    nlohmann::ordered_json entry{{"measure", line.benchmark_name}, {"title", line.title}, {"unit", line.unit}};
    entry["ours"] = line.waybill_value ? nlohmann::ordered_json(*line.waybill_value) : nlohmann::ordered_json();
    if (line.baseline_value) entry["other"] = {{"is", line.baseline_label}, {"value", *line.baseline_value}};
    if (line.ratio)
      entry["ratio"] = {{"median", line.ratio->median}, {"min", line.ratio->min}, {"max", line.ratio->max}};
    if (line.goal) {
      entry["goal"] = goal_text(line);
      entry["reached"] = line.is_goal_reached();
    }
    for (const auto& [name, value] : line.details) entry["details"][name] = value;
    json["measures"].push_back(std::move(entry));
  }
  return json.dump(2, ' ', false, nlohmann::ordered_json::error_handler_t::replace) + "\n";
}

}  // namespace waybill::bench
