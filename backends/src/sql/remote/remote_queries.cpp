// The counts, statistics and replay of a store on a database server (see remote_operations.hpp).

#include <algorithm>
#include <utility>

#include "common/requests.hpp"
#include "sql/deletion.hpp"
#include "sql/queries.hpp"
#include "sql/remote/remote_conditions.hpp"
#include "sql/remote/remote_operations.hpp"

namespace waybill::remote {
namespace {

using backends::Table;
using backends::View;

/// Returns whether the index for replays exists. Only stores that replay have it, since it costs each delivery a write.
/// So the first replay builds it, beside the application's writes. If that fails, each page reads the whole table.
bool has_replay_index(Store& store) {
  const std::string_view remedy = store.missing_replay_index_ddl();
  if (remedy.empty()) return true;
  if (std::exchange(store.state_between_calls().has_tried_replay_index, true)) return false;
  const auto tell = [&](LogLevel level, const std::string& line) {
    if (store.settings().log) store.settings().log(level, line);
  };
  try {
    tell(LogLevel::info, "building the index for replays");
    store.build_replay_index();
  } catch (const StorageError& error) {
    if (store.missing_replay_index_ddl().empty()) return true;  // Another relay was faster.
    tell(LogLevel::warning, "replay reads the whole table for each page, because its index can't be built (" +
                                std::string(error.what()) + "); it is quick with: " + std::string(remedy));
  }
  return store.missing_replay_index_ddl().empty();
}

}  // namespace

Stats count_events(Store& store, const StatsRequest& request) {
  Statements& all = store.table().view(View::all);
  if (backends::is_about_all(request) && all.texts().has_indexes)
    return stats_of(store.table(), all.named("count_all"));
  Conditions conditions;
  conditions.add("deleted = 0");
  conditions.add_if("event_type = ?", request.event_type);
  conditions.add_if("topic = ?", request.topic);
  add_time(conditions, request);
  const auto counts = all.prepare(all.text("count_by_status"), {{"conditions", conditions.sql()}});
  return stats_of(store.table(), conditions.bind(*counts));
}

bool counts_by_indexes(Store& store) {
  const Statements& all = store.table().view(View::all);
  return all.texts().has_indexes && !all.driver().text("count_by_indexes").empty();
}

// Both queries return a row for each unfinished status, with four columns: the status, the number of its events, how
// many of those are dead, and the lowest id of one that is not dead (or NULL).
Backlog count_backlog(Store& store) {
  Statements& view = store.table().view(View::unfinished);
  const bool by_index = view.texts().has_indexes && store.has_indexed_backlog(view);
  std::map<Status, std::uint64_t> living;
  std::uint64_t dead = 0;
  std::optional<std::int64_t> oldest;
  const auto id_before = store.rows().driver().id_before;
  for (const Query rows(view.named(by_index ? "count_backlog_by_index" : "count_backlog")); rows->next();) {
    living[static_cast<Status>(rows->integer(0))] += rows->count(1) - rows->count(2);
    dead += rows->count(2);
    if (!rows->is_null(3)) oldest = oldest ? std::min(*oldest, rows->integer(3), id_before) : rows->integer(3);
  }
  return {living[Status::pending], living[Status::in_progress], living[Status::failed],
          create_time_of(store.table(), oldest), dead};
}

std::vector<DailyCount> daily_counts(Store& store, const DailyStatsRequest& request) {
  const Statements& statements = store.table().require(Table::Use::daily_counts);
  Conditions conditions;
  conditions.add("event_count > 0");
  // {date} is the dialect's expression that turns one parameter, a number of days since 1970, into a date.
  if (request.from) conditions.add("stat_date >= {date}", backends::day_number(*request.from));
  if (request.until) conditions.add("stat_date < {date}", backends::day_number(*request.until));
  if (request.event_type) conditions.add("event_type = ?", counted_type(statements, *request.event_type));
  return daily_counts_of(
      conditions.bind(*statements.prepare(statements.text("daily_stats"), {{"conditions", conditions.sql()}})));
}

PublishedPage replay(Store& store, const PublishedRequest& request) {
  return store.read("replay", [&] {
    Statements& statements = store.table().require(Table::Use::replay);
    const bool indexed = has_replay_index(store);
    const std::string_view index = indexed ? "idx_published" : "PRIMARY";
    // Returns the query for the delivered events after a position, in the order of last_publish_time and id. The
    // arguments `columns.data()` and `indexed` only tell the variants of the statement apart in the cache.
    const auto published = [&](std::string_view columns, const Position& after, std::size_t limit) -> Statement& {
      Statement& rows =
          statements.get(statements.text("published"), columns.data(), {{"what", columns}, {"index", index}}, indexed);
      return rows.add(after.time, after.time).add_id(after.id).add(limit);
    };
    return read_published(statements, request, published);
  });
}

}  // namespace waybill::remote
