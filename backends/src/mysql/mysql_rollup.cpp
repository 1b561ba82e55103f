// The daily counts in a MySQL or MariaDB database.

#include <algorithm>

#include "common/books.hpp"
#include "common/rollup.hpp"
#include "mysql/mysql_upkeep.hpp"
#include "waybill_sql_mysql.hpp"

namespace waybill::mysql {
namespace {

namespace texts = sql::mysql;

constexpr std::string_view kCursor = "rollup_cursor";
constexpr std::string_view kClosed = "rollup_closed";
constexpr std::chrono::hours kLongestTransaction{1};
constexpr std::int64_t kPart = 100000;  ///< rows looked through by one statement: some 100 ms

/// The last day that is over, as a number: as of the last rollup, and now.
struct LastClosed {
  std::int64_t before{0};
  std::int64_t now{0};
};

class Days final : public backends::DaySearch {
 public:
  Days(Statements& statements, LastClosed closed) : statements_(statements), closed_(closed) {}

  // The archive comes second: an event that moves meanwhile is seen at least once.
  std::int64_t add_new_days(std::int64_t cursor, std::set<Day>& days) override {
    std::int64_t highest = cursor;
    for (const char* table : {backends::kMainTable, backends::kArchiveTable}) {
      std::int64_t seen = kPart;
      for (std::int64_t after = cursor; seen == kPart;) {
        seen = 0;
        const Query rows(statements_.get(texts::new_days, table, {{"table", table}}).add_id(after).add(kPart));
        while (rows->next()) {
          days.insert(day_at(*rows));
          after = std::max(after, rows->integer(1), id_before);
          seen += rows->integer(2);
        }
        highest = std::max(highest, after, id_before);
      }
    }
    // A transaction may commit lower ids than others before it: each day is counted once more when it is over.
    days.merge(days_of(statements_.get(texts::closing_days).add(closed_.before, closed_.now)));
    return highest;
  }

  Statement& counting(Day day) override {
    const Timestamp first = day;
    const Timestamp last = first + std::chrono::days{1} - Duration{1};  // what comes after may be no DATETIME
    return statements_.get(texts::count_day).add(first, last, first, last);
  }

 private:
  Statements& statements_;
  LastClosed closed_;
};

/// The counter has a sign, and the step across 2^63 may be more than one addition can hold.
void move_cursor(Statements& statements, std::int64_t from, std::int64_t to) {
  const bool across = from >= 0 && to < 0;
  if (across) add_to_counter(statements, kCursor, -from);
  add_to_counter(statements, kCursor, across ? to : to - from);
}

RollupResult run_rollup(Statements& statements, Timestamp now, std::size_t limit) {
  const std::int64_t cursor = lock_rollup_cursor(statements);
  const std::int64_t last_over = backends::day_number(day_of(now - kLongestTransaction)) - 1;
  const LastClosed closed{counter(statements, kClosed), last_over};  // it goes back with the clock
  Days days(statements, closed);
  const backends::RollupPlan plan = backends::plan_rollup(statements, days, cursor, limit);
  const RollupResult result = backends::write_rollup(statements, plan);
  if (plan.cursor != cursor) move_cursor(statements, cursor, plan.cursor);
  if (closed.now != closed.before) add_to_counter(statements, kClosed, closed.now - closed.before);
  return result;
}

}  // namespace

// To add nothing locks the counter, and makes it when it is not there.
std::int64_t lock_rollup_cursor(Statements& statements) {
  add_to_counter(statements, kCursor, 0);
  return counter(statements, kCursor);
}

RollupResult roll_up(Store& store, std::size_t limit, backends::Manner /*manner*/) {
  return store.write_repeatable("rollup", [&] {
    return run_rollup(store.table().require(backends::Table::Use::daily_counts), store.connection().now(), limit);
  });
}

}  // namespace waybill::mysql
