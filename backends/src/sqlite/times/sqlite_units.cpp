// Corrects times that an application has written into Waybill's SQLite tables in seconds, milliseconds or nanoseconds,
// where the tables count microseconds since 1970.
//
// The magnitude alone does not prove a wrong unit, because a device whose clock is not set writes equally small numbers
// and really means 1970. The row's other times tell the two cases apart.

#include "sqlite/times/sqlite_units.hpp"

#include <sqlite3.h>

#include "core/internal/wait.hpp"
#include "features/adopted/column_times.hpp"
#include "sql/counters.hpp"
#include "sqlite/sqlite_operations.hpp"
#include "waybill_sql_sqlite.hpp"

namespace waybill::sqlite {
namespace {

// The seconds from 2001 to 2103. Times beyond them, such as the largest number for "never", stay as they are.
constexpr std::int64_t kMinPlausibleEpochSeconds = 1'000'000'000;
constexpr std::int64_t kMaxPlausibleEpochSeconds = 4'200'000'000;
constexpr std::int64_t kNanosPerSecond = 1'000'000'000;

/// Returns the time that the number means in another unit, or nullopt if its magnitude fits none.
std::optional<Timestamp> reinterpret_by_magnitude(Timestamp written) {
  const std::int64_t count = written.time_since_epoch().count();
  const auto counts = [&](std::int64_t per_second) {
    return count >= kMinPlausibleEpochSeconds * per_second && count <= kMaxPlausibleEpochSeconds * per_second;
  };
  if (counts(1)) return Timestamp{std::chrono::seconds{count}};
  if (counts(1000)) return Timestamp{std::chrono::milliseconds{count}};
  if (counts(kNanosPerSecond)) return Timestamp{Duration{count / 1000}};
  return std::nullopt;
}

bool is_plausible_wall_clock_time(Timestamp time) { return time >= kEarliestSetClock; }

/// Reads a row of the queries `created_in_other_units` and `due_in_other_units`.
Event read_times(const Statement& row) {
  Event event;
  event.id = row.integer(0);
  event.publish_status = static_cast<Status>(row.integer(1));
  event.last_publish_time = row.optional_time(2);
  event.create_time = row.time(3);
  event.update_time = row.time(4);
  event.next_retry_time = row.optional_time(5);
  return event;
}

class SqliteStoreTimeFormat final : public backends::StoreTimeFormat {
 public:
  explicit SqliteStoreTimeFormat(Store& store) : store_(store), has_only_epoch_times_(store.table().traits().archive) {}

  std::string table_identity() const override { return store_.options().path + " " + (model() ? model()->table : ""); }
  bool has_only_epoch_times() const override { return has_only_epoch_times_; }

  bool is_zone_configured() const override {
    return !has_only_epoch_times() && backends::is_zone_configured(store_.rows().driver(), *model());
  }

  UtcOffsets offsets() override {
    const auto zone = has_only_epoch_times() ? nullptr : configured_zone(store_.rows().driver(), *model());
    return {zone ? zone->offset_at(store_.now()) : Duration{0}, std::nullopt, zone != nullptr};
  }

  // A subscription also identifies an event by its create_time, so the row must agree with the event that it marks.
  void correct_time_units(std::span<Event> events) override {
    if (model()) return;  // TimeColumnSql has read them.
    const Timestamp now = store_.now();
    for (Event& event : events)
      if (sqlite::put_in_units(event, now) && !event.archived &&
          sqlite3_txn_state(store_.connection().handle(), "main") == SQLITE_TXN_WRITE)
        write_times(store_.rows(), event);
  }

  // Corrects the events that no rollup has seen yet, which would otherwise be counted for a wrong day.
  void before_rollup() override {
    constexpr std::size_t kAtOnce = 500;
    const auto table = [&]() -> Statements& { return store_.table().require(backends::Table::Use::daily_counts); };
    std::int64_t behind = store_.read("rollup", [&] { return counter(table(), "rollup_cursor"); });
    for (bool more = true; more;) {
      std::vector<Event> events = store_.read("rollup", [&] {
        return rows_of(table().get(sql::sqlite::created_in_other_units).add(behind, kAtOnce), read_times);
      });
      more = events.size() == kAtOnce;
      if (more) behind = events.back().id;
      std::erase_if(events, [&](Event event) { return !sqlite::put_in_units(event, store_.now()); });
      if (events.empty()) continue;
      store_.write("rollup", [&] {
        for (const Event& seen : events)  // A relay may have changed the row since.
          for (Event& event : rows_of(table().get(sql::sqlite::created_in_other_units).add(seen.id - 1, 1), read_times))
            if (sqlite::put_in_units(event, store_.now())) write_times(table(), event);
      });
    }
  }

 private:
  [[nodiscard]] const std::optional<TableModel>& model() const { return store_.options().table; }

  Store& store_;
  bool has_only_epoch_times_;  ///< All times are microseconds, as in Waybill's tables, which alone have an archive.
};

}  // namespace

// Corrects the event's three times where their unit is clearly wrong, and returns whether it has changed any. A
// plausible update_time on a row that no relay has touched proves that the writer's clock was set.
bool put_in_units(Event& event, Timestamp now) {
  if (!is_plausible_wall_clock_time(now)) return false;
  const bool untouched = event.publish_status == Status::pending && !event.last_publish_time;
  const bool clock_was_set = untouched && is_plausible_wall_clock_time(event.update_time);
  bool changed = false;
  // Without that proof, a small number is corrected only if the result lies in the last 30 days. A device with an unset
  // clock writes the numbers of those days' seconds during only three seconds of its uptime.
  for (Timestamp* time : {&event.create_time, &event.update_time}) {
    const std::optional<Timestamp> meant = reinterpret_by_magnitude(*time);
    if (!meant || *meant > now + std::chrono::days{1}) continue;
    if (!clock_was_set && !is_plausible_wall_clock_time(*time) && *meant < now - std::chrono::days{30}) continue;
    *time = *meant;
    changed = true;
  }
  // The due time is corrected only if the application can have written it. A relay that releases an event restores its
  // earlier due time, which may date from before the clock was set.
  const bool is_writers = !event.last_publish_time || (event.publish_status == Status::failed &&
                                                       is_plausible_wall_clock_time(*event.last_publish_time));
  const std::optional<Timestamp> due =
      event.next_retry_time ? reinterpret_by_magnitude(*event.next_retry_time) : std::nullopt;
  if (!due || !is_writers || !is_plausible_wall_clock_time(event.create_time) ||
      !is_plausible_wall_clock_time(event.update_time))
    return changed;
  event.next_retry_time = due;
  return true;
}

void write_times(Statements& statements, const Event& event) {
  statements.get(sql::sqlite::set_times)
      .add(event.id, event.create_time, event.update_time, event.next_retry_time)
      .run();
}

// Corrects the waiting events that would be claimed too early (a future time in seconds or milliseconds) or never
// (nanoseconds). Returns true if it has found none.
bool put_due_times_in_units(Statements& statements, Timestamp now) {
  if (!is_plausible_wall_clock_time(now)) return false;
  const std::int64_t second = now.time_since_epoch() / std::chrono::seconds{1};
  Statement& query = statements.get(sql::sqlite::due_in_other_units);
  query.add(second, kMaxPlausibleEpochSeconds, second * 1000, kMaxPlausibleEpochSeconds * 1000);
  query.add(kMinPlausibleEpochSeconds * kNanosPerSecond, kMaxPlausibleEpochSeconds * kNanosPerSecond);
  std::vector<Event> events = rows_of(query, read_times);
  for (Event& event : events)
    if (put_in_units(event, now)) write_times(statements, event);
  return events.empty();
}

std::unique_ptr<backends::StoreTimeFormat> times_of(Store& store, OpenMode /*mode*/) {
  return std::make_unique<SqliteStoreTimeFormat>(store);
}

}  // namespace waybill::sqlite
