#pragma once
// Keeps the Kafka consumer's state for one partition. It chooses the offset at which fetching begins, and finds out
// from the first record whether the topic was recreated or retention has removed unread records. It does no I/O.

#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <string_view>

#include "brokers/partition_position.hpp"

namespace waybill::brokers {

/// Thread-compatible. Fetching begins at the last record that was read, so the first answer shows whether the topic
/// is still the same. If that can't be shown and the group has no offset either, the partition is read from its
/// start. That is the safe choice: a duplicate is recognized by its position, but a skipped message is lost.
class PartitionReader {
 public:
  enum class State {
    stopped,   ///< The reader needs start_fetch(), and ignores what is fetched until then.
    failed,    ///< The reader needs start_fetch() too, but not at once.
    starting,  ///< The reader waits for the first answer.
    reading,
  };

  PartitionReader(std::string topic, std::int32_t number, PartitionPosition place, bool committed)
      : topic_(std::move(topic)),
        partition_number_(number),
        acknowledged_position_(std::move(place)),
        group_has_offset_(committed) {}

  /// Returns the offset to fetch from, or PartitionPosition::kOldestOffset.
  [[nodiscard]] std::int64_t start_fetch();
  /// Notes that the broker has no such offset.
  void note_offset_out_of_range(std::int64_t offset);
  void fail() { state_ = State::failed; }
  /// Returns the lowest offset that the broker still has, if it tells.
  using QueryLogStart = std::function<std::optional<std::int64_t>()>;
  /// Takes the first answer after start_fetch(), and returns the loss that it reveals, if any. `position` is the
  /// record's Message::position. If it is empty, the answer is no record, and `offset` is the end of the log.
  [[nodiscard]] std::optional<Loss> verify_first_fetch(std::int64_t offset, std::string_view position,
                                                       const QueryLogStart& log_start);
  /// Moves the "place", which is the offset after the last acknowledged record together with that record's identity.
  void advance(PartitionPosition place);

  /// Notes that the group has committed the place.
  void confirm_commit() { group_has_offset_ = true; }
  /// Notes that the group's offset is gone, as happens when a topic is deleted.
  void note_offset_gone();

  [[nodiscard]] State state() const { return state_; }
  [[nodiscard]] bool is_starting_or_reading() const { return state_ == State::starting || state_ == State::reading; }
  [[nodiscard]] const PartitionPosition& acknowledged_position() const { return acknowledged_position_; }
  [[nodiscard]] bool group_has_offset() const { return group_has_offset_; }
  /// Returns whether the place should be committed to the group now. It does so once for each new place.
  [[nodiscard]] bool take_needs_commit();
  /// Returns a name such as `topic 'orders', partition 0`.
  [[nodiscard]] std::string name() const;

  bool at_end{false};
  std::string stall_reason{};  ///< The text says why nothing arrives.

 private:
  [[nodiscard]] std::optional<Loss> check_oldest_record(std::int64_t offset, const QueryLogStart& log_start);
  [[nodiscard]] std::optional<Loss> verify_last_read_message(LastReadMessage& last_read, std::int64_t offset,
                                                             std::string_view position);

  std::string topic_;
  std::int32_t partition_number_;
  PartitionPosition acknowledged_position_;  ///< The place follows the last acknowledged message.
  bool group_has_offset_;                    ///< The group has an offset, so the topic was not deleted since.
  State state_{State::stopped};
  bool fetches_from_oldest_{false};
  bool needs_commit_{false};
  std::optional<std::int64_t> out_of_range_offset_{};  ///< This offset was out of range.
};

}  // namespace waybill::brokers
