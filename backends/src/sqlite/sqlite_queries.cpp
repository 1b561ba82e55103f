// What a person asks.

#include <algorithm>
#include <limits>

#include "common/event_row.hpp"
#include "common/requests.hpp"
#include "sqlite/sqlite_repository.hpp"
#include "sqlite/sqlite_rollup.hpp"
#include "sqlite/sqlite_schema.hpp"
#include "waybill_sql_sqlite.hpp"

namespace waybill::sqlite {
namespace {

namespace texts = sql::sqlite;
using View = backends::AdoptedTable::View;

struct PageText {
  std::string_view by_key;    ///< for the query in id order
  std::string_view filtered;  ///< beside another index: the + keeps the planner off the id
  std::string_view direction;
  const char* end;  ///< of the ids, where the first page begins
};

constexpr PageText kForward{"id > ?1 AND id <= ?17", "+id > ?1 AND +id <= ?17", "ASC", "min"};
constexpr PageText kBackward{"id < ?1 AND id >= ?17", "+id < ?1 AND +id >= ?17", "DESC", "max"};

const PageText& text_of(const Page& page) { return page.newest_first ? kBackward : kForward; }

/// Ids in the order of a page.
struct Span {
  std::int64_t before;  ///< not it, but what comes behind it
  std::int64_t last;
};

Span span_of(const Page& page) {
  constexpr std::int64_t kEnd = std::numeric_limits<std::int64_t>::max();
  return page.newest_first ? Span{page.after_id.value_or(kEnd), -kEnd} : Span{page.after_id.value_or(-kEnd), kEnd};
}

struct StatusQuery {
  Status status;
  std::string_view text;
};

constexpr std::array<StatusQuery, 6> kStatusQueries{{{Status::pending, texts::list_new},
                                                     {Status::pending, texts::list_scheduled},
                                                     {Status::in_progress, texts::list_in_progress},
                                                     {Status::failed, texts::list_given_up},
                                                     {Status::failed, texts::list_retries},
                                                     {Status::cancelled, texts::list_cancelled}}};

/// Those whose index has the events in id order.
bool is_in_order(std::string_view text) {
  return text == texts::list_by_id || text == texts::list_new || text == texts::list_given_up ||
         text == texts::list_cancelled;
}

std::string status_json(const EventFilter& filter) {
  std::string text;
  for (const Status status : filter.statuses)
    text += (text.empty() ? "[" : ",") + std::to_string(static_cast<int>(status));
  return text + "]";
}

void bind_filter(Statement& row, const EventFilter& filter, const std::string& statuses, Timestamp now) {
  if (filter.statuses.empty())
    row.bind(2, nullptr);
  else
    row.bind(2, statuses);
  row.bind(3, filter.dead ? std::optional<std::int64_t>(*filter.dead ? 1 : 0) : std::nullopt);
  row.bind(4, filter.due ? std::optional(now) : std::nullopt);
  row.bind(5, filter.lease_expired ? std::optional(now) : std::nullopt);
  row.bind(6, filter.event_no).bind(7, filter.aggregate_type).bind(8, filter.aggregate_id).bind(9, filter.event_type);
  row.bind(10, filter.topic).bind(11, filter.publish_channel).bind(12, filter.trace_id);
  row.bind(13, filter.created_from).bind(14, filter.created_until);
  row.bind(15, filter.min_retry_count ? std::optional<std::int64_t>(*filter.min_retry_count) : std::nullopt);
}

void run_list(Statements& statements, std::string_view text, const EventFilter& filter, const Page& page,
              const Span& span, Timestamp now, std::vector<Event>& events) {
  const PageText& order = text_of(page);
  const std::string_view place = is_in_order(text) ? order.by_key : order.filtered;
  const std::string statuses = status_json(filter);
  static constexpr std::array<const char*, 4> kVariants{"forward", "backward", "whole, forward", "whole, backward"};
  const char* variant = kVariants[(page.payloads ? 2U : 0U) + (page.newest_first ? 1U : 0U)];
  const std::string columns = statements.texts().listed_columns(page.payloads);
  const Query query(statements.get(
      text, variant,
      {{"columns", columns}, {"filter", texts::filter}, {"page", place}, {"direction", order.direction}}));
  query->bind(1, span.before).bind(16, static_cast<std::int64_t>(page.limit)).bind(17, span.last);
  bind_filter(*query, filter, statuses, now);
  while (query->step()) events.push_back(backends::read_event(*query));
}

/// The query that the filter's most telling condition drives; empty: by statuses.
std::string_view driving_query(const EventFilter& filter) {
  if (filter.event_no) return texts::list_by_number;
  if (filter.aggregate_type && filter.aggregate_id) return texts::list_by_aggregate;
  if (filter.trace_id) return texts::list_by_trace;
  return backends::possible_statuses(filter).contains(Status::succeeded) ? texts::list_by_id : std::string_view{};
}

constexpr std::int64_t kFew = 10'000;     // events that are quickly read and sorted
constexpr std::int64_t kWindow = 20'000;  // ids that are quickly walked

/// An index of the whole set (`indexes=full`).
struct Narrow {
  std::string_view index;
  std::optional<std::string> EventFilter::*value;  ///< nullptr: the time alone
  std::string_view count;
  std::string_view list;
};

constexpr std::array<Narrow, 4> kNarrow{{
    {"idx_event_type_create_time", &EventFilter::event_type, texts::count_of_type, texts::list_by_type},
    {"idx_topic_create_time", &EventFilter::topic, texts::count_of_topic, texts::list_by_topic},
    {"idx_create_time", nullptr, texts::count_of_time, texts::list_by_time},
    {"idx_aggregate", &EventFilter::aggregate_type, texts::count_of_aggregate_type, texts::list_by_aggregate_type},
}};

bool is_said(const Narrow& one, const EventFilter& filter) {
  return one.value != nullptr ? (filter.*one.value).has_value() : filter.created_from || filter.created_until;
}

/// Whether narrow_query() may know a way.
bool is_narrow(const EventFilter& filter) {
  return filter.aggregate_id ||
         std::any_of(kNarrow.begin(), kNarrow.end(), [&](const Narrow& one) { return is_said(one, filter); });
}

/// The first ids of the page, near which it mostly ends.
Span first_ids(Statements& statements, const Page& page) {
  Span span = span_of(page);
  const PageText& order = text_of(page);
  if (!page.after_id) {
    const Query end(statements.get(texts::end_of_ids, order.end, {{"end", order.end}}));
    if (end->step() && !end->is_null(0)) span.before = end->integer(0) + (page.newest_first ? 1 : -1);
  }
  span.last = page.newest_first ? std::max(span.before, span.last + kWindow) - kWindow
                                : std::min(span.before, span.last - kWindow) + kWindow;
  return span;
}

/// The query over an index that is there and finds few events. Many are read in id order, but only `span`, where they
/// are.
std::string_view narrow_query(Statements& statements, const EventFilter& filter, const Page& page, Span& span) {
  if (filter.aggregate_id && has_index(statements, "idx_aggregate")) return texts::list_by_aggregate_id;
  for (const Narrow& one : kNarrow) {
    if (!is_said(one, filter) || !has_index(statements, one.index)) continue;
    const Query count(statements.get(one.count));
    if (one.value != nullptr) count->bind(1, filter.*one.value);
    count->bind(2, filter.created_from.value_or(Timestamp::min()))
        .bind(3, filter.created_until.value_or(Timestamp::max()));
    (void)count->step();
    if (count->integer(0) < kFew) return one.list;
    const std::int64_t first = count->integer(1);
    const std::int64_t last = count->integer(2);
    span = page.newest_first ? Span{std::min(span.before, last + 1), std::max(span.last, first)}
                             : Span{std::max(span.before, first - 1), std::min(span.last, last)};
  }
  return texts::list_by_id;
}

void add_counts(Statement& row, Stats& stats, std::optional<std::int64_t>& first_pending) {
  while (row.step()) {
    const std::int64_t status = row.integer(0);
    if (status < 0 || status > 4) continue;
    stats.by_status[static_cast<std::size_t>(status)] = static_cast<std::uint64_t>(row.integer(1));
    stats.dead += static_cast<std::uint64_t>(row.integer(2));
    if (!row.is_null(3)) first_pending = row.integer(3);
  }
}

std::optional<std::int64_t> optional_id(Statement& statement) {
  const Query query(statement);
  if (!query->step() || query->is_null(0)) return std::nullopt;
  return query->integer(0);
}

}  // namespace

std::optional<Event> SqliteRepository::find(std::string_view event_no) {
  return read("find", [&]() -> std::optional<Event> {
    if (adopted()) return adopted()->find(event_no);
    for (const bool archived : {false, true}) {
      const Query query(statements().get(archived ? texts::find_archived : texts::find));
      query->bind(1, event_no);
      if (!query->step()) continue;
      Event event = backends::read_event(*query);
      event.archived = archived;
      return event;
    }
    return std::nullopt;
  });
}

std::vector<Event> SqliteRepository::query_within(const EventFilter& filter, const Page& page) {
  std::vector<Event> events;
  if (page.limit == 0) return events;
  const Timestamp time = now();
  if (std::string_view text = driving_query(filter); !text.empty()) {
    Span span = span_of(page);
    if (text == texts::list_by_id && !adopted() && is_narrow(filter)) {
      run_list(statements(), text, filter, page, first_ids(statements(), page), time, events);
      if (events.size() == page.limit) return events;
      events.clear();
      text = narrow_query(statements(), filter, page, span);
    }
    run_list(asking(View::listed), text, filter, page, span, time, events);
    return events;
  }
  const StatusSet possible = backends::possible_statuses(filter);
  const bool may_be_dead = !filter.due && filter.dead != false;
  for (const StatusQuery& one : kStatusQueries) {
    if (!possible.contains(one.status) || (one.text == texts::list_given_up && !may_be_dead)) continue;
    Statements& asked = asking(one.status == Status::cancelled ? View::listed : View::listed_unfinished);
    run_list(asked, one.text, filter, page, span_of(page), time, events);
  }
  backends::make_page(events, page);
  return events;
}

bool SqliteRepository::still_matches(const EventFilter& filter, std::int64_t id) {
  std::vector<Event> events;
  run_list(statements(), texts::list_by_id, filter, Page{1, false, std::nullopt, false}, Span{id - 1, id}, now(),
           events);
  return !events.empty();
}

std::vector<Event> SqliteRepository::query(const EventFilter& filter, const Page& page) {
  return read("list", [&] { return query_within(filter, page); });
}

std::optional<Timestamp> SqliteRepository::create_time_of(std::optional<std::int64_t> id) {
  if (!id) return std::nullopt;
  const Query query(asking(View::unfinished).get(texts::create_time_of));
  query->bind(1, *id);
  return query->step() ? query->optional_time(0) : std::nullopt;
}

Stats SqliteRepository::stats(const StatsRequest& request) {
  return read("stats", [&] {
    Stats stats;
    std::optional<std::int64_t> first_pending;
    const bool everything = !request.event_type && !request.topic && !request.created_from && !request.created_until;
    if (everything && !adopted()) {
      const Query counts(statements().get(texts::count_all));
      (void)counts->step();
      std::array<std::uint64_t, 5> n{};
      for (int column = 0; column < 5; ++column)
        n[static_cast<std::size_t>(column)] = static_cast<std::uint64_t>(counts->integer(column));
      stats.by_status = {n[0], n[1], n[2] - n[0] - n[1] - n[3] - n[4], n[3], n[4]};
      stats.dead = static_cast<std::uint64_t>(statements().integer(texts::count_dead));
      first_pending = optional_id(statements().get(texts::first_pending));
    } else {
      const Query counts(
          asking(View::all).get(request.event_type ? texts::count_type_by_status : texts::count_by_status));
      counts->bind(1, request.event_type)
          .bind(2, request.topic)
          .bind(3, request.created_from)
          .bind(4, request.created_until);
      add_counts(*counts, stats, first_pending);
    }
    stats.oldest_pending = create_time_of(first_pending);
    stats.purged = static_cast<std::uint64_t>(counter(upkeep(), "purged"));
    stats.dropped = static_cast<std::uint64_t>(counter(upkeep(), "dropped"));
    if (has_archive()) stats.archived = static_cast<std::uint64_t>(upkeep().integer(texts::count_archived));
    return stats;
  });
}

std::vector<DailyCount> SqliteRepository::daily_stats(const DailyStatsRequest& request) {
  return read("daily stats", [&] {
    if (adopted()) adopted()->table().require_daily_counts();
    return read_daily_stats(upkeep(), request);
  });
}

Backlog SqliteRepository::backlog() {
  return read("backlog", [&] {
    Backlog backlog;
    Statements& asked = asking(View::unfinished);
    const Query counts(asked.get(texts::count_backlog));
    (void)counts->step();
    backlog.pending = static_cast<std::uint64_t>(counts->integer(0));
    backlog.in_progress = static_cast<std::uint64_t>(counts->integer(1));
    backlog.retryable = static_cast<std::uint64_t>(counts->integer(2));
    const auto pending = optional_id(asked.get(texts::first_pending));
    const auto started = optional_id(asked.get(texts::first_started));
    backlog.oldest = create_time_of(pending && started ? std::min(pending, started) : (pending ? pending : started));
    return backlog;
  });
}

std::vector<Attempt> SqliteRepository::attempts(std::int64_t event_id) {
  return read("attempts", [&] {
    std::vector<Attempt> found;
    const Query query(statements().get(texts::attempts));
    query->bind(1, event_id).bind(2, table_name());
    while (query->step()) found.push_back(backends::read_attempt(*query));
    return found;
  });
}

std::vector<ChannelBacklog> SqliteRepository::backlog_by_channel() {
  return read("backlog", [&] {
    std::vector<ChannelBacklog> channels;
    const Query query(asking(View::unfinished).get(texts::backlog_by_channel));
    while (query->step())
      channels.push_back(
          {std::string(query->text(0)), query->optional_text(1), static_cast<std::uint64_t>(query->integer(2))});
    return channels;
  });
}

std::optional<std::string> SqliteRepository::note(std::string_view name) {
  const std::string full = note_name(name);
  return read("note", [&]() -> std::optional<std::string> {
    const Query query(statements().get(texts::note));
    query->bind(1, full);
    return query->step() ? query->optional_text(0) : std::nullopt;
  });
}

void SqliteRepository::set_note(std::string_view name, std::string_view value) {
  const std::string full = note_name(name);
  (void)write("set note", [&] { return statements().get(texts::set_note).bind(1, full).bind(2, value).run(); });
}

}  // namespace waybill::sqlite
