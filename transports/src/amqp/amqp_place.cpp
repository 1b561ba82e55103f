// Finds a consumer's position in a RabbitMQ stream again, and detects lost messages. amqp_place.hpp explains how.

#include "amqp/amqp_place.hpp"

#include <ctime>

#include "broker/checkpoint_text.hpp"

namespace waybill::brokers {

AmqpPlace::AmqpPlace(const Settings& settings) : queue_(settings.options.text("queue")) {
  std::string_view text = settings.checkpoint;
  kind_ = cut_word(text);
  queue_recreations_ = number_in(cut_word(text));
  first_contact_time_ = number_in(cut_word(text));
  was_stream_seen_empty_ = cut_word(text) == "1";
  read_mark_.next = number_in(cut_word(text));
  read_mark_.fingerprint = text;
  acknowledged_ = read_mark_;
  if (read_mark_.next > 0) phase_ = Phase::at_end;
  if (kind_.empty() && settings.options.text("from") == "latest")
    first_contact_time_ = static_cast<std::uint64_t>(std::time(nullptr));
}

std::string AmqpPlace::checkpoint() const {
  if (kind_.empty()) return {};
  return kind_ + ' ' + std::to_string(queue_recreations_) + ' ' + std::to_string(first_contact_time_) +
         (was_stream_seen_empty_ ? " 1 " : " 0 ") + std::to_string(acknowledged_.next) + ' ' +
         acknowledged_.fingerprint;
}

AmqpPlace::Start AmqpPlace::start() const {
  if (phase_ == Phase::further_back) return {Start::Kind::offset, read_mark_.next - 1};
  if (read_mark_.next > 0) return {Start::Kind::last};
  return first_contact_time_ > 0 ? Start{Start::Kind::time, first_contact_time_} : Start{};
}

void AmqpPlace::subscribe(bool is_stream) {
  if (kind_ == (is_stream ? "queue" : "stream")) restart_from_beginning("was made anew with another type");
  needs_resubscribe_ = has_fallen_behind_ = ends_early_ = false;
  kind_ = is_stream ? "stream" : "queue";
  is_position_uncertain_ = is_stream;
}

void AmqpPlace::note_queue_gone(const std::string& how) {
  if (kind_.empty() || kind_ == "gone") return;
  restart_from_beginning(how);
  kind_ = "gone";
}

void AmqpPlace::move(Phase phase) {
  phase_ = phase;
  needs_resubscribe_ = true;
}

void AmqpPlace::restart_from_beginning(const std::string& how) {
  losses_.push_back({std::nullopt, "queue '" + queue_ + "' " + how + "; what was unread in it may be gone"});
  ++queue_recreations_;
  first_contact_time_ = 0;
  was_stream_seen_empty_ = false;
  read_mark_ = acknowledged_ = {};
  move(Phase::beginning);
}

bool AmqpPlace::take(Message& message, std::uint64_t offset) {
  std::string fingerprint = fingerprint_of({message.routing_key, message.id, message.body});
  if (needs_resubscribe_ || !finds_place(offset, fingerprint)) return false;
  phase_ = Phase::reading;
  is_position_uncertain_ = false;
  if (offset < read_mark_.next) return false;
  // Several queues may hold the messages of one exchange.
  message.position =
      std::to_string(offset) + '-' + fingerprint_of({queue_, std::to_string(queue_recreations_), fingerprint});
  read_mark_ = {offset + 1, std::move(fingerprint)};
  return true;
}

/// Compares an arriving message with the checkpoint. Returns true if it is the last one that was read, or the next one
/// that still exists. Otherwise it either waits for further messages or asks for a new subscription.
bool AmqpPlace::finds_place(std::uint64_t offset, const std::string& fingerprint) {
  const bool follows = offset >= read_mark_.next;
  const std::uint64_t gap = follows ? offset - read_mark_.next : 0;
  if (phase_ == Phase::reading) {
    // The stream's own records have offsets, too. Whether the last message is still there tells the two apart.
    if (has_fallen_behind_ && gap > 1) move(Phase::further_back);
    return !needs_resubscribe_;
  }
  if (offset + 1 < read_mark_.next) {
    ends_early_ = is_position_uncertain_ = true;
    return false;
  }
  if (follows ? ends_early_ : fingerprint != read_mark_.fingerprint)
    restart_from_beginning("was made anew");
  else if (follows && phase_ == Phase::at_end)
    move(Phase::further_back);
  else if (gap > 0 && (phase_ == Phase::further_back || was_stream_seen_empty_))
    skip_to(offset);
  return !needs_resubscribe_;
}

/// The checkpoint moves, too, so that the loss is counted once.
void AmqpPlace::skip_to(std::uint64_t offset) {
  // A segment begins with a record of the stream's own, so a single offset may have been no message.
  const std::uint64_t offsets = offset - read_mark_.next;
  losses_.push_back({offsets > 1 ? std::optional{offsets} : std::nullopt,
                     "queue '" + queue_ + "': the stream's retention removed the offsets " +
                         std::to_string(read_mark_.next) + " to " + std::to_string(offset - 1) +
                         ", its own records among them, before they were read"});
  read_mark_ = acknowledged_ = {offset};
}

void AmqpPlace::note_idle() {
  is_position_uncertain_ = false;
  if (!is_stream() || needs_resubscribe_) return;
  if (phase_ == Phase::beginning)
    was_stream_seen_empty_ = first_contact_time_ == 0;
  else if (phase_ == Phase::at_end && ends_early_)
    restart_from_beginning("was made anew");
  else if (phase_ == Phase::further_back || (phase_ == Phase::reading && has_fallen_behind_))
    move(Phase::at_end);  // RabbitMQ 3.10 falls silent where the next segment was removed.
}

}  // namespace waybill::brokers
