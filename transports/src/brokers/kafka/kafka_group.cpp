// Reads and commits the offsets of a Kafka consumer group. Each offset's metadata holds the text of a
// PartitionPosition, by which a reader can tell later whether the topic is still the same one.

#include "brokers/kafka/kafka_group.hpp"

#include <cstring>

#include "brokers/client_support.hpp"

namespace waybill::brokers {
namespace {

/// Makes a position for an offset without Waybill's metadata, such as one that an operator has set. The record before
/// it counts as the last one read, though its identity is not known yet.
PartitionPosition position_from_bare_offset(std::int64_t offset) {
  return offset > 0 ? PartitionPosition{offset, LastReadMessage{offset - 1}} : PartitionPosition{offset};
}

/// Returns whether the error comes from a rebalance, or from a missing or forbidden topic. Neither needs reporting
/// here: the partition's next owner gets the uncommitted messages again, and a fetch says what is wrong with a topic.
bool is_ignorable_commit_error(rd_kafka_resp_err_t code) {
  return code == RD_KAFKA_RESP_ERR_REBALANCE_IN_PROGRESS || code == RD_KAFKA_RESP_ERR_ILLEGAL_GENERATION ||
         code == RD_KAFKA_RESP_ERR_UNKNOWN_MEMBER_ID || code == RD_KAFKA_RESP_ERR__ASSIGNMENT_LOST ||
         code == RD_KAFKA_RESP_ERR_UNKNOWN_TOPIC_OR_PART || code == RD_KAFKA_RESP_ERR_TOPIC_AUTHORIZATION_FAILED;
}

}  // namespace

PartitionList::PartitionList(const std::vector<TopicPartition>& names, std::int64_t offset) {
  for (const TopicPartition& name : names) add(name, offset);
}

rd_kafka_topic_partition_t& PartitionList::add(const TopicPartition& name, std::int64_t offset) {
  auto& added = *rdkafka().rd_kafka_topic_partition_list_add(list_.get(), name.first.c_str(), name.second);
  added.offset = offset;
  return added;
}

PositionsByPartition GroupOffsets::committed(const std::vector<TopicPartition>& names) const {
  PositionsByPartition places;
  if (names.empty()) return places;
  const PartitionList list{names};
  const auto code = api_.rd_kafka_committed(handle_, list.get(), ceil_milliseconds(timeout_));
  if (code == RD_KAFKA_RESP_ERR__TIMED_OUT)
    throw TransportError("the coordinator of group '" + group_ +
                         "' does not answer; a cluster with fewer brokers than its offsets.topic.replication.factor "
                         "has none");
  if (code != RD_KAFKA_RESP_ERR_NO_ERROR)
    throw TransportError("can't read the offsets of group '" + group_ + "': " + api_.rd_kafka_err2str(code));
  for (const auto& one : c_array_span(list.get()->elems, list.get()->cnt)) {
    if (one.err != RD_KAFKA_RESP_ERR_NO_ERROR && !is_ignorable_commit_error(one.err))
      throw TransportError("can't read the offsets of group '" + group_ + "': " + api_.rd_kafka_err2str(one.err));
    if (one.offset < 0) continue;
    const auto own = PartitionPosition::parse({static_cast<const char*>(one.metadata), one.metadata_size});
    places[{one.topic, one.partition}] =
        own && own->next_offset == one.offset ? *own : position_from_bare_offset(one.offset);
  }
  return places;
}

/// Returns the partitions whose offsets the group has accepted. During a rebalance it accepts none.
std::set<TopicPartition> GroupOffsets::commit(const PositionsByPartition& places) const {
  std::set<TopicPartition> taken;
  if (places.empty()) return taken;
  PartitionList list;
  for (const auto& [name, place] : places) {
    const std::string text = place.text();
    rd_kafka_topic_partition_t& one = list.add(name, place.next_offset);
    one.metadata = std::memcpy(api_.rd_kafka_mem_malloc(handle_, text.size()), text.data(), text.size());
    one.metadata_size = text.size();
  }
  // Through a queue, because rd_kafka_commit() has no time limit.
  const KafkaOwned<rd_kafka_queue_t> queue{api_.rd_kafka_queue_new(handle_), api_.rd_kafka_queue_destroy};
  const auto require = [&](rd_kafka_resp_err_t code) {
    if (code != RD_KAFKA_RESP_ERR_NO_ERROR && !is_ignorable_commit_error(code))
      throw TransportError("can't commit the offsets of group '" + group_ + "': " + api_.rd_kafka_err2str(code));
    return code == RD_KAFKA_RESP_ERR_NO_ERROR;
  };
  if (!require(api_.rd_kafka_commit_queue(handle_, list.get(), queue.get(), nullptr, nullptr))) return taken;
  const KafkaOwned<rd_kafka_event_t> answer{api_.rd_kafka_queue_poll(queue.get(), ceil_milliseconds(timeout_)),
                                            api_.rd_kafka_event_destroy};
  if (!require(answer ? api_.rd_kafka_event_error(answer.get()) : RD_KAFKA_RESP_ERR__TIMED_OUT)) return taken;
  if (const auto* results = api_.rd_kafka_event_topic_partition_list(answer.get()))
    for (const auto& one : c_array_span(results->elems, results->cnt))
      if (require(one.err)) taken.emplace(one.topic, one.partition);
  return taken;
}

PositionsByPartition GroupOffsets::start_or_end_positions(const std::vector<TopicPartition>& names, bool ends) const {
  PositionsByPartition places;
  if (names.empty()) return places;
  const PartitionList list{names, ends ? RD_KAFKA_OFFSET_END : RD_KAFKA_OFFSET_BEGINNING};
  const auto code = api_.rd_kafka_offsets_for_times(handle_, list.get(), ceil_milliseconds(timeout_));
  if (code != RD_KAFKA_RESP_ERR_NO_ERROR)
    throw TransportError("can't find where topic '" + names.front().first +
                         "' begins and ends: " + api_.rd_kafka_err2str(code));
  for (const auto& one : c_array_span(list.get()->elems, list.get()->cnt))
    if (one.err == RD_KAFKA_RESP_ERR_NO_ERROR && one.offset >= 0)
      places[{one.topic, one.partition}] = ends ? position_from_bare_offset(one.offset) : PartitionPosition{one.offset};
  return places;
}

}  // namespace waybill::brokers
