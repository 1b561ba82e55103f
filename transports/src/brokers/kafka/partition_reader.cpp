// Decides where a Kafka partition is read from after a restart, and detects from the first record whether the topic was
// recreated or retention has removed unread records.
//
// An offset alone is not enough, because a recreated topic counts from zero again. So `acknowledged_position_` has both
// the `next_offset` and the `last_read` record, whose `position` is a text that identifies it (Message::position).
// Fetching normally begins at that record, and the topic is the same if the record is. Fetching begins at the oldest
// record instead if no offset is known, if it was out of range, or if neither the group's offset nor `last_read` can
// show that the topic is the same. Setting the state to `stopped` makes the consumer call start_fetch() again.

#include "brokers/kafka/partition_reader.hpp"

#include <algorithm>
#include <utility>

namespace waybill::brokers {

std::int64_t PartitionReader::start_fetch() {
  const bool recognizable = acknowledged_position_.last_read && !acknowledged_position_.last_read->position.empty();
  fetches_from_oldest_ = out_of_range_offset_ ||
                         acknowledged_position_.next_offset == PartitionPosition::kOldestOffset ||
                         !(group_has_offset_ || recognizable);
  state_ = State::starting;
  at_end = false;
  if (fetches_from_oldest_) return PartitionPosition::kOldestOffset;
  return acknowledged_position_.last_read ? acknowledged_position_.last_read->offset
                                          : acknowledged_position_.next_offset;
}

void PartitionReader::note_offset_out_of_range(std::int64_t offset) {
  out_of_range_offset_ = offset;
  state_ = State::stopped;
}

std::optional<Loss> PartitionReader::verify_first_fetch(std::int64_t offset, std::string_view position,
                                                        const QueryLogStart& log_start) {
  state_ = State::reading;
  needs_commit_ = true;
  if (fetches_from_oldest_) return check_oldest_record(offset, log_start);
  return acknowledged_position_.last_read
             ? verify_last_read_message(*acknowledged_position_.last_read, offset, position)
             : std::nullopt;
}

/// Handles the first answer of a fetch from the log's start, which came at `offset`. It compares the log's start with
/// the offset that was to be read next. Reading goes on there if that is still valid, and otherwise at `offset`.
std::optional<Loss> PartitionReader::check_oldest_record(std::int64_t offset, const QueryLogStart& log_start) {
  // Aborted and compacted records may lie between the log's start and the first one that can be read.
  const bool has_gap = acknowledged_position_.next_offset != PartitionPosition::kOldestOffset &&
                       offset > acknowledged_position_.next_offset;
  const std::int64_t start = has_gap ? std::min(offset, log_start().value_or(offset)) : offset;
  const std::int64_t next = std::exchange(acknowledged_position_, {offset}).next_offset;
  // An offset that is out of range, though the log begins before it, lies beyond its end.
  const bool shorter = out_of_range_offset_ && start <= *out_of_range_offset_;
  out_of_range_offset_.reset();
  if (next == PartitionPosition::kOldestOffset) return std::nullopt;
  if (shorter || (!group_has_offset_ && start < next)) return loss_to_recreated_topic(topic_);
  if (start > next) return loss_to_retention(name(), next, start);
  acknowledged_position_.next_offset = next;  // only the last-read record is gone
  return std::nullopt;
}

/// Handles the first answer of a fetch from the last-read record. If another record is at that offset, or the log ends
/// there (`position` is empty), the topic was recreated, and is read again from its start.
std::optional<Loss> PartitionReader::verify_last_read_message(LastReadMessage& last_read, std::int64_t offset,
                                                              std::string_view position) {
  if (offset > last_read.offset) {  // compaction has removed it, or it is the marker of a transaction
    acknowledged_position_.last_read.reset();
    if (!group_has_offset_) state_ = State::stopped;
    return std::nullopt;
  }
  if (!position.empty() && (last_read.position.empty() || last_read.position == position)) {
    last_read.position = position;
    return std::nullopt;
  }
  acknowledged_position_ = {};
  state_ = State::stopped;
  return loss_to_recreated_topic(topic_);
}

void PartitionReader::advance(PartitionPosition place) {
  acknowledged_position_ = std::move(place);
  needs_commit_ = true;
}

void PartitionReader::note_offset_gone() {
  group_has_offset_ = false;
  state_ = State::stopped;
}

// A position that is not verified yet must not be committed, since a later reader trusts the group's offsets.
bool PartitionReader::take_needs_commit() {
  return (state_ == State::reading || group_has_offset_) && std::exchange(needs_commit_, false);
}

std::string PartitionReader::name() const {
  return "topic '" + topic_ + "', partition " + std::to_string(partition_number_);
}

}  // namespace waybill::brokers
