// Implements the option delete_after: it finds the rows of the application's table whose events have been delivered,
// and has them deleted. DeliveredRowEraser does so for a store that keeps its finished events, and PurgedEventRowEraser
// for a store that purges them.
//
// An event names its row by a "reference", a text that it keeps in a header (row_header()). DeliveredRowEraser goes
// through the events once in the order of their ids, and remembers the ranges of ids whose rows have to wait. It
// rescans each range after a growing pause, and saves the id before the first range, from which a restart continues.
// PurgedEventRowEraser remembers each row as it is read, and deletes it once its event has left the store.

#include "features/log/delivered_rows.hpp"

#include <algorithm>
#include <iterator>
#include <unordered_set>

#include "core/internal/long_texts.hpp"
#include "core/internal/owed_events.hpp"
#include "core/internal/source_notes.hpp"
#include "core/internal/text.hpp"

namespace waybill::input {
namespace {

constexpr std::size_t kEventsPerScan = 1000;
constexpr int kRangesPerPass = 8;
/// The longest pause between two scans of a range. With many ranges it is longer, so that about one is scanned a
/// second.
constexpr Duration kDefaultMaxRescanInterval = std::chrono::seconds{5};

std::uint64_t id_distance(std::int64_t first, std::int64_t last) {
  return static_cast<std::uint64_t>(last) - static_cast<std::uint64_t>(first);
}

std::size_t bytes_of(const std::vector<std::string>& references) {
  std::size_t bytes = 0;
  for (const std::string& one : references) bytes += sizeof(std::string) + one.size();
  return bytes;
}

}  // namespace

/// Returns the earliest time at which the event's row may be deleted, which is `age` after its delivery, or nullopt if
/// the row must be kept. While the event is unfinished or a subscription has yet to get it, the result lies after
/// `now`, and only says when to check again.
std::optional<Timestamp> row_deletion_time(const Event& event, bool awaits_subscription, Duration age, Timestamp now) {
  const Timestamp later = now + Duration{1};
  if (event.publish_status == Status::cancelled) return std::nullopt;
  if (event.publish_status != Status::succeeded) return later + age;
  return awaits_subscription ? std::max(event.update_time + age, later) : event.update_time + age;
}

DeliveredRowEraser::DeliveredRowEraser(IEventRepository& store, const std::string& source, Duration age)
    : store_(store),
      metadata_name_(log_cleaning_name(source)),
      reference_prefix_(source + ' '),
      delete_after_(age),
      min_recheck_interval_(std::max<Duration>(age / 100, std::chrono::milliseconds{500})) {}

bool DeliveredRowEraser::erase_some_due_rows(const EraseRows& erase) {
  if (!has_loaded_checkpoint_)
    highest_scanned_id_ = saved_checkpoint_ =
        detail::parse_number<std::int64_t>(read_source_place(store_, metadata_name_).checkpoint);
  has_loaded_checkpoint_ = true;
  const bool has_new = scan_new_events(erase);
  bool has_due = true;
  for (int count = 0; count < kRangesPerPass && has_due && (count == 0 || !failure_); ++count)
    has_due = rescan_due_range(erase);
  merge_excess_ranges();
  if (const auto done = waiting_ranges_.empty() ? highest_scanned_id_ : waiting_ranges_.front().first - 1;
      done != saved_checkpoint_) {
    write_source_place(store_, metadata_name_, {std::to_string(*done)});
    saved_checkpoint_ = done;
  }
  if (failure_) throw StorageError(*std::exchange(failure_, std::nullopt));
  return has_new || has_due;
}

void DeliveredRowEraser::make_all_ranges_due() {
  for (EventIdRange& range : waiting_ranges_) range.next_scan_at = {};
}

/// Deletes the rows of those events that are due for it. Returns the ranges of the events whose rows are left.
DeliveredRowEraser::Ranges DeliveredRowEraser::erase_due_rows_of(std::span<const Event> events,
                                                                 Duration rescan_interval, const EraseRows& erase) {
  std::vector<Event> ours;
  for (const Event& event : events)
    if (detail::row_header(event).starts_with(reference_prefix_)) ours.push_back(event);
  const Timestamp now = store_.now();
  std::vector<Event> delivered;
  for (const Event& event : ours)
    if (row_deletion_time(event, false, delete_after_, now).value_or(Timestamp::max()) <= now)
      delivered.push_back(event);
  const std::set<std::int64_t> awaiting_subscription = owed_to_subscriptions(store_, delivered);
  std::vector<std::string> references;
  for (const Event& event : delivered)
    if (row_deletion_time(event, awaiting_subscription.contains(event.id), delete_after_, now) <= now)
      references.push_back(detail::row_header(event));
  bool is_erased = true;
  try {
    if (!references.empty()) erase(references);
  } catch (const StorageError& error) {
    failure_ = error;
    is_erased = false;
  }
  // Each run of consecutive events whose rows wait becomes one range. It is due when its first row is, but not before
  // `rescan_interval` has passed.
  Ranges left;
  bool follows_waiting = false;
  for (const Event& event : ours) {
    const std::optional<Timestamp> due =
        row_deletion_time(event, awaiting_subscription.contains(event.id), delete_after_, now);
    const bool waits = due && (*due > now || !is_erased);
    if (waits && !follows_waiting) left.push_back({event.id, event.id, now, Timestamp::max(), rescan_interval});
    follows_waiting = waits;
    if (!waits) continue;
    left.back().last = event.id;
    left.back().next_scan_at = std::min(left.back().next_scan_at, std::max(*due, now + rescan_interval));
  }
  return left;
}

bool DeliveredRowEraser::scan_new_events(const EraseRows& erase) {
  const std::vector<Event> events =
      store_.query({}, {.limit = kEventsPerScan, .after_id = highest_scanned_id_, .payloads = false});
  if (events.empty()) return false;
  const Ranges left = erase_due_rows_of(events, min_recheck_interval_, erase);
  waiting_ranges_.insert(waiting_ranges_.end(), left.begin(), left.end());
  highest_scanned_id_ = events.back().id;
  return events.size() == kEventsPerScan;
}

/// Scans the range that has been due for the longest time. Returns false if none is due.
bool DeliveredRowEraser::rescan_due_range(const EraseRows& erase) {
  const Timestamp now = store_.now();
  // If the clock has been set back since a range was scanned, its due time is meaningless, and it is due at once.
  const auto due_of = [&](const EventIdRange& one) {
    return one.scanned_at > now + kDefaultMaxRescanInterval ? Timestamp{} : one.next_scan_at;
  };
  const auto range =
      std::min_element(waiting_ranges_.begin(), waiting_ranges_.end(),
                       [&](const EventIdRange& a, const EventIdRange& b) { return due_of(a) < due_of(b); });
  if (range == waiting_ranges_.end() || due_of(*range) > now) return false;
  const auto limit =
      static_cast<std::size_t>(std::min<std::uint64_t>(kEventsPerScan - 1, id_distance(range->first, range->last)) + 1);
  std::vector<Event> events = store_.query({}, {.limit = limit, .after_id = range->first - 1, .payloads = false});
  std::erase_if(events, [&](const Event& event) { return event.id > range->last; });
  const Duration longest = std::max<Duration>(
      {kDefaultMaxRescanInterval, min_recheck_interval_, std::chrono::seconds{std::ssize(waiting_ranges_)}});
  Ranges left = erase_due_rows_of(events, std::min(4 * range->rescan_interval, longest), erase);
  // The part of the range that did not fit into this scan stays due.
  if (events.size() == limit && events.back().id < range->last) left.emplace_back(*range).first = events.back().id + 1;
  waiting_ranges_.insert(waiting_ranges_.erase(range), left.begin(), left.end());
  return true;
}

// Merging two ranges only costs a rescan of the events between them, so the pair with the shortest span is merged.
void DeliveredRowEraser::merge_excess_ranges() {
  while (waiting_ranges_.size() > kMaxWaitingRanges) {
    const auto length = [](auto one) { return id_distance(one->first, one[1].last); };
    auto best = waiting_ranges_.begin();
    for (auto one = best; one + 1 != waiting_ranges_.end(); ++one)
      if (length(one) < length(best)) best = one;
    const EventIdRange& next = best[1];
    *best = {best->first, next.last, std::max(best->scanned_at, next.scanned_at),
             std::min(best->next_scan_at, next.next_scan_at), std::min(best->rescan_interval, next.rescan_interval)};
    waiting_ranges_.erase(best + 1);
  }
}

void PurgedEventRowEraser::add(std::span<const LogEvent> rows) {
  for (const LogEvent& row : rows) {
    if (row.reference.empty()) continue;
    EventContent stored;
    stored.event_no = row.event.event_no;
    detail::shorten_long_texts(stored);
    rows_being_stored_.push_back({std::move(stored.event_no), row.reference});
  }
}

void PurgedEventRowEraser::note_stored(bool has_refused_some) {
  if (has_refused_some && !rows_being_stored_.empty()) {
    std::unordered_set<std::string> found;
    for_each_event([&](const Event& event) { found.insert(detail::row_header(event)); });
    std::erase_if(rows_being_stored_, [&](const Row& row) { return !found.contains(row.reference); });
  }
  std::move(rows_being_stored_.begin(), rows_being_stored_.end(), std::back_inserter(rows_with_stored_events_));
  rows_being_stored_.clear();
}

void PurgedEventRowEraser::for_each_event(const std::function<void(const Event&)>& visit) {
  for (Page page{.limit = kEventsPerScan, .after_id = {}, .payloads = false};;) {
    const std::vector<Event> events = store_.query({}, page);
    if (events.empty()) return;
    for (const Event& event : events) visit(event);
    page.after_id = events.back().id;
  }
}

/// Returns and forgets the rows for which the store has no event any more, neither with their reference nor
/// with their number.
PurgedEventRowEraser::References PurgedEventRowEraser::take_due_rows() {
  if (rows_with_stored_events_.empty()) return {};
  std::unordered_set<std::string> needed;
  for_each_event([&](const Event& event) { needed.insert({event.event_no, detail::row_header(event)}); });
  References due;
  for (Row& row : std::exchange(rows_with_stored_events_, {}))
    if (needed.contains(row.reference) || needed.contains(row.event_no))
      rows_with_stored_events_.push_back(std::move(row));
    else
      due.push_back(std::move(row.reference));
  return due;
}

// Deletes the rows that have just become due, and then the lists whose deletion has failed before. A list that fails
// goes to the end, so each is tried in its turn. Lists beyond `max_retry_list_bytes_` are given up.
void PurgedEventRowEraser::erase_due(const EraseRows& erase) {
  is_error_transient_ = true;
  std::size_t bytes = 0;
  for (const References& some : deletion_batches_) bytes += bytes_of(some);
  for (; bytes > max_retry_list_bytes_; deletion_batches_.pop_front()) {
    bytes -= bytes_of(deletion_batches_.front());
    abandoned_rows_ += deletion_batches_.front().size();
  }
  if (References due = take_due_rows(); !due.empty()) deletion_batches_.push_front(std::move(due));
  try {
    for (; !deletion_batches_.empty(); deletion_batches_.pop_front()) erase(deletion_batches_.front());
  } catch (const StorageError& error) {
    is_error_transient_ = waiting_helps(error.code());
    std::rotate(deletion_batches_.begin(), deletion_batches_.begin() + 1, deletion_batches_.end());
    throw;
  }
}

}  // namespace waybill::input
