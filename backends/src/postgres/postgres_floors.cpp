// Keeps the index scans of a claim short on PostgreSQL, where settled events leave dead entries at the start of the
// indexes until a vacuum. The scans start at a "floor": an id below which no event is waiting. An occasional full
// scan (a "sweep") finds rows that have appeared below it.
//
// There is one floor for new events, and one for all unsettled ones, which include retries and delayed events. Neither
// may pass committed_up_to_id_, because a transaction with a lower id than those that are visible may still commit.

#include "postgres/postgres_floors.hpp"

#include <algorithm>

#include "common/text_lists.hpp"
#include "waybill_sql_postgres.hpp"

namespace waybill::postgres {
namespace {

constexpr std::chrono::milliseconds kFloorRefreshInterval{50};
constexpr Pacing kFloorFullScanPacing{30, std::chrono::seconds{1}, std::chrono::seconds{60}};
/// Fewer ids leave too few dead entries to matter, and their table is always scanned from the front.
constexpr std::uint64_t kMinIdRangeForFloors = 10'000;

}  // namespace

ClaimScanFloors::ClaimScanFloors(SessionValues& values)
    : session_values_(values),
      refresh_pacer_({0, kFloorRefreshInterval, kFloorRefreshInterval}, stopwatch_of(values.clock)),
      full_scan_pacer_(kFloorFullScanPacing, stopwatch_of(values.clock)) {}

// Recomputes the floors if that is due. The query `floor_facts` scans from the current floor, or in a sweep from the
// start. It returns these columns, each of which is NULL if there is no such row:
// - 0: the first id of a new or leased event;
// - 1: the first id of a failed or delayed event. Outside a sweep or if they are many, it is where the scan began;
// - 2: the table's lowest id, only in a sweep;
// - 3: its highest id;
// - 4: the transactions that are writing to the table, separated by blanks.
void ClaimScanFloors::refresh(Statements& statements) {
  const bool sweeps = full_scan_pacer_.is_due();
  if (!sweeps && !refresh_pacer_.is_due()) return apply();
  full_scan_pacer_.begin();
  const Query facts(statements.get(sql::postgres::floor_facts).add(sweeps ? kLowestId : new_event_id_floor_, sweeps));
  (void)facts->next();
  const auto id_or = [&](int column, std::int64_t none) {
    return facts->is_null(column) ? none : facts->integer(column);
  };
  if (!facts->is_null(2)) lowest_seen_id_ = std::min(facts->integer(2), lowest_seen_id_.value_or(facts->integer(2)));
  const std::int64_t highest = id_or(3, awaited_up_to_id_);
  const bool is_large =
      lowest_seen_id_ && highest >= *lowest_seen_id_ &&
      static_cast<std::uint64_t>(highest) - static_cast<std::uint64_t>(*lowest_seen_id_) >= kMinIdRangeForFloors;
  // `committed_up_to_id_` is from before this statement's snapshot, which therefore shows all rows up to it.
  const std::int64_t floor = is_large ? std::min(id_or(0, committed_up_to_id_), committed_up_to_id_) : kLowestId;
  // Between sweeps, it is not known what has become of unsettled events below the floor of the new ones.
  if (sweeps || unsettled_event_id_floor_ == new_event_id_floor_)
    unsettled_event_id_floor_ = std::min(floor, id_or(1, floor));
  new_event_id_floor_ = floor;
  apply();
  advance_committed_id(highest, facts->text(4));
  if (sweeps) full_scan_pacer_.end();
  refresh_pacer_.pause_for(is_large ? kFloorRefreshInterval : full_scan_pacer_.left());
}

void ClaimScanFloors::apply() noexcept {
  session_values_.new_event_id_floor = new_event_id_floor_;
  session_values_.unsettled_event_id_floor = unsettled_event_id_floor_;
}

// A writer locks the table or its sequence before it draws an id, and holds that lock until its commit is visible. So
// once all `writers` that were seen together with the id `highest` have ended, no row up to that id can still appear.
// One such pair is awaited at a time.
void ClaimScanFloors::advance_committed_id(std::int64_t highest, std::string_view writers) {
  const std::vector<std::string> open = backends::split_at(writers, " ");
  if (std::any_of(open.begin(), open.end(), [&](const std::string& one) { return awaited_writers_.contains(one); }))
    return;
  committed_up_to_id_ = open.empty() ? highest : awaited_up_to_id_;
  awaited_up_to_id_ = highest;
  awaited_writers_ = {open.begin(), open.end()};
}

}  // namespace waybill::postgres
