#pragma once
// Routes and their maintenance, as flags and the configuration file give them.

#include <string>
#include <vector>

#include "session.hpp"

namespace waybill::cli {

/// Returns the routes of `--to [PATTERN=]URL`, or without any those of the configuration file, in the order in which
/// they are tried. A [[store]] keeps its own. Throws ConfigError.
[[nodiscard]] std::vector<RouteOptions> effective_routes(const std::vector<std::string>& to, const Session& session);

/// Returns the routes of `--to` as they were given, with their URLs unchecked. Throws ConfigError.
[[nodiscard]] std::vector<RouteOptions> parse_route_flags(const std::vector<std::string>& to,
                                                          const TransportRegistry& transports);

/// Adds --archive-after, --purge-after and --upkeep-every.
void add_maintenance_options(CLI::App& app, MaintenanceOptions& options);

/// Returns the names of the rules whose flags were given, as ServiceOptions::named takes them.
[[nodiscard]] std::vector<std::string> rules_set_by_flags(const CLI::App& app);

}  // namespace waybill::cli
