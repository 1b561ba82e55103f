#pragma once
// The entry point of the producer for Amazon SQS and SNS.

#include <memory>

#include "brokers/aws/aws_address.hpp"

namespace waybill::brokers::aws {

/// Gets credentials and tries the connection. Throws TransportError.
[[nodiscard]] std::unique_ptr<IProducer> connect_producer(Service service, const Settings& settings);

}  // namespace waybill::brokers::aws
