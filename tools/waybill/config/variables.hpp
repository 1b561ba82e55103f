#pragma once
// `${NAME}` in the texts of a configuration file.

#include <string>
#include <vector>

#include "config/toml_text.hpp"

namespace waybill::cli {

/// If the file says `expand-env = true`, replaces each `${NAME}` and `${NAME:-default}` in its texts by the
/// environment's value, and `$${` by `${`. If it says nothing, the texts stay, and the first `${NAME}` gets a warning.
/// Removes that key. Throws ConfigError, with `path` and the line, for a variable that is not set.
void expand_variables(toml::table& root, const std::string& path, std::vector<std::string>& warnings);

}  // namespace waybill::cli
