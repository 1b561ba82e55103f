#pragma once
// What a person or a subscriber asks.

#include "sqlite/sqlite_store.hpp"
#include "waybill/glance.hpp"

namespace waybill::sqlite {

/// These within read().
[[nodiscard]] std::vector<Event> list_events(Store& store, const EventFilter& filter, const Page& page);
[[nodiscard]] bool still_matches(Store& store, const EventFilter& filter, std::int64_t id);
[[nodiscard]] Stats count_events(Store& store, const StatsRequest& request);
[[nodiscard]] Backlog count_backlog(Store& store);
[[nodiscard]] std::vector<DailyCount> daily_counts(Store& store, const DailyStatsRequest& request);
/// `rest` moves on with each event, so work that is run again shows none twice.
void scan_events(Store& store, const EventFilter& filter, Page& rest, const GlanceVisitor& visit);

[[nodiscard]] PublishedPage replay(Store& store, const PublishedRequest& request);

/// For `doctor`, within guarded(): all findings, and those that are about biz_outbox_event alone.
[[nodiscard]] std::vector<Finding> findings_of(Store& store);
[[nodiscard]] std::vector<Finding> outbox_findings(Statements& statements);

}  // namespace waybill::sqlite
