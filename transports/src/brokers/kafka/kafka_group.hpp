#pragma once
// GroupOffsets reads and commits a consumer group's offsets, which its coordinator keeps.

#include <map>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "brokers/kafka/kafka_api.hpp"
#include "brokers/partition_position.hpp"

namespace waybill::brokers {

/// Names a topic and one of its partitions.
using TopicPartition = std::pair<std::string, std::int32_t>;
using PositionsByPartition = std::map<TopicPartition, PartitionPosition>;

/// Owns a list of partitions in librdkafka's form.
class PartitionList {
 public:
  PartitionList() = default;
  explicit PartitionList(const std::vector<TopicPartition>& names, std::int64_t offset = RD_KAFKA_OFFSET_INVALID);

  /// The result is valid until the next one is added.
  rd_kafka_topic_partition_t& add(const TopicPartition& name, std::int64_t offset);
  [[nodiscard]] rd_kafka_topic_partition_list_t* get() const { return list_.get(); }

 private:
  KafkaOwned<rd_kafka_topic_partition_list_t> list_{rdkafka().rd_kafka_topic_partition_list_new(1),
                                                    rdkafka().rd_kafka_topic_partition_list_destroy};
};

/// Thread-compatible. Each call waits for the cluster, for `timeout` at most, and throws TransportError.
class GroupOffsets {
 public:
  /// The instance must outlive it.
  GroupOffsets(rd_kafka_t* handle, std::string group, Duration timeout)
      : handle_(handle), group_(std::move(group)), timeout_(timeout) {}

  /// Returns the committed place of each partition that has one.
  [[nodiscard]] PositionsByPartition committed(const std::vector<TopicPartition>& names) const;
  /// Returns those that the group took. It takes none while it hands out its partitions anew.
  [[nodiscard]] std::set<TopicPartition> commit(const PositionsByPartition& places) const;
  /// Returns where these partitions, which must have a leader, begin or end now.
  [[nodiscard]] PositionsByPartition start_or_end_positions(const std::vector<TopicPartition>& names, bool ends) const;

 private:
  const KafkaApi& api_{rdkafka()};
  rd_kafka_t* handle_;
  std::string group_;
  Duration timeout_;
};

}  // namespace waybill::brokers
