#pragma once
// A reader's place in a log with offsets: a partition of Kafka, a queue of RocketMQ.
//
// An offset alone does not say where a reader is, because a topic that is made anew counts from zero again, and neither
// broker tells a client so. A place therefore also remembers one message, by which its log is recognized.

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <string_view>

#include "waybill/transports/broker_client.hpp"

namespace waybill::brokers {

/// A message that was read.
struct Landmark {
  std::int64_t offset{0};
  std::string position{};  ///< Message::position; empty: it is still to be looked at
};

struct LogPlace {
  static constexpr std::int64_t kOldest = -1;  ///< wherever the log begins, and nothing before that is missed

  std::int64_t next{kOldest};  ///< the first offset that is not read
  std::optional<Landmark> landmark{};

  /// One line.
  [[nodiscard]] std::string text() const;
  /// nullopt: text() did not write this.
  [[nodiscard]] static std::optional<LogPlace> parse(std::string_view text);
};

/// Places by the number of their partition, by topic (Kafka) or by broker (RocketMQ).
using LogPlaces = std::map<std::string, std::map<std::int32_t, LogPlace>>;

/// For IConsumer::checkpoint(). The places belong to one `owner`, such as a group.
[[nodiscard]] std::string checkpoint_of(const LogPlaces& places, std::string_view owner);
/// None if the checkpoint is another owner's. Lines that make no sense are left out.
[[nodiscard]] LogPlaces places_of(std::string_view checkpoint, std::string_view owner);

/// The offsets from `first` up to `end` were removed. `log` is how people know it: `topic 'orders', partition 0`.
[[nodiscard]] Loss loss_to_retention(const std::string& log, std::int64_t first, std::int64_t end);
/// The log is not the one that the place was in.
[[nodiscard]] Loss loss_of_topic(const std::string& topic);

}  // namespace waybill::brokers
