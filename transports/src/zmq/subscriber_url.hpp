#pragma once
// A subscriber's URL.

#include <string>
#include <string_view>

#include "waybill/url.hpp"
#include "zmq/curve.hpp"

namespace waybill::transports {

struct SubscriberUrl {
  bool acknowledges{false};  ///< zmq+ack
  std::string endpoint;
  std::string host;  ///< of tcp: `HOST`, with brackets when it is IPv6
  int high_water{10'000};
  CurveOptions curve;
  std::string replay;  ///< The endpoint to use in place of the one that the publisher announces.
};

/// Throws ConfigError.
[[nodiscard]] SubscriberUrl parse_subscriber_url(std::string_view url);

/// `zmq+pub://HOST:PORT` -> `tcp://HOST:PORT`; `zmq+pub+ipc:///path` -> `ipc:///path`. Throws ConfigError.
[[nodiscard]] std::string endpoint_of(const Url& url);
/// Does the same for the option `replay`, which is `HOST:PORT`, an absolute path, or empty.
[[nodiscard]] std::string replay_endpoint(const std::string& text);

}  // namespace waybill::transports
