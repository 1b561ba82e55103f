#pragma once
// Works out where the requests for an sqs: or sns: URL go: the region, the endpoint, and the queue's URL or the
// topic's ARN.

#include <string>
#include <string_view>

#include "waybill/transports/broker_client.hpp"

namespace waybill::brokers::aws {

enum class Service { sqs, sns };

[[nodiscard]] inline std::string name_of(Service service) { return service == Service::sqs ? "sqs" : "sns"; }

/// Says where the requests of one URL go.
struct Address {
  Service service{Service::sqs};
  std::string base_url{};  ///< `https://HOST[:PORT]/`
  std::string region{};

  /// Returns the queue's URL or the topic's ARN for `ACCOUNT/NAME`.
  [[nodiscard]] std::string queue_url_or_topic_arn(std::string path) const;
};

/// Throws ConfigError.
[[nodiscard]] Address address_of(Service service, const Settings& settings);
/// Returns why no queue or topic can have the name in `ACCOUNT/NAME`, or an empty string.
[[nodiscard]] std::string invalid_name_reason(Service service, std::string_view path);
/// Returns the public host of a service, such as `sts`.
[[nodiscard]] std::string regional_host(std::string_view service, std::string_view region);
/// Returns an environment variable, or `otherwise` if it is unset or empty.
[[nodiscard]] std::string environment_variable(const char* name, const std::string& otherwise = {});

}  // namespace waybill::brokers::aws
