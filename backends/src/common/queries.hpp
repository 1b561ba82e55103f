#pragma once
// What a person or a subscriber asks, as far as all dialects answer it alike. Within OpenStore::read().

#include "common/table.hpp"

namespace waybill::backends {

[[nodiscard]] std::vector<Event> find_numbers(Table& table, std::span<const std::string> numbers);
[[nodiscard]] std::vector<Attempt> attempts_of(Table& table, std::int64_t event_id);
[[nodiscard]] std::vector<ChannelBacklog> count_by_channel(Table& table);
/// Of an unfinished event.
[[nodiscard]] std::optional<Timestamp> create_time_of(Table& table, std::optional<std::int64_t> id);
/// `counts` has rows of status, events, dead ones and the first pending id.
[[nodiscard]] Stats stats_of(Table& table, Statement& counts);
/// Adds what is archived, purged and dropped.
[[nodiscard]] Stats with_gone(Table& table, Stats stats);

/// The dialect's statement `published` with its parameters: those columns of the delivered events behind a position.
using PublishedRows = std::function<Statement&(std::string_view columns, const Position& after, std::size_t limit)>;
[[nodiscard]] PublishedPage read_published(Statements& statements, const PublishedRequest& request,
                                           const PublishedRows& published);

}  // namespace waybill::backends
