#pragma once
// Writes the daily counts of an SQL store, within a transaction. block_rollup.hpp works out what to write, and
// daily_stats.hpp tells the rule.

#include <map>
#include <set>

#include "sql/deletion.hpp"
#include "sql/open_store.hpp"
#include "waybill/daily_stats.hpp"

namespace waybill::backends {

struct StatChange {
  StatKey key;
  std::uint64_t events{0};   ///< 0: the row goes
  std::uint64_t deleted{0};  ///< So many of them have left the store unbooked, and count as purged from now on.
  bool is_visible{true};     ///< `events` differs from the stored number.
};

/// A number of the daily counts, and what a recount has found for it.
struct Recount {
  std::uint64_t stored{0};
  std::uint64_t found{0};  ///< The events that are booked as purged, and those in the store.
};
/// Returns what to write after a recount of one day. Finished events that were counted stay so, whoever deleted them.
[[nodiscard]] std::vector<StatChange> changes_of(const std::map<StatKey, Recount>& day);

/// What a rollup has found out.
struct RollupPlan {
  std::int64_t cursor{0};  ///< the next one
  std::map<Day, std::vector<StatChange>> counted;
  std::set<Day> queued;                 ///< these are in the queue so far
  bool more{false};                     ///< A later call has work left.
  std::optional<std::string> blocks{};  ///< The next text of notes::kCountBlocks, if that changes.
};

/// There is nothing to write.
[[nodiscard]] bool changes_nothing(const RollupPlan& plan, std::int64_t cursor);
/// The cursor is the caller's to keep.
RollupResult write_rollup(Statements& statements, const RollupPlan& plan);

}  // namespace waybill::backends
