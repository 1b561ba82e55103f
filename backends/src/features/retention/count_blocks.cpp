// Saves and loads the state that the rollup of daily counts keeps between two calls: the counts of events
// for each block of consecutive ids. Neighbouring blocks are merged to keep that state small.

#include "features/retention/count_blocks.hpp"

#include <algorithm>
#include <limits>

#include "core/internal/hash.hpp"
#include "features/retention/note_words.hpp"
#include "waybill/lifecycle.hpp"

namespace waybill::backends {
namespace {

constexpr std::size_t kMaxCountBlocks = 64;
constexpr std::size_t kChecksumDigits = 16;

std::string checksum_of_blocks(std::string_view words) { return detail::hex_digits(detail::fnv1a(words)); }

/// Returns the index of the first of the two neighbours that are best merged. A block is recounted as a whole, so
/// blocks should stay small where changes are expected. The pair with the fewest rows in relation to its distance from
/// the nearest such place is chosen. The distance is in rows, and the places are:
/// - the table's end, where new events arrive;
/// - the first finished event, where a purge begins, if the pair has finished events;
/// - the first unfinished event, where delivery goes on, if the pair has unfinished ones. This distance counts only
///   unfinished events, and is scaled up to the table's size.
/// An empty block is merged first, and the last block never is.
std::size_t cheapest_merge_index(const std::vector<CountBlock>& blocks) {
  double rows = 0, unfinished = 0;
  for (const CountBlock& block : blocks) {
    rows += static_cast<double>(block.row_count);
    unfinished += static_cast<double>(block.unfinished_count);
  }
  std::size_t best = 0;
  double least = std::numeric_limits<double>::max(), rows_before = 0, unfinished_before = 0;
  for (std::size_t at = 0; at + 2 < blocks.size(); ++at) {
    const auto size = static_cast<double>(blocks[at].row_count + blocks[at + 1].row_count);
    const auto open = static_cast<double>(blocks[at].unfinished_count + blocks[at + 1].unfinished_count);
    double distance = rows - rows_before - size;
    if (open < size) distance = std::min(distance, rows_before - unfinished_before);
    if (open > 0) distance = std::min(distance, rows * unfinished_before / unfinished);
    if (const double loss = blocks[at].row_count == 0 ? 0 : size / (distance + kMaintenancePageRows); loss < least) {
      least = loss;
      best = at;
    }
    rows_before += static_cast<double>(blocks[at].row_count);
    unfinished_before += static_cast<double>(blocks[at].unfinished_count);
  }
  return best;
}

}  // namespace

bool DailyCountKey::is_finished() const { return is_final(static_cast<Status>(status)); }

// The entry has four numbers for the whole state, and then the blocks; to_note() shows the order. A block is four
// numbers and the number of its counts. A count is a day, a status, an event type, its number of events, and the day's
// purged events. These go into the daily counts without being checked against the table, so the entry ends in a
// checksum.
BlockRollupState BlockRollupState::from_note(std::string_view note) {
  const std::string_view text = note.substr(0, note.size() - std::min(note.size(), kChecksumDigits));
  if (note.substr(text.size()) != checksum_of_blocks(text)) return {};
  NoteReader words(text);
  BlockRollupState all{
      static_cast<std::uint64_t>(words.number()), words.number(), words.number(), words.number(), {}, {}};
  while (words.has_more()) {
    CountBlock block{words.number(), words.number(), words.number(), static_cast<std::uint64_t>(words.number())};
    for (std::int64_t left = words.number(); left > 0 && words.is_valid(); --left) {
      const DailyCountKey key{words.number(), words.number(), words.bytes()};
      block.counts[key] = words.number();
      all.purged_by_day[key.day] = words.number();
    }
    all.blocks.push_back(std::move(block));
  }
  if (!words.is_valid() || all.blocks.empty() || all.blocks.back().last_rank != kLastRank) return {};
  return all;
}

std::string BlockRollupState::to_note() const {
  std::string note;
  const auto put = [&](std::initializer_list<std::int64_t> numbers) {
    for (const std::int64_t number : numbers) append_number_word(note, number);
  };
  put({static_cast<std::int64_t>(daily_counts_hash), audit_started_micros, last_audited_rank, random_ids_until_micros});
  std::int64_t rows = 0;
  for (const CountBlock& block : blocks) {
    rows += block.row_count;
    put({block.last_rank, block.row_count, block.unfinished_count, static_cast<std::int64_t>(block.unfinished_hash),
         std::ssize(block.counts)});
    for (const auto& [key, count] : block.counts) {
      put({key.day, key.status});
      append_hex_word(note, key.event_type);
      put({count, purged_by_day.contains(key.day) ? purged_by_day.at(key.day) : 0});
    }
  }
  return rows < kMinRowsForNote ? "" : note + checksum_of_blocks(note);
}

void merge_blocks(std::vector<CountBlock>& blocks) {
  while (blocks.size() > kMaxCountBlocks) {
    const auto first = blocks.begin() + static_cast<std::ptrdiff_t>(cheapest_merge_index(blocks));
    CountBlock& second = first[1];
    second.row_count += first->row_count;
    second.unfinished_count += first->unfinished_count;
    second.unfinished_hash += first->unfinished_hash;
    for (const auto& [key, count] : first->counts) second.counts[key] += count;
    blocks.erase(first);
  }
}

}  // namespace waybill::backends
