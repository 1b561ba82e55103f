#pragma once
// Finds the settings by which a broker can lose a message that it has confirmed, for `setup` and `doctor`.

#include <string>
#include <string_view>
#include <vector>

#include "waybill/finding.hpp"
#include "waybill/transports/broker_client.hpp"

namespace waybill::brokers {

/// Collects the findings about one broker.
struct DurabilityReport {
  /// Adds a setting that loses events, with its remedy.
  void warn(std::string detail, std::string advice) {
    findings.push_back({Finding::Level::warning, "durability", std::move(detail), std::move(advice)});
  }
  /// Adds a usual trade-off, or something that can't be known.
  void note(std::string detail) { findings.push_back({Finding::Level::ok, "durability", std::move(detail), {}}); }

  std::vector<Finding> findings{};
};

/// Returns a glob that matches every name that an address with placeholders can become.
[[nodiscard]] std::string glob_of_address(std::string_view address);

// These ask the broker, and throw TransportError. Each is defined if its broker is built.
void check_kafka_durability(const Settings& settings, DurabilityReport& report);
void check_nats_durability(const Settings& settings, DurabilityReport& report);
void check_redis_durability(const Settings& settings, DurabilityReport& report);
void check_rocketmq_durability(const Settings& settings, DurabilityReport& report);

}  // namespace waybill::brokers
