#include "sqlite/space/sqlite_buffer.hpp"

#include <algorithm>
#include <limits>
#include <utility>
#include <vector>

#include "common/buffer_places.hpp"
#include "common/counters.hpp"
#include "common/subscription_changes.hpp"
#include "common/subscription_tables.hpp"
#include "sqlite/recovery/sqlite_losses.hpp"
#include "sqlite/salvage/sqlite_page_check.hpp"
#include "waybill_sql_sqlite.hpp"

namespace waybill::sqlite {
namespace {

namespace texts = sql::sqlite;

constexpr std::int64_t kBatch = 10;  // rows removed at a time: few more than needed, and little for the WAL

using Ids = std::vector<std::int64_t>;

void remove_finished(Statements& statements, backends::EventTable table, std::span<const std::int64_t> ids) {
  purge_rows(statements, table, counter(statements, "rollup_cursor"), ids);
  add_to_counter(statements, "rollup_turn", 1);
}

Ids first_finished(Statements& statements, std::string_view text, const std::string& unowed = {}) {
  return integers(unless_owed(statements, text, unowed).add(std::numeric_limits<std::int64_t>::max(), kBatch));
}

// The first counter has the size of the application's tables. The second has the bytes of events that may be dropped
// before that is measured again, since a measurement reads all of Waybill's pages.
constexpr std::string_view kApplicationBytes = "application_bytes";
constexpr std::string_view kUntilMeasured = "until_measured";

struct FileBytes {
  std::uint64_t size{0};
  std::uint64_t unused{0};
  [[nodiscard]] std::uint64_t used() const { return size - unused; }
};

FileBytes file_bytes(Statements& statements) {
  const auto number = [&](std::string_view pragma) { return static_cast<std::uint64_t>(statements.integer(pragma)); };
  const std::uint64_t page = number("PRAGMA page_size");
  return {number("PRAGMA page_count") * page, number("PRAGMA freelist_count") * page};
}

/// The application's tables count up to half of the file's share. Dropping events would not help against more.
std::uint64_t largest_file(Statements& statements, const Bounds& bounds) {
  const std::uint64_t share = bounds.max_bytes - wal_share(bounds.max_bytes);
  return std::max(share, static_cast<std::uint64_t>(counter(statements, kApplicationBytes)) + share / 2);
}

/// What the file may still grow by, or its free pages if they are more.
std::uint64_t free_bytes(Statements& statements, const Bounds& bounds) {
  const FileBytes file = file_bytes(statements);
  const std::uint64_t most = largest_file(statements, bounds);
  return std::max(most - std::min(most, file.size), file.unused);
}

/// Small systems build SQLite without dbstat. The file's own pages tell the same, but only of what is committed.
std::optional<std::int64_t> application_bytes_by_pages(sqlite3* db, const TableNames& own) {
  const std::optional<salvage::RawFile> file = salvage::RawFile::of(db);
  if (!file) return std::nullopt;
  salvage::TreeReader reader(*file);
  const salvage::Inspection found = salvage::inspect(*file, reader, &own);
  if (!found.first_damage.empty()) return std::nullopt;
  const std::int64_t pages = file->header().pages != 0 ? file->header().pages : file->pages();
  return (pages - salvage::page_number_at(file->read(1), 36) - found.tree_pages) * file->page_size();
}

/// Returns nothing if it can't be measured.
std::optional<std::int64_t> application_bytes(sqlite3* db) {
  Statements statements(driver_of(db));
  const TableNames own = own_tables(statements.driver());
  const std::vector<std::string_view> names(own.begin(), own.end());
  if (first_integer(statements.get(texts::has_other_tables).add_list(names)) == 0) return 0;
  const auto own_bytes = backends::tolerating(
      {ErrorCode::schema}, [&] { return first_integer(statements.get(texts::bytes_of_tables).add_list(names)); });
  if (!own_bytes) return application_bytes_by_pages(db, own);
  return static_cast<std::int64_t>(file_bytes(statements).used()) - *own_bytes;
}

void set_counter(Statements& statements, std::string_view name, std::int64_t value) {
  if (const std::int64_t change = value - counter(statements, name); change != 0)
    add_to_counter(statements, name, change);
}

/// B-tree pages are not full.
constexpr std::uint64_t file_bytes_for(std::uint64_t incoming) { return incoming * 2 + kPageSlack; }

}  // namespace

void purge_finished(Statements& statements, backends::EventTable table, std::span<const std::int64_t> ids) {
  if (ids.empty()) return;
  remove_finished(statements, table, ids);
  add_to_counter(statements, "purged", std::ssize(ids));
}

Buffer::Buffer(Statements& statements, const Bounds& bounds, std::optional<std::uint64_t> held)
    : statements_(statements), bounds_(bounds), held_(held) {
  if (bounds_.order != nullptr) bounds_.order->ensure_index(statements_);
}

Candidates Buffer::first(Stage stage, std::int64_t most, const std::string& unowed) {
  if (bounds_.order != nullptr) return bounds_.order->first(statements_, stage, most, unowed);
  if (stage == Stage::finished) return {first_finished(statements_, texts::finished, unowed)};
  return {integers(statements_.get(texts::drop_candidates).add(most))};
}

bool Buffer::outranks_any(const Candidates& stored, std::span<const NewEvent> events) {
  const auto is_lower = [&](const NewEvent& event) { return bounds_.order->rank_of(statements_, event) < stored.rank; };
  return std::any_of(events.begin(), events.end(), is_lower);
}

/// Purges a few events that nobody needs, archived ones first. Returns false when there is none.
bool Buffer::purge_unneeded() {
  if (!may_have_unneeded_) return false;
  Ids ids = first_finished(statements_, texts::old_archived);
  const auto table = ids.empty() ? backends::EventTable::main : backends::EventTable::archive;
  if (ids.empty()) {
    const std::string condition = unowed(statements_);
    ids = first(Stage::finished, kBatch, condition).ids;
    may_have_owed_ = !condition.empty();
  }
  purge_finished(statements_, table, ids);
  return may_have_unneeded_ = !ids.empty();
}

/// The events' queued deliveries go too, or they would fill the buffer. Held ones are left to a relay, since others may
/// stand behind them, and so are those of jobs.
void Buffer::drop(Stage stage, const Candidates& events) {
  const Ids& ids = events.ids;
  if (stage == Stage::finished) {
    remove_finished(statements_, backends::EventTable::main, ids);
  } else {
    statements_.remove(texts::delete_rows, ids);
    backends::erase_marks(statements_, ids);
    if (held_) *held_ -= ids.size();
  }
  dropped_ += ids.size();
  add_to_counter(statements_, "dropped", std::ssize(ids));
  set_counter_to_now(statements_, backends::kLastDropCounter);
  if (bounds_.order != nullptr) bounds_.order->count_dropped(statements_, events);
  if (statements_.texts().is_outbox() && backends::has_subscriptions(statements_, {}))
    for (const std::string_view text : {texts::count_lost, texts::drop_queued})
      statements_.get(text).add_list(ids).run();
}

bool Buffer::measure() {
  if (std::exchange(is_measured_, true)) return false;
  const std::int64_t bytes = application_bytes(bounds_.db).value_or(counter(statements_, kApplicationBytes));
  set_counter(statements_, kApplicationBytes, bytes);
  set_counter(statements_, kUntilMeasured, bytes == 0 ? 0 : static_cast<std::int64_t>(bounds_.max_bytes / 8));
  return true;
}

bool Buffer::make_room(std::span<const NewEvent> events, std::uint64_t bytes) {
  return free_until(events, [&] { return free_bytes(statements_, bounds_) >= file_bytes_for(bytes); });
}

bool Buffer::shrink() {
  // Some more is freed than is needed, so that the next transaction is not due at once.
  const auto has_room = [&] {
    return file_bytes(statements_).used() + kPageSlack + bounds_.max_bytes / 32 <= largest_file(statements_, bounds_);
  };
  if (!is_over_bound(statements_, bounds_)) return true;
  try {
    return free_until({}, has_room);
  } catch (const BufferFull&) {
    return false;
  }
}

bool Buffer::free_until(std::span<const NewEvent> events, const std::function<bool()>& has_room) {
  std::size_t allowed_rank = 0;
  while (bounds_.max_bytes != 0 && !has_room()) {
    if (purge_unneeded()) continue;
    const std::int64_t until_measured = counter(statements_, kUntilMeasured);
    if (until_measured == 0 && measure()) continue;
    const bool drops = bounds_.on_full == OnFull::drop_oldest;
    const Candidates owed = drops && may_have_owed_ ? first(Stage::finished, kBatch) : Candidates{};
    may_have_owed_ = !owed.ids.empty();
    const Candidates waiting = drops && (owed.ids.empty() || owed.rank != 0) ? first(Stage::waiting, kBatch) : owed;
    const bool takes_owed = !owed.ids.empty() && (waiting.ids.empty() || owed.rank <= waiting.rank);
    const Candidates& next = takes_owed ? owed : waiting;
    if (next.ids.empty() && measure()) continue;
    if (next.ids.empty())
      throw BufferFull("max_bytes=" + std::to_string(bounds_.max_bytes) + " is used up by events not delivered yet" +
                       (counter(statements_, kApplicationBytes) == 0 ? "" : " and the file's other tables") +
                       "; nothing was written");
    if (next.rank > allowed_rank && outranks_any(next, events)) return false;
    allowed_rank = next.rank;
    const std::uint64_t used = until_measured == 0 ? 0 : file_bytes(statements_).used();
    drop(takes_owed ? Stage::finished : Stage::waiting, next);
    if (until_measured == 0) continue;
    const auto freed = static_cast<std::int64_t>(used - file_bytes(statements_).used());
    set_counter(statements_, kUntilMeasured, std::max<std::int64_t>(until_measured - freed, 0));
  }
  return true;
}

bool is_over_bound(Statements& statements, const Bounds& bounds) {
  return bounds.max_bytes != 0 && file_bytes(statements).used() > largest_file(statements, bounds);
}

void Buffer::note_inserted(std::span<const AppendResult> results) {
  for (const AppendResult& result : results) {
    if (result.status != AppendStatus::inserted) continue;
    ++inserted_;
    if (held_) ++*held_;
  }
}

void Buffer::drop_new(const NewEvent& event, std::int64_t id) {
  drop(Stage::waiting, {{id}, bounds_.order->rank_of(statements_, event)});
  --inserted_;
}

void Buffer::enforce_max_events() {
  if (bounds_.max_events == 0 || inserted_ == 0) return;
  if (!held_) held_ = static_cast<std::uint64_t>(statements_.integer(texts::count_unsettled));
  if (*held_ <= bounds_.max_events) return;
  const bool drops = bounds_.on_full == OnFull::drop_oldest;
  const auto leased = static_cast<std::uint64_t>(drops ? statements_.integer(texts::count_leased) : 0);
  const std::uint64_t places = backends::buffer_places(bounds_.max_events, leased, inserted_);
  while (*held_ > places) {
    const Candidates next = drops ? first(Stage::waiting, static_cast<std::int64_t>(*held_ - places)) : Candidates{};
    if (next.ids.empty())
      throw BufferFull("it holds max_events=" + std::to_string(bounds_.max_events) +
                       " events that are not delivered yet; nothing was written");
    drop(Stage::waiting, next);
  }
}

// A count takes time in proportion to the backlog, so it is repeated only when an eighth of that has changed.
bool DropRisk::is_near(Statements& statements, const Bounds& bounds, std::size_t events) {
  if (bounds.on_full != OnFull::drop_oldest || (bounds.max_events == 0 && bounds.max_bytes == 0)) return false;
  const std::int64_t last_id = last_event_id(statements);
  const std::uint64_t added =
      static_cast<std::uint64_t>(last_id) - static_cast<std::uint64_t>(std::exchange(last_id_, last_id));
  until_count_ -= std::min(until_count_, std::min(until_count_, added) + events);
  if (until_count_ > 0) return is_near_;
  const std::int64_t held = statements.integer(texts::count_unsettled);
  until_count_ = static_cast<std::uint64_t>(held) / 8;
  const auto are_most_unfinished = [&] {
    Statement& finished = unless_owed(statements, texts::finished, {});
    return std::ssize(integers(finished.add(std::numeric_limits<std::int64_t>::max(), held))) < held;
  };
  // Claims on most of the file would leave nothing to drop, and new events would be refused.
  const bool has_room_for_claims = static_cast<std::uint64_t>(held) > 2 * events;
  is_near_ = (bounds.max_events != 0 && static_cast<std::uint64_t>(held) > bounds.max_events / 2) ||
             (bounds.max_bytes != 0 && has_room_for_claims && free_bytes(statements, bounds) < bounds.max_bytes / 2 &&
              are_most_unfinished());
  return is_near_;
}

std::size_t room_within(Statements& statements, const Bounds& bounds, std::uint64_t payload_bytes) {
  constexpr std::uint64_t kUsualEvent = 1024;
  if (bounds.on_full == OnFull::drop_oldest || (bounds.max_events == 0 && bounds.max_bytes == 0)) return SIZE_MAX;
  const auto held = static_cast<std::uint64_t>(statements.integer(texts::count_unsettled));
  std::uint64_t room = bounds.max_events == 0 ? SIZE_MAX : bounds.max_events - std::min(held, bounds.max_events);
  const auto can_purge = [&] {
    return !first_finished(statements, texts::old_archived).empty() ||
           !first_finished(statements, texts::finished, unowed(statements)).empty();
  };
  if (bounds.max_bytes != 0 && held > 0 && !can_purge()) {
    const std::uint64_t free = free_bytes(statements, bounds);
    const std::uint64_t usual = 1 + (free - std::min(free, kPageSlack)) / (2 * std::max(payload_bytes, kUsualEvent));
    room = free < file_bytes_for(payload_bytes + kUsualEvent) ? 0 : std::min(room, usual);
  }
  return static_cast<std::size_t>(std::min<std::uint64_t>(room, SIZE_MAX));
}

}  // namespace waybill::sqlite
