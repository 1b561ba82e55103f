// Brings the daily counts of events up to date (a rollup) on a database server. features/retention/rollup.hpp and
// features/retention/block_rollup.hpp work out the changes. This file supplies the queries and the locking.
//
// The "cursor" is the event id up to which earlier rollups have looked. It is kept in a row of waybill_counter, and the
// lock on that row keeps rollups and purges from running at the same time.

#include <algorithm>

#include "features/retention/block_rollup.hpp"
#include "features/retention/rollup.hpp"
#include "sql/counters.hpp"
#include "sql/remote/remote_operations.hpp"

namespace waybill::remote {
namespace {

constexpr std::string_view kRollupCursorCounterName = "rollup_cursor";
constexpr Day kLastStorableDay{std::chrono::year{9999} / 12 / 31};  ///< The last day that can be stored.
constexpr std::int64_t kRowsPerDayScan = 100000;  ///< The rows of one statement, which take some 100 ms.

/// Ranges end at a day's last microsecond, because the start of the next day may be a time that no server can store.
Timestamp last_moment_of(Day day) { return day + std::chrono::days{1} - Duration{1}; }

// Counts the stored events of each day, with one statement per day so that none grows with the table. The archive is
// read second, so an event that moves there meanwhile is seen at least once. A day that seems to have too many events
// is merely counted again.
backends::DayTotals count_stored_events_by_day(Statements& statements) {
  backends::DayTotals totals;
  for (const char* table : {backends::kMainTable, backends::kArchiveTable}) {
    const auto about = [&](std::string_view name) -> auto& { return statements.get_on(statements.text(name), table); };
    for (Day day = day_of(kFirstTime); day <= kLastStorableDay; day += std::chrono::days{1}) {
      const std::optional<Timestamp> first = first_time(about("first_created").add(Timestamp{day}));
      if (!first) break;
      day = std::max(day, day_of(*first));  // A date that no calendar has is read as an earlier one.
      totals[day] += first_integer(about("rows_created").add(Timestamp{day}, last_moment_of(day))).value_or(0);
    }
  }
  return totals;
}

class ServerDaySearch final : public backends::DaySearch {
 public:
  explicit ServerDaySearch(Statements& statements) : statements_(statements) {}

  /// Adds to `days` the days on which the events after `cursor` were created, and returns the highest id seen. The
  /// query `new_days` groups the next kRowsPerDayScan events by day, and returns the day, its highest id and its number
  /// of events. The archive comes second, so an event that moves there meanwhile is seen at least once.
  std::int64_t add_new_days(std::int64_t cursor, std::set<Day>& days) override {
    const auto id_before = statements_.driver().id_before;
    std::int64_t highest = cursor;
    for (const char* table : {backends::kMainTable, backends::kArchiveTable}) {
      std::int64_t seen = kRowsPerDayScan;
      for (std::int64_t after = cursor; seen == kRowsPerDayScan;) {
        seen = 0;
        const Query rows(statements_.get_on(statements_.text("new_days"), table).add_id(after).add(kRowsPerDayScan));
        while (rows->next()) {
          days.insert(day_at(*rows));
          after = std::max(after, rows->integer(1), id_before);
          seen += rows->integer(2);
        }
        highest = std::max(highest, after, id_before);
      }
    }
    return highest;
  }

  /// Returns the query that counts the day's events by type and status. It takes the range once for the event table,
  /// and once for the archive.
  Statement& counting(Day day) override {
    const Timestamp first = day;
    const Timestamp last = last_moment_of(day);
    return statements_.named("count_day").add(first, last, first, last);
  }

 private:
  Statements& statements_;
};

/// Sets the cursor by adding to its counter. The counter is signed and ids may be unsigned, so a step across 2^63 may
/// overflow a single addition.
void move_rollup_cursor(Statements& statements, std::int64_t from, std::int64_t to) {
  const bool across = from >= 0 && to < 0;
  if (across) add_to_counter(statements, kRollupCursorCounterName, -from);
  add_to_counter(statements, kRollupCursorCounterName, across ? to : to - from);
}

/// Locks the cursor, calls `plan_from` with its value, and writes the resulting plan.
template <class Plan>
RollupResult run_rollup(Statements& statements, Plan plan_from) {
  const std::int64_t cursor = lock_rollup_cursor(statements);
  const backends::RollupPlan plan = plan_from(cursor);
  const RollupResult result = backends::write_rollup(statements, plan);
  if (plan.cursor != cursor) move_rollup_cursor(statements, cursor, plan.cursor);
  return result;
}

}  // namespace

// Adding 0 locks the counter's row, and creates it if it is missing.
std::int64_t lock_rollup_cursor(Statements& statements) {
  add_to_counter(statements, kRollupCursorCounterName, 0);
  return counter(statements, kRollupCursorCounterName);
}

// In the background, a rollup works by blocks of ids. In the foreground it recounts whole days: with `audits`, also
// those that have more stored events than their counts say.
RollupResult roll_up(Store& store, std::size_t limit, backends::Priority priority, bool audits) {
  const auto table = [&]() -> Statements& { return store.table().require(backends::Table::Use::daily_counts); };
  if (priority == backends::Priority::background) {
    const Timestamp now = store.now();
    const auto by_blocks = [&](std::int64_t cursor) {
      return plan_rollup_by_blocks(store.table(), now, cursor, limit);
    };
    return store.write_idempotent("rollup", [&] { return run_rollup(table(), by_blocks); });
  }
  // The audit runs before the transaction, so that purges need not wait for it. It reads the events before the counts,
  // so a concurrent purge can at worst cause a day to be recounted needlessly.
  const auto audit = [&] {
    backends::DayTotals present = count_stored_events_by_day(table());
    return backends::undercounted_days(std::move(present), backends::counted_totals(table()));
  };
  const std::set<Day> undercounted = audits ? store.read("rollup", audit) : std::set<Day>{};
  const auto by_days = [&](std::int64_t cursor) {
    ServerDaySearch days(table());
    return backends::plan_rollup(table(), days, cursor, undercounted, limit);
  };
  return store.write_idempotent("rollup", [&] { return run_rollup(table(), by_days); });
}

}  // namespace waybill::remote
