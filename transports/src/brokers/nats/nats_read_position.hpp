#pragma once
// Tracks how far a durable JetStream consumer (a "group") has read its stream, and which messages it has missed.
//
// The server skips removed messages without saying so. They show as a gap in the stream's sequence numbers while the
// group's own count of deliveries has none. If that count has a gap too, another reader of the group got them.

#include <span>
#include <utility>
#include <vector>

#include "brokers/nats/nats_durable_consumer.hpp"

namespace waybill::brokers {

/// Holds what the server says about one delivery.
struct NatsDeliveryMetadata {
  std::uint64_t stream_sequence{0};
  std::uint64_t consumer_sequence{0};  ///< Counts redeliveries, too.
  bool is_redelivery{false};
  std::uint64_t pending_message_count{0};  ///< The number of further messages that were waiting for the group.
  std::string subject{};
};

/// Thread-compatible. Its methods throw TransportError.
class NatsReadPosition {
 public:
  /// Both must outlive it.
  NatsReadPosition(const Settings& settings, NatsDurableConsumer& group);

  /// Finds the group, or creates it where the checkpoint says that it stood.
  [[nodiscard]] NatsDurableConsumer::Info open();
  /// Takes the group's state after the wait in which an earlier reader's messages have become due again.
  void expect_inherited_redeliveries(const jsConsumerInfo& info);
  /// Returns how many of those redeliveries have not come yet.
  [[nodiscard]] std::uint64_t expected_redeliveries() const noexcept { return expected_redeliveries_; }
  /// Notes that nobody has asked for messages for a while.
  void note_fallen_behind() noexcept { has_fallen_behind_ = true; }
  /// Notes that these messages have come. There must be at least one.
  void note_received(std::span<const NatsDeliveryMetadata> batch);
  /// Notes that no message has come, and that the server has then reported this state.
  void note_idle(const jsConsumerInfo& info);
  /// Notes that the messages before this sequence number are acknowledged, or for nullopt all that have come.
  void acknowledge(std::optional<std::uint64_t> before);

  [[nodiscard]] std::vector<Loss> take_losses() { return std::exchange(losses_, {}); }
  [[nodiscard]] const std::string& checkpoint() const noexcept { return checkpoint_; }

 private:
  /// Returns the sequence number up to which the stream has nothing left, as far as that is known.
  [[nodiscard]] std::uint64_t last_removed_sequence() const;
  void advance_and_detect_gap(std::uint64_t to, std::uint64_t fresh, bool alone);
  [[nodiscard]] bool has_overflowed_subject(std::span<const NatsDeliveryMetadata> batch,
                                            const NatsDeliveryMetadata& last);
  void stop_expecting_redeliveries(const jsConsumerInfo& info, std::uint64_t held);
  void add_loss(std::optional<std::uint64_t> count, const std::string& why);
  void record_retention_loss(std::optional<std::uint64_t> count);
  void update_checkpoint_text();

  const Settings& settings_;
  NatsDurableConsumer& durable_consumer_;
  // These five are the checkpoint.
  std::uint64_t consumer_delivery_count_{0};  ///< The group's count of deliveries.
  std::uint64_t highest_seen_sequence_{0};    ///< The highest sequence number that the group has come to.
  std::uint64_t acknowledged_sequence_{0};    ///< Nothing up to this sequence number is needed any more.
  std::string stream_creation_time_;          ///< The stream's time of creation, or empty if that is unknown.
  std::uint64_t last_sequence_at_start_{0};   ///< The stream ended here when this store began to read it.
  std::optional<NatsStreamInfo> stream_info_;
  /// The messages that were deleted before the group existed, and are no loss.
  std::uint64_t preexisting_deletions_{0};
  std::uint64_t expected_redeliveries_{0};
  bool has_fallen_behind_{true};      ///< Messages may have waited long enough to be removed.
  bool group_skips_messages_{false};  ///< The group was made to skip messages.
  std::vector<Loss> losses_;
  std::string checkpoint_;
};

}  // namespace waybill::brokers
