#pragma once
// Shaping works with any transport, which then gets events whose payload `fields` and `template` have rewritten.

#include "waybill/transports/builtin.hpp"

namespace waybill::transports {

/// Returns the entry with the options of shaping added. A URL without them opens the plain transport.
[[nodiscard]] TransportRegistry::Entry with_shaping(TransportRegistry::Entry entry);

/// Checks those options as opening would, and takes them out of the URL. Throws ConfigError.
void check_and_remove_shaping(Url& url);

}  // namespace waybill::transports
