#include "features/subscriptions/allowed_destinations.hpp"

#include <CLI/CLI.hpp>

namespace waybill::cli {

void add_allow_destination(CLI::App& app, std::vector<std::string>& globs, const char* help) {
  add_list(app, "--allow-destination", globs, help)->type_name("GLOB");
}

AllowedDestinations allowed_destinations(const std::vector<std::string>& globs) { return AllowedDestinations{globs}; }

}  // namespace waybill::cli
