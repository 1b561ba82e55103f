// Reads every committed record of Kafka topics for reconcile(), and finds out how far back each topic is complete.
//
// Each partition is read from its oldest offset (`first_offset`) until `next_offset` reaches `end_offset`, which is the
// high watermark at the partition's first answer, and INT64_MAX until then. It uses librdkafka's simple consumer, so it
// joins no group and commits nothing.

#include "features/reconcile/topic_scan.hpp"

#include <set>

#include "brokers/client_support.hpp"
#include "core/internal/text.hpp"
#include "core/internal/wording.hpp"

namespace waybill::brokers {
namespace {

std::string partition_text(const TopicPartition& name) {
  return "partition " + std::to_string(name.second) + " of topic '" + name.first + "'";
}

}  // namespace

TopicScan::TopicScan(const Settings& settings) : KafkaClient(settings) {
  // The queue is short, because each record that waits there takes over 1 kB, and its headers count against no limit.
  auto conf = make_configuration({{"auto.offset.reset", "error"},
                                  {"enable.auto.commit", "false"},
                                  {"auto.commit.enable", "false"},
                                  {"enable.auto.offset.store", "false"},
                                  {"enable.partition.eof", "true"},
                                  {"fetch.wait.max.ms", "100"},
                                  {"fetch.max.bytes", "1048576"},
                                  {"max.partition.fetch.bytes", "131072"},
                                  {"queued.min.messages", "3000"},
                                  {"queued.max.messages.kbytes", "2048"}});
  // These hold whatever the URL passes on.
  set(conf.get(), {{"isolation.level", "read_committed"}, {"allow.auto.create.topics", "false"}});
  connect(RD_KAFKA_CONSUMER, std::move(conf));
  for (const std::string_view name : detail::split_at(',', settings.path)) add_topic(std::string{name});
}

TopicScan::~TopicScan() {
  for (const auto& [name, partition] : partitions_)
    if (partition.is_started) api_.rd_kafka_consume_stop(topics_.find(name.first)->second.get(), name.second);
}

void TopicScan::add_topic(const std::string& name) {
  KafkaOwned<rd_kafka_topic_t> topic = topic_named(name);
  if (!topic || name.empty()) throw ConfigError("'" + name + "' is not the name of a topic");
  const Metadata cluster = metadata(topic.get());
  for (const auto& found : c_array_span(cluster->topics, cluster->topic_cnt)) {
    if (found.err == RD_KAFKA_RESP_ERR_UNKNOWN_TOPIC_OR_PART) throw ConfigError("there is no topic '" + name + "'");
    if (found.err != RD_KAFKA_RESP_ERR_NO_ERROR)
      throw TransportError("topic '" + name + "': " + api_.rd_kafka_err2str(found.err));
    for (const auto& partition : c_array_span(found.partitions, found.partition_cnt)) partitions_[{name, partition.id}];
  }
  topics_.emplace(name, std::move(topic));
}

PositionsByPartition TopicScan::query_start_offsets() const {
  std::vector<TopicPartition> names;
  names.reserve(partitions_.size());
  for (const auto& [name, partition] : partitions_) names.push_back(name);
  return GroupOffsets(handle_, {}, settings_.timeout).start_or_end_positions(names, false);
}

void TopicScan::start() {
  const PositionsByPartition starts = query_start_offsets();
  queue_.reset(api_.rd_kafka_queue_new(handle_));
  for (auto& [name, partition] : partitions_) {
    if (!starts.contains(name)) throw TransportError("can't find where " + partition_text(name) + " begins");
    partition.first_offset = partition.next_offset = starts.at(name).next_offset;
    if (api_.rd_kafka_consume_start_queue(topics_.at(name.first).get(), name.second, partition.first_offset,
                                          queue_.get()) != 0)
      throw TransportError("can't begin to read " + partition_text(name));
    partition.is_started = true;
  }
}

Coverage TopicScan::read(const Visitor& visit) {
  start();
  Countdown progress_deadline{settings_.timeout};
  bool was_flowing = false;
  for (std::size_t unfinished = partitions_.size(); unfinished > 0;) {
    if (progress_deadline.has_expired()) throw TransportError(stall_reason());
    const KafkaOwned<rd_kafka_message_t> record{api_.rd_kafka_consume_queue(queue_.get(), 5),
                                                api_.rd_kafka_message_destroy};
    if (!record) {
      // Once its queue was full, the library stops fetching for a second, unless a request to the leader wakes it.
      if (std::exchange(was_flowing, false)) (void)query_start_offsets();
      api_.rd_kafka_poll(handle_, 0);
      continue;
    }
    was_flowing = true;
    // The library would go on behind records that it can't decode, and their events would seem to be missing.
    if (record->err != RD_KAFKA_RESP_ERR_NO_ERROR && record->err != RD_KAFKA_RESP_ERR__PARTITION_EOF)
      throw TransportError("can't read '" + settings_.path + "': " + api_.rd_kafka_message_errstr(record.get()));
    const TopicPartition name{api_.rd_kafka_topic_name(record->rkt), record->partition};
    Partition& partition = partitions_.at(name);
    if (partition.next_offset >= partition.end_offset) continue;
    advance(name, partition, *record);
    if (record->err == RD_KAFKA_RESP_ERR_NO_ERROR) visit(message_from_record(*record));
    if (partition.next_offset >= partition.end_offset) --unfinished;
    progress_deadline = Countdown{settings_.timeout};
  }
  return coverage();
}

// Moves the partition past a record, or to an end that the library reports. That end does not finish the scan by
// itself, because it lies at the first open transaction, and committed records may be behind it.
void TopicScan::advance(const TopicPartition& name, Partition& partition, const rd_kafka_message_t& record) const {
  if (partition.end_offset == INT64_MAX) {
    std::int64_t low = 0;
    const auto code =
        api_.rd_kafka_get_watermark_offsets(handle_, name.first.c_str(), name.second, &low, &partition.end_offset);
    if (code != RD_KAFKA_RESP_ERR_NO_ERROR || partition.end_offset < 0)
      throw TransportError("can't find where " + partition_text(name) + " ends");
  }
  if (record.offset > partition.next_offset) partition.has_offset_gaps = true;
  partition.next_offset = record.offset;
  if (record.err == RD_KAFKA_RESP_ERR__PARTITION_EOF) return;
  ++partition.next_offset;
  const std::chrono::milliseconds time{api_.rd_kafka_message_timestamp(&record, nullptr)};
  const bool is_time = time.count() > 0 && time < std::chrono::floor<std::chrono::milliseconds>(Duration::max());
  if (!partition.first_record_time && is_time) partition.first_record_time = Timestamp{time};
}

std::string TopicScan::stall_reason() const {
  const auto stuck = std::find_if(partitions_.begin(), partitions_.end(),
                                  [](const auto& one) { return one.second.next_offset < one.second.end_offset; });
  return partition_text(stuck->first) + " can't be read beyond offset " + std::to_string(stuck->second.next_offset) +
         " within " + format_duration(settings_.timeout) + ": " +
         (last_connection_error_.empty() ? "a transaction is still open there, or its leader does not answer"
                                         : last_connection_error_);
}

// Works out from which time on the topics still have every record; Timestamp::max() means that any may be missing. A
// partition that begins after offset 0 is complete only from its first record. Gaps between offsets come from
// compaction or from transactions, so they count unless the topic's cleanup.policy is just `delete`.
Coverage TopicScan::coverage() const {
  Coverage known;
  std::set<std::string> asked;
  for (const auto& [name, partition] : partitions_) {
    if (partition.has_offset_gaps && asked.insert(name.first).second) {
      const std::string policy = cluster_setting(RD_KAFKA_RESOURCE_TOPIC, name.first, "cleanup.policy");
      if (policy != "delete")
        return {Timestamp::max(), "topic '" + name.first + "' may have lost records to compaction" +
                                      (policy.empty() ? " (its cleanup.policy can't be read)" : "")};
    }
    const Timestamp from = partition.first_record_time.value_or(Timestamp::max());
    if (partition.first_offset == 0 || known.complete_from >= from) continue;
    known = {from, partition_text(name) + " has deleted its records" +
                       (partition.first_record_time ? " before " + format_short(from) + " UTC" : "")};
    known.has_deleted = true;
  }
  return known;
}

}  // namespace waybill::brokers
