#pragma once
// "Shaping" rewrites an event's payload before it is sent, as the URL options `fields` and `template` say. These
// functions add it to any transport.

#include "waybill/transports/builtin.hpp"

namespace waybill::transports {

/// Returns the entry with the options of shaping added. A URL without them opens the plain transport.
[[nodiscard]] TransportRegistry::Entry with_shaping(TransportRegistry::Entry entry);

/// Checks those options as opening would, and takes them out of the URL. Throws ConfigError.
void check_and_remove_shaping(Url& url);

}  // namespace waybill::transports
