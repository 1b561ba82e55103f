#pragma once
// Which URLs may name several hosts: those of brokers, which come in clusters.

#include <algorithm>
#include <array>
#include <string_view>

namespace waybill {

[[nodiscard]] inline bool takes_host_list(std::string_view scheme) {
  constexpr std::array<std::string_view, 7> kClustered{"amqp", "amqps", "kafka", "mqtt", "mqtts", "nats", "rocketmq"};
  return std::find(kClustered.begin(), kClustered.end(), scheme) != kClustered.end();
}

}  // namespace waybill
