#pragma once
// The schemes of this folder.

#include "waybill/transports/builtin.hpp"

namespace waybill::transports {

void register_http(TransportRegistry& registry);
/// Throws the ConfigError that opening would, and reads the same files; sets up no client. Also refuses the headers
/// that a confined destination may not have.
void check_confined_http(const Url& url);

}  // namespace waybill::transports
