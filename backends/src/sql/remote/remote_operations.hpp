#pragma once
// The operations of a store on MySQL, MariaDB or PostgreSQL: appending, claiming, recording outcomes ("settling"),
// queries and maintenance. repository/sql_repository.hpp implements IEventRepository with them, and describes their
// contract. The other files of this folder define them.

#include "common/requests.hpp"
#include "core/internal/clock_watch.hpp"
#include "core/internal/write_once_table.hpp"
#include "sql/deletion.hpp"
#include "sql/remote/remote_store.hpp"
#include "sql/removal_scope.hpp"
#include "waybill/glance.hpp"

namespace waybill::remote {

[[nodiscard]] std::vector<AppendResult> append_events(Store& store, backends::Batch batch);
[[nodiscard]] ClaimResult claim_events(Store& store, const ClaimRequest& request);
[[nodiscard]] std::vector<SettleStatus> settle_events(Store& store, std::span<const Settlement> settlements);
/// If the server's clock was set since it was last read, makes the retry times of the claimed events use the new one.
void detect_server_clock_change(Store& store, const ClaimResult& result);
/// Records each settlement in a transaction of its own. It is safe if an earlier transaction, whose outcome is unknown,
/// has already recorded some of them.
[[nodiscard]] std::vector<SettleStatus> settle_separately(Store& store, std::span<const Settlement> settlements);
[[nodiscard]] ExchangeResult exchange_events(Store& store, std::span<const Settlement> settlements,
                                             const ClaimRequest& request);
[[nodiscard]] std::vector<SettleStatus> extend_leases(Store& store, std::span<const Token> tokens, Duration lease);
[[nodiscard]] NewEvents list_new_events(Store& store, const NewEventsRequest& request);
[[nodiscard]] UnclaimedEvents read_unclaimed_events(Store& store, std::span<const std::int64_t> ids,
                                                    std::size_t max_bytes);
[[nodiscard]] std::vector<SettleStatus> complete_events(Store& store, std::span<const Completion> events, bool purge);
[[nodiscard]] std::unique_ptr<WaitRows> waits_of(Store& store);

[[nodiscard]] std::vector<Event> list_events(Store& store, const EventFilter& filter, const Page& page);
[[nodiscard]] Stats count_events(Store& store, const StatsRequest& request);
/// Returns whether the statement `count_by_indexes` serves the table.
[[nodiscard]] bool counts_by_indexes(Store& store);
[[nodiscard]] Backlog count_backlog(Store& store);
[[nodiscard]] std::vector<DailyCount> daily_counts(Store& store, const DailyStatsRequest& request);
void scan_events(Store& store, const EventFilter& filter, Page& rest, const SummaryVisitor& visit);
[[nodiscard]] PublishedPage replay(Store& store, const PublishedRequest& request);

std::size_t change_events(Store& store, const EventFilter& filter, const EventChange& change, std::size_t limit);
std::size_t archive_events(Store& store, const backends::KeyBounds& keys, Timestamp before, std::size_t limit,
                           backends::Priority priority);
std::size_t purge_events(Store& store, const backends::RemovalScope& scope, Timestamp before, std::size_t limit,
                         backends::Priority priority);
/// The server reuses the space of deleted rows and never returns it to the file system.
std::size_t return_unused(Store& store, std::size_t pages);
RollupResult roll_up(Store& store, std::size_t limit, backends::RollupAudit audit);
/// Locks out other rollups and purges until the transaction ends, and returns the rollup cursor.
[[nodiscard]] std::int64_t lock_rollup_cursor(Statements& statements);

}  // namespace waybill::remote
