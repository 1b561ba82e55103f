#pragma once
// The state that the rollup (block_rollup.hpp) saves in a note between two calls: the counts of
// the events in a table and its archive, for each block of consecutive ids.

#include <cstdint>
#include <map>
#include <string>
#include <string_view>
#include <vector>

namespace waybill::backends {

/// Identifies a row of the daily counts.
struct DailyCountKey {
  std::int64_t day{0};
  std::int64_t status{0};
  std::string event_type{};

  [[nodiscard]] bool is_finished() const;
  auto operator<=>(const DailyCountKey&) const = default;
};
using DailyCountMap = std::map<DailyCountKey, std::int64_t>;
using CountsByDay = std::map<std::int64_t, std::int64_t>;

/// An id as a number that sorts as the table does, whether the table's ids have a sign or not.
using IdRank = std::int64_t;
inline constexpr IdRank kFirstRank = INT64_MIN;
inline constexpr IdRank kLastRank = INT64_MAX;

/// The counts for the ids after the previous block's `last_rank`, up to and including this one's.
struct CountBlock {
  IdRank last_rank{kLastRank};
  std::int64_t row_count{0};
  std::int64_t unfinished_count{0};
  std::uint64_t unfinished_hash{0};  ///< The sum of a hash of each unfinished event's id and status.
  DailyCountMap counts{};
  bool is_recounted{false};  ///< The running rollup has already recounted this block. It is not saved.
};

/// The whole note. Its blocks are in the order of their ids, and together cover every possible id.
struct BlockRollupState {
  std::uint64_t daily_counts_hash{0};       ///< A hash of the daily counts as the last rollup left them.
  std::int64_t audit_started_micros{0};     ///< When the last daily audit began. All times here are in microseconds.
  IdRank last_audited_rank{kLastRank};      ///< The audit has recounted the blocks up to this rank.
  std::int64_t random_ids_until_micros{0};  ///< Until then, new events are expected to have any id.
  CountsByDay purged_by_day{};              ///< For each day, how many events were purged and so are in no block.
  std::vector<CountBlock> blocks{1};

  /// Returns one empty block for a note that is empty or malformed.
  [[nodiscard]] static BlockRollupState from_note(std::string_view note);
  /// Returns an empty string for a table so small that counting it whole is cheaper.
  [[nodiscard]] std::string to_note() const;
};

/// Merges neighbouring blocks until at most 64 are left. Blocks stay small, and so cheap to recount, where changes are
/// expected: at the table's end, at the first finished events, and at the first unfinished ones.
void merge_blocks(std::vector<CountBlock>& blocks);

}  // namespace waybill::backends
