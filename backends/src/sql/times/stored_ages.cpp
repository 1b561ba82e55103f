// Corrects the times of an SQL store's finished events that were written while the clock was wrong, so that retention
// sees their true age. WrongTimesLog (ages.hpp) knows which times those are.

#include "sql/times/stored_ages.hpp"

#include <algorithm>
#include <limits>
#include <thread>

#include "sql/deletion.hpp"
#include "sql/owed_events.hpp"
#include "sql/positions.hpp"
#include "sql/referenced_rows.hpp"

namespace waybill::backends {
namespace {

constexpr std::size_t kCorrectionBatchRows = 100;
constexpr std::chrono::milliseconds kPauseBetweenCorrections{2};  // Other writers get their turn meanwhile.
constexpr std::size_t kUnlimitedCount = std::numeric_limits<std::ptrdiff_t>::max();

std::optional<Timestamp> latest_change_time_up_to(Table& table, std::int64_t id) {
  return first_time(table.rows().named("latest_change").add_id(id));
}

/// Returns the latest time that the table shows to have passed, by its newest events and by the last one that was
/// removed.
std::optional<Timestamp> latest_change_time_of(Table& table) {
  const std::optional gone = last_removed_position(table.rows()).time;
  return std::max(
      {latest_change_time_up_to(table, std::numeric_limits<std::int64_t>::max()), table.latest_change_time(), gone});
}

void correct_finish_times_in_table(OpenStore& store, const char* table, const WrongTimes& wrong, Timestamp time) {
  for (std::int64_t behind = 0;; std::this_thread::sleep_for(kPauseBetweenCorrections)) {
    const std::vector<std::int64_t> ids = store.read("start ages", [&] {
      Statement& select = store.table().upkeep().get_on(store.rows().text("finished_between"), table);
      return integers(select.add_id(behind).add(wrong.from, wrong.until, kCorrectionBatchRows));
    });
    if (ids.empty()) return;
    store.write("start ages", [&] {
      Statements& statements = store.table().upkeep();
      statements.named_list("redate_rows", ids.size(), table).add(time).add_list(ids).run();
    });
    behind = ids.back();
  }
}

}  // namespace

std::size_t count_finished(Table& table, Removal removal, Timestamp before, std::size_t most,
                           const RemovalScope& scope) {
  most = std::min(most, kUnlimitedCount);
  if (removal == Removal::archive) table.require(Table::Use::archive);
  if (!table.traits().archive) return scope.keys ? table.count_finished(*scope.keys, before, most) : 0;
  std::size_t count = 0;
  const auto add = [&](Statement& query) { count += static_cast<std::size_t>(first_integer(query).value_or(0)); };
  if (removal == Removal::purge && scope.rest)
    add(get_with_unneeded_condition(table.upkeep(), table.upkeep().text("count_finished"),
                                    and_unreferenced({}, table.upkeep(), kArchiveTable), kArchiveTable)
            .add(before, most));
  if (scope.keys) add(finished_within(table, "count_finished", *scope.keys, before, most - count));
  return count;
}

void EventAgeCorrector::before_claim(const char* doing) {
  if (has_read_newest_time_) return;
  log_.learn(store_.guarded(doing, [&] { return latest_change_time_of(store_.table()); }));
  has_read_newest_time_ = true;
}

void EventAgeCorrector::before_settling(const char* doing, std::span<const Settlement> settlements) {
  before_claim(doing);
  const auto finishes = [](const Settlement& one) { return one.command == Command::succeed || one.cancel_if_dead; };
  if (std::none_of(settlements.begin(), settlements.end(), finishes)) return;
  // The newest events may all have been written under the wrong clock, so the time is also read near an event that is
  // being finished, which may be older.
  if (!has_read_delivered_time_)
    log_.learn(
        store_.guarded(doing, [&] { return latest_change_time_up_to(store_.table(), settlements.front().token.id); }));
  has_read_delivered_time_ = true;
  log_.note(repository_.now());
}

void EventAgeCorrector::before_cancel() {
  before_claim("cancel");
  log_.note(repository_.now());
}

void EventAgeCorrector::start_ages() {
  log_.start_ages(repository_.now(), [&](const WrongTimes& wrong, Timestamp time) {
    if (store_.guarded("start ages", [&] { return store_.table().traits().archive; })) {
      for (const char* table : {kMainTable, kArchiveTable}) correct_finish_times_in_table(store_, table, wrong, time);
      return;
    }
    const auto some = [&] { return store_.table().correct_finish_times(wrong, time, kCorrectionBatchRows); };
    while (store_.write("start ages", some) == kCorrectionBatchRows)
      std::this_thread::sleep_for(kPauseBetweenCorrections);
  });
}

// Counts the events that are old enough to be removed. Those that were finished under a wrong clock are about to get
// the current time from start_ages(), so they are left out unless `before` is later than even that. The number in each
// wrong range is the difference between the counts up to its two ends.
std::size_t EventAgeCorrector::count_removable(Removal removal, Timestamp before, std::size_t most) {
  const Timestamp now = repository_.now();
  const bool spares = most != 0 && before <= WrongTimesLog::age_start_time(now);
  const std::vector<WrongTimes> spared = spares ? log_.ended_ranges(now) : std::vector<WrongTimes>{};
  return store_.read(removal == Removal::purge ? "purge" : "archive", [&] {
    const auto until = [&](Timestamp time) {
      return count_finished(store_.table(), removal, std::min(time, before), spared.empty() ? most : kUnlimitedCount);
    };
    std::size_t count = until(before);
    for (const WrongTimes& one : spared) {
      count += until(one.from);
      count -= std::min(count, until(one.until));
    }
    return std::min(count, most);
  });
}

}  // namespace waybill::backends
