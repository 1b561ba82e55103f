#pragma once
// Formats the headers of HTTP requests and responses for the debug log. A value is masked unless its header is known
// to hold no secret.

#include <strings.h>

#include <algorithm>
#include <array>
#include <string>

namespace waybill::transports {

/// Any other header may hold a secret: the route's, a producer's, or the receiver's.
[[nodiscard]] inline bool is_harmless_header(const std::string& name) {
  constexpr auto kHarmless = std::to_array<const char*>(
      {"ce-specversion",   "ce-id",          "ce-source",        "ce-type",           "ce-subject", "ce-time",
       "ce-aggregatetype", "ce-aggregateid", "ce-eventversion",  "ce-eventsource",    "ce-topic",   "ce-routingkey",
       "ce-traceid",       "ce-traceparent", "traceparent",      "idempotency-key",   "webhook-id", "webhook-timestamp",
       "content-type",     "content-length", "content-encoding", "transfer-encoding", "connection", "date",
       "server",           "allow",          "retry-after",      "x-request-id",      "prefer"});
  return std::any_of(kHarmless.begin(), kHarmless.end(),
                     [&](const char* one) { return ::strcasecmp(one, name.c_str()) == 0; });
}

[[nodiscard]] inline std::string shown_header(const std::string& line, bool is_own = false) {
  const std::string name = line.substr(0, line.find_first_of(":;"));
  return " | " + (!is_own && is_harmless_header(name) ? line : name + ": ***");
}

}  // namespace waybill::transports
