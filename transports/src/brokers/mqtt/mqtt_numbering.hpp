#pragma once
// Lets a consumer notice the messages that an MQTT broker has confirmed and then dropped, as Mosquitto does when a
// subscriber's queue is full. MQTT has no offsets, so the producer numbers its messages, separately for each topic.
//
// A message's stamp is `waybill SENDER NUMBER CONFIRMED`. SENDER is a random id of the producer. CONFIRMED counts its
// messages to this topic that the broker had confirmed when this one was sent. NUMBER also counts those in flight, and
// this one. A message that fails is taken out of the count, so retries leave no gap. A broker keeps the order of a
// topic, so a consumer that has had fewer than CONFIRMED messages will never get the others.
//
// The stamp travels as MQTT 5's correlation data. As a user property, receivers would take it for an attribute of the
// CloudEvent, and one that differs between two copies of an event.

#include <cstddef>
#include <cstdint>
#include <map>
#include <string>
#include <string_view>

namespace waybill::brokers {

/// The producer's side. Thread-compatible.
class MqttNumbering {
 public:
  static constexpr std::size_t kMaxStampBytes = 64;

  /// Goes on from an earlier checkpoint(), or for "" begins as a new sender.
  explicit MqttNumbering(std::string_view checkpoint);

  /// Counts a message as in flight, and returns its stamp. Returns "" for a new topic if there are too many.
  [[nodiscard]] std::string next_stamp(const std::string& topic);
  /// Notes that a message with a stamp is no longer in flight.
  void note_answer(const std::string& topic, bool is_confirmed);
  /// Returns `SENDER`, followed by `TOPIC_HASH CONFIRMED` for each topic.
  [[nodiscard]] std::string checkpoint() const;

 private:
  struct Counts {
    std::uint64_t confirmed{0};
    std::uint64_t in_flight{0};
  };

  std::string sender_;
  std::map<std::string, Counts> counts_by_topic_hash_;
};

/// The consumer's side. Thread-compatible.
class MqttGapFinder {
 public:
  /// Goes on from an earlier checkpoint().
  explicit MqttGapFinder(std::string_view checkpoint = {});

  /// Notes a message, and returns how many before it are missing. Correlation data that is no stamp is ignored.
  [[nodiscard]] std::uint64_t note_received(const std::string& topic, std::string_view stamp);
  /// Returns `HASH COUNT` for each pair of sender and topic, with the one that was heard last at the end.
  [[nodiscard]] std::string checkpoint() const;

 private:
  struct Series {
    std::uint64_t accounted_for{0};  ///< So many messages have come, or were reported as missing.
    std::uint64_t last_heard{0};     ///< The value of `message_count_` at its last message.
  };

  std::map<std::string, Series> series_by_hash_;
  std::uint64_t message_count_{0};
};

}  // namespace waybill::brokers
