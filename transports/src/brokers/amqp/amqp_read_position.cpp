// Finds a consumer's position in a RabbitMQ stream again after subscribing, and detects lost messages. For a plain
// queue it only notices that the queue was deleted or replaced. It does no I/O: AmqpConsumer reports what arrives, and
// subscribes anew at start() whenever needs_resubscribe() says so.
//
// RabbitMQ keeps no offset for an AMQP client, does not say when a stream was recreated, and sends nothing for an
// offset beyond the end. So the store keeps a checkpoint with the offset and a fingerprint of the last message that was
// read, and that message is searched for in these phases:
// - `in_last_chunk`: subscribe at the stream's last chunk (batch of messages), which shows where the stream ends.
// - `at_last_read_offset`: if that chunk begins after the message, subscribe at the message's own offset.
// - `position_found`: pass on the messages that follow it.
//
// If another message has that offset, or the stream ends before it, the stream was recreated and is read from its
// beginning. If the stream begins later, retention has removed messages. Both are reported as a Loss.

#include "brokers/amqp/amqp_read_position.hpp"

#include <ctime>

#include "brokers/checkpoint_text.hpp"

namespace waybill::brokers {

AmqpReadPosition::AmqpReadPosition(const Settings& settings) : queue_(settings.options.text("queue")) {
  // The checkpoint is `TYPE RECREATIONS FIRST_CONTACT_TIME SEEN_EMPTY NEXT_OFFSET FINGERPRINT`, or empty at first.
  std::string_view text = settings.checkpoint;
  queue_type_ = cut_word(text);
  queue_recreations_ = leading_number_or_zero(cut_word(text));
  first_contact_time_ = leading_number_or_zero(cut_word(text));
  was_stream_seen_empty_ = cut_word(text) == "1";
  last_read_.next_offset = leading_number_or_zero(cut_word(text));
  last_read_.fingerprint = text;
  last_acknowledged_ = last_read_;
  if (last_read_.next_offset > 0) search_phase_ = SearchPhase::in_last_chunk;
  if (queue_type_.empty() && settings.options.text("from") == "latest")
    first_contact_time_ = static_cast<std::uint64_t>(std::time(nullptr));
}

std::string AmqpReadPosition::checkpoint() const {
  if (queue_type_.empty()) return {};
  return queue_type_ + ' ' + std::to_string(queue_recreations_) + ' ' + std::to_string(first_contact_time_) +
         (was_stream_seen_empty_ ? " 1 " : " 0 ") + std::to_string(last_acknowledged_.next_offset) + ' ' +
         last_acknowledged_.fingerprint;
}

AmqpReadPosition::StreamStart AmqpReadPosition::start() const {
  if (search_phase_ == SearchPhase::at_last_read_offset) return {StreamStart::Kind::offset, last_read_.next_offset - 1};
  if (last_read_.next_offset > 0) return {StreamStart::Kind::last};
  return first_contact_time_ > 0 ? StreamStart{StreamStart::Kind::time, first_contact_time_} : StreamStart{};
}

void AmqpReadPosition::note_subscribed(bool is_stream) {
  if (queue_type_ == (is_stream ? "queue" : "stream")) restart_from_beginning("was made anew with another type");
  needs_resubscribe_ = has_fallen_behind_ = saw_offset_before_checkpoint_ = false;
  queue_type_ = is_stream ? "stream" : "queue";
  is_position_uncertain_ = is_stream;
}

void AmqpReadPosition::note_queue_gone(const std::string& how) {
  if (queue_type_.empty() || queue_type_ == "gone") return;
  restart_from_beginning(how);
  queue_type_ = "gone";
}

/// Continues the search in another phase, which takes a new subscription.
void AmqpReadPosition::continue_search_in(SearchPhase phase) {
  search_phase_ = phase;
  needs_resubscribe_ = true;
}

void AmqpReadPosition::restart_from_beginning(const std::string& how) {
  losses_.push_back({std::nullopt, "queue '" + queue_ + "' " + how + "; what was unread in it may be gone"});
  ++queue_recreations_;
  first_contact_time_ = 0;
  was_stream_seen_empty_ = false;
  last_read_ = last_acknowledged_ = {};
  continue_search_in(SearchPhase::nothing_read_yet);
}

bool AmqpReadPosition::accept_stream_message(Message& message, std::uint64_t offset) {
  std::string fingerprint = fingerprint_of({message.routing_key, message.id, message.body});
  if (needs_resubscribe_ || !matches_checkpoint(offset, fingerprint)) return false;
  search_phase_ = SearchPhase::position_found;
  is_position_uncertain_ = false;
  if (offset < last_read_.next_offset) return false;
  // The position must be unique among the messages of the exchange, which several queues may hold. So it includes the
  // queue's name, and the count of recreations, after each of which the offsets begin anew.
  message.position =
      std::to_string(offset) + '-' + fingerprint_of({queue_, std::to_string(queue_recreations_), fingerprint});
  last_read_ = {offset + 1, std::move(fingerprint)};
  return true;
}

/// Compares an arriving message with the checkpoint. Returns true if it is the last one that was read, or the next one
/// that still exists. Otherwise it either waits for further messages or asks for a new subscription.
bool AmqpReadPosition::matches_checkpoint(std::uint64_t offset, const std::string& fingerprint) {
  const bool follows = offset >= last_read_.next_offset;
  const std::uint64_t gap = follows ? offset - last_read_.next_offset : 0;
  if (search_phase_ == SearchPhase::position_found) {
    // A gap may be a loss to retention, or just the stream's internal records, which have offsets too. Looking for the
    // last message again tells the two apart: if it is still there, nothing after it was removed.
    if (has_fallen_behind_ && gap > 1) continue_search_in(SearchPhase::at_last_read_offset);
    return !needs_resubscribe_;
  }
  // The message is older than the last one that was read, so that one may still come.
  if (offset + 1 < last_read_.next_offset) {
    saw_offset_before_checkpoint_ = is_position_uncertain_ = true;
    return false;
  }
  // The stream is a different one if it has skipped the last message's offset, or has another message there.
  if (follows ? saw_offset_before_checkpoint_ : fingerprint != last_read_.fingerprint)
    restart_from_beginning("was made anew");
  else if (follows && search_phase_ == SearchPhase::in_last_chunk)
    continue_search_in(SearchPhase::at_last_read_offset);
  else if (gap > 0 && (search_phase_ == SearchPhase::at_last_read_offset || was_stream_seen_empty_))
    record_loss_and_skip_to(offset);
  return !needs_resubscribe_;
}

/// The checkpoint moves, too, so that the loss is counted once.
void AmqpReadPosition::record_loss_and_skip_to(std::uint64_t offset) {
  // A segment begins with a record of the stream's own, so a single offset may have been no message.
  const std::uint64_t offsets = offset - last_read_.next_offset;
  losses_.push_back({offsets > 1 ? std::optional{offsets} : std::nullopt,
                     "queue '" + queue_ + "': the stream's retention removed the offsets " +
                         std::to_string(last_read_.next_offset) + " to " + std::to_string(offset - 1) +
                         ", its own records among them, before they were read"});
  last_read_ = last_acknowledged_ = {offset};
}

void AmqpReadPosition::note_idle() {
  is_position_uncertain_ = false;
  if (!is_stream() || needs_resubscribe_) return;
  // Silence shows that the stream is empty, unless the subscription began at a time (from=latest). After messages from
  // before the checkpoint, it shows that the stream ends too early to be the same one.
  if (search_phase_ == SearchPhase::nothing_read_yet)
    was_stream_seen_empty_ = first_contact_time_ == 0;
  else if (search_phase_ == SearchPhase::in_last_chunk && saw_offset_before_checkpoint_)
    restart_from_beginning("was made anew");
  else if (search_phase_ == SearchPhase::at_last_read_offset ||
           (search_phase_ == SearchPhase::position_found && has_fallen_behind_))
    continue_search_in(SearchPhase::in_last_chunk);  // RabbitMQ 3.10 falls silent where the next segment was removed.
}

}  // namespace waybill::brokers
