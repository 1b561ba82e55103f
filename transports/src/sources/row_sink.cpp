// The part of MessageSink that stores the rows from a database's log as events. Rows are stored in the order of the
// log. That includes a row that can't be sent, so that it holds back the later events of its aggregate.
//
// store() splits a batch into runs of rows of the same RowKind, and stores each run as a batch of its own:
// - `event`: the rows are appended as events.
// - `deleted_when_due`: the events are stored, and cancelled at once.
// - `oversized`: one at a time, the row's own event is stored as dead. If that fails, it is treated as unreadable.
// - `unreadable`: the row is wrapped in a dead event, like a broker's message that gives no event.

#include <algorithm>

#include "sources/log_rows.hpp"
#include "sources/message_sink.hpp"
#include "sources/unreadable.hpp"
#include "core/internal/store_services.hpp"
#include "core/internal/wording.hpp"

namespace waybill::input {
namespace {

/// A server may refuse a larger statement, so a row beyond this size is kept in parts.
constexpr std::size_t kMaxDeadPayloadBytesOnServer = std::size_t{4} << 20U;
constexpr std::size_t kMaxDeadPayloadBytesInFile = std::size_t{256} << 20U;
constexpr Duration kNeverDueDelay = std::chrono::years{100};

/// `deleted_when_due` is a delayed row that was found deleted after its due time; see LogRow::kGone.
enum class RowKind { event, deleted_when_due, oversized, unreadable };

RowOrigin origin_of_row(const LogEvent& row) { return {row.home, !row.place.starts_with(LogRow::kExisting)}; }

}  // namespace

void MessageSink::store(std::span<LogEvent> rows) {
  prepared_rows_.clear();
  prepared_rows_.reserve(rows.size());
  for (LogEvent& row : rows) prepared_rows_.push_back(prepare_event(row, limits_));
  const auto row_kind_of = [&](std::size_t at) {
    if (prepared_rows_[at].event) return rows[at].flaw.empty() ? RowKind::event : RowKind::deleted_when_due;
    return rows[at].event.event_payload.size() > limits_.max_payload_bytes ? RowKind::oversized : RowKind::unreadable;
  };
  for (std::size_t first = 0, end = 1; first < rows.size(); first = end++) {
    const RowKind row_kind = row_kind_of(first);
    if (row_kind == RowKind::oversized && store_oversized_as_dead(rows[first], prepared_rows_[first].refusal_reason))
      continue;
    while (end < rows.size() && row_kind != RowKind::oversized && row_kind_of(end) == row_kind) ++end;
    const std::span<LogEvent> alike = rows.subspan(first, end - first);
    begin_rows(alike);
    if (row_kind == RowKind::deleted_when_due) {
      store_deleted_rows_as_cancelled(alike, std::span(prepared_rows_).subspan(first, alike.size()));
      continue;
    }
    for (std::size_t at = first; at < end; ++at)
      if (row_kind == RowKind::event)
        add_row(prepared_rows_[at]);
      else
        add_content({{}, {refusal_of(rows[at].event, std::move(prepared_rows_[at].refusal_reason))}});
    store_batch();
  }
}

/// Begins a batch for these rows, and says how to turn one of them into a message, should it have to be kept as dead.
void MessageSink::begin_rows(std::span<LogEvent> rows) {
  begin_batch([this, rows](std::size_t at) {
    LogEvent row = rows[at];
    // The event of a valid row has been moved into the batch.
    if (!events().empty()) row.event = events()[at];
    return message_of_row(std::move(row));
  });
  for (const LogEvent& row : rows) row_origins_.push_back(origin_of_row(row));
}

void MessageSink::add_row(PreparedRow& row) {
  add_event(*std::move(row.event), PathDependentFields::none);
  ++message_count_;
}

// Stores the events of deleted rows as cancelled, so that they are counted, and an operator can still send them.
void MessageSink::store_deleted_rows_as_cancelled(std::span<LogEvent> rows, std::span<PreparedRow> prepared) {
  log_(LogLevel::warning, "cancelled " + counted(rows.size(), "delayed event") + "; " +
                              shown_number(prepared.front().event->get().event_no) + ": " + LogRow::kGone);
  if (!options_.inbox.empty()) return;
  // One at a time, because a store that is full of them would never have room for the rest.
  for (std::size_t at = 0; at < rows.size(); ++at) {
    begin_rows(rows.subspan(at, 1));
    add_row(prepared[at]);
    // The event must not be due, or a relay could send it before it is cancelled.
    batch_.relabel(0, [](NewEvent& event) { event.next_retry_time = SystemClock{}.now() + kNeverDueDelay; });
    store_batch(/*may_pass=*/true);
    if (!refusals_.empty()) continue;
    EventFilter filter;
    filter.statuses = {Status::pending};
    filter.event_no = events().front().event_no;
    retry_store_call([&] { (void)undecorated_store_.cancel(filter, LogRow::kGone, 1); });
  }
}

/// Stores the row's own event as dead, so that it can be sent from its place. Returns false if that can't be done.
bool MessageSink::store_oversized_as_dead(const LogEvent& row, const std::string& refusal) {
  const StoreTraits traits = undecorated_store_.store_traits();
  Limits wider = limits_;
  wider.max_payload_bytes = traits.file.empty() ? kMaxDeadPayloadBytesOnServer : kMaxDeadPayloadBytesInFile;
  if (!is_durable() || traits.has_existing_table || !options_.inbox.empty() || !row.flaw.empty()) return false;
  if (sets_followers_aside() && has_unreadable_before(AggregateName{row.event.aggregate_type, row.event.aggregate_id}))
    return false;
  detail::CheckedBatch alone;
  try {
    alone.add({NewEvent(row.event), wider});
  } catch (const InvalidEvent&) {
    return false;
  }
  const detail::CheckedBatch::Proof proof(alone);
  const NewEvent& event = alone.events().front();
  const RowOrigin origin = origin_of_row(row);
  const std::string reason = refusal + oversized_reason_suffix(source());
  std::optional<Event> stored;
  retry_store_call([&] {
    const auto lock = event_number_assigner().lock();
    event_number_assigner().assign(alone, 0, {&origin, 1});
    undecorated_store_.services().append_dead(alone.events(), {&reason, 1});
    stored = undecorated_store_.find(event.event_no);
  });
  if (!stored || !content_difference(*stored, event).empty()) return false;
  if (is_dead(*stored)) log_(LogLevel::warning, "1 message kept as dead; " + reason);
  ++(is_dead(*stored) ? counts_.dead : counts_.repeated);
  return true;
}

// A store in memory takes no dead events, and the log still has their rows. A placeholder that is never due is stored
// for each, so that the later events of its aggregate wait. It must at no moment look like a scheduled event, which
// holds up nothing (is_scheduled()). So it is appended as if created at its due time, and then becomes one that was
// tried, since `check` would take a creation in the future for a wrong clock.
void MessageSink::store_blocking_placeholders(std::span<const NewEvent> dead) {
  if (!undecorated_store_.store_traits().is_in_memory) return;
  const Timestamp now = undecorated_store_.now();
  const auto mark_as_tried = [now](Event& event) {
    event.last_publish_time = event.create_time = now;
    return true;
  };
  for (NewEvent event : dead) {
    if (event.aggregate_type == kDeadMessageAggregateType) continue;
    event.event_payload = "0";
    event.create_time = event.next_retry_time = now + kNeverDueDelay;
    const AppendResult result = undecorated_store_.append({&event, 1}).front();
    if (result.status != AppendStatus::inserted) continue;
    if (on_inserted_) on_inserted_(result.id);
    EventFilter filter;
    filter.ids = {result.id};
    (void)undecorated_store_.change(filter, {.kind = EventChange::Kind::correct_times, .correct = mark_as_tried}, 1);
  }
}

// Returns whether rows with equal keys can get distinct numbers (RowEventNumberAssigner). That does not work in a table
// that Waybill has not created, which may have no room for a suffix or a header.
bool MessageSink::may_change_event_numbers() const {
  const auto has_home = [](const RowOrigin& origin) { return !origin.table_epoch.empty(); };
  return std::ranges::any_of(row_origins_, has_home) && !undecorated_store_.store_traits().has_existing_table;
}

RowEventNumberAssigner& MessageSink::event_number_assigner() {
  return event_number_assigner_ ? *event_number_assigner_ : event_number_assigner_.emplace(undecorated_store_);
}

std::vector<AppendResult> MessageSink::append_rows(std::size_t first, std::size_t count) {
  const auto part = events().subspan(first, count);
  const auto origins = std::span(row_origins_).subspan(first, count);
  const auto lock = event_number_assigner().lock();
  const std::vector<bool> was_free = event_number_assigner().assign(batch_, first, origins);
  std::vector<AppendResult> results = store_->append(part);
  for (std::size_t at = 0; at < count; ++at) {
    if (!was_free[at] || results[at].status == AppendStatus::inserted) continue;
    // Another process has taken the number meanwhile.
    event_number_assigner().assign(batch_, first + at, origins.subspan(at, 1));
    results[at] = store_->append(part.subspan(at, 1)).front();
  }
  return results;
}

}  // namespace waybill::input
