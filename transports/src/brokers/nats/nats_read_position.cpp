// Tracks how far a durable JetStream consumer (a "group") has read its stream, and detects messages that
// were removed unread.
//
// The server skips removed messages without saying so. But each delivery has two numbers: the message's sequence number
// in the stream, and the group's count of deliveries. A gap in the first without one in the second means that messages
// were skipped. If both have a gap, another reader of the group got them; `alone` says that this is not so.
//
// The checkpoint is the text `DELIVERIES HIGHEST ACKNOWLEDGED CREATED`: the group's count of deliveries, the highest
// sequence number that it has reached, the one up to which all is acknowledged, and the stream's time of creation.
// While the messages that were there at the first start are being read, the sequence number of their last one follows.

#include "brokers/nats/nats_read_position.hpp"

#include <algorithm>
#include <map>
#include <set>

#include "brokers/checkpoint_text.hpp"

namespace waybill::brokers {

NatsReadPosition::NatsReadPosition(const Settings& settings, NatsDurableConsumer& group)
    : settings_(settings), durable_consumer_(group) {
  std::string_view text = settings.checkpoint;
  for (std::uint64_t* number : {&consumer_delivery_count_, &highest_seen_sequence_, &acknowledged_sequence_})
    *number = leading_number_or_zero(cut_word(text));
  stream_creation_time_ = cut_word(text);
  last_sequence_at_start_ = leading_number_or_zero(text);
}

/// Finds the group, or creates it. It compares group and stream with the checkpoint, reports what was lost while no
/// consumer ran, and takes the group's present state as the new position.
NatsDurableConsumer::Info NatsReadPosition::open() {
  stream_info_ = durable_consumer_.fetch_stream_info();
  NatsDurableConsumer::Info info = durable_consumer_.find();
  if (info) durable_consumer_.require_matching_filter();
  // A group is deleted with its stream. So if the group has survived, the stream is the same, even if a restart has
  // changed its time of creation.
  const bool lasted = info && info->Delivered.Consumer >= std::max<std::uint64_t>(consumer_delivery_count_, 1);
  const bool comparable = stream_info_ && !stream_creation_time_.empty();
  const bool same_stream =
      !settings_.checkpoint.empty() && (lasted || (comparable && stream_info_->creation_time == stream_creation_time_));
  // With limits retention the stream keeps messages whether or not a group has them, so a deleted group can be created
  // again where it stood.
  const bool keeps_all = same_stream && stream_info_ && stream_info_->has_limits_retention;
  if (comparable && !same_stream)
    add_loss({},
             "stream '" + durable_consumer_.stream_name() + "' was made anew; what was unread in the old one is gone");
  else if (!info && !settings_.checkpoint.empty() && !keeps_all &&
           !(stream_info_ && stream_info_->filter_covers_all_subjects))
    add_loss({}, "group '" + durable_consumer_.name() +
                     "' was deleted, and its stream may not have kept what it had not read");
  if (!info) {
    info = durable_consumer_.create(keeps_all ? acknowledged_sequence_ + 1 : 0);
    if (stream_info_ && !same_stream) preexisting_deletions_ = stream_info_->deleted_message_count;
  }

  const std::uint64_t delivered = info->Delivered.Consumer;
  // Messages were delivered but may not have been stored, and the stream now begins behind them. The group does not
  // show that loss, because the server counts a delivered message as acknowledged when the stream's limits remove it.
  if (keeps_all && lasted &&
      (delivered > consumer_delivery_count_ || acknowledged_sequence_ < highest_seen_sequence_) &&
      stream_info_->first_sequence > acknowledged_sequence_ + 1)
    record_retention_loss({});
  // The checkpoint's highest sequence number stays only if the group has delivered nothing since. A group that has
  // never delivered starts after the acknowledged messages, and any other counts from its own position.
  if (!same_stream) acknowledged_sequence_ = 0;
  if (!same_stream) last_sequence_at_start_ = stream_info_ ? stream_info_->last_sequence : 0;
  if (!same_stream || (delivered != 0 && delivered != consumer_delivery_count_))
    highest_seen_sequence_ = info->Delivered.Stream;
  else if (delivered == 0)
    highest_seen_sequence_ = acknowledged_sequence_;
  if (!same_stream) highest_seen_sequence_ = std::max(highest_seen_sequence_, last_removed_sequence());
  acknowledged_sequence_ =
      info->NumAckPending == 0 ? highest_seen_sequence_ : std::max(acknowledged_sequence_, info->AckFloor.Stream);
  consumer_delivery_count_ = delivered;
  group_skips_messages_ = info->Config->DeliverPolicy == js_DeliverLastPerSubject;
  if (stream_info_) stream_creation_time_ = stream_info_->creation_time;
  update_checkpoint_text();
  return info;
}

// If the group has delivered anything meanwhile, the unacknowledged messages belong to another reader that is alive.
void NatsReadPosition::expect_inherited_redeliveries(const jsConsumerInfo& info) {
  if (info.Delivered.Consumer == consumer_delivery_count_)
    expected_redeliveries_ = static_cast<std::uint64_t>(info.NumAckPending);
}

void NatsReadPosition::note_received(std::span<const NatsDeliveryMetadata> batch) {
  NatsDeliveryMetadata last;
  std::uint64_t fresh = 0;
  for (const NatsDeliveryMetadata& one : batch) {
    if (one.consumer_sequence > last.consumer_sequence) last = one;
    if (one.stream_sequence > highest_seen_sequence_) ++fresh;
    if (one.is_redelivery && expected_redeliveries_ > 0) --expected_redeliveries_;
  }
  const bool alone = last.consumer_sequence == consumer_delivery_count_ + batch.size();
  consumer_delivery_count_ = last.consumer_sequence;
  if (expected_redeliveries_ > 0 && !last.is_redelivery)
    stop_expecting_redeliveries(*durable_consumer_.fetch_info(), batch.size());
  const bool has_overflowed =
      alone && last.stream_sequence > highest_seen_sequence_ + fresh && has_overflowed_subject(batch, last);
  if (has_overflowed)
    add_loss({}, "stream '" + durable_consumer_.stream_name() +
                     "' removed messages by its max_msgs_per_subject before they were read");
  advance_and_detect_gap(last.stream_sequence, fresh, alone && !has_overflowed);
  has_fallen_behind_ = last.pending_message_count > 0;
  if (losses_.empty()) return;
  // The checkpoint moves now, so that the loss is reported once even if these messages can't be stored.
  const auto earlier = [](const NatsDeliveryMetadata& a, const NatsDeliveryMetadata& b) {
    return a.stream_sequence < b.stream_sequence;
  };
  acknowledge(std::min_element(batch.begin(), batch.end(), earlier)->stream_sequence);
}

void NatsReadPosition::note_idle(const jsConsumerInfo& info) {
  if (expected_redeliveries_ > 0) stop_expecting_redeliveries(info, 0);
  const bool alone = std::exchange(consumer_delivery_count_, info.Delivered.Consumer) == info.Delivered.Consumer;
  // Newer servers leave the group's place in front of removed messages until they deliver another.
  const bool is_through =
      info.NumPending == 0 && has_fallen_behind_ && stream_info_ && stream_info_->has_limits_retention;
  if (is_through) stream_info_ = durable_consumer_.fetch_stream_info();
  advance_and_detect_gap(std::max<std::uint64_t>(info.Delivered.Stream, is_through ? last_removed_sequence() : 0), 0,
                         alone);
  has_fallen_behind_ = info.NumPending != 0;
  if (info.NumAckPending == 0) acknowledged_sequence_ = highest_seen_sequence_;
  update_checkpoint_text();
}

void NatsReadPosition::acknowledge(std::optional<std::uint64_t> before) {
  if (before)
    acknowledged_sequence_ = *before - 1;
  else if (expected_redeliveries_ == 0)
    acknowledged_sequence_ = highest_seen_sequence_;
  update_checkpoint_text();
}

/// Stops expecting redeliveries, because the server has gone on to other messages, and reports as lost those that it
/// gave up after max_deliver. `held` is the number of unacknowledged messages that this reader has just received.
void NatsReadPosition::stop_expecting_redeliveries(const jsConsumerInfo& info, std::uint64_t held) {
  const std::uint64_t missing = std::exchange(expected_redeliveries_, 0) + held;
  const std::uint64_t pending = std::max(held, static_cast<std::uint64_t>(info.NumAckPending));
  if (info.Config->MaxDeliver <= 0 || info.Delivered.Consumer != consumer_delivery_count_ || missing <= pending) return;
  add_loss(missing - pending, "group '" + durable_consumer_.name() + "' gave messages up after its max_deliver of " +
                                  std::to_string(info.Config->MaxDeliver) + "; a new group would get them");
}

/// Notes that the group has reached the sequence number `to`, and has given this reader `fresh` new messages on the
/// way. The other numbers in between are a gap, which is reported as a loss if nothing else explains it.
void NatsReadPosition::advance_and_detect_gap(std::uint64_t to, std::uint64_t fresh, bool alone) {
  const std::uint64_t gap = to > highest_seen_sequence_ + fresh ? to - highest_seen_sequence_ - fresh : 0;
  const std::uint64_t excused = std::min(gap, preexisting_deletions_);
  preexisting_deletions_ -= excused;
  if (gap > excused && alone && !group_skips_messages_ && stream_info_ &&
      (stream_info_->filter_covers_all_subjects || (has_fallen_behind_ && stream_info_->has_limits_retention))) {
    stream_info_ = durable_consumer_.fetch_stream_info();
    // If the stream has other subjects, their messages leave gaps too. A loss then shows only in that the stream now
    // begins behind the last message seen, and it can't be counted.
    if (stream_info_ && stream_info_->filter_covers_all_subjects)
      record_retention_loss(gap - excused);
    else if (stream_info_ && stream_info_->first_sequence > highest_seen_sequence_ + 1)
      record_retention_loss({});
  }
  highest_seen_sequence_ = std::max(highest_seen_sequence_, to);
}

/// Returns whether a gap before `last` looks like the work of the stream's limit for a subject. It is for streams that
/// also have other subjects, whose messages leave gaps too. The server does not say which subject a removed message
/// had. But a subject that has lost an unread message is full, and all that it still holds is unread.
bool NatsReadPosition::has_overflowed_subject(std::span<const NatsDeliveryMetadata> batch,
                                              const NatsDeliveryMetadata& last) {
  constexpr std::uint64_t kMaxListedByServer = 100'000;  // Longer lists would burden it.
  const std::uint64_t limit = stream_info_ ? stream_info_->subject_limit : 0;
  const std::uint64_t after = std::max(highest_seen_sequence_, last_sequence_at_start_);
  if (limit == 0 || stream_info_->filter_covers_all_subjects || group_skips_messages_ || last.stream_sequence <= after)
    return false;
  std::map<std::string_view, std::uint64_t> received_by_subject;
  std::set<std::uint64_t> received;
  std::uint64_t most = 0;
  for (const NatsDeliveryMetadata& one : batch) {
    received.insert(one.stream_sequence);
    if (one.stream_sequence > highest_seen_sequence_) most = std::max(most, ++received_by_subject[one.subject]);
  }
  if (most + last.pending_message_count < limit) return false;
  stream_info_ = durable_consumer_.fetch_stream_info();
  if (!stream_info_ || std::max(stream_info_->deleted_message_count, stream_info_->subject_count) > kMaxListedByServer)
    return false;
  const NatsStreamDetails details = durable_consumer_.fetch_stream_details(limit);
  // For a consumer that keeps up, any other cause of a removal is the likelier one.
  if (!has_fallen_behind_ && (details.has_other_full_subject || !stream_info_->has_limits_retention)) return false;
  const auto is_missed = [&](std::uint64_t sequence) {
    return sequence > after && sequence < last.stream_sequence && !received.contains(sequence);
  };
  std::uint64_t first_missed = after + 1;
  while (received.contains(first_missed)) ++first_missed;
  const bool has_removed = (is_missed(first_missed) && first_missed < details.first_sequence) ||
                           std::ranges::any_of(details.deleted_sequences, is_missed);
  return has_removed && std::ranges::any_of(details.own_full_subjects, [&](const std::string& subject) {
           return received_by_subject[subject] + last.pending_message_count >= limit;
         });
}

std::uint64_t NatsReadPosition::last_removed_sequence() const {
  return stream_info_ && stream_info_->first_sequence > 0 ? stream_info_->first_sequence - 1 : 0;
}

void NatsReadPosition::record_retention_loss(std::optional<std::uint64_t> count) {
  add_loss(count, "stream '" + durable_consumer_.stream_name() +
                      "' removed messages, by its limits or a purge, before they were read");
}

void NatsReadPosition::add_loss(std::optional<std::uint64_t> count, const std::string& why) {
  std::string reason = "subject '" + settings_.path + "': " + why;
  if (count || losses_.empty() || losses_.back().reason != reason) losses_.push_back({count, std::move(reason)});
}

void NatsReadPosition::update_checkpoint_text() {
  checkpoint_.clear();
  for (const std::uint64_t number : {consumer_delivery_count_, highest_seen_sequence_, acknowledged_sequence_})
    checkpoint_ += std::to_string(number) + ' ';
  checkpoint_ += stream_creation_time_;
  if (last_sequence_at_start_ > highest_seen_sequence_) checkpoint_ += ' ' + std::to_string(last_sequence_at_start_);
}

}  // namespace waybill::brokers
