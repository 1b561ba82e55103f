#pragma once
// Settings that the URL passes on to librdkafka.

#include <string>
#include <utility>
#include <vector>

#include "waybill/transports/broker_client.hpp"

namespace waybill::brokers {

using KafkaProperties = std::vector<std::pair<std::string, std::string>>;

/// Those of `librdkafka_file`, then those of `librdkafka`. Throws ConfigError, which holds no value, for one that would
/// lose events or their order, or that an option of the URL stands for.
[[nodiscard]] KafkaProperties passed_properties(const Settings& settings);

}  // namespace waybill::brokers
