// Implements RemovableRowFinder, which finds the finished events that are old enough to be archived or purged ("due"
// here). It walks the table by primary key, and remembers the oldest finish time in each range of keys so that it can
// skip ranges with nothing due.
//
// The ranges are saved in a note between two walks. A "page" is the rows that one statement reads. A "window"
// is a run of consecutive pages, whose due keys are collected and then removed in batches. A due row may still not be
// removable, because a subscription needs it or it is locked. A RemovalScope says where to look: `{}` is everywhere,
// `{keys, false}` is only that range of the table, and `{std::nullopt}` is only what a purge deletes besides, such as
// the archive.

#include "features/retention/removable_row_finder.hpp"

#include <limits>

#include "core/internal/notes.hpp"
#include "core/internal/wait.hpp"
#include "sql/referenced_rows.hpp"
#include "sql/times/stored_ages.hpp"

namespace waybill::backends {
namespace {

constexpr std::size_t kMaxFinishTimeRanges = 64;
/// Where due rows are sparse, a window grows to at most this many pages. That bounds what one transaction searches.
constexpr std::size_t kMaxPagesPerWindow = 20;
/// A walk may reread this many rows for each due row that it finds without being throttled.
constexpr std::int64_t kFreeRereadsPerDueRow = 10;

Statement& finish_times_of(Table& table, const KeyBounds& keys, std::size_t limit) {
  if (Statement* theirs = table.finish_times_query(keys, limit)) return *theirs;
  return bind_key_range_query(table, {table.upkeep(), table.upkeep().text("finish_times")}, keys, std::nullopt, limit);
}

KeyBound key_of_row(const Statement& row, std::size_t columns) {
  KeyBound key(columns);
  int column = 0;
  for (KeyValue& value : key) {
    value.type = row.type(column);
    value.text =
        value.type == Statement::Type::integer ? std::to_string(row.integer(column)) : std::string(row.text(column));
    ++column;
  }
  return key;
}

/// Returns the keys of the first rows within `keys` that finished before `before`, and moves `keys.after` behind the
/// rows that were read. Returns nullopt if there are no more rows.
std::optional<std::vector<KeyBound>> take_due_keys(Table& table, KeyBounds& keys, Timestamp before) {
  constexpr std::size_t kRows = 1000;
  const std::size_t columns = table.range_key_column_count();
  std::vector<KeyBound> due;
  KeyBound last = keys.after;
  for (const Query row(finish_times_of(table, keys, kRows)); row->next();) {
    last = key_of_row(*row, columns);
    if (row->optional_time(static_cast<int>(columns)).value_or(Timestamp::max()) < before) due.push_back(last);
  }
  if (last == keys.after) return std::nullopt;
  keys.after = std::move(last);
  return due;
}

}  // namespace

std::size_t remove_unreferenced(OpenStore& store, const KeyBounds& keys, Timestamp before, std::size_t limit,
                                const std::function<std::size_t(const KeyBounds&, std::size_t)>& remove) {
  constexpr std::size_t kMaxRefusedRows = 256;
  const auto with_advice = [](const RowReferencedError& error) {
    return RowReferencedError(
        error.code(),
        error.what() +
            std::string("; to have such events passed over, grant "
                        "SELECT on the referring table, and on MySQL or MariaDB REFERENCES on the database"));
  };
  try {
    return remove(keys, limit);
  } catch (const RowReferencedError& error) {
    if (store.guarded("purge", [&] { return store.table().range_key_column_count(); }) == 0) throw with_advice(error);
  }
  std::size_t removed = 0;
  std::size_t refused = 0;
  for (KeyBounds unread = keys; removed < limit;) {
    KeyBounds batch = unread;
    const auto due = store.read("purge", [&] { return take_due_keys(store.table(), unread, before); });
    if (!due) break;
    // A batch halves at a refusal, and doubles after a success.
    std::size_t size = due->size();
    for (std::span rest(*due); !rest.empty() && removed < limit;) {
      size = std::min({size, rest.size(), limit - removed});
      batch.last = rest[size - 1];
      std::size_t next_size = 1;
      try {
        removed += remove(batch, size);
        next_size = 2 * size;
      } catch (const RowReferencedError& error) {
        if (size > 1) {
          size /= 2;
          continue;
        }
        if (++refused > kMaxRefusedRows) throw with_advice(error);
      }
      batch.after = batch.last;
      rest = rest.subspan(std::exchange(size, next_size));
    }
  }
  return removed;
}

// A key_column_count_ of 0 means that the table's key can't be searched by ranges, so the whole table is searched.
bool RemovableRowFinder::has_any(Removal removal, Timestamp before) {
  begin_walk(removal, before);
  return is_walking_ = key_column_count_ != 0 ? find_due_window() || can_remove({std::nullopt}) : can_remove({});
}

// A batch is the range of keys that covers the window's next `limit` due rows. Batches are tried until one removes
// something. After the last window, a purge goes on to the archive.
std::size_t RemovableRowFinder::remove_next_batch(Removal removal, Timestamp before, std::size_t limit,
                                                  const RemoveBatch& remove) {
  // The flag is cleared first, so that the call after an exception begins a new walk.
  if (!std::exchange(is_walking_, false) || removal != removal_ || before != finished_before_)
    begin_walk(removal, before);
  if (key_column_count_ == 0) return remove({}, limit);
  std::size_t removed = 0;
  while (removed == 0 && (rows_left_in_batch_ != 0 || !unbatched_due_keys_.empty() || find_due_window())) {
    if (rows_left_in_batch_ == 0) {
      rows_left_in_batch_ = std::min(limit, unbatched_due_keys_.size());
      batch_keys_.after = std::exchange(batch_keys_.last, unbatched_due_keys_[rows_left_in_batch_ - 1]);
      unbatched_due_keys_.erase(unbatched_due_keys_.begin(),
                                unbatched_due_keys_.begin() + static_cast<std::ptrdiff_t>(rows_left_in_batch_));
    }
    removed = remove({batch_keys_, false}, std::min(limit, rows_left_in_batch_));
    rows_left_in_batch_ -= removed;
    if (removed == 0) postpone_window(std::exchange(rows_left_in_batch_, 0));
  }
  if (removed == 0 && removal == Removal::purge) removed = remove({std::nullopt}, limit);
  is_walking_ = removed != 0;
  return removed;
}

// The oldest rows usually have the lowest keys, so the sample begins there. If that part is filled with events that are
// unfinished or that a subscription still needs, the saved ranges say where else to look. The table and the archive are
// queried separately, since a missing archive is itself a reason why rows stay in the table.
std::size_t RemovableRowFinder::sample_overdue(Removal removal, Timestamp before, std::size_t rows) {
  removal_ = removal;
  finished_before_ = before;
  walk_started_at_ = repository_.now();
  const auto if_readable = [](const auto& count) {
    return tolerating({ErrorCode::denied, ErrorCode::schema, ErrorCode::invalid}, count);
  };
  const std::size_t in_table = if_readable([&]() -> std::size_t {
    key_column_count_ = store_.guarded(operation_name(), [&] { return store_.table().range_key_column_count(); });
    if (key_column_count_ == 0) return 0;
    if (const std::size_t at_front = count_due_after({}, rows); at_front != 0) return at_front;
    load_ranges();
    std::size_t due = 0;
    while (due + 1 < ranges_.size() && ranges_[due].oldest_finish_time >= before) ++due;
    return due == 0 ? 0 : count_due_after(ranges_[due - 1].last_key, rows);
  });
  if (in_table != 0 || removal == Removal::archive) return in_table;
  return if_readable([&] {
    return store_.read(operation_name(),
                       [&] { return count_finished(store_.table(), removal, before, rows, {std::nullopt}); });
  });
}

std::size_t RemovableRowFinder::count_due_after(const KeyBound& after, std::size_t rows) {
  const Page page = read_page({after, {}}, static_cast<std::int64_t>(rows));
  if (page.due_keys.empty()) return 0;
  const RemovalScope scope{KeyBounds{after, page.due_keys.back()}, false};
  return store_.read(operation_name(),
                     [&] { return count_finished(store_.table(), removal_, finished_before_, rows, scope); });
}

void RemovableRowFinder::begin_walk(Removal removal, Timestamp before) {
  is_walking_ = false;
  removal_ = removal;
  finished_before_ = before;
  walk_started_at_ = repository_.now();
  next_range_index_ = rows_left_in_batch_ = 0;
  unbatched_due_keys_.clear();
  reread_rows_ = 0;
  key_column_count_ = store_.guarded(operation_name(), [&] {
    if (removal == Removal::archive) store_.table().require(Table::Use::archive);
    return store_.table().range_key_column_count();
  });
  if (key_column_count_ == 0 || throttle().is_paused_at(finished_before_)) return;
  load_ranges();
  if (ranges_.size() == 1) return;
  // Check the saved ranges against the table's first page, and discard them if that page has removable rows which they
  // rule out. That happens when times were set back by hand, or when a subscription no longer needs old events. They
  // are also discarded if the page can't be read, since the key's type may have changed. An error with another cause
  // will be thrown by the next read.
  try {
    const Page first = read_page({{}, ranges_.front().last_key});
    if (ranges_.front().oldest_finish_time < finished_before_ || first.due_keys.empty() ||
        !can_remove({KeyBounds{{}, first.due_keys.back()}, false}))
      return;
  } catch (const StorageError& error) {
    if (error.code() == ErrorCode::busy || error.code() == ErrorCode::unavailable) throw;
  }
  ranges_.assign(1, {});
}

// The entry has, for each range but the last, the type and value of each column of its last key, its number of rows,
// and its oldest finish time.
void RemovableRowFinder::load_ranges() {
  saved_text_ = (notes::kDueRanges + operation_name()).read(repository_);
  ranges_.clear();
  for (NoteReader words(saved_text_); words.has_more();) {
    FinishTimeRange range{KeyBound(key_column_count_)};
    bool has_null = false;
    for (KeyValue& value : range.last_key) {
      value = {static_cast<Statement::Type>(words.number()), words.bytes()};
      has_null = has_null || value.is_null();
    }
    range.row_count = std::clamp<std::int64_t>(words.number(), 0, std::numeric_limits<std::int32_t>::max());
    range.oldest_finish_time = Timestamp{Duration{words.number()}};
    if (!words.is_valid() || has_null) break;
    // The clock was wrong.
    if (is_ahead(range.oldest_finish_time, walk_started_at_)) range.oldest_finish_time = Timestamp::min();
    ranges_.push_back(std::move(range));
  }
  ranges_.emplace_back();  // New rows go to the end, so that is always read.
}

void RemovableRowFinder::save_ranges() {
  std::string text;
  std::int64_t rows = 0;
  for (const FinishTimeRange& range : ranges_) {
    rows += range.row_count;
    if (range.last_key.empty()) break;
    for (const KeyValue& value : range.last_key) {
      append_number_word(text, static_cast<std::int64_t>(value.type));
      append_hex_word(text, value.text);
    }
    append_number_word(text, range.row_count);
    append_number_word(text, range.oldest_finish_time.time_since_epoch().count());
  }
  if (rows < kMinRowsForNote) text.clear();
  if (text != saved_text_)
    tolerating({ErrorCode::full, ErrorCode::denied},
               [&] { (notes::kDueRanges + operation_name()).write(repository_, text); });
  saved_text_ = std::move(text);
}

// Reads the first `size` rows within `keys`. The query returns the key's columns and then the finish time, which is
// NULL for an unfinished row. Such a row can only finish from now on, so the range's `oldest_finish_time` begins as the
// time of this walk. If the page is full, its range ends at its last row.
RemovableRowFinder::Page RemovableRowFinder::read_page(const KeyBounds& keys, std::int64_t size) {
  Page page;
  store_.read(operation_name(), [&] {
    page = {{keys.last, 0, walk_started_at_}};
    std::int64_t rows = 0;
    for (const Query row(finish_times_of(store_.table(), keys, static_cast<std::size_t>(size))); row->next();) {
      const Timestamp finished = row->optional_time(static_cast<int>(key_column_count_)).value_or(Timestamp::max());
      Timestamp& oldest =
          finished < finished_before_ ? page.oldest_due_finish_time : page.remaining_range.oldest_finish_time;
      oldest = std::min(oldest, finished);
      if (finished < finished_before_) page.due_keys.push_back(key_of_row(*row, key_column_count_));
      if (++rows < size) continue;
      KeyBound last = key_of_row(*row, key_column_count_);
      page.is_full = last != keys.last && last != keys.after;
      if (page.is_full) page.remaining_range.last_key = std::move(last);
    }
    page.remaining_range.row_count = rows - std::ssize(page.due_keys);
  });
  return page;
}

bool RemovableRowFinder::can_remove(const RemovalScope& scope) {
  return store_.read(operation_name(),
                     [&] { return count_finished(store_.table(), removal_, finished_before_, 1, scope); }) != 0;
}

// Advances to the next window that has a removable row. At the end of the table, saves the ranges and returns false.
bool RemovableRowFinder::find_due_window() {
  if (throttle().is_paused_at(finished_before_)) return false;
  for (merge_visited_ranges(); next_range_index_ < ranges_.size(); merge_visited_ranges()) {
    if (ranges_[next_range_index_].oldest_finish_time >= finished_before_) {
      ++next_range_index_;
      continue;
    }
    read_window();
    if (unbatched_due_keys_.empty()) continue;
    if (can_remove({KeyBounds{batch_keys_.last, unbatched_due_keys_.back()}, false})) return true;
    postpone_window(unbatched_due_keys_.size());
    unbatched_due_keys_.clear();
  }
  save_ranges();
  throttle().start_pause(finished_before_, reread_rows_, longest_delay());
  return false;
}

// Reads pages from ranges_[next_range_index_] on, and replaces the ranges by what it finds. A full page splits its
// range in two.
void RemovableRowFinder::read_window() {
  const auto passed = [&] { return next_range_index_ == 0 ? KeyBound{} : ranges_[next_range_index_ - 1].last_key; };
  window_begin_ = next_range_index_;
  batch_keys_.last = passed();
  oldest_due_finish_time_ = Timestamp::max();
  do {
    Page page = read_page({passed(), ranges_[next_range_index_].last_key});
    if (ranges_[next_range_index_].oldest_finish_time != Timestamp::min())
      reread_rows_ += page.remaining_range.row_count;
    reread_rows_ -= kFreeRereadsPerDueRow * std::ssize(page.due_keys);
    for (KeyBound& key : page.due_keys) unbatched_due_keys_.push_back(std::move(key));
    oldest_due_finish_time_ = std::min(oldest_due_finish_time_, page.oldest_due_finish_time);
    if (page.is_full) ranges_.emplace(ranges_.begin() + static_cast<std::ptrdiff_t>(next_range_index_));
    ranges_[next_range_index_++] = std::move(page.remaining_range);
  } while (!unbatched_due_keys_.empty() && std::ssize(unbatched_due_keys_) < kMaintenancePageRows / 2 &&
           next_range_index_ - window_begin_ < kMaxPagesPerWindow && next_range_index_ < ranges_.size() &&
           ranges_[next_range_index_].oldest_finish_time < finished_before_);
}

// Due rows may stay for a long time, because a subscription still needs them or because they are locked. To avoid
// reading them in every pass, their ranges are tried again after as long as the rows are already overdue, and after a
// tenth of the retention at the latest.
void RemovableRowFinder::postpone_window(std::size_t rows) {
  const Timestamp again =
      finished_before_ + (finished_before_ - std::max(oldest_due_finish_time_, finished_before_ - longest_delay()));
  for (std::size_t at = window_begin_; at < next_range_index_; ++at)
    ranges_[at].oldest_finish_time = std::min(ranges_[at].oldest_finish_time, again);
  ranges_[window_begin_].row_count += static_cast<std::int64_t>(rows);
}

// Keeps the note small by merging neighbouring ranges that the walk has visited. It picks the pair with the
// fewest rows in relation to the time until it is due, so only ranges that are read late become large. A large range is
// split again when it is read.
void RemovableRowFinder::merge_visited_ranges() {
  const auto micros = [](Timestamp time) { return static_cast<double>(time.time_since_epoch().count()); };
  const auto loss_at = [&](std::size_t at) {
    const FinishTimeRange &first = ranges_[at], &second = ranges_[at + 1];
    const double until_due =
        micros(std::min(first.oldest_finish_time, second.oldest_finish_time)) - micros(finished_before_);
    return first.row_count == 0 ? 0
                                : static_cast<double>(first.row_count + second.row_count) / std::max(until_due, 1.0);
  };
  while (true) {
    const std::size_t closed = std::min(next_range_index_, ranges_.size() - 1);
    std::size_t best = 0;
    for (std::size_t at = 1; at + 1 < closed; ++at)
      if (loss_at(at) < loss_at(best)) best = at;
    if (closed < 2 || (closed <= kMaxFinishTimeRanges && loss_at(best) != 0)) return;
    ranges_[best + 1].row_count += ranges_[best].row_count;
    ranges_[best + 1].oldest_finish_time =
        std::min(ranges_[best].oldest_finish_time, ranges_[best + 1].oldest_finish_time);
    ranges_.erase(ranges_.begin() + static_cast<std::ptrdiff_t>(best));
    --next_range_index_;
  }
}

}  // namespace waybill::backends
