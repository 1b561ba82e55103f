// Enforces the limits `max_events` and `max_bytes` of a SQLite store. It purges finished events first, and then drops
// undelivered ones or refuses the append, as the option `on_full` says.
//
// An event's "class" is its priority under the option `drop_order`, and the class with the rank 0 is dropped first. A
// finished event is "owed" while a subscription has yet to deliver it, and "unneeded" otherwise. Removing an unneeded
// event is a purge, and removing an owed or an unfinished one is a drop. `held` is the number of unfinished events.

#include "sqlite/space/sqlite_buffer.hpp"

#include <algorithm>
#include <limits>
#include <utility>
#include <vector>

#include "sql/counters.hpp"
#include "sql/owed_events.hpp"
#include "sql/referenced_rows.hpp"
#include "sqlite/recovery/sqlite_losses.hpp"
#include "waybill_sql_sqlite.hpp"

namespace waybill::sqlite {
namespace {

namespace texts = sql::sqlite;

constexpr std::int64_t kRowsPerRemoval = 10;  // Small, to purge few rows too many and keep the WAL short.

using Ids = std::vector<std::int64_t>;
using backends::Drops;

/// Deletes finished events, and keeps them in the daily counts. Raising `rollup_turn` makes a rollup that has read the
/// table before this discard its result (sqlite_rollup.cpp).
void remove_finished(Statements& statements, backends::EventTable table, std::span<const std::int64_t> ids) {
  purge_rows(statements, table, counter(statements, "rollup_cursor"), ids);
  add_to_counter(statements, "rollup_turn", 1);
}

/// Returns the first few ids of a query for finished events, whatever their age.
Ids oldest_finished_ids(Statement& query) {
  return integers(query.add(std::numeric_limits<std::int64_t>::max(), kRowsPerRemoval));
}

/// Estimates the file space for so many bytes of events. It doubles them, because b-tree pages are not full.
constexpr std::int64_t file_bytes_for(std::uint64_t incoming) {
  return static_cast<std::int64_t>(incoming) * 2 + kPageSlack;
}

}  // namespace

void purge_finished(Statements& statements, backends::EventTable table, std::span<const std::int64_t> ids) {
  if (ids.empty()) return;
  remove_finished(statements, table, ids);
  add_to_counter(statements, "purged", std::ssize(ids));
}

Statement& old_archived_query(Statements& statements) {
  return get_with_unneeded_condition(statements, texts::old_archived,
                                     and_unreferenced({}, statements, backends::kArchiveTable));
}

bool has_purgeable_events(Statements& statements) {
  if (!oldest_finished_ids(old_archived_query(statements)).empty()) return true;
  const std::string may_go = and_unreferenced(not_needed_condition(statements), statements, backends::kMainTable);
  return !oldest_finished_ids(get_with_unneeded_condition(statements, texts::finished, may_go)).empty();
}

Buffer::Buffer(Statements& statements, const Bounds& bounds, std::optional<std::uint64_t> held)
    : statements_(statements),
      bounds_(bounds),
      unfinished_count_(held),
      file_budget_(statements, bounds.db, bounds.max_bytes) {
  if (bounds_.drop_order != nullptr) bounds_.drop_order->ensure_index(statements_);
}

// Returns the next finished or waiting events to go: the oldest of the lowest class that has any. An event that a
// foreign key protects is never among them.
DropCandidates Buffer::next_to_drop(DropStage stage, std::int64_t most, const std::string& not_needed_condition) {
  const std::string may_go = and_unreferenced(not_needed_condition, statements_, backends::kMainTable);
  if (bounds_.drop_order != nullptr) return bounds_.drop_order->next_to_drop(statements_, stage, most, may_go);
  if (stage == DropStage::finished)
    return {oldest_finished_ids(get_with_unneeded_condition(statements_, texts::finished, may_go))};
  return {integers(get_with_unneeded_condition(statements_, texts::drop_candidates, may_go).add(most))};
}

bool Buffer::has_higher_class_than_any(const DropCandidates& stored, std::span<const NewEvent> events) {
  const auto is_lower = [&](const NewEvent& event) {
    return bounds_.drop_order->rank_of(statements_, event) < stored.rank;
  };
  return std::any_of(events.begin(), events.end(), is_lower);
}

/// Purges a few events that nobody needs, archived ones first.
void Buffer::purge_unneeded_events() {
  Ids ids = oldest_finished_ids(old_archived_query(statements_));
  const auto table = ids.empty() ? backends::EventTable::main : backends::EventTable::archive;
  if (ids.empty()) {
    const std::string condition = not_needed_condition(statements_);
    ids = next_to_drop(DropStage::finished, kRowsPerRemoval, condition).ids;
    may_have_subscriber_backlog_ = !condition.empty();
  }
  purge_finished(statements_, table, ids);
  may_have_purgeable_events_ = !ids.empty();
  if (may_have_purgeable_events_) --removals_left_;
}

/// Deletes the events and counts them as dropped. Their queued deliveries to subscriptions go too, or they would fill
/// the buffer. Deliveries in waybill_subscription_held are left to a relay, since others may wait behind them, and so
/// are all deliveries from the job queue.
void Buffer::drop(DropStage stage, const DropCandidates& events) {
  const Ids& ids = events.ids;
  if (stage == DropStage::finished) {
    remove_finished(statements_, backends::EventTable::main, ids);
  } else {
    statements_.remove(texts::delete_rows, ids);
    backends::erase_marks(statements_, ids);
    if (unfinished_count_) *unfinished_count_ -= ids.size();
  }
  bounds_.drops->events += ids.size();
  add_to_counter(statements_, "dropped", std::ssize(ids));
  set_counter_to_now(statements_, backends::kLastDropCounter);
  if (bounds_.drop_order != nullptr) bounds_.drop_order->count_dropped(statements_, events);
  if (statements_.texts().is_outbox() && backends::has_subscriptions(statements_, {}))
    for (const std::string_view text : {texts::count_lost, texts::drop_queued})
      statements_.get(text).add_list(ids).run();
}

void Buffer::measure() {
  if (std::exchange(is_file_measured_, true)) return;
  file_budget_.measure();
  file_budget_.save_measurement();
}

void Buffer::throw_full(const char* cause) const {
  if (cause == Drops::kCauseDiskFull)
    throw BufferFull("no room on the disk, and no delivered event is left to remove; nothing was written");
  throw BufferFull("max_bytes=" + std::to_string(bounds_.max_bytes) + " is used up by events not delivered yet" +
                   (file_budget_.application_table_bytes() == 0 ? "" : " and the file's other tables") +
                   "; nothing was written");
}

bool Buffer::fits(std::uint64_t bytes) {
  file_budget_.set_expected_wal_bytes(file_bytes_for(bytes));
  return file_budget_.bytes_left() >= file_bytes_for(bytes);
}

void Buffer::require_possible(std::uint64_t bytes) {
  const std::int64_t size = file_bytes(statements_).size;
  if (file_bytes_for(bytes) > std::max(size, file_budget_.max_size_by_limit())) throw_full(Drops::kCauseMaxBytes);
  if (file_bytes_for(bytes) > std::max(size, file_budget_.disk().largest_file())) throw_full(Drops::kCauseDiskFull);
}

// Once it has to remove events under max_bytes, it frees FileSizeBudget::extra_bytes_to_free() more than it needs, so
// that not every append has to measure the file. It still succeeds if only that extra can't be freed.
bool Buffer::make_room(std::span<const NewEvent> events, std::uint64_t bytes) {
  const std::int64_t needed = file_bytes_for(bytes);
  const auto shortage = [&](std::int64_t step) -> const char* {
    const FileBytes file = file_bytes(statements_);
    if (file.room(file_budget_.max_size_by_limit()) < needed + step) return Drops::kCauseMaxBytes;
    return file.room(file_budget_.max_size_by_disk()) < needed ? Drops::kCauseDiskFull : nullptr;
  };
  const char* cause = shortage(0);
  if (cause == nullptr) return true;
  if (cause == Drops::kCauseMaxBytes) measure();
  const RemovalOutcome end =
      remove_events_until_room(events, [&] { return shortage(file_budget_.extra_bytes_to_free()); });
  cause = shortage(0);
  if (cause != nullptr && end != RemovalOutcome::blocked_by_higher_class) throw_full(cause);
  return cause == nullptr;
}

bool Buffer::shrink(std::size_t most) {
  removals_left_ = most;
  measure();
  // Some more is freed than is_short_of_space() asks for, so that the next transaction is not due at once.
  const std::int64_t margin = kPageSlack + static_cast<std::int64_t>(bounds_.max_bytes / 64);
  const std::int64_t headroom = file_budget_.disk().headroom();
  const RemovalOutcome end = remove_events_until_room({}, [&]() -> const char* {
    const FileBytes file = file_bytes(statements_);
    if (file.used() + margin > file_budget_.max_size_by_limit()) return Drops::kCauseMaxBytes;
    // If the application's tables have filled the disk, the few events beside them are still to be delivered.
    const bool may_help = may_have_purgeable_events_ || file.used() - file_budget_.application_table_bytes() > headroom;
    return may_help && file.room(file_budget_.max_size_by_disk()) < headroom * 3 / 4 ? Drops::kCauseDiskFull : nullptr;
  });
  return end != RemovalOutcome::interrupted;
}

// Removes a few events at a time for as long as `shortage` names a cause. Unneeded events go first. After that, only
// drop_oldest goes on: it takes the lowest class, and within a class the owed events before the waiting ones. It never
// drops a class that is higher than that of one of the incoming `events`. `allowed_rank` is the last rank that has
// passed this test, which saves repeating it.
Buffer::RemovalOutcome Buffer::remove_events_until_room(std::span<const NewEvent> events,
                                                        const ShortageCheck& shortage) {
  std::size_t allowed_rank = 0;
  while (const char* cause = shortage()) {
    if (removals_left_ == 0) return RemovalOutcome::interrupted;
    if (may_have_purgeable_events_) {
      purge_unneeded_events();
      continue;
    }
    if (bounds_.on_full != OnFull::drop_oldest) return RemovalOutcome::nothing_left;
    const DropCandidates owed =
        may_have_subscriber_backlog_ ? next_to_drop(DropStage::finished, kRowsPerRemoval) : DropCandidates{};
    may_have_subscriber_backlog_ = !owed.ids.empty();
    const DropCandidates waiting =
        owed.ids.empty() || owed.rank != 0 ? next_to_drop(DropStage::waiting, kRowsPerRemoval) : owed;
    const bool takes_owed = !owed.ids.empty() && (waiting.ids.empty() || owed.rank <= waiting.rank);
    const DropCandidates& next = takes_owed ? owed : waiting;
    if (next.ids.empty()) return RemovalOutcome::nothing_left;
    bounds_.drops->cause = cause;
    if (next.rank > allowed_rank && has_higher_class_than_any(next, events))
      return RemovalOutcome::blocked_by_higher_class;
    allowed_rank = next.rank;
    // One large event may make all the room, and the small ones behind it would then be lost for nothing.
    for (const std::int64_t id : next.ids) {
      drop(takes_owed ? DropStage::finished : DropStage::waiting, {{id}, next.rank});
      if (shortage() == nullptr) break;
    }
    --removals_left_;
  }
  return RemovalOutcome::has_room;
}

// On a full disk, a plain INSERT succeeds only if it finds free pages in the file. There must be as many as the WAL can
// hold, or the file would grow into the headroom bit by bit, and leave none for the WAL.
bool is_short_of_space(Statements& statements, const Bounds& bounds) {
  if (!bounds.any()) return false;
  const FileSizeBudget room(statements, bounds.db, bounds.max_bytes);
  const FileBytes file = file_bytes(statements);
  return file.used() > room.max_size_by_limit() || file.room(room.max_size_by_disk()) < room.disk().headroom() / 2;
}

void Buffer::note_inserted(std::span<const AppendResult> results) {
  for (const AppendResult& result : results) {
    if (result.status != AppendStatus::inserted) continue;
    ++inserted_count_;
    if (unfinished_count_) ++*unfinished_count_;
  }
}

void Buffer::drop_new(const NewEvent& event, std::int64_t id) {
  drop(DropStage::waiting, {{id}, bounds_.drop_order->rank_of(statements_, event)});
  --inserted_count_;
}

void Buffer::enforce_max_events() {
  if (bounds_.max_events == 0 || inserted_count_ == 0) return;
  if (!unfinished_count_) unfinished_count_ = static_cast<std::uint64_t>(statements_.integer(texts::count_unsettled));
  if (*unfinished_count_ <= bounds_.max_events) return;
  const bool drops = bounds_.on_full == OnFull::drop_oldest;
  const auto leased = static_cast<std::uint64_t>(drops ? statements_.integer(texts::count_leased) : 0);
  const std::uint64_t places = backends::effective_buffer_capacity(bounds_.max_events, leased, inserted_count_);
  while (*unfinished_count_ > places) {
    const DropCandidates next =
        drops ? next_to_drop(DropStage::waiting, static_cast<std::int64_t>(*unfinished_count_ - places))
              : DropCandidates{};
    if (next.ids.empty())
      throw BufferFull("it holds max_events=" + std::to_string(bounds_.max_events) +
                       " events that are not delivered yet; nothing was written");
    bounds_.drops->cause = Drops::kCauseMaxEvents;
    drop(DropStage::waiting, next);
  }
}

// Returns whether the store is more than half full of unfinished events, by `max_events`, by `max_bytes` or by the
// disk. A count takes time in proportion to the backlog, so the last answer is reused until an eighth as many events
// have been appended or delivered.
bool DropRisk::is_drop_likely_soon(Statements& statements, const Bounds& bounds, std::size_t events) {
  if (bounds.on_full != OnFull::drop_oldest || !bounds.any()) return false;
  const std::int64_t last_id = last_event_id(statements);
  const std::uint64_t added =
      static_cast<std::uint64_t>(last_id) - static_cast<std::uint64_t>(std::exchange(last_id_, last_id));
  events_until_recount_ -= std::min(events_until_recount_, std::min(events_until_recount_, added) + events);
  if (events_until_recount_ > 0) return is_drop_likely_soon_;
  const std::int64_t held = statements.integer(texts::count_unsettled);
  events_until_recount_ = static_cast<std::uint64_t>(held) / 8;
  const auto are_most_unfinished = [&] {
    Statement& finished = get_with_unneeded_condition(statements, texts::finished, {});
    return std::ssize(integers(finished.add(std::numeric_limits<std::int64_t>::max(), held))) < held;
  };
  // Claims on most of the file would leave nothing to drop, and new events would be refused.
  const bool has_room_for_claims = static_cast<std::uint64_t>(held) > 2 * events;
  const auto is_half_full = [&] {
    const FileSizeBudget room(statements, bounds.db, bounds.max_bytes);
    const FileBytes file = file_bytes(statements);
    return file.room(room.max_size_by_limit()) < static_cast<std::int64_t>(bounds.max_bytes / 2) ||
           file.room(room.max_size_by_disk()) < file.used();
  };
  is_drop_likely_soon_ = (bounds.max_events != 0 && static_cast<std::uint64_t>(held) > bounds.max_events / 2) ||
                         (has_room_for_claims && is_half_full() && are_most_unfinished());
  return is_drop_likely_soon_;
}

// Estimates how many more events with such a payload the store takes before it refuses one, or returns SIZE_MAX if it
// knows no limit. The bytes limit the result only while there are unfinished events and nothing can be purged.
std::size_t event_capacity_left(Statements& statements, const Bounds& bounds, std::uint64_t payload_bytes) {
  constexpr std::uint64_t kUsualEvent = 1024;
  if (bounds.on_full == OnFull::drop_oldest || !bounds.any()) return SIZE_MAX;
  const auto held = static_cast<std::uint64_t>(statements.integer(texts::count_unsettled));
  std::uint64_t room = bounds.max_events == 0 ? SIZE_MAX : bounds.max_events - std::min(held, bounds.max_events);
  const std::int64_t needed = file_bytes_for(payload_bytes + kUsualEvent);
  FileSizeBudget file(statements, bounds.db, bounds.max_bytes);
  file.set_expected_wal_bytes(needed);
  const auto usual_events = [&] {
    const auto free = static_cast<std::uint64_t>(std::max<std::int64_t>(0, file.bytes_left() - kPageSlack));
    return 1 + free / (2 * std::max(payload_bytes, kUsualEvent));
  };
  if (held > 0 && usual_events() <= room && !has_purgeable_events(statements)) {
    if (file.bytes_left() < needed) file.measure();
    room = file.bytes_left() < needed ? 0 : std::min(room, usual_events());
  }
  return static_cast<std::size_t>(std::min<std::uint64_t>(room, SIZE_MAX));
}

}  // namespace waybill::sqlite
