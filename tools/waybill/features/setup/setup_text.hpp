#pragma once
// The configuration file that `waybill setup` writes.

#include <string>
#include <vector>

#include "features/setup/secret_variables.hpp"
#include "waybill/backends/survey.hpp"
#include "waybill/relay_service.hpp"

namespace waybill::cli {

struct SetupChoices {
  DatabaseSurvey database{};
  std::string log_target_store_url{};  ///< The URL of the store that takes the events, if the log is followed.
  std::vector<RouteOptions> routes{};
  std::string preset{};
  bool names_preset{false};  ///< The file names it, since `init` would not choose it by itself.
  std::string env_file{};    ///< The name has no folder, since the file lies beside the configuration.
};

/// Returns the TOML, with comments. Its secrets go to `secrets`.
[[nodiscard]] std::string generate_config_toml(const SetupChoices& choices, SecretVariables& secrets);

}  // namespace waybill::cli
