#pragma once
// Which URL options hold secrets.

#include <algorithm>
#include <array>
#include <string>
#include <string_view>

#include "base/ascii.hpp"
#include "base/utf8.hpp"

namespace waybill {

inline constexpr std::string_view kHeaderOption = "header";

[[nodiscard]] inline bool is_web_scheme(std::string_view scheme) { return scheme == "http" || scheme == "https"; }

/// As redact_url(), and with `***` for the value of every option: of a URL that does not parse, none is known.
[[nodiscard]] std::string redact_bad_url(std::string_view text);

/// Returns a piece of a URL in quotes for a message, or nothing if the redacted form lacks it. What that leaves out may
/// be a piece of a password, as KEY and VALUE in `db://u:1?KEY=VALUE@host`.
[[nodiscard]] inline std::string shown_piece(std::string_view piece, std::string_view redacted_url) {
  return redacted_url.find(piece) == std::string_view::npos ? "" : " '" + utf8::for_message(piece) + "'";
}

/// True when the value of such a key must not be shown. A key that names a file (`password_file`) is no secret; `query`
/// is what an address has behind its own question mark, where many receivers want their token.
[[nodiscard]] inline bool is_secret_key(std::string_view key) {
  constexpr std::array<std::string_view, 7> kWords{"password", "passwd", "pwd", "token", "secret", "key", "query"};
  const std::string lower = in_lower_case(key);
  if (lower.ends_with("_file")) return false;
  return lower == kHeaderOption || std::any_of(kWords.begin(), kWords.end(), [&](std::string_view word) {
           return lower.find(word) != std::string::npos;
         });
}

/// True where clients take a login without a colon for a token or a password, and not for a user's name.
[[nodiscard]] inline bool takes_bare_secret(std::string_view scheme) {
  return scheme == "nats" || scheme == "redis" || scheme == "rediss";
}

[[nodiscard]] inline bool takes_host_list(std::string_view scheme) {
  constexpr std::array<std::string_view, 13> kClustered{"amqp",  "amqps",  "kafka",   "mariadb",  "mqtt",
                                                        "mqtts", "mysql",  "nats",    "postgres", "postgresql",
                                                        "redis", "rediss", "rocketmq"};
  return std::find(kClustered.begin(), kClustered.end(), scheme) != kClustered.end();
}

}  // namespace waybill
