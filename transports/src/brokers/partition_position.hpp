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
struct LastReadMessage {
  std::int64_t offset{0};
  std::string position{};  ///< The position is Message::position, or empty if that is not known yet.
};

struct PartitionPosition {
  static constexpr std::int64_t kOldestOffset = -1;  ///< The offset means the log's start, with no loss before it.

  std::int64_t next_offset{kOldestOffset};  ///< The first offset that has not been read.
  std::optional<LastReadMessage> last_read{};

  /// The text is a single line.
  [[nodiscard]] std::string text() const;
  /// Returns nullopt for anything that text() has not written.
  [[nodiscard]] static std::optional<PartitionPosition> parse(std::string_view text);
};

/// Maps a topic (Kafka) or a broker (RocketMQ) to the positions in its partitions.
using PositionsByTopic = std::map<std::string, std::map<std::int32_t, PartitionPosition>>;

/// Returns the text for IConsumer::checkpoint(). The positions belong to one `owner`, such as a group.
[[nodiscard]] std::string format_partition_checkpoint(const PositionsByTopic& places, std::string_view owner);
/// Returns no positions if the checkpoint is another owner's. Lines that can't be parsed are left out.
[[nodiscard]] PositionsByTopic parse_partition_checkpoint(std::string_view checkpoint, std::string_view owner);

/// Reports that the offsets from `first` up to `end` were removed. `log` is a name like `topic 'orders', partition 0`.
[[nodiscard]] Loss loss_to_retention(const std::string& log, std::int64_t first, std::int64_t end);
/// Reports that the log is no longer the one that the position was in.
[[nodiscard]] Loss loss_to_recreated_topic(const std::string& topic);

}  // namespace waybill::brokers
