#pragma once
// A subscriber whose session the broker keeps.

#include <memory>

#include "waybill/transports/broker_client.hpp"

namespace waybill::brokers {

/// Throws TransportError.
[[nodiscard]] std::unique_ptr<IConsumer> connect_mqtt_consumer(const Settings& settings);

}  // namespace waybill::brokers
