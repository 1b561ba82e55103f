// A configuration file: flags, [[route]]s and [table].

#include "config/time_spellings.hpp"
#include "config_text.hpp"
#include "fuzz.hpp"

namespace waybill::fuzz {

void check(std::string_view input) {
  const auto config = unless_refused<ConfigError>([&] { return read_config(input); });
  if (!config) return;
  must(config->batch >= 1 && config->batch <= kMostBatch, "a number is within its range");
  must(config->lease >= kShortestLease, "a duration is within its range");
  must(config->order == "none" || config->order == "aggregate", "a choice is one of its words");
  must(config->since.empty() || cli::read_time(config->since, {}), "a time is a time");
  for (const RouteOptions& route : config->common.routes) {
    must(!route.url.empty(), "a route leads somewhere");
    must(!route.policy.deadline || *route.policy.deadline > Duration{0}, "a route has time to deliver");
    must(!route.workers || (*route.workers >= 1 && *route.workers <= 256), "a route has workers");
  }
  must(config->common.routes.empty() || config->to.empty(), "routes are not given twice");
  if (config->common.table) require_valid(*config->common.table);
}

}  // namespace waybill::fuzz
