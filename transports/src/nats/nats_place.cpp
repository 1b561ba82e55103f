// Tracks a JetStream consumer's position, and detects messages that were removed unread. nats_place.hpp explains how.

#include "nats/nats_place.hpp"

#include <algorithm>

#include "broker/checkpoint_text.hpp"

namespace waybill::brokers {

NatsPlace::NatsPlace(const Settings& settings, NatsGroup& group) : settings_(settings), group_(group) {
  std::string_view text = settings.checkpoint;
  for (std::uint64_t* number : {&delivered_, &highest_seen_sequence_, &acknowledged_})
    *number = number_in(cut_word(text));
  stream_creation_time_ = text;
}

NatsGroup::Info NatsPlace::open() {
  stream_ = group_.stream();
  NatsGroup::Info info = group_.find();
  if (info) group_.require_own_subject();
  // A group is deleted with its stream. So if the group has survived, the stream is the same, even if a restart has
  // changed its time of creation.
  const bool lasted = info && info->Delivered.Consumer >= std::max<std::uint64_t>(delivered_, 1);
  const bool comparable = stream_ && !stream_creation_time_.empty();
  const bool same_stream =
      !settings_.checkpoint.empty() && (lasted || (comparable && stream_->created == stream_creation_time_));
  const bool keeps_all = same_stream && stream_ && stream_->by_limits;
  if (comparable && !same_stream)
    lose({}, "stream '" + group_.stream_name() + "' was made anew; what was unread in the old one is gone");
  else if (!info && !settings_.checkpoint.empty() && !keeps_all && !(stream_ && stream_->all_wanted))
    lose({}, "group '" + group_.name() + "' was deleted, and its stream may not have kept what it had not read");
  if (!info) {
    info = group_.create(keeps_all ? acknowledged_ + 1 : 0);
    if (stream_ && !same_stream) deleted_before_group_ = stream_->holes;
  }

  const std::uint64_t delivered = info->Delivered.Consumer;
  // The server counts a delivered message as acknowledged when its limits remove it.
  if (keeps_all && lasted && (delivered > delivered_ || acknowledged_ < highest_seen_sequence_) &&
      stream_->first > acknowledged_ + 1)
    record_retention_loss({});
  if (!same_stream) acknowledged_ = 0;
  if (!same_stream || (delivered != 0 && delivered != delivered_))
    highest_seen_sequence_ = info->Delivered.Stream;
  else if (delivered == 0)
    highest_seen_sequence_ = acknowledged_;
  if (!same_stream) highest_seen_sequence_ = std::max(highest_seen_sequence_, last_removed());
  acknowledged_ = info->NumAckPending == 0 ? highest_seen_sequence_ : std::max(acknowledged_, info->AckFloor.Stream);
  delivered_ = delivered;
  group_skips_messages_ = info->Config->DeliverPolicy == js_DeliverLastPerSubject;
  if (stream_) stream_creation_time_ = stream_->created;
  save();
  return info;
}

// If the group has delivered anything meanwhile, the unacknowledged messages belong to another reader that is alive.
void NatsPlace::inherit(const jsConsumerInfo& info) {
  if (info.Delivered.Consumer == delivered_) expected_redeliveries_ = static_cast<std::uint64_t>(info.NumAckPending);
}

void NatsPlace::pass(std::span<const NatsDeliveryMetadata> batch) {
  NatsDeliveryMetadata last;
  std::uint64_t fresh = 0;
  for (const NatsDeliveryMetadata& one : batch) {
    if (one.in_group > last.in_group) last = one;
    if (one.in_stream > highest_seen_sequence_) ++fresh;
    if (one.again && expected_redeliveries_ > 0) --expected_redeliveries_;
  }
  const bool alone = last.in_group == delivered_ + batch.size();
  delivered_ = last.in_group;
  if (expected_redeliveries_ > 0 && !last.again) stop_expecting_redeliveries(*group_.ask(), batch.size());
  advance_and_detect_gap(last.in_stream, fresh, alone);
  has_fallen_behind_ = last.pending > 0;
  if (losses_.empty()) return;
  // The checkpoint moves now, so that the loss is reported once even if these messages can't be stored.
  const auto earlier = [](const NatsDeliveryMetadata& a, const NatsDeliveryMetadata& b) {
    return a.in_stream < b.in_stream;
  };
  acknowledge(std::min_element(batch.begin(), batch.end(), earlier)->in_stream);
}

void NatsPlace::note_idle(const jsConsumerInfo& info) {
  if (expected_redeliveries_ > 0) stop_expecting_redeliveries(info, 0);
  const bool alone = std::exchange(delivered_, info.Delivered.Consumer) == info.Delivered.Consumer;
  // Newer servers leave the group's place in front of removed messages until they deliver another.
  const bool is_through = info.NumPending == 0 && has_fallen_behind_ && stream_ && stream_->by_limits;
  if (is_through) stream_ = group_.stream();
  advance_and_detect_gap(std::max<std::uint64_t>(info.Delivered.Stream, is_through ? last_removed() : 0), 0, alone);
  has_fallen_behind_ = info.NumPending != 0;
  if (info.NumAckPending == 0) acknowledged_ = highest_seen_sequence_;
  save();
}

void NatsPlace::acknowledge(std::optional<std::uint64_t> before) {
  if (before)
    acknowledged_ = *before - 1;
  else if (expected_redeliveries_ == 0)
    acknowledged_ = highest_seen_sequence_;
  save();
}

/// Stops expecting redeliveries, because the server has gone on to other messages, and reports those that it gave up as
/// lost. `held` of the unacknowledged messages are this reader's.
void NatsPlace::stop_expecting_redeliveries(const jsConsumerInfo& info, std::uint64_t held) {
  const std::uint64_t missing = std::exchange(expected_redeliveries_, 0) + held;
  const std::uint64_t pending = std::max(held, static_cast<std::uint64_t>(info.NumAckPending));
  if (info.Config->MaxDeliver <= 0 || info.Delivered.Consumer != delivered_ || missing <= pending) return;
  lose(missing - pending, "group '" + group_.name() + "' gave messages up after its max_deliver of " +
                              std::to_string(info.Config->MaxDeliver) + "; a new group would get them");
}

/// The group has come to the sequence number `to`, and has given this reader `fresh` messages on the way.
void NatsPlace::advance_and_detect_gap(std::uint64_t to, std::uint64_t fresh, bool alone) {
  const std::uint64_t gap = to > highest_seen_sequence_ + fresh ? to - highest_seen_sequence_ - fresh : 0;
  const std::uint64_t excused = std::min(gap, deleted_before_group_);
  deleted_before_group_ -= excused;
  if (gap > excused && alone && !group_skips_messages_ && stream_ &&
      (stream_->all_wanted || (has_fallen_behind_ && stream_->by_limits))) {
    stream_ = group_.stream();
    // Other subjects leave gaps, too. Then only the stream's first message tells, and not whose the removed ones were.
    if (stream_ && stream_->all_wanted)
      record_retention_loss(gap - excused);
    else if (stream_ && stream_->first > highest_seen_sequence_ + 1)
      record_retention_loss({});
  }
  highest_seen_sequence_ = std::max(highest_seen_sequence_, to);
}

std::uint64_t NatsPlace::last_removed() const { return stream_ && stream_->first > 0 ? stream_->first - 1 : 0; }

void NatsPlace::record_retention_loss(std::optional<std::uint64_t> count) {
  lose(count,
       "stream '" + group_.stream_name() + "' removed messages, by its limits or a purge, before they were read");
}

void NatsPlace::lose(std::optional<std::uint64_t> count, const std::string& why) {
  std::string reason = "subject '" + settings_.path + "': " + why;
  if (count || losses_.empty() || losses_.back().reason != reason) losses_.push_back({count, std::move(reason)});
}

void NatsPlace::save() {
  checkpoint_.clear();
  for (const std::uint64_t number : {delivered_, highest_seen_sequence_, acknowledged_})
    checkpoint_ += std::to_string(number) + ' ';
  checkpoint_ += stream_creation_time_;
}

}  // namespace waybill::brokers
