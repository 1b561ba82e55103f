// Formats the health verdict as the output of a monitoring plug-in (one line with performance data), or as JSON.
//
// The verdict is a list of measures. Each is either a figure with thresholds, such as the backlog, or all problems of
// one kind. With `hides_details`, for a page that anybody may fetch, error texts, event numbers and advice are left
// out.

#include "features/health/check_report.hpp"

#include <algorithm>
#include <array>
#include <nlohmann/json.hpp>

#include "config/source_list.hpp"
#include "features/health/health_report.hpp"
#include "output/json_text.hpp"
#include "output/text.hpp"

namespace waybill::cli {
namespace {

std::string nagios_state_name(HealthLevel level) {
  constexpr std::array kNames{"OK", "WARNING", "CRITICAL", "UNKNOWN"};
  return kNames[static_cast<std::size_t>(level)];
}

/// Returns `NAME=VALUE[s];WARN;CRIT;MIN`, as in `backlog=12;1000;;0`. A threshold of 0 is switched off, and stays
/// empty.
std::string nagios_performance_data(const HealthMeasure& one) {
  const auto limit = [](std::uint64_t threshold) { return threshold == 0 ? std::string{} : std::to_string(threshold); };
  return one.name + "=" + std::to_string(one.value) + (one.is_in_seconds ? "s;" : ";") + limit(one.warn) + ";" +
         limit(one.crit) + ";0";
}

std::string title_of(const Problem& problem) {
  if (!problem.destination) return problem.name;
  return (problem.destination->is_subscription ? "subscription " : "") + problem.destination->name;
}

/// Returns a measure's part of the line. Because that line is short, only the worst of its problems gets detail and
/// advice, and a few others are named.
std::string check_measure_text(const HealthMeasure& measure, bool hides_details, const Session& session) {
  constexpr std::size_t kMostOthersNamed = 3;
  std::string text = hides_details && measure.is_private ? measure.name : measure.text;
  if (measure.worst) {
    const Problem& worst = measure.problems[*measure.worst];
    if (hides_details)
      text += ": " + title_of(worst);
    else if (const std::string cure = advice_for(worst, session); !cure.empty())
      text += " -> " + cure;
    std::size_t others = 0;
    for (const Problem& one : measure.problems)
      if (&one != &worst && ++others <= kMostOthersNamed)
        text += "; also " + (one.destination ? measure.name + ": " + title_of(one) : one.name);
    if (others > kMostOthersNamed) text += "; and " + std::to_string(others - kMostOthersNamed) + " more";
  }
  std::replace(text.begin(), text.end(), '|', '/');  // A bar would begin the performance data.
  return safe_text(text);
}

std::string check_report_json(const HealthVerdict& verdict, bool hides_details, const Session& session) {
  nlohmann::ordered_json object = json_object({{"state", nagios_state_name(verdict.delivery)}});
  for (const HealthMeasure& measure : verdict.measures) {
    nlohmann::ordered_json& member = object[measure.name] = json_object({{"value", measure.value},
                                                                         {"warn", measure.warn},
                                                                         {"crit", measure.crit},
                                                                         {"state", nagios_state_name(measure.level)}});
    if (hides_details) continue;
    for (const Problem& one : measure.problems)
      push_object(member[one.destination ? "routes" : "findings"], {{one.destination ? "route" : "name", title_of(one)},
                                                                    {"detail", one.detail},
                                                                    {"advice", advice_for(one, session)}});
  }
  return json_text(object);
}

}  // namespace

std::string check_summary_text(const HealthVerdict& verdict, const Session& session, bool hides_details) {
  std::string text;
  for (const HealthMeasure& one : verdict.measures) {
    text += (text.empty() ? "" : ", ") + check_measure_text(one, hides_details, session);
    if (one.level != HealthLevel::ok) text += " (" + nagios_state_name(one.level) + ")";
  }
  return text;
}

CheckReport check_health(IEventRepository& store, const CheckOptions& options, const Session& session,
                         const StoreStatus& own) {
  const HealthVerdict verdict = judge_health(read_health_facts(store, expected_sources(session)), own, options);
  const int status = static_cast<int>(verdict.delivery);
  if (options.json) return {status, check_report_json(verdict, options.hides_details, session)};
  std::string line = "WAYBILL " + nagios_state_name(verdict.delivery) + " - " +
                     check_summary_text(verdict, session, options.hides_details) + " |";
  for (const HealthMeasure& one : verdict.measures) line += " " + nagios_performance_data(one);
  return {status, line};
}

}  // namespace waybill::cli
