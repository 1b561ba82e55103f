#pragma once
// Finds credentials where the AWS SDKs find them, except that a metadata address is asked only if the URL says so.

#include <chrono>
#include <string>

#include "waybill/transports/broker_client.hpp"

namespace waybill::brokers::aws {

/// A file is read again after this time, and a renewal that has failed is tried again.
inline constexpr std::chrono::seconds kCredentialsRecheckInterval{10};

struct Credentials {
  std::string key_id{};
  std::string secret{};
  std::string token{};  ///< Only temporary credentials have one.
  Duration renew_after{kCredentialsRecheckInterval};
};

/// Throws ConfigError for options that can never work. It does not use the network.
void check_credential_options(const Settings& settings);
/// Waits up to `timeout` for the network. Throws TransportError, whose text holds no secret.
[[nodiscard]] Credentials fetch_credentials(const Settings& settings, const std::string& region, Duration timeout);

}  // namespace waybill::brokers::aws
