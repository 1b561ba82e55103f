// Reads the last few records of Kafka topics without joining a group, so that `setup` can see their format.

#include "brokers/kafka/last_records.hpp"

#include <map>
#include <set>

#include "brokers/client_support.hpp"
#include "brokers/kafka/kafka_client.hpp"
#include "waybill/routing.hpp"

namespace waybill::brokers {
namespace {

class TailReader final : private KafkaClient {
 public:
  explicit TailReader(const Settings& settings) : KafkaClient(settings) {
    connect(RD_KAFKA_CONSUMER, make_configuration({{"auto.offset.reset", "earliest"},
                                                   {"enable.auto.commit", "false"},
                                                   {"auto.commit.enable", "false"},
                                                   {"enable.auto.offset.store", "false"},
                                                   {"enable.partition.eof", "true"},
                                                   {"fetch.wait.max.ms", "100"}}));
    queue_.reset(api_.rd_kafka_queue_new(handle_));
  }
  TailReader(const TailReader&) = delete;
  TailReader& operator=(const TailReader&) = delete;
  ~TailReader() {
    for (const auto& [topic, partition] : started_partitions_) api_.rd_kafka_consume_stop(topic, partition);
  }

  std::vector<Message> read(const std::string& glob) {
    start(glob);
    std::multimap<std::int64_t, Message> by_time;
    std::map<Partition, int> counts;
    std::set<Partition> unread = started_partitions_;
    for (const Countdown time{settings_.timeout}; !unread.empty() && !time.has_expired();) {
      const KafkaOwned<rd_kafka_message_t> record{api_.rd_kafka_consume_queue(queue_.get(), 20),
                                                  api_.rd_kafka_message_destroy};
      if (!record) continue;
      const Partition partition{record->rkt, record->partition};
      const bool is_record = record->err == RD_KAFKA_RESP_ERR_NO_ERROR;
      if (is_record && unread.contains(partition))
        by_time.emplace(api_.rd_kafka_message_timestamp(record.get(), nullptr), message_from_record(*record));
      if (!is_record || ++counts[partition] >= kRecordsPerPartition) unread.erase(partition);
    }
    std::vector<Message> records;
    records.reserve(by_time.size());
    for (auto& one : by_time) records.push_back(std::move(one.second));
    return records;
  }

 private:
  using Partition = std::pair<rd_kafka_topic_t*, std::int32_t>;
  /// The very last offset may be a tombstone, or the marker of a transaction.
  static constexpr int kRecordsPerPartition = 3;
  static constexpr std::size_t kMaxPartitionsSampled = 200;

  // Starts reading the topics that match. It lists all topics, because asking for one by name could create it.
  void start(const std::string& glob) {
    const rd_kafka_metadata_t* answer = nullptr;
    const auto code = api_.rd_kafka_metadata(handle_, 1, nullptr, &answer, ceil_milliseconds(settings_.timeout));
    if (code != RD_KAFKA_RESP_ERR_NO_ERROR) throw TransportError(api_.rd_kafka_err2str(code));
    const Metadata cluster{answer, api_.rd_kafka_metadata_destroy};
    for (const auto& found : c_array_span(cluster->topics, cluster->topic_cnt)) {
      if (!glob_match(glob, found.topic) || found.topic[0] == '_') continue;
      rd_kafka_topic_t* topic = topics_.emplace_back(topic_named(found.topic)).get();
      for (const auto& partition : c_array_span(found.partitions, found.partition_cnt))
        if (topic != nullptr && started_partitions_.size() < kMaxPartitionsSampled &&
            api_.rd_kafka_consume_start_queue(topic, partition.id, RD_KAFKA_OFFSET_TAIL(kRecordsPerPartition),
                                              queue_.get()) == 0)
          started_partitions_.emplace(topic, partition.id);
    }
  }

  std::vector<KafkaOwned<rd_kafka_topic_t>> topics_;
  KafkaOwned<rd_kafka_queue_t> queue_{nullptr, api_.rd_kafka_queue_destroy};
  std::set<Partition> started_partitions_;
};

}  // namespace

std::vector<Message> last_kafka_records(const Settings& settings, const std::string& glob) {
  return TailReader{settings}.read(glob);
}

}  // namespace waybill::brokers
