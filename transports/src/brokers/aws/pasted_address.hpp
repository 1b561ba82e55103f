#pragma once
// Recognizes an AWS address that was pasted from the console, in order to tell the user the URL that Waybill takes.

#include <string_view>

#include "waybill/transports/builtin.hpp"

namespace waybill::brokers::aws {

/// Throws ConfigError with Waybill's spelling if this is an ARN, or a queue's URL as the AWS console shows it.
void refuse_pasted_address(std::string_view text, const TransportRegistry& registry);

}  // namespace waybill::brokers::aws
