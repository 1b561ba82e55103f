#pragma once
// A consumer's position in a log with offsets, such as a Kafka partition or a RocketMQ queue.
//
// An offset alone is not enough, because a topic that is deleted and recreated counts from zero again, and neither
// broker tells a client so. A position therefore also identifies the last message that was read. If the log has
// another message at that offset later, it is no longer the same log.

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <string_view>

#include "waybill/transports/broker_client.hpp"

namespace waybill::brokers {

/// Identifies a message that was read.
struct Landmark {
  std::int64_t offset{0};
  std::string position{};  ///< The position is Message::position, or empty if that is not known yet.
};

struct LogPlace {
  static constexpr std::int64_t kOldest = -1;  ///< The offset means the log's start, with no loss before it.

  std::int64_t next{kOldest};  ///< The first offset that has not been read.
  std::optional<Landmark> landmark{};

  /// The text is a single line.
  [[nodiscard]] std::string text() const;
  /// Returns nullopt for anything that text() has not written.
  [[nodiscard]] static std::optional<LogPlace> parse(std::string_view text);
};

/// Maps a topic (Kafka) or a broker (RocketMQ) to the positions in its partitions.
using LogPlaces = std::map<std::string, std::map<std::int32_t, LogPlace>>;

/// Returns the text for IConsumer::checkpoint(). The positions belong to one `owner`, such as a group.
[[nodiscard]] std::string checkpoint_of(const LogPlaces& places, std::string_view owner);
/// Returns no positions if the checkpoint is another owner's. Lines that can't be parsed are left out.
[[nodiscard]] LogPlaces places_of(std::string_view checkpoint, std::string_view owner);

/// Reports that the offsets from `first` up to `end` were removed. `log` is a name like `topic 'orders', partition 0`.
[[nodiscard]] Loss loss_to_retention(const std::string& log, std::int64_t first, std::int64_t end);
/// Reports that the log is no longer the one that the position was in.
[[nodiscard]] Loss loss_of_topic(const std::string& topic);

}  // namespace waybill::brokers
