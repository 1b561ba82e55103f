// Applies later changes of a table's rows to delayed events, which were read from the database's log but are not due
// yet. Only inserts are read from the log, so the table is polled for rows that were cancelled, deleted or rescheduled.
//
// An event finds its row by a "reference", a text that it keeps in a header (row_header()). The references of this
// source's delayed events begin with `reference_prefix_`. An event's due time is its `next_retry_time`. Each poll
// compares the events that are about to be due, and one page of the others. The imminent ones are held until their rows
// are decided. They are then no longer at the front of the backlog, so their ids are remembered.

#include "features/log/delayed_events.hpp"

#include <map>
#include <set>
#include <utility>

#include "core/internal/long_texts.hpp"
#include "core/internal/source_notes.hpp"
#include "core/internal/text.hpp"
#include "waybill/lifecycle.hpp"

namespace waybill::input {
namespace {

constexpr std::size_t kPendingEventsPerPage = 250;
constexpr std::size_t kMaxImminentEvents = 1000;
constexpr Duration kImminentDueWindow = std::chrono::seconds{2};
/// An event is held for this time, which is longer than the pause between two tries to connect.
constexpr Duration kPostponeDuration = std::chrono::seconds{45};

/// Returns the words of a reference that name the row: its table and its key.
std::string table_and_key_of_reference(std::string_view reference) {
  for (int word = 0; word < 3; ++word) detail::cut_word(reference);
  return std::string(reference);
}

/// Returns until when an event is held whose row is due at `due`. One with a short delay holds back its aggregate, and
/// would no longer do so if it looked scheduled (is_scheduled()). It is held less while that leaves time for a look.
Timestamp end_of_hold(Timestamp created, Timestamp due, Timestamp now) {
  const Timestamp unscheduled = created + kShortestSchedule;
  return unscheduled > std::max(due, now) + kImminentDueWindow / 2 ? unscheduled : now + kPostponeDuration;
}

/// Returns the due time of an event whose row is gone. The stored time is the latest known, unless it looks like one
/// that a hold has set. The time that the row had when it was read is then used, if it is earlier.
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

void DelayedEventSyncer::prepare_new_rows(std::span<LogEvent> rows, const LookUpRowStates& look_up) {
  const auto is_delayed = [&](const LogEvent& row) { return row.reference.starts_with(reference_prefix_); };
  if (std::none_of(rows.begin(), rows.end(), is_delayed)) return;
  if (!has_seen_delayed_events_) write_source_place(store_, metadata_name_, {"yes"});
  has_seen_delayed_events_ = has_unstored_rows_ = true;
  const Timestamp now = store_.now();
  std::vector<NewEvent*> imminent;
  std::vector<std::string> references;
  for (LogEvent& row : rows)
    if (is_delayed(row) && row.flaw.empty() && row.event.next_retry_time &&
        *row.event.next_retry_time < now + kImminentDueWindow)
      imminent.push_back(&row.event), references.push_back(row.reference);
  if (imminent.empty()) return;
  const std::vector<std::optional<RowState>> states = look_up(references);
  for (std::size_t at = 0; at < imminent.size(); ++at) {
    if (!states[at] || (states[at]->is_wanted && !states[at]->is_undecided)) continue;
    if (!new_held_events_after_) {
      const Events newest = store_.query({}, {.limit = 1, .newest_first = true, .after_id = {}, .payloads = false});
      new_held_events_after_ = newest.empty() ? 0 : newest.front().id;
    }
    NewEvent& event = *imminent[at];
    event.next_retry_time = end_of_hold(event.create_time.value_or(now), *event.next_retry_time, now);
  }
}

bool DelayedEventSyncer::start_poll_if_due() {
  if (steady_time() - polled_at_ < kPollInterval) return false;
  polled_at_ = steady_time();
  return true;
}

void DelayedEventSyncer::sync_with_rows(const LookUpRowStates& look_up) {
  if (!has_seen_delayed_events_) return;
  release_held_events(look_up);
  if (has_synced_since_postponing_ && !start_poll_if_due()) return;
  const Timestamp now = store_.now();
  // The first poll, and the first after an outage, covers all events that may have been postponed.
  if (!has_synced_since_postponing_)
    for_all_due_before(now + 2 * kPostponeDuration, [&](const Events& some) { apply_row_changes(some, look_up); });
  has_synced_since_postponing_ = true;
  // A sample has no headers, and so no references.
  std::vector<std::int64_t> imminent;
  for (const Event& one : store_.sample_backlog(kMaxImminentEvents))
    if (one.version == 0 && one.next_retry_time && *one.next_retry_time < now + kImminentDueWindow)
      imminent.push_back(one.id);
  sync_events(imminent, look_up);
  Events others = filter_delayed_due_before(next_pending_page(sweep_cursor_), Timestamp::max());
  // The imminent ones were just compared, unless there were too many for the sample.
  std::erase_if(others, [&](const Event& one) {
    return *one.next_retry_time < now + kImminentDueWindow && imminent.size() < kMaxImminentEvents;
  });
  apply_row_changes(others, look_up);
}

// Compares the held events whose time has come with their rows. That is done more often than a poll, since they are
// late from then on.
void DelayedEventSyncer::release_held_events(const LookUpRowStates& look_up) {
  if (steady_time() - released_at_ < kPollInterval / 8) return;
  released_at_ = steady_time();
  for (std::optional<std::int64_t> after = new_held_events_after_; after;) {
    const Events page = filter_delayed_due_before(next_pending_page(after), store_.now() + 2 * kPostponeDuration);
    apply_row_changes(page, look_up);
  }
  if (!has_unstored_rows_) new_held_events_after_.reset();
  if (held_events_.empty()) return;
  const Timestamp now = store_.now();
  std::vector<std::int64_t> due;
  for (const auto& [id, time] : held_events_)
    if (time <= now) due.push_back(id);
  sync_events(due, look_up);
}

void DelayedEventSyncer::sync_events(std::span<const std::int64_t> ids, const LookUpRowStates& look_up) {
  while (!ids.empty()) {
    const auto part = ids.first(std::min(kPendingEventsPerPage, ids.size()));
    EventFilter filter;
    filter.ids.emplace(part.begin(), part.end());
    const Events events = filter_delayed_due_before(
        store_.query(filter, {.limit = part.size(), .after_id = {}, .payloads = false}), Timestamp::max());
    for (const std::int64_t id : part)
      if (std::ranges::find(events, id, &Event::id) == events.end()) held_events_.erase(id);
    apply_row_changes(events, look_up);
    ids = ids.subspan(part.size());
  }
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

/// Looks up the events' rows. It cancels the events whose rows are no longer wanted, holds those that are imminent and
/// undecided, and gives the others their rows' due times. The changes are grouped by the new time, with nullopt for a
/// cancellation.
void DelayedEventSyncer::apply_row_changes(const Events& events, const LookUpRowStates& look_up) {
  if (events.empty()) return;
  std::vector<std::string> references;
  for (const Event& event : events) references.push_back(detail::row_header(event));
  const std::vector<std::optional<RowState>> states = look_up(references);
  const Timestamp now = store_.now();
  std::map<std::optional<Timestamp>, std::vector<const Event*>> changes;
  for (std::size_t at = 0; at < events.size(); ++at) {
    held_events_.erase(events[at].id);
    if (!states[at]) continue;
    const Timestamp stored = *events[at].next_retry_time;
    const Timestamp wanted = states[at]->due.value_or(now);
    const Timestamp due =
        std::max(states[at]->is_gone ? due_time_of_deleted_row(events[at], stored, wanted) : wanted, now);
    if (!states[at]->is_wanted)
      changes[std::nullopt].push_back(&events[at]);
    else if (const Timestamp time = held_until(events[at], *states[at], now).value_or(due);
             time != std::max(stored, now))
      changes[time].push_back(&events[at]);
  }
  for (const auto& [due, some] : changes) reschedule_or_cancel(some, due);
}

/// Returns the due time that the store is to have, if the event must be held, and remembers it as held.
std::optional<Timestamp> DelayedEventSyncer::held_until(const Event& event, const RowState& row, Timestamp now) {
  if (!row.is_undecided || !row.due || *row.due >= now + kImminentDueWindow) return std::nullopt;
  // A row that an open transaction holds for long is not asked for at each turn.
  held_events_[event.id] = now - *row.due > kPollInterval ? now + kPollInterval : *row.due;
  const bool lasts = *event.next_retry_time > now + kPostponeDuration / 2;
  return lasts ? *event.next_retry_time : end_of_hold(event.create_time, *row.due, now);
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
