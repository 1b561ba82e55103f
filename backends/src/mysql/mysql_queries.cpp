// What a person asks.

#include <algorithm>

#include "common/event_row.hpp"
#include "mysql/mysql_conditions.hpp"
#include "mysql/mysql_repository.hpp"
#include "mysql/mysql_rollup.hpp"
#include "waybill_sql_mysql.hpp"

namespace waybill::mysql {
namespace {

namespace texts = sql::mysql;
using View = backends::AdoptedTable::View;

Conditions conditions_of(const StatsRequest& request) {
  Conditions conditions;
  conditions.add("deleted = 0");
  conditions.add_if("event_type = ?", request.event_type);
  conditions.add_if("topic = ?", request.topic);
  add_time(conditions, request);
  return conditions;
}

std::uint64_t count_of(const Statement& row, int column) { return static_cast<std::uint64_t>(row.integer(column)); }

std::optional<Timestamp> create_time_of(Statements& statements, std::optional<std::int64_t> id,
                                        const std::optional<Adopted>& adopted) {
  if (!id) return std::nullopt;
  Statement& look = statements.get(texts::create_time_of);
  const Query query(adopted && adopted->table().has_signed_ids() ? look.add(*id) : look.add_id(*id));
  return query->next() ? query->optional_time(0) : std::nullopt;
}

}  // namespace

std::optional<Event> MysqlRepository::find(std::string_view event_no) {
  return read("find", [&]() -> std::optional<Event> {
    if (adopted()) return adopted()->find(event_no);
    for (const bool archived : {false, true}) {
      const Query query(statements().get(archived ? texts::find_archived : texts::find).add(event_no));
      if (!query->next()) continue;
      Event event = backends::read_event(*query);
      event.archived = archived;
      return event;
    }
    return std::nullopt;
  });
}

Stats MysqlRepository::stats(const StatsRequest& request) {
  return read("stats", [&] {
    Stats stats;
    std::optional<std::int64_t> first_pending;
    const bool everything = !request.event_type && !request.topic && !request.created_from && !request.created_until;
    const auto add = [&](Statement& counts) {
      const Query rows(counts);
      while (rows->next()) {
        const std::int64_t status = rows->integer(0);
        if (status < 0 || status > 4) continue;
        stats.by_status[static_cast<std::size_t>(status)] += count_of(*rows, 1);
        stats.dead += count_of(*rows, 2);
        if (!rows->is_null(3)) first_pending = rows->integer(3);
      }
    };
    if (everything && !adopted()) {
      add(statements().get(texts::count_all));
    } else {
      const Conditions conditions = conditions_of(request);
      Statement counts = asking(View::all).prepare(texts::count_by_status, {{"conditions", conditions.sql()}});
      conditions.bind(counts);
      add(counts);
    }
    stats.oldest_pending = create_time_of(asking(View::unfinished), first_pending, adopted());
    stats.purged = static_cast<std::uint64_t>(counter(upkeep(), "purged"));
    stats.dropped = static_cast<std::uint64_t>(counter(upkeep(), "dropped"));
    if (has_archive()) stats.archived = static_cast<std::uint64_t>(upkeep().integer(texts::count_archived));
    return stats;
  });
}

std::vector<DailyCount> MysqlRepository::daily_stats(const DailyStatsRequest& request) {
  return read("daily stats", [&] {
    if (adopted()) adopted()->table().require_daily_counts();
    return read_daily_stats(upkeep(), request);
  });
}

Backlog MysqlRepository::backlog() {
  return read("backlog", [&] {
    Backlog backlog;
    std::optional<std::int64_t> oldest;
    {
      const Query rows(asking(View::unfinished).get(texts::count_backlog));
      while (rows->next()) {
        const std::uint64_t living = count_of(*rows, 1) - count_of(*rows, 2);
        switch (static_cast<Status>(rows->integer(0))) {
          case Status::pending:
            backlog.pending = living;
            break;
          case Status::in_progress:
            backlog.in_progress = living;
            break;
          default:
            backlog.retryable = living;
        }
        if (!rows->is_null(3)) oldest = oldest ? std::min(*oldest, rows->integer(3), id_before) : rows->integer(3);
      }
    }
    backlog.oldest = create_time_of(asking(View::unfinished), oldest, adopted());
    return backlog;
  });
}

std::vector<Attempt> MysqlRepository::attempts(std::int64_t event_id) {
  return read("attempts", [&] {
    std::vector<Attempt> found;
    const Query rows(statements().get(texts::attempts).add_id(event_id).add(table_name()));
    while (rows->next()) found.push_back(backends::read_attempt(*rows));
    return found;
  });
}

std::vector<ChannelBacklog> MysqlRepository::backlog_by_channel() {
  return read("backlog", [&] {
    std::vector<ChannelBacklog> channels;
    const Query rows(asking(View::unfinished).get(texts::backlog_by_channel));
    while (rows->next()) channels.push_back({std::string(rows->text(0)), rows->optional_text(1), count_of(*rows, 2)});
    return channels;
  });
}

std::optional<std::string> MysqlRepository::note(std::string_view name) {
  const std::string full = note_name(name);
  return read("note", [&]() -> std::optional<std::string> {
    const Query query(statements().get(texts::note).add(std::string_view(full)));
    return query->next() ? query->optional_text(0) : std::nullopt;
  });
}

void MysqlRepository::set_note(std::string_view name, std::string_view value) {
  const std::string full = note_name(name);
  (void)write("set note",
              [&] { return statements().get(texts::set_note).add(std::string_view(full)).add(value).run(); });
}

}  // namespace waybill::mysql
