#pragma once
// The flag --allow-destination of `relay` and `serve`, which a build without subscriptions lacks.

#include <string>
#include <vector>

#include "config/arguments.hpp"
#include "waybill/transports/confined.hpp"

namespace waybill::cli {

void add_allow_destination(CLI::App& app, std::vector<std::string>& globs, const char* help);
/// Throws ConfigError for a senseless glob.
[[nodiscard]] AllowedDestinations allowed_destinations(const std::vector<std::string>& globs);

}  // namespace waybill::cli
