#pragma once
// A pull consumer of JetStream.

#include <memory>

#include "waybill/transports/broker_client.hpp"

namespace waybill::brokers {

/// Throws TransportError.
[[nodiscard]] std::unique_ptr<IConsumer> connect_nats_consumer(const Settings& settings);

}  // namespace waybill::brokers
