#pragma once
// The counts of a table and its archive by blocks of ids, as a note keeps them between two rollups.

#include <cstdint>
#include <map>
#include <string>
#include <string_view>
#include <vector>

namespace waybill::backends {

/// Identifies a row of the daily counts.
struct CountKey {
  std::int64_t day{0};
  std::int64_t status{0};
  std::string type{};

  [[nodiscard]] bool is_finished() const;
  auto operator<=>(const CountKey&) const = default;
};
using KeyCounts = std::map<CountKey, std::int64_t>;
using CountsByDay = std::map<std::int64_t, std::int64_t>;

/// An id as a number that sorts as the table does, whether the table's ids have a sign or not.
using IdRank = std::int64_t;
inline constexpr IdRank kFirstRank = INT64_MIN;
inline constexpr IdRank kLastRank = INT64_MAX;

/// It begins behind the block before it.
struct CountBlock {
  IdRank last{kLastRank};
  std::int64_t rows{0};
  std::int64_t unfinished{0};
  std::uint64_t unfinished_hash{0};  ///< The sum of a hash of each unfinished event's id and status.
  KeyCounts counts{};
  bool is_fresh{false};  ///< This rollup has read it.
};

struct CountBlocks {
  std::uint64_t written_hash{0};    ///< A hash of the daily counts as the last rollup by blocks left them.
  std::int64_t audit_begun{0};      ///< Times are in microseconds.
  IdRank audited{kLastRank};        ///< The audit has come so far.
  std::int64_t scattered_until{0};  ///< Until then, new events are expected to have any id.
  CountsByDay purged{};             ///< So many purged events of each day are missing from the blocks.
  std::vector<CountBlock> blocks{1};

  /// Returns one empty block for a note that is empty or malformed.
  [[nodiscard]] static CountBlocks from_note(std::string_view note);
  /// Returns nothing for a small table.
  [[nodiscard]] std::string to_note() const;
};

/// Merges neighbours until few enough are left. Blocks stay small where changes are expected: at the end, at the first
/// finished events, and at the first unfinished ones.
void merge_blocks(std::vector<CountBlock>& blocks);

}  // namespace waybill::backends
