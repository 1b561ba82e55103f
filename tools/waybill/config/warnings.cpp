// Warns at startup of settings that are probably mistakes, such as a file of secrets that every user may read.

#include "config/warnings.hpp"

#include <sys/stat.h>

#include <algorithm>
#include <array>

#include "config/command_line.hpp"
#include "config/weak_security.hpp"
#include "core/internal/quoting.hpp"
#include "core/internal/redaction.hpp"
#include "session.hpp"
#include "waybill/error.hpp"
#include "waybill/transports/broker.hpp"
#include "waybill/url.hpp"

namespace waybill::cli {
namespace {

bool is_secret_file_option(std::string_view option) {
  constexpr std::array<std::string_view, 7> kEndings{"password_file", "token_file", "secret_file",     "key_file",
                                                     "header_file",   "creds_file", "credentials_file"};
  return std::any_of(kEndings.begin(), kEndings.end(), [&](std::string_view end) { return option.ends_with(end); });
}

/// Returns the first {name}, or an empty view. ${name} belongs to a shell and does not count.
std::string_view first_placeholder(std::string_view text) {
  for (std::size_t open = text.find('{'); open != std::string_view::npos; open = text.find('{', open + 1)) {
    const std::size_t close = text.find_first_not_of("abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ_", open + 1);
    if (close < text.size() && text[close] == '}' && close > open + 1 && !text.substr(0, open).ends_with('$'))
      return text.substr(open, close - open + 1);
  }
  return {};
}

/// Returns whether the URL has a secret that the configuration file spells out, and does not take from a variable.
bool has_literal_secret(const CommonOptions& common, std::string_view url) {
  for (const std::string_view secret : secrets_of_url(url)) {
    const std::string plain = percent_decode(secret).value_or(std::string{secret});
    const auto has_it = [&](const std::string& value) {
      return value.find(secret) != std::string::npos || value.find(plain) != std::string::npos;
    };
    if (std::none_of(common.variables.begin(), common.variables.end(), has_it)) return true;
  }
  return false;
}

}  // namespace

void warn_if_world_readable(const LogSink& log, const std::string& path) {
  struct stat file {};
  if (::stat(path.c_str(), &file) != 0 || !S_ISREG(file.st_mode) || (file.st_mode & S_IROTH) == 0) return;
  log(LogLevel::warning,
      "'" + path + "' holds secrets, and every user may read it; run: chmod o-rwx " + shell_operand(path));
}

void warn_about_risky_url(const LogSink& log, std::string_view text) {
  Url url;
  try {
    url = Url::parse(text);
  } catch (const ConfigError&) {
    return;  // The error is reported when the URL is opened.
  }
  for (const auto& [option, value] : url.query)
    if (is_secret_file_option(option)) warn_if_world_readable(log, value);
  for (const Finding& weak : find_security_weaknesses(text)) log(LogLevel::warning, weak.detail + "; " + weak.advice);
  // HTTP and brokers fill in placeholders, and refuse unknown ones themselves. Elsewhere a {name} is probably a
  // mistake.
  if (url.scheme == "http" || url.scheme == "https" || brokers::find_broker(url.scheme) != nullptr) return;
  std::erase_if(url.query, [](const auto& option) { return option.first == "template"; });
  const std::string shown = url.redacted();
  if (const std::string_view name = first_placeholder(shown); !name.empty())
    log(LogLevel::warning, std::string{name} + " in '" + shown +
                               "' is taken as text: only HTTP and brokers fill in placeholders, "
                               "such as {topic}");
}

void warn_of_settings(const Session& session) {
  const CommonOptions& common = session.common;
  const LogSink log = session.log();
  for (const std::string& warning : common.warnings) log(LogLevel::warning, warning);
  // Someone who names a file may have forgotten the variable, and be about to purge another store.
  if (!common.store_variable.empty() && !common.store_in_file.empty() && common.store_in_file != common.store &&
      is_among_arguments(common.config))
    log(LogLevel::warning,
        common.store_variable + " wins over the store in '" + common.config + "': using " + session.store_name());
  warn_about_risky_url(log, common.store);
  const auto has_secret = [&](const RouteOptions& route) { return has_literal_secret(common, route.url); };
  const auto has_secret_source = [&](const std::vector<ConfiguredSource>& sources) {
    return std::any_of(sources.begin(), sources.end(),
                       [&](const auto& one) { return has_literal_secret(common, one.url); });
  };
  bool lists_secret = has_secret_source(common.sources);
  for (const ListedStore& store : common.listed) {
    warn_about_risky_url(log, store.url);
    lists_secret = lists_secret || has_literal_secret(common, store.url) || has_secret_source(store.sources) ||
                   std::any_of(store.routes.begin(), store.routes.end(), has_secret);
  }
  if (lists_secret || has_literal_secret(common, common.store_in_file) ||
      std::any_of(common.routes.begin(), common.routes.end(), has_secret))
    warn_if_world_readable(log, common.config);
  warn_if_world_readable(log, common.env_file);
}

}  // namespace waybill::cli
