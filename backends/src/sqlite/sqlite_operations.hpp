#pragma once
// The operations of the SQLite store. repository/sql_repository.hpp calls them and describes their contract.

#include "common/requests.hpp"
#include "core/internal/clock_watch.hpp"
#include "core/internal/write_once_table.hpp"
#include "sql/deletion.hpp"
#include "sql/removal_scope.hpp"
#include "sql/times/store_times.hpp"
#include "sqlite/sqlite_store.hpp"
#include "waybill/glance.hpp"

namespace waybill::sqlite {

[[nodiscard]] std::vector<AppendResult> append_events(Store& store, backends::Batch batch);
[[nodiscard]] std::size_t room_for_events(Store& store, std::size_t payload_bytes);
[[nodiscard]] ClaimResult claim_events(Store& store, const ClaimRequest& request);
[[nodiscard]] std::vector<SettleStatus> settle_events(Store& store, std::span<const Settlement> settlements);
[[nodiscard]] ExchangeResult exchange_events(Store& store, std::span<const Settlement> settlements,
                                             const ClaimRequest& request);
[[nodiscard]] std::vector<SettleStatus> extend_leases(Store& store, std::span<const Token> tokens, Duration lease);
[[nodiscard]] NewEvents list_new_events(Store& store, const NewEventsRequest& request);
[[nodiscard]] UnclaimedEvents read_unclaimed_events(Store& store, std::span<const std::int64_t> ids,
                                                    std::size_t max_bytes);
[[nodiscard]] std::vector<SettleStatus> complete_events(Store& store, std::span<const Completion> events, bool purge);
[[nodiscard]] bool is_order_index_deferred(Store& store);
[[nodiscard]] std::unique_ptr<WaitRows> waits_of(Store& store);
[[nodiscard]] std::unique_ptr<backends::StoreTimeFormat> times_of(Store& store, OpenMode mode);

[[nodiscard]] std::vector<Event> list_events(Store& store, const EventFilter& filter, const Page& page);
/// Returns whether the event with this id matches the filter now. Call it within read() or write().
[[nodiscard]] std::vector<std::int64_t> still_matching(Store& store, const EventFilter& filter,
                                                       std::span<const std::int64_t> ids);
[[nodiscard]] Stats count_events(Store& store, const StatsRequest& request);
/// Returns whether the statement `count_by_indexes` serves the table.
[[nodiscard]] bool counts_by_indexes(Store& store);
[[nodiscard]] Backlog count_backlog(Store& store);
[[nodiscard]] std::vector<DailyCount> daily_counts(Store& store, const DailyStatsRequest& request);
void scan_events(Store& store, const EventFilter& filter, Page& rest, const SummaryVisitor& visit);
[[nodiscard]] PublishedPage replay(Store& store, const PublishedRequest& request);
[[nodiscard]] std::vector<Finding> findings_of(Store& store);
/// Returns the findings for `doctor` that concern biz_outbox_event alone.
[[nodiscard]] std::vector<Finding> outbox_findings(Statements& statements);

std::size_t change_events(Store& store, const EventFilter& filter, const EventChange& change, std::size_t limit);
std::size_t archive_events(Store& store, const backends::KeyBounds& keys, Timestamp before, std::size_t limit,
                           backends::Priority priority);
std::size_t purge_events(Store& store, const backends::RemovalScope& scope, Timestamp before, std::size_t limit,
                         backends::Priority priority);
std::size_t return_unused(Store& store, std::size_t pages);
RollupResult roll_up(Store& store, std::size_t limit, backends::RollupAudit audit);
/// Returns whether the file can give its free pages back to the disk. Call it within guarded().
[[nodiscard]] bool can_shrink(Store& store);
/// Gives some free pages back to the disk, at most `pages`, and returns how many.
std::size_t shrink_file(Store& store, std::int64_t pages = INT64_MAX);
/// Implements StoreServices::overwrite_deleted().
[[nodiscard]] bool rewrite_file(Store& store);
/// Frees disk space as the last resort of Store::fitting(). Returns false if no finished event is left to remove.
bool purge_for_room(Store& store);
/// These two implement StoreServices::tend_file() and watch_file().
void tend_shared_file(Store& store) noexcept;
[[nodiscard]] std::shared_ptr<void> watch_shared_file(Store& store);

}  // namespace waybill::sqlite
