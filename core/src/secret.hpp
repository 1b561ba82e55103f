#pragma once
// Which URL options hold secrets.

#include <algorithm>
#include <array>
#include <string>
#include <string_view>

namespace waybill {

inline constexpr std::string_view kHeaderOption = "header";

[[nodiscard]] inline bool is_web_scheme(std::string_view scheme) { return scheme == "http" || scheme == "https"; }

/// As redact_url(), and with `***` for the value of every option: of a URL that does not parse, none is known.
[[nodiscard]] std::string redact_bad_url(std::string_view text);

/// True when the value of such a key must not be shown. A key that names a file (`password_file`) is no secret; `query`
/// is what an address has behind its own question mark, where many receivers want their token.
[[nodiscard]] inline bool is_secret_key(std::string_view key) {
  constexpr std::array<std::string_view, 7> kWords{"password", "passwd", "pwd", "token", "secret", "key", "query"};
  std::string lower{key};
  std::transform(lower.begin(), lower.end(), lower.begin(),
                 [](char c) { return c >= 'A' && c <= 'Z' ? static_cast<char>(c - 'A' + 'a') : c; });
  if (lower.size() >= 5 && lower.compare(lower.size() - 5, 5, "_file") == 0) return false;
  return lower == kHeaderOption || std::any_of(kWords.begin(), kWords.end(), [&](std::string_view word) {
           return lower.find(word) != std::string::npos;
         });
}

[[nodiscard]] inline bool takes_host_list(std::string_view scheme) {
  constexpr std::array<std::string_view, 9> kClustered{"amqp", "amqps",    "kafka",      "mqtt",    "mqtts",
                                                       "nats", "postgres", "postgresql", "rocketmq"};
  return std::find(kClustered.begin(), kClustered.end(), scheme) != kClustered.end();
}

}  // namespace waybill
