#pragma once
// The HTTP API's form of a webhook's destination. Its `to` may come from a customer, so it is only an address, and its
// query goes to the receiver. Waybill's options are in the key `options`. The store, the flags and the configuration
// file have both in one URL, with the receiver's query as the option `query`.

#include <nlohmann/json_fwd.hpp>
#include <string>

namespace waybill::cli {

/// Returns the fields with `to` and `options` joined into `to`. Whichever of the two they lack is kept from the URL
/// `stored`. Throws ConfigError that begins with the key.
[[nodiscard]] nlohmann::json with_options_in_url(nlohmann::json fields, const std::string& stored);

/// Moves the options of `to` into `options`, in the fields of a subscription as they are shown.
void split_off_options(nlohmann::ordered_json& fields);

}  // namespace waybill::cli
