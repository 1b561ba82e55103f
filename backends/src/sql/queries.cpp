// The read-only queries that are the same in all SQL stores: finding events by number, reading their attempts, sampling
// and counting them for statistics, and reading delivered events for a replay.

#include "sql/queries.hpp"

#include <algorithm>

#include "common/requests.hpp"
#include "core/internal/sorting.hpp"
#include "sql/counters.hpp"
#include "sql/event_row.hpp"
#include "sql/positions.hpp"
#include "waybill/detail/byte_budget.hpp"

namespace waybill::backends {
namespace {

Attempt read_attempt(const Statement& row) {
  Attempt attempt;
  attempt.time = row.time(0);
  for (const Command command : {Command::fail, Command::reject, Command::expire})
    if (row.text(1) == to_string(command)) attempt.outcome = command;
  attempt.route = row.text(2);
  attempt.took = Duration{row.integer(3)};
  attempt.reason = row.text(4);
  return attempt;
}

/// Checks the status in column 0. Rows with none, or with an unknown one, are left out of all counts; `doctor` reports
/// them.
bool has_known_status(const Statement& row) { return !row.is_null(0) && row.count(0) < kAllStatuses.size(); }

/// Prepares a sample without headers: every relay takes samples, also on a device, and headers may have 64 KiB.
Statement& sample_query(Statements& view, std::string_view name) {
  const std::string columns = replaced_everywhere(view.texts().listed_columns(false), "event_headers", "NULL");
  return view.get(view.text(name), nullptr, {{"columns", columns}});
}

bool is_id_before(Table& table, std::int64_t a, std::int64_t b) {
  return table.traits().signed_ids ? a < b : table.rows().driver().id_before(a, b);
}

/// If the backlog is huge, calls `use` with one counting statement for each slice of ids, and returns true. On a server
/// that must look up each row of its index, a single statement would outlast the timeout.
template <class Use>
bool count_in_slices(Table& table, const Use& use) {
  constexpr std::size_t kHugeBacklog = 500'000;
  constexpr std::size_t kRowsOfSlice = 200'000;
  if (table.rows().driver().text("count_slice").empty() || table.traits().signed_ids) return false;
  Statements& all = table.view(View::all);
  if (!all.texts().has_indexes) return false;
  std::uint64_t from = 0;
  std::uint64_t last = 0;
  if (const Query ids(all.named("first_and_last_id")); ids->next() && !ids->is_null(0)) {
    from = static_cast<std::uint64_t>(ids->integer(0));
    last = static_cast<std::uint64_t>(ids->integer(1));
  }
  if (last - from < kHugeBacklog || !first_integer(all.named("has_more_unsettled").add(kHugeBacklog))) return false;
  for (;;) {
    const auto first = static_cast<std::int64_t>(from);
    const auto next = first_integer(all.named("next_slice").add_id(first).add(kRowsOfSlice));
    const std::uint64_t until = next ? std::min(static_cast<std::uint64_t>(*next) - 1, last) : last;
    use(all.named("count_slice").add_id(first).add_id(static_cast<std::int64_t>(until)));
    if (until == last) return true;
    from = until + 1;
  }
}

}  // namespace

// The archive is searched last, so that an event that is being moved there is not missed.
std::vector<Event> find_by_event_numbers(Table& table, std::span<const std::string> numbers) {
  Statements& statements = table.rows();
  std::vector<Event> events;
  for (const bool archived : {false, true})
    in_parts(numbers, [&](std::span<const std::string> part) {
      const std::string_view text = statements.text(archived ? "find_archived_numbers" : "find_numbers");
      const Query rows(statements.get_list(text, part.size()).add_list(part));
      while (rows->next()) events.emplace_back(read_event(*rows)).archived = archived;
    });
  return events;
}

std::vector<Attempt> attempts_of(Table& table, std::int64_t event_id) {
  return rows_of(table.rows().named("attempts").add_id(event_id).add(table.traits().name), read_attempt);
}

std::vector<AttemptOfEvent> recent_attempts_of(Table& table, std::size_t limit) {
  return rows_of(table.rows().named("recent_attempts").add(table.traits().name, limit), [](const Statement& row) {
    return AttemptOfEvent{row.integer(5), read_attempt(row)};
  });
}

// The query has one limit for each of its four parts: new, scheduled, failed and claimed events.
std::vector<Event> sample_backlog_by_indexes(Statements& view, std::size_t limit) {
  std::vector<Event> events = rows_of(sample_query(view, "sample_backlog").add(limit, limit, limit, limit), read_event);
  std::erase_if(events, [](const Event& event) { return is_dead(event); });
  const auto id_before = view.driver().id_before;
  sort_items(events, [&](const Event& a, const Event& b) { return id_before(a.id, b.id); });
  return events;
}

// Completes a sample of the backlog for a table without the usual indexes. `front` has the first `limit` events by id,
// which may all be scheduled for later, so this adds events that are waiting now. Rows of an existing table that no
// relay has seen yet may have the id 0, and come last.
std::vector<Event> extend_backlog_sample(Table& table, std::vector<Event> front, std::size_t limit, Timestamp now) {
  const auto waits = [&](const Event& event) { return event.publish_status != Status::pending || is_due(event, now); };
  const auto waiting = static_cast<std::size_t>(std::count_if(front.begin(), front.end(), waits));
  if (waiting == limit || (front.size() < limit && !table.traits().assigns_ids_on_discovery)) return front;
  Statements& view = table.view(View::unfinished);
  std::vector<Event> more = rows_of(sample_query(view, "sample_waiting").add(now, limit), read_event);
  const std::vector<std::int64_t> known = ids_of(front);
  std::erase_if(more, [&](const Event& event) { return std::count(known.begin(), known.end(), event.id) != 0; });
  sort_items(more, [&](const Event& a, const Event& b) {
    return table.traits().assigns_ids_on_discovery && (a.id == 0 || b.id == 0) ? a.id != 0
                                                                               : is_id_before(table, a.id, b.id);
  });
  more.resize(std::min(more.size(), limit - waiting));
  std::move(more.begin(), more.end(), std::back_inserter(front));
  return front;
}

std::vector<ChannelBacklog> count_by_channel(Table& table) {
  return rows_of(table.view(View::unfinished).named("backlog_by_channel"), [](const Statement& row) {
    return ChannelBacklog{std::string(row.text(0)), row.optional_text(1), row.count(2)};
  });
}

detail::CountsByChannel count_scheduled_events(Table& table, const StatsRequest& request, Timestamp now) {
  std::string conditions;
  if (request.event_type) conditions += " AND event_type = ?";
  if (request.topic) conditions += " AND topic = ?";
  if (request.created_from) conditions += " AND create_time >= ?";
  if (request.created_until) conditions += " AND create_time < ?";
  Statements& view = table.view(View::unfinished);
  const auto count = view.prepare(view.text("count_scheduled"), {{"conditions", conditions}});
  count->add(now);
  for (const auto* text : {&request.event_type, &request.topic})
    if (*text) count->add(*text);
  for (const auto* time : {&request.created_from, &request.created_until})
    if (*time) count->add(*time);
  detail::CountsByChannel counts;
  for (const Query row(*count); row->next();)
    counts[{std::string(row->text(0)), row->optional_text(1)}] += row->count(2);
  return counts;
}

std::optional<Timestamp> create_time_of(Table& table, std::optional<std::int64_t> id) {
  if (!id) return std::nullopt;
  // Rows that no relay has seen yet all have the id 0, so the oldest is found by its time.
  if (*id == 0 && table.traits().assigns_ids_on_discovery)
    return first_time(table.view(View::unfinished).named("adopted_oldest"));
  Statement& query = table.view(View::unfinished).named("create_time_of");
  return first_time(table.add_key(query, *id));
}

// The columns of `counts` are: 0 the status, 1 its number of events, 2 how many of them are dead, and 3 the first id,
// which is NULL unless the status is pending.
Stats stats_of(Table& table, Statement& counts) {
  Stats stats;
  std::optional<std::int64_t> first_pending;
  for (const Query rows(counts); rows->next();) {
    if (!has_known_status(*rows)) continue;
    stats.by_status[static_cast<std::size_t>(rows->count(0))] += rows->count(1);
    stats.dead += rows->count(2);
    if (!rows->is_null(3)) first_pending = rows->integer(3);
  }
  stats.oldest_pending = create_time_of(table, first_pending);
  return stats;
}

// The columns of `groups` are: 0 the status, 1 the channel, 2 the topic, 3 the number of events, 4 how many of them are
// dead, and 5 the first id that is not dead. Several rows may have the same status, channel and topic, and are added
// up.
EventCounts counts_of(Table& table, Statement& groups) {
  EventCounts counts;
  Stats& stats = counts.stats;
  detail::CountsByChannel by_channel;
  std::optional<std::int64_t> first;
  std::optional<std::int64_t> first_pending;
  const auto keep_first = [&](std::optional<std::int64_t>& kept, std::int64_t id) {
    if (!kept || is_id_before(table, id, *kept)) kept = id;
  };
  const auto add = [&](Statement& some) {
    for (const Query rows(some); rows->next();) {
      if (!has_known_status(*rows)) continue;
      const auto status = static_cast<Status>(rows->integer(0));
      stats.by_status[static_cast<std::size_t>(status)] += rows->count(3);
      stats.dead += rows->count(4);
      if (is_final(status) || rows->count(3) == rows->count(4)) continue;
      by_channel[{std::string(rows->text(1)), rows->optional_text(2)}] += rows->count(3) - rows->count(4);
      keep_first(first, rows->integer(5));
      if (status == Status::pending) keep_first(first_pending, rows->integer(5));
    }
  };
  if (!count_in_slices(table, add)) add(groups);
  stats.oldest_pending = create_time_of(table, first_pending);
  counts.backlog = {stats.of(Status::pending), stats.of(Status::in_progress), stats.of(Status::failed) - stats.dead,
                    create_time_of(table, first), stats.dead};
  for (const auto& [place, depth] : by_channel) counts.by_channel.push_back({place.first, place.second, depth});
  stats = with_removed_event_counts(table, stats);
  return counts;
}

void add_counters(Table& table, Stats& stats) {
  Statements& upkeep = table.upkeep();
  stats.purged = static_cast<std::uint64_t>(counter(upkeep, "purged"));
  stats.dropped = static_cast<std::uint64_t>(counter(upkeep, "dropped"));
  if (const std::int64_t time = stats.dropped == 0 ? 0 : counter(upkeep, kLastDropCounter); time != 0)
    stats.last_drop = Timestamp{Duration{time}};
  table.add_own_counters(stats);
}

Stats with_removed_event_counts(Table& table, Stats stats) {
  Statements& upkeep = table.upkeep();
  add_counters(table, stats);
  if (table.traits().archive)
    stats.archived = static_cast<std::uint64_t>(upkeep.integer(upkeep.text("count_archived")));
  return stats;
}

// Reads one page of a replay. An event's position is its claim time and its id, and `published` binds the query for the
// delivered events after a position. The query `held` returns the channel, topic and position of the events that the
// request's owner has in progress. The page is `complete` if no event after its start was archived or purged.
PublishedPage read_published(Statements& statements, const PublishedRequest& request,
                             const PublishedRowsQuery& published) {
  PublishedPage page{.seen = request.after};
  for (const Query held(statements.named("held").add(request.owner)); held->next();)
    note_held(request, held->text(0), held->optional_text(1), {held->time(2), held->integer(3)}, page);
  if (const Query oldest(published("last_publish_time, id", {Timestamp{Duration{-1}}, 0}, 1)); oldest->next())
    page.oldest = Position{oldest->time(0), oldest->integer(1)};
  // A server sends every row that is asked for, so the page is read in parts, sized by the previous event.
  constexpr std::size_t kFirstPart = 16;
  ByteBudget budget(request.max_bytes);
  std::size_t left = request.limit;
  for (std::size_t part = std::min(left, kFirstPart); part > 0;) {
    std::size_t count = 0;
    std::size_t last_bytes = 0;
    for (const Query rows(published(kEventColumns, page.seen, part).streamed()); rows->next(); ++count) {
      if (budget.spent()) continue;
      Event event = read_event(*rows);
      last_bytes = content_bytes(event);
      budget.take(event);
      add_published(request, std::move(event), page);
    }
    left -= count;
    part = count < part ? 0 : std::min(left, budget.room_for(last_bytes));
  }
  page.more = left == 0 || budget.spent();
  page.complete = last_removed_position(statements) <= request.after;
  return page;
}

}  // namespace waybill::backends
