// Tracks which batches from a database's log still have undelivered events in the store, and so up to which position in
// the log everything is delivered. It also purges the finished events from a store in memory.
//
// The relay does not report its deliveries to the source. But event ids rise, so each batch remembers the store's
// highest id after it was appended (`last_event_id`). It is delivered once the oldest "blocking" event has a higher id.
// In a store in memory, every event that has not been purged is blocking, and in any other store every unfinished one.

#include "features/log/undelivered_batches.hpp"

#include <algorithm>

#include "core/internal/wording.hpp"

namespace waybill::input {
namespace {

/// A purge reads every event. So while the oldest event is unfinished, a purge is tried only this often.
constexpr Duration kPurgeInterval = std::chrono::milliseconds{100};
constexpr Duration kStuckAfter = std::chrono::seconds{10};
constexpr Duration kBlockedWarningAfter = std::chrono::minutes{1};
constexpr std::size_t kMaxBatchesWithoutByteLimit = 1000;

}  // namespace

/// Notes a batch whose events have just been appended. One of 0 bytes has no events, and only moves the position of the
/// batch before it, or the delivered position if none is waiting.
void UndeliveredBatches::add(LogProgress progress, std::size_t bytes) {
  if (bytes == 0) {
    (batches_.empty() ? delivered_ : batches_.back().progress) = std::move(progress);
    return;
  }
  bytes += progress.position.size();
  buffered_bytes_ += bytes;
  last_progress_at_ = steady_time();
  // Ids rise, and an event that is gone already was finished.
  const std::int64_t last_id = oldest_or_newest_event(true).value_or(Event{}).id;
  // Without a limit on bytes, nothing else bounds the list, so the new batch absorbs the last one.
  if (max_buffer_bytes_ == SIZE_MAX && batches_.size() >= kMaxBatchesWithoutByteLimit) {
    bytes += batches_.back().bytes;
    batches_.pop_back();
  }
  batches_.push_back({std::move(progress), last_id, bytes, last_progress_at_});
}

EventFilter UndeliveredBatches::filter_of_blocking_events() const {
  EventFilter filter;
  if (!purges_finished_events_) filter.statuses = {Status::pending, Status::in_progress, Status::failed};
  return filter;
}

std::optional<Event> UndeliveredBatches::oldest_or_newest_event(bool newest) const {
  std::vector<Event> events = store_.query(newest ? EventFilter{} : filter_of_blocking_events(),
                                           {.limit = 1, .newest_first = newest, .after_id = {}, .payloads = false});
  return events.empty() ? std::nullopt : std::optional(std::move(events.front()));
}

// The store does not purge an event that a subscription has yet to get. So in a store in memory, the oldest remaining
// event marks the delivered position for both routes and subscriptions.
void UndeliveredBatches::purge_finished_events() {
  purged_at_ = steady_time();
  needs_byte_recount_ = needs_byte_recount_ || !purges_finished_events_;
  if (!purges_finished_events_ || store_.purge(store_.now() + std::chrono::years{100}, SIZE_MAX) == 0) return;
  last_progress_at_ = purged_at_;
  needs_byte_recount_ = true;
  oldest_blocking_event_ = oldest_or_newest_event(false);
}

/// Purges finished events, moves `delivered_` past the batches that have no blocking event left, and returns how many
/// more bytes the buffer can take.
std::size_t UndeliveredBatches::refresh_and_get_free_bytes() {
  oldest_blocking_event_ = oldest_or_newest_event(false);
  const bool is_blocked = oldest_blocking_event_ && !is_final(oldest_blocking_event_->publish_status);
  const bool is_due = steady_time() - purged_at_ >= kPurgeInterval;
  if (oldest_blocking_event_ && (!is_blocked || is_due)) purge_finished_events();
  for (; !batches_.empty() && (!oldest_blocking_event_ || batches_.front().last_event_id < oldest_blocking_event_->id);
       batches_.pop_front()) {
    buffered_bytes_ -= batches_.front().bytes;
    delivered_ = std::move(batches_.front().progress);
  }
  if (const std::int64_t id = oldest_blocking_event_ ? oldest_blocking_event_->id : 0; id != oldest_id_and_since_.first)
    oldest_id_and_since_ = {id, steady_time()};
  const bool waits_long = steady_time() - oldest_id_and_since_.second >= 2 * kPurgeInterval;
  if (buffered_bytes_ >= max_buffer_bytes_ && waits_long && std::exchange(needs_byte_recount_, false))
    recount_buffered_bytes();
  is_stuck_ = buffered_bytes_ >= max_buffer_bytes_ && steady_time() - last_progress_at_ >= kStuckAfter &&
              store_.backlog().in_progress == 0;
  return max_buffer_bytes_ - std::min(buffered_bytes_, max_buffer_bytes_);
}

bool UndeliveredBatches::purge_and_check_remaining() {
  purge_finished_events();
  (void)refresh_and_get_free_bytes();
  return !batches_.empty();
}

void UndeliveredBatches::clear() {
  batches_.clear();
  delivered_ = {};
  buffered_bytes_ = 0;
  is_stuck_ = false;
}

// Counts only the bytes of the events that are still in the store. Otherwise one event that waits for its retry would
// stop the source as soon as the delivered batches after it add up to the buffer's size.
void UndeliveredBatches::recount_buffered_bytes() {
  for (Batch& batch : batches_) batch.bytes = 0;
  auto batch = batches_.begin();
  for (Page page{.limit = 500, .after_id = {}, .max_bytes = 1U << 20U}; batch != batches_.end();) {
    const std::vector<Event> events = store_.query(filter_of_blocking_events(), page);
    if (events.empty()) break;
    page.after_id = events.back().id;
    for (const Event& event : events) {
      batch = std::find_if(batch, batches_.end(), [&](const Batch& one) { return one.last_event_id >= event.id; });
      if (batch != batches_.end()) batch->bytes += event.event_payload.size() + kEventOverheadBytes;
    }
  }
  std::deque<Batch> all = std::exchange(batches_, {});
  buffered_bytes_ = 0;
  for (Batch& one : all) {
    // A batch that has no events left is merged into the one before it.
    if (one.bytes == 0) add(std::move(one.progress), 0);
    if (one.bytes != 0) buffered_bytes_ += batches_.emplace_back(std::move(one)).bytes;
  }
}

std::string UndeliveredBatches::blocking_reason() const {
  if (!oldest_blocking_event_ || batches_.empty()) return {};
  const std::string event = "event " + shown_number(oldest_blocking_event_->event_no);
  if (is_dead(*oldest_blocking_event_))
    return event + " is dead (" + oldest_blocking_event_->fail_reason.value_or("") + ")";
  if (is_stuck_) return event + " is not delivered, and the buffer is full";
  return steady_time() - batches_.front().added_at < kBlockedWarningAfter ? ""
                                                                          : event + " has waited for over a minute";
}

}  // namespace waybill::input
