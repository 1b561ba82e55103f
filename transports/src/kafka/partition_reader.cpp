// Decides where a Kafka partition is read from after a restart, and detects from the first record whether the topic was
// recreated or retention has removed unread records. A "landmark" (log_place.hpp) is a record that was read before.

#include "kafka/partition_reader.hpp"

#include <algorithm>
#include <utility>

namespace waybill::brokers {

std::int64_t PartitionReader::begin() {
  const bool recognizable = place_.landmark && !place_.landmark->position.empty();
  from_oldest_ = refused_ || place_.next == LogPlace::kOldest || !(committed_ || recognizable);
  state_ = State::starting;
  at_end = false;
  if (from_oldest_) return LogPlace::kOldest;
  return place_.landmark ? place_.landmark->offset : place_.next;
}

void PartitionReader::out_of_range(std::int64_t offset) {
  refused_ = offset;
  state_ = State::stopped;
}

std::optional<Loss> PartitionReader::first_answer(std::int64_t offset, std::string_view position,
                                                  const LogStart& log_start) {
  state_ = State::reading;
  moved_ = true;
  if (from_oldest_) return check_oldest_record(offset, log_start);
  return place_.landmark ? check_landmark(*place_.landmark, offset, position) : std::nullopt;
}

std::optional<Loss> PartitionReader::check_oldest_record(std::int64_t offset, const LogStart& log_start) {
  // Aborted and compacted records may lie between the log's start and the first one that can be read.
  const bool has_gap = place_.next != LogPlace::kOldest && offset > place_.next;
  const std::int64_t start = has_gap ? std::min(offset, log_start().value_or(offset)) : offset;
  const std::int64_t next = std::exchange(place_, {offset}).next;
  // An offset that is out of range, though the log begins before it, lies beyond its end.
  const bool shorter = refused_ && start <= *refused_;
  refused_.reset();
  if (next == LogPlace::kOldest) return std::nullopt;
  if (shorter || (!committed_ && start < next)) return loss_of_topic(topic_);
  if (start > next) return loss_to_retention(name(), next, start);
  place_.next = next;  // only the landmark is gone
  return std::nullopt;
}

std::optional<Loss> PartitionReader::check_landmark(Landmark& landmark, std::int64_t offset,
                                                    std::string_view position) {
  if (offset > landmark.offset) {  // compaction has removed it, or it is the marker of a transaction
    place_.landmark.reset();
    if (!committed_) state_ = State::stopped;
    return std::nullopt;
  }
  if (!position.empty() && (landmark.position.empty() || landmark.position == position)) {
    landmark.position = position;
    return std::nullopt;
  }
  place_ = {};
  state_ = State::stopped;
  return loss_of_topic(topic_);
}

void PartitionReader::advance(LogPlace place) {
  place_ = std::move(place);
  moved_ = true;
}

void PartitionReader::note_offset_gone() {
  committed_ = false;
  state_ = State::stopped;
}

// A position that is not verified yet must not be committed, since a later reader trusts the group's offsets.
bool PartitionReader::take_needs_commit() {
  return (state_ == State::reading || committed_) && std::exchange(moved_, false);
}

std::string PartitionReader::name() const { return "topic '" + topic_ + "', partition " + std::to_string(number_); }

}  // namespace waybill::brokers
