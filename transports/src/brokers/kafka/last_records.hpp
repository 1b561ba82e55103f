#pragma once
// Reads the last few records of Kafka topics, so that `waybill setup` can see which format another sender uses.

#include <vector>

#include "waybill/transports/broker_client.hpp"

namespace waybill::brokers {

/// Returns the last few records of the topics that match the glob, in the order of their times, as far as they can be
/// read within the URL's timeout. It joins no group and creates no topic. Throws TransportError.
[[nodiscard]] std::vector<Message> last_kafka_records(const Settings& settings, const std::string& glob);

}  // namespace waybill::brokers
