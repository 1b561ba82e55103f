// Moves the secrets out of the configuration that `waybill setup` writes, and into variables of an env-file.
//
// For example, with the prefix WAYBILL_DATABASE, `mysql://app:secret@db/shop` becomes
// `mysql://app:${WAYBILL_DATABASE_PASSWORD}@db/shop`.

#include "features/setup/secret_variables.hpp"

#include <algorithm>
#include <cctype>

#include "core/internal/redaction.hpp"

namespace waybill::cli {
namespace {

struct SecretRange {
  std::size_t begin;
  std::size_t end;
};

/// Returns the positions of the URL's secrets in order. Secrets that overlap or touch are merged into one range.
std::vector<SecretRange> secret_ranges_in_url(std::string_view url) {
  std::vector<std::string_view> secrets = secrets_of_url(url);
  std::erase_if(secrets, [](std::string_view one) { return one.empty(); });
  std::sort(secrets.begin(), secrets.end(), [](std::string_view a, std::string_view b) { return a.data() < b.data(); });
  std::vector<SecretRange> places;
  for (const std::string_view secret : secrets) {
    const auto begin = static_cast<std::size_t>(secret.data() - url.data());
    if (places.empty() || begin > places.back().end) places.push_back({begin, begin});
    places.back().end = std::max(places.back().end, begin + secret.size());
  }
  return places;
}

/// Returns the last part of a variable's name, judging by the URL's text before and after the secret. The value of an
/// option is named after that option, in capitals.
std::string kind_of_secret(std::string_view before, std::string_view after) {
  if (after.starts_with('@')) return before.ends_with(':') ? "PASSWORD" : "LOGIN";
  if (!before.ends_with('=')) return before.ends_with('/') ? "PATH" : "SECRET";
  before.remove_suffix(1);
  std::string option{before.substr(before.find_last_of("?&") + 1)};
  std::transform(option.begin(), option.end(), option.begin(),
                 [](unsigned char c) { return std::isalnum(c) != 0 ? static_cast<char>(std::toupper(c)) : '_'; });
  return option;
}

}  // namespace

// Writes a literal `${` as `$${`, so that it is not read as a variable.
std::string escape_variable_syntax(std::string_view text) {
  std::string plain;
  for (std::size_t at = 0; at < text.size(); ++at) plain.append(text.substr(at).starts_with("${") ? 2 : 1, text[at]);
  return plain;
}

std::string SecretVariables::extract_url_secrets(const std::string& url, const std::string& prefix) {
  const std::string_view text = url;
  std::string rest;
  std::size_t done = 0;
  for (const auto [begin, end] : secret_ranges_in_url(text)) {
    rest += escape_variable_syntax(text.substr(done, begin - done));
    rest += add_variable(prefix + "_" + kind_of_secret(text.substr(0, begin), text.substr(end)),
                         text.substr(begin, end - begin));
    done = end;
  }
  return rest + escape_variable_syntax(text.substr(done));
}

std::string SecretVariables::add_variable(const std::string& name, std::string_view value) {
  const std::vector<std::string> taken = names();
  std::string free = name;
  for (int number = 2; std::find(taken.begin(), taken.end(), free) != taken.end(); ++number)
    free = name + "_" + std::to_string(number);
  values_.emplace_back(free, value);
  return "${" + free + "}";
}

std::vector<std::string> SecretVariables::names() const {
  std::vector<std::string> all;
  for (const auto& [name, value] : values_) all.push_back(name);
  return all;
}

std::string SecretVariables::env_file_text() const {
  if (values_.empty()) return {};
  std::string text =
      "# Waybill's secrets. Keep this file out of version control.\n"
      "# A value that goes into a URL is written as there, such as %40 for @ in a password.\n";
  for (const auto& [name, value] : values_) text.append(name).append("='").append(value).append("'\n");
  return text;
}

}  // namespace waybill::cli
