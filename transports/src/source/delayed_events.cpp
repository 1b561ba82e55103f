// Applies later changes of a table's rows to delayed events, which were read from the database's log but are not due
// yet. Only inserts are read from the log, so the table is polled for rows that were cancelled, deleted or rescheduled.
//
// An event finds its row by a "reference", a text that it keeps in a header (row_header()). The references of this
// source's delayed events begin with `reference_prefix_`. An event's due time is its `next_retry_time`. Each poll
// compares the events that are about to be due, and one page of the others. While the table can't be queried,
// postpone_imminent() keeps delaying the imminent ones, so that none goes out that may have been cancelled.

#include "source/delayed_events.hpp"

#include <map>
#include <set>
#include <utility>

#include "waybill/detail/long_texts.hpp"
#include "waybill/detail/source_notes.hpp"
#include "waybill/detail/text.hpp"

namespace waybill::input {
namespace {

constexpr std::size_t kPendingEventsPerPage = 250;
constexpr std::size_t kMaxImminentEvents = 1000;
constexpr Duration kImminentDueWindow = std::chrono::seconds{2};
/// postpone_imminent() postpones an event by this time, which is longer than the pause between two tries to connect.
constexpr Duration kPostponeDuration = std::chrono::seconds{45};

/// Returns the words of a reference that name the row: its table and its key.
std::string table_and_key_of_reference(std::string_view reference) {
  for (int word = 0; word < 3; ++word) detail::cut_word(reference);
  return std::string(reference);
}

/// Returns the due time of an event whose row is gone. The stored time is the latest known, unless it looks like one
/// that postpone_imminent() has set. The time that the row had when it was read is then used, if it is earlier.
Timestamp due_time_of_deleted_row(const Event& event, Timestamp stored, Timestamp as_read) {
  const Duration ahead = stored - event.update_time;
  const bool is_held = ahead > kPostponeDuration / 2 && ahead < kPostponeDuration + kImminentDueWindow;
  return is_held ? std::min(stored, as_read) : stored;
}

}  // namespace

DelayedEventSyncer::DelayedEventSyncer(IEventRepository& store, const std::string& source)
    : store_(store), metadata_name_(log_delays_name(source)), reference_prefix_(source + LogRow::kDelayed) {
  reload_delayed_flag();
}

void DelayedEventSyncer::reload_delayed_flag() {
  has_seen_delayed_events_ = has_seen_delayed_events_ || !read_source_place(store_, metadata_name_).checkpoint.empty();
}

void DelayedEventSyncer::note_if_any_delayed(std::span<const LogEvent> rows) {
  const auto is_delayed = [&](const LogEvent& row) { return row.reference.starts_with(reference_prefix_); };
  if (has_seen_delayed_events_ || std::none_of(rows.begin(), rows.end(), is_delayed)) return;
  write_source_place(store_, metadata_name_, {"yes"});
  has_seen_delayed_events_ = true;
}

bool DelayedEventSyncer::start_poll_if_due() {
  if (steady_time() - polled_at_ < kPollInterval) return false;
  polled_at_ = steady_time();
  return true;
}

void DelayedEventSyncer::sync_with_rows(const LookUpRowStates& look_up) {
  if (!has_seen_delayed_events_ || (has_synced_since_postponing_ && !start_poll_if_due())) return;
  const Timestamp now = store_.now();
  // The first poll, and the first after an outage, covers all events that may have been postponed.
  if (!has_synced_since_postponing_)
    for_all_due_before(now + 2 * kPostponeDuration, [&](const Events& some) { apply_row_changes(some, look_up); });
  has_synced_since_postponing_ = true;
  Events imminent = filter_delayed_due_before(store_.sample_backlog(kMaxImminentEvents), now + kImminentDueWindow);
  apply_row_changes(imminent, look_up);
  Events others = filter_delayed_due_before(next_pending_page(sweep_cursor_), Timestamp::max());
  // The imminent ones were just compared, unless there were too many for the sample.
  std::erase_if(others, [&](const Event& one) {
    return *one.next_retry_time < now + kImminentDueWindow && imminent.size() < kMaxImminentEvents;
  });
  apply_row_changes(others, look_up);
}

// Compares the events of rows whose deletion the log has shown. An event nearly always has the number that its row
// gives, and is found by that. But a number that is only the row's key, as `home` indicates, may have got a suffix
// (RowEventNumberAssigner), and then all pending events must be searched.
void DelayedEventSyncer::sync_deleted_rows(std::span<const LogEvent> rows, const LookUpRowStates& look_up) {
  if (!has_seen_delayed_events_) return;
  Events found;
  std::set<std::string> searched;
  for (const LogEvent& row : rows) {
    EventContent stored;
    stored.event_no = row.event.event_no;
    detail::shorten_long_texts(stored);
    std::optional<Event> event = store_.find(stored.event_no);
    const bool is_its_event =
        event && table_and_key_of_reference(detail::row_header(*event)) == table_and_key_of_reference(row.reference);
    if (!row.home.empty() && !(is_its_event && event->publish_status == Status::pending))
      searched.insert(table_and_key_of_reference(row.reference));
    else if (is_its_event)
      found.push_back(*std::move(event));
  }
  apply_row_changes(filter_delayed_due_before(std::move(found), Timestamp::max()), look_up);
  if (searched.empty()) return;
  for_all_due_before(Timestamp::max(), [&](Events some) {
    std::erase_if(some, [&](const Event& one) {
      return !searched.contains(table_and_key_of_reference(detail::row_header(one)));
    });
    apply_row_changes(some, look_up);
  });
}

void DelayedEventSyncer::postpone_imminent() {
  if (!has_seen_delayed_events_ ||
      (!std::exchange(has_synced_since_postponing_, false) && steady_time() - polled_at_ < kPostponeDuration / 4))
    return;
  const Timestamp now = store_.now();
  for_all_due_before(now + kPostponeDuration / 2, [&](const Events& some) {
    std::vector<const Event*> events;
    for (const Event& event : some) events.push_back(&event);
    reschedule_or_cancel(events, now + kPostponeDuration);
  });
  polled_at_ = steady_time();
}

// Keeps this source's delayed events that were never claimed (`version` is 0) and are due before `until`.
// `waybill send` sets an event's due time to its update time. Such an event is left out, so that the row can't
// override the operator.
DelayedEventSyncer::Events DelayedEventSyncer::filter_delayed_due_before(Events events, Timestamp until) const {
  std::erase_if(events, [&](const Event& one) {
    return one.publish_status != Status::pending || one.version != 0 || !one.next_retry_time ||
           *one.next_retry_time >= until || *one.next_retry_time == one.update_time ||
           !detail::row_header(one).starts_with(reference_prefix_);
  });
  return events;
}

DelayedEventSyncer::Events DelayedEventSyncer::next_pending_page(std::optional<std::int64_t>& after) {
  EventFilter pending;
  pending.statuses = {Status::pending};
  Events events = store_.query(pending, {.limit = kPendingEventsPerPage, .after_id = after, .payloads = false});
  after = events.size() < kPendingEventsPerPage ? std::nullopt : std::optional(events.back().id);
  return events;
}

void DelayedEventSyncer::for_all_due_before(Timestamp until, const std::function<void(const Events&)>& work) {
  std::optional<std::int64_t> after;
  do work(filter_delayed_due_before(next_pending_page(after), until));
  while (after);
}

/// Looks up the events' rows. It cancels the events whose rows are no longer wanted, and gives the others their rows'
/// due times. The changes are grouped by the new time, with nullopt for a cancellation.
void DelayedEventSyncer::apply_row_changes(const Events& events, const LookUpRowStates& look_up) {
  if (events.empty()) return;
  std::vector<std::string> references;
  for (const Event& event : events) references.push_back(detail::row_header(event));
  const std::vector<std::optional<RowState>> states = look_up(references);
  const Timestamp now = store_.now();
  std::map<std::optional<Timestamp>, std::vector<const Event*>> changes;
  for (std::size_t at = 0; at < events.size(); ++at) {
    if (!states[at]) continue;
    const Timestamp stored = *events[at].next_retry_time;
    const Timestamp wanted = states[at]->due.value_or(now);
    const Timestamp due =
        std::max(states[at]->is_gone ? due_time_of_deleted_row(events[at], stored, wanted) : wanted, now);
    if (!states[at]->is_wanted)
      changes[std::nullopt].push_back(&events[at]);
    else if (due != std::max(stored, now))
      changes[due].push_back(&events[at]);
  }
  for (const auto& [due, some] : changes) reschedule_or_cancel(some, due);
}

/// Sets the events' due time, or cancels them if `due` is nullopt.
void DelayedEventSyncer::reschedule_or_cancel(const std::vector<const Event*>& events, std::optional<Timestamp> due) {
  for (std::span rest(events); !rest.empty();) {
    const auto part = rest.first(std::min(kPendingEventsPerPage, rest.size()));
    EventFilter filter;
    filter.statuses = {Status::pending};
    filter.ids.emplace();
    for (const Event* event : part) filter.ids->push_back(event->id);
    (void)(due ? store_.set_due_time(filter, *due, part.size())
               : store_.cancel(filter, "its row was cancelled, finished or deleted before it was sent", part.size()));
    rest = rest.subspan(part.size());
  }
}

}  // namespace waybill::input
