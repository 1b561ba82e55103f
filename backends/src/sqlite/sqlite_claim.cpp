#include "sqlite/sqlite_claim.hpp"

#include <algorithm>

#include "core/internal/sorting.hpp"
#include "core/internal/write_once_table.hpp"
#include "sql/counters.hpp"
#include "sql/event_row.hpp"
#include "sqlite/sqlite_types.hpp"
#include "sqlite/sqlite_writer.hpp"
#include "sqlite/times/sqlite_units.hpp"
#include "waybill_sql_sqlite.hpp"

namespace waybill::sqlite {
namespace {

namespace texts = sql::sqlite;
using backends::Hold;

constexpr std::string_view kByteKeys = "byte_keys";  // a counter, so that the next relay knows as well

// What a constrained scan looks at: columns of the row's front, in this order.
constexpr std::string_view kLean =
    "id, next_retry_time, aggregate_type, aggregate_id, publish_channel, topic, event_type, routing_key, "
    "next_retry_time IS NOT NULL AND {scheduled}";
constexpr int kIsScheduledColumn = 8;
constexpr int kIsDueColumn = 9;  // behind kLean in aggregate_run and held_run
constexpr std::string_view kAggregateOnly = "id, next_retry_time, aggregate_type, aggregate_id";
constexpr std::string_view kPlace = "id, next_retry_time";
constexpr std::string_view kWhole = "{columns}";

std::string aggregate_key(const Statement& lean_row) {
  std::string key(lean_row.text(2));
  key += '\0';
  key += lean_row.text(3);
  return key;
}

}  // namespace

std::optional<std::int64_t> ClaimScanner::Aggregate::next_of_run() const {
  if (!run) return std::nullopt;
  const auto next = std::upper_bound(run->begin(), run->end(), last_taken);
  return next == run->end() ? std::nullopt : std::optional(*next);
}

void ClaimScanner::start_over() noexcept {
  ClaimPasses::start_over();
  scheduled_order_.forget();
}

void ClaimScanner::note_change() noexcept {
  cursor_.note_change();
  if (is_midway()) timed_changed_ = true;
}

ClaimResult ClaimScanner::claim(const ClaimRequest& request, Timestamp now, bool writes) {
  writes_ = writes;
  odd_.clear();
  units_unsure_ = units_unsure_ && statements_.texts().is_outbox() && !put_due_times_in_units(statements_, now);
  try {
    return run_passes(request, now);
  } catch (const StorageError& error) {
    if (error.code() == ErrorCode::schema) order_index_.forget();  // A tool may have rebuilt the table without it.
    throw;
  }
}

bool ClaimScanner::begin_passes() {
  aggregates_.clear();
  holding_.begin_claim(*request_, now_);
  scheduled_order_.begin_claim(*request_, now_);
  walks_retries_ = false;
  reads_front_ = request_->ordering == Ordering::aggregate && !order_index_.is_whole();
  front_end_ = kNoStart;
  front_room_ = request_->limit + kQuantum;
  byte_keys_ = request_->ordering == Ordering::aggregate && counter(statements_, kByteKeys) != 0;
  if (!request_->partitions.all()) constrained_ = true;
  return true;
}

void ClaimScanner::end_passes() {
  if (reads_front_ && (front_room_ == 0 || cursor_.engaged())) {
    order_index_.ask_for_whole();
    start_over();  // The walks have passed over events that may be free.
    result_.more = true;
  }
  // A walk takes several claims, and no wake-up tells of a commit that came between two of them.
  // Only a claim that takes new events sweeps them, so any other would find the sweep due again and again.
  if (!result_.more && std::exchange(timed_changed_, false))
    result_.rescan_in = Duration{0};
  else if (!result_.more && takes_new_)
    result_.rescan_in = cursor_.sweep_due_in(now_);
  if (result_.events.size() < request_->limit)
    result_.next_due = first_time(statements_.get(texts::next_due).add(now_));
  sort_items(result_.events, [](const Event& a, const Event& b) { return a.id < b.id; });
}

std::vector<ClaimScanner::Place> ClaimScanner::list_due_retries(std::size_t most) {
  std::vector<Place> due;
  Statement& scan = statements_.get(texts::claim_retries, kPlace.data(), {{"what", kPlace}});
  for (const Query row(scan.add(now_, Place{}.time, Place{}.id)); due.size() < most && row->next();)
    due.push_back({Timestamp{Duration{row->integer(1)}}, row->integer(0)});
  return due;
}

std::vector<std::int64_t> ClaimScanner::list_new_events(std::size_t most) {
  std::vector<std::int64_t> ids;
  Statement& scan = statements_.get(texts::claim_new, kPlace.data(), {{"what", kPlace}});
  for (const Query row(scan.add(kNoStart, kNoEnd)); ids.size() < most && row->next();) ids.push_back(row->integer(0));
  return ids;
}

void ClaimScanner::take_listed(std::span<const std::int64_t> ids) {
  std::vector<Event> found;
  for (const std::int64_t id : ids)
    if (const Query row(statements_.get(texts::find_by_id).add(id));
        row->next() && takes_listed(*request_, backends::read_event(*row)))
      found.push_back(read(*row));
  take(std::move(found));
}

Event ClaimScanner::read(const Statement& row) {
  if (has_invalid_token_columns(row)) odd_.push_back(row.integer(0));
  Event event = backends::read_event(row);
  budget_.take(event);
  return event;
}

void ClaimScanner::note_key_types(const Statement& row) {
  if (request_->ordering == Ordering::none || byte_keys_ ||
      (row.type(2) != Statement::Type::bytes && row.type(3) != Statement::Type::bytes))
    return;
  add_to_counter(statements_, kByteKeys, 1);
  byte_keys_ = true;
}

void ClaimScanner::take(std::vector<Event> events) {
  if (events.empty()) return;
  note_written(events);
  for (Event& event : events) {
    if (!odd_.empty() && std::erase(odd_, event.id) != 0) event = mended(statements_, event.id);
    if (statements_.texts().is_outbox() && put_in_units(event, now_)) write_times(statements_, event);
  }
  if (writes_) {
    // One statement for all: opening its cursors costs SQLite more than a row.
    Statement& rows = statements_.get(update_for(statements_, texts::claim_rows, events.size()));
    rows.add(request_->owner, now_ + request_->lease, now_).add_list(events, std::mem_fn(&Event::id));
    if (rows.run() != events.size())
      throw StorageError(ErrorCode::corrupt, "claim: an index and its table disagree; run `waybill doctor`");
  }
  add_claimed(std::move(events));
}

void ClaimScanner::read_whole(const Statement& lean_row, std::vector<Event>& found) {
  const Query row(statements_.get(texts::find_by_id).add(lean_row.integer(0)));
  if (row->next()) found.push_back(read(*row));
}

std::size_t ClaimScanner::take_places(std::vector<Event> found, std::size_t most) {
  const std::size_t places = budget_.pass().spent() ? most : found.size();
  take(std::move(found));
  return places;
}

// Rows are read to the end of the batch before the first is updated: an index must not change under its own scan.
bool ClaimScanner::take_all(Statement& scan, std::size_t most) {
  std::vector<Event> found;
  for (const Query query(scan); has_room(found, most) && query->next();) found.push_back(read(*query));
  return take_places(std::move(found), most) < most;
}

ClaimScanner::TimedWalk ClaimScanner::walk_timed(Source source, Place from, std::size_t most) {
  const std::string_view what = constrained_ ? kLean : kWhole;
  Statement& scan = statements_.get(source == Source::retries ? texts::claim_retries : texts::claim_scheduled,
                                    what.data(), {{"what", what}});
  scan.add(now_, from.time, from.id);
  if (!constrained_) return {from, 0, take_all(scan, most)};
  TimedWalk walk;
  std::vector<Event> found;
  walks_retries_ = source == Source::retries;
  for (const Query query(scan); has_room(found, most) && walk.passed < kQuantum;) {
    walk.at_end = !query->next();
    if (walk.at_end) break;
    if (may_take(*query))
      read_whole(*query, found);
    else if (++walk.passed == kQuantum)
      walk.last = {Timestamp{Duration{query->integer(1)}}, query->integer(0)};
  }
  walks_retries_ = false;
  take(std::move(found));
  return walk;
}

bool ClaimScanner::may_take(const Statement& row) {
  note_key_types(row);
  if (!request_->partitions.has(row.text(3)) || is_passed(row.integer(0))) return false;
  const std::optional<std::string> topic = row.optional_text(5);
  if (!accepts(request_->routes, row.text(4), topic)) {
    ++foreign_count_;
    return false;
  }
  if (quota_.limits() && !quota_.allows(row.text(4), topic, row.text(6), row.optional_text(7).value_or("")))
    return false;
  if (request_->ordering == Ordering::aggregate) {
    Aggregate& aggregate = aggregates_[aggregate_key(row)];
    if (aggregate.closed || blocked(row, aggregate)) return false;
    if (!walks_retries_ && !row.is_null(1) && holding_.was_overtaken(row.text(2), row.text(3), row.integer(0)))
      return false;
    aggregate.last_taken = row.integer(0);
  }
  quota_.take();
  return true;
}

// What this claim took of an aggregate is always its front, so only what stands between that and the row can block.
bool ClaimScanner::blocked(const Statement& row, Aggregate& aggregate) {
  const std::int64_t id = row.integer(0);
  if (aggregate.run) return aggregate.next_of_run() != id;
  std::optional<Hold> hold = holding_.reads_by_state() ? std::nullopt : earlier_hold(row, aggregate.last_taken, true);
  if (const auto* events = hold ? nullptr : holding_.of(row.text(2), row.text(3), id)) {
    const auto first = std::ranges::upper_bound(*events, aggregate.last_taken, {}, &OrderKey::id);
    hold = first == events->end() || first->id >= id ? Hold::none : first->is_scheduled ? Hold::due : Hold::by_id;
  } else {
    if (!hold) hold = earlier_hold(row, aggregate.last_taken, false);
    if (hold != Hold::by_id && reads_front_) {
      if (!read_front(id)) return true;
      const auto first = std::upper_bound(aggregate.new_ids.begin(), aggregate.new_ids.end(), aggregate.last_taken);
      if (first != aggregate.new_ids.end() && *first < id) return true;
    }
  }
  if (hold == Hold::by_id || hold == Hold::bad) return true;
  if (hold == Hold::none && row.integer(kIsScheduledColumn) == 0) return false;
  read_run(row, aggregate);
  return aggregate.next_of_run() != id;
}

void ClaimScanner::read_run(const Statement& row, Aggregate& aggregate) {
  std::vector<std::int64_t>& run = aggregate.run.emplace();
  if (reads_front_ && !read_front(kNoEnd)) return;
  std::map<backends::AggregateKey, std::vector<std::int64_t>> order;
  const auto entry = order.try_emplace({std::string(row.text(2)), std::string(row.text(3))}).first;
  scheduled_order_.read(order, reads_front_ ? &aggregate.new_ids : nullptr);
  run = std::move(entry->second);
  std::erase_if(run, [&](std::int64_t id) { return id <= aggregate.last_taken; });
  keep_rising(run, std::less{});
}

std::optional<Hold> ClaimScanner::earlier_hold(const Statement& row, std::int64_t after, bool may_give_up) {
  for (unsigned as_bytes = 0; as_bytes < (byte_keys_ ? 4U : 1U); ++as_bytes) {  // a bit for each part of the key
    Statement& earlier = statements_.get(reads_front_ ? texts::earlier_held : texts::earlier_unsettled).add(now_);
    (as_bytes & 1U) != 0 ? earlier.add_bytes(row.text(2)) : earlier.add(row.text(2));
    (as_bytes & 2U) != 0 ? earlier.add_bytes(row.text(3)) : earlier.add(row.text(3));
    for (const Query one(earlier.add(after, row.integer(0), request_->dead_head == DeadHead::block)); one->next();) {
      if (const Hold hold = backends::hold_of(*one, 0); hold != Hold::none) return hold;
      holding_.count_passed(1);
      if (may_give_up && holding_.reads_by_state()) return std::nullopt;
    }
  }
  return Hold::none;
}

bool ClaimScanner::read_front(std::int64_t id) {
  if (id <= front_end_) return true;
  Statement& scan = statements_.get(texts::claim_new, kAggregateOnly.data(), {{"what", kAggregateOnly}});
  for (const Query row(scan.add(front_end_, id)); row->next(); --front_room_) {
    if (front_room_ == 0) return false;
    front_end_ = row->integer(0);
    aggregates_[aggregate_key(*row)].new_ids.push_back(front_end_);
  }
  front_end_ = id;
  return true;
}

bool ClaimScanner::take_new() {
  if (left() == 0) return true;
  if (!constrained_)
    take_all(statements_.get(texts::claim_new, kWhole.data(), {{"what", kWhole}}).add(kNoStart, kNoEnd), left());
  else if (cursor_.take(*this, now_, left()))
    result_.more = true;
  return true;
}

ClaimScanner::Walk ClaimScanner::walk(std::int64_t after, std::int64_t until, std::size_t most) {
  // In id order a row that is not taken blocks all behind it: no need to ask again. Only within this walk: a retry in
  // front of it may still be taken.
  Walk walk;
  walk.last_id = after;
  foreign_count_ = 0;
  std::vector<Event> found;
  {
    const Query query(
        statements_.get(texts::claim_new, kLean.data(), {{"what", kLean}}).add(after == 0 ? kNoStart : after, until));
    while (has_room(found, most) && walk.walked < kQuantum) {
      walk.at_end = !query->next();
      if (walk.at_end) break;
      walk.last_id = query->integer(0);
      if (may_take(*query)) {
        read_whole(*query, found);
        continue;
      }
      ++walk.walked;
      if (request_->ordering == Ordering::aggregate) aggregates_[aggregate_key(*query)].closed = true;
    }
  }
  for (auto& [key, aggregate] : aggregates_) aggregate.closed = false;
  walk.foreign = foreign_count_;
  walk.taken = take_places(std::move(found), most);
  return walk;
}

std::size_t ClaimScanner::follow(std::span<const std::int64_t> hints, std::int64_t until, std::size_t most) {
  std::vector<Event> found;
  const std::string_view text = reads_front_ ? texts::held_run : texts::aggregate_run;
  // If the aggregate may begin with many scheduled events, the search begins at the settled one.
  std::optional<std::int64_t> from = holding_.reads_by_state() ? hints.back() : kNoStart;
  while (const std::optional<std::int64_t> first = std::exchange(from, std::nullopt)) {
    const Query run(statements_.get(text, kLean.data(), {{"what", kLean}}).add(now_, hints.back(), *first, until));
    while (has_room(found, most) && run->next() && run->integer(kIsDueColumn) != 0 &&
           (takes_new_ || !run->is_null(1))) {
      if (may_take(*run)) {
        read_whole(*run, found);
        continue;
      }
      // Among scheduled events, the next to go may be anywhere.
      const std::optional<std::int64_t> next = aggregates_[aggregate_key(*run)].next_of_run();
      if (next != first && next != run->integer(0)) from = next;
      break;
    }
  }
  return take_places(std::move(found), most);
}

}  // namespace waybill::sqlite
