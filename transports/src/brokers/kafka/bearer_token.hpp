#pragma once
// Tokens for SASL/OAUTHBEARER come from a file, a command, or an OpenID Connect provider.

#include <string>
#include <vector>

#include "waybill/transports/broker_client.hpp"

namespace waybill::brokers {

struct BearerToken {
  std::string value{};
  Timestamp expires{};  ///< The next token is fetched before this time.
};

/// Throws ConfigError unless the options of tokens fit each other and the mechanism. Runs nothing and asks nobody.
void check_token_options(const Settings& settings);

/// The fetch ends within Settings::connect_timeout. Thread-safe. Throws a TransportError that holds neither token nor
/// secret.
[[nodiscard]] BearerToken fetch_token(const Settings& settings);

/// Returns the names and values of `sasl_extensions`, alternating. Throws ConfigError.
[[nodiscard]] std::vector<std::string> sasl_extensions(const Settings& settings);

}  // namespace waybill::brokers
