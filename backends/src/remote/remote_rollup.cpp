// The daily counts on a server.

#include <algorithm>

#include "common/counters.hpp"
#include "common/rollup.hpp"
#include "common/upkeep/block_rollup.hpp"
#include "remote/remote_operations.hpp"

namespace waybill::remote {
namespace {

constexpr std::string_view kCursor = "rollup_cursor";
constexpr Day kLastDay{std::chrono::year{9999} / 12 / 31};  ///< of a stored time
constexpr std::int64_t kPart = 100000;                      ///< rows looked through by one statement: some 100 ms

/// What comes after it may be no time that a server can store.
Timestamp last_moment_of(Day day) { return day + std::chrono::days{1} - Duration{1}; }

// A statement for each day, so that none grows with the table. The archive comes second: an event that moves meanwhile
// is seen at least once, and a day that seems to have too many is merely counted again.
backends::DayTotals present_totals(Statements& statements) {
  backends::DayTotals totals;
  for (const char* table : {backends::kMainTable, backends::kArchiveTable}) {
    const auto about = [&](std::string_view name) -> auto& { return statements.get_on(statements.text(name), table); };
    for (Day day = day_of(kFirstTime); day <= kLastDay; day += std::chrono::days{1}) {
      const std::optional<Timestamp> first = first_time(about("first_created").add(Timestamp{day}));
      if (!first) break;
      day = std::max(day, day_of(*first));  // A date that no calendar has is read as an earlier one.
      totals[day] += first_integer(about("rows_created").add(Timestamp{day}, last_moment_of(day))).value_or(0);
    }
  }
  return totals;
}

class Days final : public backends::DaySearch {
 public:
  explicit Days(Statements& statements) : statements_(statements) {}

  // The archive comes second: an event that moves meanwhile is seen at least once.
  std::int64_t add_new_days(std::int64_t cursor, std::set<Day>& days) override {
    const auto id_before = statements_.driver().id_before;
    std::int64_t highest = cursor;
    for (const char* table : {backends::kMainTable, backends::kArchiveTable}) {
      std::int64_t seen = kPart;
      for (std::int64_t after = cursor; seen == kPart;) {
        seen = 0;
        const Query rows(statements_.get_on(statements_.text("new_days"), table).add_id(after).add(kPart));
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

  Statement& counting(Day day) override {
    const Timestamp first = day;
    const Timestamp last = last_moment_of(day);
    return statements_.named("count_day").add(first, last, first, last);
  }

 private:
  Statements& statements_;
};

/// The counter has a sign, and the step across 2^63 may be more than one addition can hold.
void move_cursor(Statements& statements, std::int64_t from, std::int64_t to) {
  const bool across = from >= 0 && to < 0;
  if (across) add_to_counter(statements, kCursor, -from);
  add_to_counter(statements, kCursor, across ? to : to - from);
}

/// `plan_from` gets the cursor.
template <class Plan>
RollupResult run_rollup(Statements& statements, Plan plan_from) {
  const std::int64_t cursor = lock_rollup_cursor(statements);
  const backends::RollupPlan plan = plan_from(cursor);
  const RollupResult result = backends::write_rollup(statements, plan);
  if (plan.cursor != cursor) move_cursor(statements, cursor, plan.cursor);
  return result;
}

}  // namespace

// To add nothing locks the counter, and makes it when it is not there.
std::int64_t lock_rollup_cursor(Statements& statements) {
  add_to_counter(statements, kCursor, 0);
  return counter(statements, kCursor);
}

RollupResult roll_up(Store& store, std::size_t limit, backends::Priority priority, bool audits) {
  const auto table = [&]() -> Statements& { return store.table().require(backends::Table::Use::daily_counts); };
  if (priority == backends::Priority::background) {
    const Timestamp now = store.now();
    const auto by_blocks = [&](std::int64_t cursor) {
      return plan_rollup_by_blocks(store.table(), now, cursor, limit);
    };
    return store.write_repeatable("rollup", [&] { return run_rollup(table(), by_blocks); });
  }
  // Before the transaction, for which purges wait. The events are read first: a purge meanwhile then adds a day at
  // most.
  const auto audit = [&] {
    backends::DayTotals present = present_totals(table());
    return backends::undercounted_days(std::move(present), backends::counted_totals(table()));
  };
  const std::set<Day> undercounted = audits ? store.read("rollup", audit) : std::set<Day>{};
  const auto by_days = [&](std::int64_t cursor) {
    Days days(table());
    return backends::plan_rollup(table(), days, cursor, undercounted, limit);
  };
  return store.write_repeatable("rollup", [&] { return run_rollup(table(), by_days); });
}

}  // namespace waybill::remote
