#pragma once
// A consumer of a classic queue, a quorum queue or a stream.

#include <memory>

#include "waybill/transports/broker_client.hpp"

namespace waybill::brokers {

/// Throws TransportError.
[[nodiscard]] std::unique_ptr<IConsumer> connect_amqp_consumer(const Settings& settings);

}  // namespace waybill::brokers
