#pragma once
// Parses TOML, and explains a mistake to someone who does not know the format.

#include <toml++/toml.h>

#include <string>
#include <string_view>

namespace waybill::cli {

/// Throws ConfigError with `path`, the line, the cause and the cure.
[[nodiscard]] toml::table parse_toml(std::string_view text, const std::string& path);

}  // namespace waybill::cli
