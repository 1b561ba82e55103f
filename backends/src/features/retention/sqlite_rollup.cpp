// The daily counts in an SQLite file.

#include <algorithm>

#include "features/retention/block_rollup.hpp"
#include "features/retention/rollup.hpp"
#include "sql/counters.hpp"
#include "sqlite/schema/sqlite_schema.hpp"
#include "sqlite/sqlite_operations.hpp"
#include "waybill_sql_sqlite.hpp"

namespace waybill::sqlite {
namespace {

namespace texts = sql::sqlite;

constexpr std::string_view kDayIndex = "idx_create_time";
// The ends of {day}.
constexpr Day kFirstDay{std::chrono::days{-719528}};
constexpr Day kLastDay{std::chrono::days{2932896}};

/// Where the events of a day are, in a table without the index of days.
struct IdRange {
  std::int64_t first{0};
  std::int64_t last{0};
};
using DayRanges = std::map<Day, IdRange>;

// The ranges are kept among the counters; they are complete up to the id in kRangesCursor.
constexpr const char* kRangesCursor = "rollup_ranges";

std::string range_name(Day day, const char* end) {
  return "day " + std::to_string(backends::day_number(day)) + " " + end;
}

IdRange kept_range(Statements& statements, Day day) {
  return {counter(statements, range_name(day, "first")), counter(statements, range_name(day, "last"))};
}

/// By a row of new_days or all_days.
void widen(Statements& statements, DayRanges& ranges, const Statement& row) {
  const Day day = day_at(row);
  const IdRange seen{row.integer(2), row.integer(1)};
  const IdRange known = ranges.contains(day) ? ranges.at(day) : kept_range(statements, day);
  const bool is_new = known.first == 0 && known.last == 0;
  ranges[day] = is_new ? seen : IdRange{std::min(known.first, seen.first), std::max(known.last, seen.last)};
}

DayRanges widened_ranges(Statements& statements) {
  DayRanges ranges;
  const std::int64_t complete = counter(statements, kRangesCursor);
  Statement& new_days = statements.get_on(texts::new_days, backends::kMainTable);
  for (const Query row(new_days.add(complete)); row->next();) widen(statements, ranges, *row);
  return ranges;
}

void keep_ranges(Statements& statements, const DayRanges& ranges) {
  // By way of 0, because the difference of two ids may be more than 64 bits hold.
  const auto move = [&](const std::string& name, std::int64_t from, std::int64_t to) {
    if (from == to) return;
    if (from != 0) add_to_counter(statements, name, -from);
    add_to_counter(statements, name, to);
  };
  for (const auto& [day, range] : ranges) {
    const IdRange kept = kept_range(statements, day);
    move(range_name(day, "first"), kept.first, range.first);
    move(range_name(day, "last"), kept.last, range.last);
    const std::int64_t complete = counter(statements, kRangesCursor);
    move(kRangesCursor, complete, std::max(complete, range.last));
  }
}

/// The days with events that the cursor has missed. All rows are read only if those up to the cursor do not add up.
std::set<Day> audit(Statements& statements, std::int64_t cursor, std::optional<DayRanges>& ranges) {
  const backends::DayTotals counted = backends::counted_totals(statements);
  std::int64_t expected = 0;
  for (const auto& [day, events] : counted) expected += events;
  if (first_integer(statements.get(texts::rows_up_to).add(cursor)) == expected) return {};
  backends::DayTotals present;
  for (const char* table : {backends::kMainTable, backends::kArchiveTable}) {
    for (const Query rows(statements.get_on(texts::all_days, table)); rows->next();) {
      present[day_at(*rows)] += rows->integer(3);
      if (ranges && table == backends::kMainTable) widen(statements, *ranges, *rows);
    }
  }
  return backends::undercounted_days(std::move(present), counted);
}

/// SQLite makes an index in one go, under the write lock.
bool is_quickly_indexed(Statements& statements) {
  constexpr std::int64_t kSmallFile = 4 << 20;
  return statements.integer("PRAGMA page_count") * statements.integer("PRAGMA page_size") <= kSmallFile;
}

class Days final : public backends::DaySearch {
 public:
  /// `new_in_main` has the days of the main table's rows beyond the cursor, if those have been read already.
  Days(Statements& statements, const std::optional<DayRanges>& widened, std::optional<DayRanges> new_in_main)
      : statements_(statements), widened_(widened), new_in_main_(std::move(new_in_main)) {}

  std::int64_t add_new_days(std::int64_t cursor, std::set<Day>& days) override {
    std::int64_t highest = cursor;
    for (const auto& [day, ids] : new_in_main_.value_or(DayRanges{})) {
      days.insert(day);
      highest = std::max(highest, ids.last);
    }
    for (const char* table : {backends::kMainTable, backends::kArchiveTable}) {
      if (new_in_main_ && table == backends::kMainTable) continue;
      for (const Query query(statements_.get_on(texts::new_days, table).add(cursor)); query->next();) {
        days.insert(day_at(*query));
        highest = std::max(highest, query->integer(1));
      }
    }
    return highest;
  }

  Statement& counting(Day day) override {
    const Timestamp first = day <= kFirstDay ? Timestamp::min() : Timestamp{day};
    const Timestamp last = day >= kLastDay ? Timestamp::max() : day + std::chrono::days{1} - Duration{1};
    if (!widened_)
      return statements_.get(texts::count_day, "by index", {{"index", "INDEXED BY idx_create_time"}, {"ids", "true"}})
          .add(first, last);
    const IdRange range = widened_->contains(day) ? widened_->at(day) : kept_range(statements_, day);
    Statement& rows =
        statements_.get(texts::count_day, "by ids", {{"index", "NOT INDEXED"}, {"ids", "id BETWEEN ?3 AND ?4"}});
    return rows.add(first, last, range.first, range.last);
  }

 private:
  Statements& statements_;
  const std::optional<DayRanges>& widened_;
  std::optional<DayRanges> new_in_main_;
};

/// What a rollup has seen, and what tells that nobody has changed the counts meanwhile.
struct RollupLook {
  std::int64_t turn{0};
  std::int64_t cursor{0};
  backends::RollupPlan plan;
  std::optional<DayRanges> widened;  ///< by new events; nullopt: the ranges were not used
};

/// Within one snapshot.
RollupLook look_for_rollup(Store& store, std::size_t limit, bool by_blocks, bool audits) {
  Statements& statements = store.table().upkeep();
  RollupLook look;
  look.turn = counter(statements, "rollup_turn");
  look.cursor = counter(statements, "rollup_cursor");
  if (by_blocks) {
    look.plan = plan_rollup_by_blocks(store.table(), store.now(), look.cursor, limit);
    return look;
  }
  if (!has_index(statements, kDayIndex)) look.widened = widened_ranges(statements);
  std::optional<DayRanges> new_in_main =
      counter(statements, kRangesCursor) == look.cursor ? look.widened : std::nullopt;
  std::set<Day> undercounted = audits ? audit(statements, look.cursor, look.widened) : std::set<Day>{};
  Days days(statements, look.widened, std::move(new_in_main));
  look.plan = backends::plan_rollup(statements, days, look.cursor, std::move(undercounted), limit);
  return look;
}

/// Within a write transaction; nullopt, and nothing was written, when somebody has been there since the look.
std::optional<RollupResult> keep_rollup(Statements& statements, const RollupLook& look) {
  if (counter(statements, "rollup_turn") != look.turn) return std::nullopt;
  const RollupResult result = backends::write_rollup(statements, look.plan);
  if (look.widened)
    keep_ranges(statements, *look.widened);
  else if (const std::int64_t complete = counter(statements, kRangesCursor); complete != 0)
    add_to_counter(statements, kRangesCursor, -complete);  // The plan may count events that lie outside the ranges.
  add_to_counter(statements, "rollup_cursor", look.plan.cursor - look.cursor);
  add_to_counter(statements, "rollup_turn", 1);
  return result;
}

}  // namespace

// To count a day of many events takes a while, so it is done without the write lock first. Should others keep changing
// the counts meanwhile (a purge at work, say), it is done under the lock: soon when that is quick, else only after a
// long time.
RollupResult roll_up(Store& store, std::size_t limit, backends::Priority priority, bool audits) {
  constexpr int kLooksWithoutLock = 3;
  constexpr std::chrono::milliseconds kQuickLook{50};
  constexpr std::chrono::minutes kLongTime{1};
  const bool background = priority == backends::Priority::background;
  store.guarded("rollup", [&] {
    Statements& statements = store.table().require(backends::Table::Use::daily_counts);
    if (background) return;  // every append would pay for the index
    if (!has_index(statements, kDayIndex) && is_quickly_indexed(statements) && !store.reserve().is_low())
      store.transact(Purpose::change, [&] { ensure_index(statements, kDayIndex, texts::create_time_index); });
  });
  const auto begun = std::chrono::steady_clock::now();
  for (int look = 1;; ++look) {
    const RollupLook seen = store.read("rollup", [&] { return look_for_rollup(store, limit, background, audits); });
    if (backends::changes_nothing(seen.plan, seen.cursor)) return {0, seen.plan.more || !seen.plan.left.empty()};
    const auto kept = store.write("rollup", [&] { return keep_rollup(store.table().upkeep(), seen); });
    if (kept) return *kept;
    if (background) return {0, true};
    const auto took = std::chrono::steady_clock::now() - begun;
    if (look >= kLooksWithoutLock && (took < look * kQuickLook || took > kLongTime)) break;
  }
  return store.write("rollup", [&] {
    return keep_rollup(store.table().upkeep(), look_for_rollup(store, limit, background, audits)).value();
  });
}

}  // namespace waybill::sqlite
