#pragma once
// The read-only queries that are the same in all SQL stores: finding events by number, reading their attempts, counting
// them for statistics, and reading delivered events for a replay. Call them within OpenStore::read().

#include "core/internal/store_services.hpp"
#include "sql/table.hpp"

namespace waybill::backends {

[[nodiscard]] std::vector<Event> find_by_event_numbers(Table& table, std::span<const std::string> numbers);
[[nodiscard]] std::vector<Attempt> attempts_of(Table& table, std::int64_t event_id);
[[nodiscard]] std::vector<AttemptOfEvent> recent_attempts_of(Table& table, std::size_t limit);
/// Implements IEventRepository::sample_backlog() for a table that has the usual indexes.
[[nodiscard]] std::vector<Event> sample_backlog_by_indexes(Statements& view, std::size_t limit);
/// Implements sample_backlog() for a table without those indexes. `front` holds the first `limit` events by id, which
/// may all be scheduled for later. The result adds the waiting events after them, and last the rows that have no id
/// yet, with the id 0.
[[nodiscard]] std::vector<Event> extend_backlog_sample(Table& table, std::vector<Event> front, std::size_t limit,
                                                       Timestamp now);
[[nodiscard]] std::vector<ChannelBacklog> count_by_channel(Table& table);
[[nodiscard]] detail::CountsByChannel count_scheduled_events(Table& table, const StatsRequest& request, Timestamp now);
/// Returns the create_time of an unfinished event.
[[nodiscard]] std::optional<Timestamp> create_time_of(Table& table, std::optional<std::int64_t> id);
/// Each row of `counts` has a status, its number of events, its number of dead ones and the first pending id.
[[nodiscard]] Stats stats_of(Table& table, Statement& counts);
/// Reads the rows of the statement `count_in_one_pass`, or of one like it.
[[nodiscard]] EventCounts counts_of(Table& table, Statement& groups);
/// Sets the numbers of purged and dropped events, the time of the last drop, and the store's own counters.
void add_counters(Table& table, Stats& stats);
/// Adds the numbers of archived, purged and dropped events.
[[nodiscard]] Stats with_removed_event_counts(Table& table, Stats stats);

/// Binds the dialect's statement `published`, which selects `columns` of the delivered events after a position.
using PublishedRowsQuery =
    std::function<Statement&(std::string_view columns, const Position& after, std::size_t limit)>;
[[nodiscard]] PublishedPage read_published(Statements& statements, const PublishedRequest& request,
                                           const PublishedRowsQuery& published);

}  // namespace waybill::backends
