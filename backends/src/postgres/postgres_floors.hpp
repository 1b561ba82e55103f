#pragma once
// Keeps the scans of a claim short. Each settled event leaves dead entries at the front of the indexes. They stay
// until a vacuum, and while an old snapshot is open, each costs every scan a visit to the table.

#include <set>

#include "postgres/postgres_statement.hpp"
#include "waybill/detail/pacer.hpp"

namespace waybill::postgres {

/// Raises the lower bounds of one connection's scans of biz_outbox_event. It is thread-confined.
///
/// A floor passes an id only when the sequence can't bring it any more: its row is settled, or every transaction has
/// ended that was writing to the table when a higher id was visible. A paced sweep from the front finds rows that got
/// there otherwise: by an id of the writer's own, or by a status that was set by hand. So a floor is only a hint, and
/// no check of order may use it.
class Floors {
 public:
  explicit Floors(SessionValues& values);

  /// Call it before a claim, outside of a transaction.
  void refresh(Statements& statements);
  void sweep_soon() noexcept { sweeps_.make_due(); }
  /// Makes all scans begin at the front, until apply() or refresh().
  void suspend() noexcept { values_.new_floor = values_.open_floor = kLowestId; }
  void apply() noexcept;

 private:
  void follow_writers(std::int64_t highest, std::string_view writers);

  SessionValues& values_;
  std::int64_t new_floor_{kLowestId};
  std::int64_t open_floor_{kLowestId};
  std::optional<std::int64_t> lowest_seen_;
  std::int64_t complete_{kLowestId};  ///< All rows up to this id are committed or rolled back.
  std::int64_t awaited_{kLowestId};   ///< That holds for this id, too, once `writers_` have ended.
  std::set<std::string> writers_;
  Pacer refreshes_;
  Pacer sweeps_;
};

}  // namespace waybill::postgres
