#pragma once
// Tests a subscription's destination by sending it a made-up event straight from this process. The event is never
// stored.

#include <nlohmann/json_fwd.hpp>
#include <string>
#include <vector>

#include "waybill/subscription.hpp"
#include "waybill/transports/confined.hpp"

namespace waybill::cli {

inline constexpr const char* kTestEventPayload = R"({"test":true})";

struct TestDeliveryResult {
  std::string event_no{};
  Outcome outcome{};
  Duration elapsed{0};
  std::vector<std::string> http_transcript{};  ///< HTTP: the request and its answer, without secrets
};

/// Waits up to the subscription's deadline, 30 s at most. Throws ConfigError for a destination that is not allowed and
/// a payload that is no JSON, and as require_not_from_config_file().
[[nodiscard]] TestDeliveryResult send_test_event(const Subscription& subscription, const std::string& payload,
                                                 const TransportRegistry& transports,
                                                 const AllowedDestinations& allowed);

/// Says in words what a relay would do after such an answer.
[[nodiscard]] std::string test_delivery_summary(const TestDeliveryResult& result);
[[nodiscard]] nlohmann::ordered_json test_delivery_json(const TestDeliveryResult& result);

}  // namespace waybill::cli
