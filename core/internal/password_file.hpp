#pragma once
// The URL option `password_file` of stores, sources and brokers. This header is internal, not meant for users.

#include <filesystem>
#include <optional>
#include <string>

#include "core/internal/secret_command.hpp"
#include "core/internal/text_file.hpp"
#include "waybill/error.hpp"

namespace waybill::detail {

/// Returns the file's first line. Throws ConfigError.
[[nodiscard]] inline std::string read_password_file(const std::string& path) {
  const std::string text = read_text_file(path, "password_file");
  if (text.empty()) throw ConfigError("password_file '" + path + "' is empty");
  return text.substr(0, text.find('\n'));
}

/// Returns the password in the URL or in its `password_file`. A `password_command` is checked, but not run.
/// Throws ConfigError.
[[nodiscard]] inline std::optional<std::string> password_in(const Url& url, const Options& given) {
  const std::string& file = given.text("password_file");
  if (given.given("password_command")) {
    if (url.password || !file.empty())
      throw ConfigError("'" + url.redacted() + "': a password_command and another password; leave one out");
    check_secret_command("password_command", given.text("password_command"));
  }
  if (file.empty()) return url.password;
  if (url.password) throw ConfigError("'" + url.redacted() + "': a password and a password_file; leave one out");
  return read_password_file(file);
}

/// Returns the password for a login that happens now. That is `earlier` if the file gives none: it may be in the middle
/// of being rewritten, have been removed after the start, or be a pipe. An empty `path` means that there is no file.
[[nodiscard]] inline std::string current_password(const std::string& path, const std::string& earlier) {
  if (std::error_code ignored; !std::filesystem::is_regular_file(path, ignored)) return earlier;
  try {
    return read_password_file(path);
  } catch (const ConfigError&) {
    return earlier;
  }
}

}  // namespace waybill::detail
