#pragma once
// A summary of the rows that a source has read, small enough to be saved in each position.
//
// After a gap in the log, the missed rows must be found in the table. Remembering the highest key would miss a row with
// a lower key that was committed late, and sending the whole table would repeat every event. So the summary keeps a
// count and a checksum for each of a few ranges of rows. A range is skipped only if the table's rows in it give the
// same count and checksum. The other ranges are sent again.
//
// Rows are assigned to ranges by their "rank": a number taken from the row, preferably from a rising key or a time.

#include <algorithm>
#include <cstdint>
#include <string>
#include <vector>

#include "core/internal/hash.hpp"
#include "core/internal/text.hpp"

namespace waybill::logs {

struct RankedFingerprint {
  std::uint64_t rank{0};  ///< Chooses the row's range. The better it rises with time, the fewer rows a gap repeats.
  std::uint64_t fingerprint{0};  ///< A hash of the row's table, its key and the start of its payload.
};

/// Keeps the number of rows and the sum of their fingerprints for up to 32 ranges of ranks. Newer ranges are smaller.
class ReadRowsSummary {
 public:
  class Comparison;

  [[nodiscard]] bool empty() const noexcept { return ranges_.empty(); }

  void add(RankedFingerprint row) {
    lowest_rank_ = empty() ? row.rank : std::min(lowest_rank_, row.rank);
    // A rank above all others extends the last range, or begins a new one if that has enough rows.
    if (empty() || row.rank > ranges_.back().last) {
      if (empty() || ranges_.back().tally.count >= kMinRowsPerRange) begin_range();
      ranges_.back().last = row.rank;
    }
    ranges_[range_of(row.rank)].tally.add(row);
  }

  /// Returns the lowest rank, followed by a word `LAST:COUNT:SUM` for each range. The sum is in hexadecimal.
  [[nodiscard]] std::string text() const {
    std::string words = std::to_string(lowest_rank_);
    for (const auto& [last, tally] : ranges_)
      words += ' ' + std::to_string(last) + ':' + std::to_string(tally.count) + ':' + detail::hex_digits(tally.sum);
    return words;
  }

  /// Returns an empty summary if the text is empty, or its ranges are out of order.
  [[nodiscard]] static ReadRowsSummary parse(std::string_view words) {
    const auto number = [](std::string_view& text, char end, int base = 10) {
      return detail::parse_number<std::uint64_t>(detail::cut_word(text, end), base).value_or(0);
    };
    ReadRowsSummary seen;
    seen.lowest_rank_ = number(words, ' ');
    while (!words.empty()) {
      const Range range{number(words, ':'), {number(words, ':'), number(words, ' ', 16)}};
      if (!seen.empty() && range.last <= seen.ranges_.back().last) return {};
      seen.ranges_.push_back(range);
    }
    return seen;
  }

 private:
  static constexpr std::uint64_t kMinRowsPerRange = 128;
  static constexpr std::size_t kMaxRankRanges = 32;

  struct RowCountAndSum {
    std::uint64_t count{0};
    std::uint64_t sum{0};

    void add(RankedFingerprint row) { ++count, sum += row.fingerprint; }
    bool operator==(const RowCountAndSum&) const = default;
  };
  struct Range {
    std::uint64_t last{0};  ///< The range's highest rank. It begins after the previous range.
    RowCountAndSum tally{};
  };

  /// Returns the index of the rank's range, or ranges_.size() if the rank is above all ranges.
  [[nodiscard]] std::size_t range_of(std::uint64_t rank) const {
    const auto is_below = [&](const Range& one) { return one.last < rank; };
    return static_cast<std::size_t>(std::partition_point(ranges_.begin(), ranges_.end(), is_below) - ranges_.begin());
  }

  /// Appends an empty range. At the limit, it first merges the two neighbours that are smallest relative to the number
  /// of newer rows.
  void begin_range() {
    if (ranges_.size() >= kMaxRankRanges) {
      std::pair<double, std::size_t> best{1e300, 0};
      std::uint64_t behind = kMinRowsPerRange;
      for (std::size_t at = ranges_.size() - 1; at > 0; behind += ranges_[at--].tally.count) {
        const std::uint64_t both = ranges_[at].tally.count + ranges_[at - 1].tally.count;
        best = std::min(best, {static_cast<double>(both) / static_cast<double>(behind), at});
      }
      const auto earlier = ranges_.begin() + static_cast<std::ptrdiff_t>(best.second - 1);
      earlier[1].tally.count += earlier->tally.count;
      earlier[1].tally.sum += earlier->tally.sum;
      ranges_.erase(earlier);
    }
    ranges_.emplace_back();
  }

  std::uint64_t lowest_rank_{0};
  std::vector<Range> ranges_;
};

/// Compares a table with the summary. After add_row() for every row, may_be_missed() tells which rows to send.
class ReadRowsSummary::Comparison {
 public:
  explicit Comparison(ReadRowsSummary seen)
      : summary_(std::move(seen)),
        event_row_tallies_(summary_.ranges_.size()),
        all_row_tallies_(summary_.ranges_.size()) {}

  /// A row that is finished or filtered out now may have been an event when it was read. So each range is added up both
  /// with and without such rows, and it matches if either sum does.
  void add_row(RankedFingerprint row, bool is_event) {
    const std::size_t range = summary_.range_of(row.rank);
    if (precedes_read_rows(row) || range == all_row_tallies_.size()) return;
    all_row_tallies_[range].add(row);
    if (is_event) event_row_tallies_[range].add(row);
  }

  /// Returns whether the row ranks before all that were read.
  [[nodiscard]] bool precedes_read_rows(RankedFingerprint row) const {
    return summary_.empty() || row.rank < summary_.lowest_rank_;
  }
  [[nodiscard]] bool may_be_missed(RankedFingerprint row) const {
    return precedes_read_rows(row) || differs(summary_.range_of(row.rank));
  }

  /// Returns the summary without the rows of the ranges that are to be read again.
  [[nodiscard]] ReadRowsSummary without_differing_ranges() const {
    ReadRowsSummary rest = summary_;
    for (std::size_t range = 0; range < all_row_tallies_.size(); ++range)
      if (differs(range)) rest.ranges_[range].tally = {};
    return rest;
  }

 private:
  [[nodiscard]] bool differs(std::size_t range) const {
    if (range == all_row_tallies_.size()) return true;
    return summary_.ranges_[range].tally != event_row_tallies_[range] &&
           summary_.ranges_[range].tally != all_row_tallies_[range];
  }

  ReadRowsSummary summary_;
  std::vector<RowCountAndSum> event_row_tallies_;
  std::vector<RowCountAndSum> all_row_tallies_;
};

}  // namespace waybill::logs
