#pragma once
// Tracks a consumer's position in a RabbitMQ queue or stream, and detects the messages that it has missed. A plain
// queue has no positions, so there it only notices that the queue was deleted or replaced.
//
// For a stream, RabbitMQ stores no offset on behalf of an AMQP client, does not say when the stream was recreated,
// and sends nothing for an offset beyond its end. So the checkpoint (the text that the store keeps for the consumer)
// has the offset and a fingerprint of the last message that was read. Each subscription first looks for that message
// in the stream's last chunk, and then at its own offset. If another message is there, the stream was recreated.

#include <cstdint>
#include <string>
#include <utility>
#include <vector>

#include "waybill/transports/broker_client.hpp"

namespace waybill::brokers {

/// Does no I/O. Thread-compatible.
class AmqpReadPosition {
 public:
  /// Stands for a value of `x-stream-offset`.
  struct StreamStart {
    enum class Kind { first, last, offset, time };
    Kind kind{Kind::first};
    std::uint64_t offset_or_unix_seconds{0};  ///< The number is the offset, or seconds since 1970.
  };
  /// Marks the position just after a message of a stream.
  struct StreamPosition {
    std::uint64_t next_offset{0};  ///< The number is that message's offset plus one, or 0 if none was read.
    std::string fingerprint{};
  };

  explicit AmqpReadPosition(const Settings& settings);

  /// Returns where the next subscription must begin, if the queue is a stream.
  [[nodiscard]] StreamStart start() const;
  /// Notes that this subscription has been made.
  void note_subscribed(bool is_stream);
  /// Notes that the queue has ceased to exist, as `how` says.
  void note_queue_gone(const std::string& how);

  /// Returns true if the stream's message is to be handed on, and then sets its position.
  [[nodiscard]] bool accept_stream_message(Message& message, std::uint64_t offset);
  /// Returns the position just after the last message that was taken.
  [[nodiscard]] const StreamPosition& position_after_last_read() const noexcept { return last_read_; }
  void acknowledge(StreamPosition position_after) { last_acknowledged_ = std::move(position_after); }
  /// Notes that messages have had to wait for this consumer, so that retention may have deleted unread ones.
  void note_fallen_behind() noexcept { has_fallen_behind_ = true; }
  /// Notes that the stream has nothing to send: the broker has answered a request, with no message before that answer.
  void note_idle();

  [[nodiscard]] bool is_stream() const noexcept { return queue_type_ == "stream"; }
  /// Returns true if the subscription must be replaced by one at start().
  [[nodiscard]] bool needs_resubscribe() const noexcept { return needs_resubscribe_; }
  /// Returns true while the position is unknown, until a message or note_idle() decides it.
  [[nodiscard]] bool is_position_uncertain() const noexcept { return is_position_uncertain_; }
  [[nodiscard]] std::vector<Loss> take_losses() { return std::exchange(losses_, {}); }
  [[nodiscard]] std::string checkpoint() const;

 private:
  /// The stages of the search for the last message that was read: there is none yet (`nothing_read_yet`), look in the
  /// last chunk (`in_last_chunk`), look at its own offset (`at_last_read_offset`), and found (`position_found`).
  enum class SearchPhase { nothing_read_yet, in_last_chunk, at_last_read_offset, position_found };

  [[nodiscard]] bool matches_checkpoint(std::uint64_t offset, const std::string& fingerprint);
  void record_loss_and_skip_to(std::uint64_t offset);
  /// Continues the search in another phase, which takes a new subscription.
  void continue_search_in(SearchPhase phase);
  void restart_from_beginning(const std::string& how);

  std::string queue_;
  std::string queue_type_;               ///< `stream`, `queue` or `gone`, or empty before the first contact.
  std::uint64_t queue_recreations_{0};   ///< How often the queue was found to be recreated.
  std::uint64_t first_contact_time_{0};  ///< With from=latest, it is the time of the first contact.
  /// The stream was empty before anything was read. So a first message with an offset above 0 is reported as a loss.
  bool was_stream_seen_empty_{false};
  StreamPosition last_read_;
  StreamPosition last_acknowledged_;
  SearchPhase search_phase_{SearchPhase::nothing_read_yet};
  bool needs_resubscribe_{false};
  bool is_position_uncertain_{false};
  bool has_fallen_behind_{false};
  /// This subscription has delivered messages that are older than the last one that was read.
  bool saw_offset_before_checkpoint_{false};
  std::vector<Loss> losses_;
};

}  // namespace waybill::brokers
