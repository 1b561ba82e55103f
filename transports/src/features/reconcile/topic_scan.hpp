#pragma once
// A one-time scan of Kafka topics, with which reconcile() finds the events that have arrived there.

#include <functional>
#include <map>

#include "brokers/kafka/kafka_client.hpp"
#include "brokers/kafka/kafka_group.hpp"
#include "waybill/reconcile.hpp"

namespace waybill::brokers {

/// Reads Kafka topics once, from their start to their end. Thread-confined. It uses librdkafka's simple consumer,
/// which has no group: even looking for a group's coordinator needs a right, and may create the topic of offsets.
class TopicScan final : private KafkaClient {
 public:
  using Visitor = std::function<void(const Message&)>;

  /// Connects, and finds the partitions. The settings must outlive it. Throws ConfigError and TransportError.
  explicit TopicScan(const Settings& settings);
  ~TopicScan();

  /// Shows each committed record, and returns what the topics may have deleted. Throws TransportError.
  [[nodiscard]] Coverage read(const Visitor& visit);

 private:
  struct Partition {
    bool is_started{false};
    std::int64_t first_offset{0};
    std::int64_t next_offset{0};
    std::int64_t end_offset{INT64_MAX};  ///< The high watermark at the first answer.
    bool has_offset_gaps{false};
    std::optional<Timestamp> first_record_time{};
  };

  void add_topic(const std::string& name);
  [[nodiscard]] PositionsByPartition query_start_offsets() const;
  void start();
  void advance(const TopicPartition& name, Partition& partition, const rd_kafka_message_t& record) const;
  [[nodiscard]] std::string stall_reason() const;
  [[nodiscard]] Coverage coverage() const;

  std::map<std::string, KafkaOwned<rd_kafka_topic_t>> topics_;
  KafkaOwned<rd_kafka_queue_t> queue_{nullptr, api_.rd_kafka_queue_destroy};
  std::map<TopicPartition, Partition> partitions_;
};

}  // namespace waybill::brokers
