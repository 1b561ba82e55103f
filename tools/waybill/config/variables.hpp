#pragma once
// Expands `${NAME}` in the string values of a configuration file, from environment variables or an env-file.

#include <functional>
#include <string>
#include <vector>

#include "config/toml_text.hpp"
#include "session.hpp"

namespace waybill::cli {

/// Returns whether the running subcommand uses this key, so that an unset variable in its value is an error. The
/// section is a subcommand's name, `store` for a [[store]], or empty at the top level.
using IsKeyNeeded = std::function<bool(std::string_view section, std::string_view key)>;

/// If the file says `expand-env = true`, replaces each `${NAME}` and `${NAME:-default}` in its texts by the
/// environment's value, and `$${` by `${`. If it says nothing, the texts stay, and the first `${NAME}` gets a warning.
/// `env-file = "FILE"` also turns that on, and names a file with values for the variables that the environment lacks.
/// Removes both keys. Throws ConfigError, with `path` and the line, for a variable that is not set, unless the verb has
/// no need of the key whose value has it; then that key is removed too. Notes in `common` what it has used.
void expand_variables(toml::table& root, const std::string& path, const IsKeyNeeded& is_needed, CommonOptions& common);

}  // namespace waybill::cli
