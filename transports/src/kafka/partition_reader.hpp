#pragma once
// Where the fetching of one partition begins, and what the first answer says about its log. Without I/O.

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "broker/log_place.hpp"

namespace waybill::brokers {

/// Thread-compatible. Fetching begins at the place's landmark, so the first record shows whether the log is the same.
/// Where that can't be shown and the group does not vouch for it either, the log is read from its start: a message that
/// comes twice is recognized by its position, and one that is skipped is lost.
class PartitionReader {
 public:
  enum class State {
    stopped,   ///< must begin(); what is fetched until then means nothing
    failed,    ///< the same, but not at once
    starting,  ///< waits for the first answer
    reading,
  };

  PartitionReader(std::string topic, std::int32_t number, LogPlace place, bool committed)
      : topic_(std::move(topic)), number_(number), place_(std::move(place)), committed_(committed) {}

  /// The offset to fetch from, or LogPlace::kOldest.
  [[nodiscard]] std::int64_t begin();
  /// The broker has no such offset.
  void out_of_range(std::int64_t offset);
  void fail() { state_ = State::failed; }
  /// While starting: the first record, or without a `position` the end of the log.
  [[nodiscard]] std::optional<Loss> first_answer(std::int64_t offset, std::string_view position);
  void advance(LogPlace place);

  /// The group has the place now.
  void confirm_commit() { committed_ = true; }
  /// The group has no offset any more, as happens when a topic is deleted.
  void doubt();

  [[nodiscard]] State state() const { return state_; }
  [[nodiscard]] bool listens() const { return state_ == State::starting || state_ == State::reading; }
  [[nodiscard]] const LogPlace& place() const { return place_; }
  [[nodiscard]] bool committed() const { return committed_; }
  /// Whether there is a place that is new to the group. True once for each.
  [[nodiscard]] bool take_news();
  /// `topic 'orders', partition 0`.
  [[nodiscard]] std::string name() const;

  bool at_end{false};
  std::string trouble{};  ///< why nothing comes

 private:
  [[nodiscard]] std::optional<Loss> meet_oldest(std::int64_t offset);
  [[nodiscard]] std::optional<Loss> meet_landmark(Landmark& landmark, std::int64_t offset, std::string_view position);

  std::string topic_;
  std::int32_t number_;
  LogPlace place_;  ///< behind what is acknowledged
  bool committed_;  ///< the group has an offset, so the topic was not deleted since
  State state_{State::stopped};
  bool from_oldest_{false};
  bool moved_{false};
  std::optional<std::int64_t> refused_{};  ///< the offset that was out of range
};

}  // namespace waybill::brokers
