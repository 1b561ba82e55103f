#pragma once
// Keeps the index scans of a claim short on PostgreSQL.
//
// Each settled event leaves dead entries at the start of the indexes. They stay until a vacuum, and while an old
// snapshot is open, each costs every scan a visit to the table. So the scans start at a "floor": an id below which no
// event is waiting. There is one floor for new events, and one for all unsettled ones.

#include <set>

#include "core/internal/pacer.hpp"
#include "postgres/postgres_statement.hpp"

namespace waybill::postgres {

/// Maintains the floors of one connection's scans of biz_outbox_event. Thread-confined.
///
/// Starting after the last claimed id would be wrong, because a transaction with a lower id may commit later. So a
/// floor passes an id only when its row is settled, or when every transaction has ended that was writing to the table
/// when a higher id was visible. Rows can still appear below the floor, if a writer supplies its own id or a status
/// is set by hand. An occasional full scan finds those. So a floor is only a hint, and no check of ordering may use
/// it.
class ClaimScanFloors {
 public:
  explicit ClaimScanFloors(SessionValues& values);

  /// Call it before a claim, outside of a transaction.
  void refresh(Statements& statements);
  void request_full_scan() noexcept { full_scan_pacer_.make_due(); }
  /// Makes all scans begin at the front, until apply() or refresh().
  void suspend() noexcept { session_values_.new_event_id_floor = session_values_.unsettled_event_id_floor = kLowestId; }
  void apply() noexcept;

 private:
  void advance_committed_id(std::int64_t highest, std::string_view writers);

  SessionValues& session_values_;
  std::int64_t new_event_id_floor_{kLowestId};
  std::int64_t unsettled_event_id_floor_{kLowestId};
  std::optional<std::int64_t> lowest_seen_id_;
  std::int64_t committed_up_to_id_{kLowestId};  ///< All rows up to this id are committed or rolled back.
  std::int64_t awaited_up_to_id_{kLowestId};    ///< That holds for this id, too, once `awaited_writers_` have ended.
  std::set<std::string> awaited_writers_;
  Pacer refresh_pacer_;
  Pacer full_scan_pacer_;
};

}  // namespace waybill::postgres
