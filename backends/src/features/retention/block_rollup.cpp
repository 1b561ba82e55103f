// Brings the stored daily counts of events up to date (a "rollup"). The ids are divided into blocks with saved counts,
// and only the blocks that may have changed are read again.
//
// The daily counts have a row for each day, event type and status. A block (count_blocks.hpp) has the same counts for
// one range of ids, in the table and its archive together, and all blocks are saved in one note. Ranges are
// given in "ranks": ids converted so that they sort as signed numbers, even if the table's ids are unsigned.

#include "features/retention/block_rollup.hpp"

#include <array>

#include "core/internal/hash.hpp"
#include "core/internal/notes.hpp"
#include "features/retention/count_blocks.hpp"
#include "features/retention/note_words.hpp"
#include "sql/counters.hpp"

namespace waybill::backends {
namespace {

/// After reading this many rows, a rollup leaves further new events and the rest of an audit to the next call.
constexpr std::int64_t kMaxRowsPerRollup = 500'000;
constexpr std::int64_t kAuditIntervalMicros = Duration{std::chrono::days{1}}.count();

/// This is the finaliser of SplitMix64, whose results can be added up without cancelling each other.
std::uint64_t hash_with_status(std::int64_t number, std::int64_t status) {
  std::uint64_t bits =
      static_cast<std::uint64_t>(number) + 0x9E3779B97F4A7C15 * (static_cast<std::uint64_t>(status) + 1);
  bits = (bits ^ (bits >> 30U)) * 0xBF58476D1CE4E5B9;
  bits = (bits ^ (bits >> 27U)) * 0x94D049BB133111EB;
  return bits ^ (bits >> 31U);
}

std::uint64_t hash_of_counts(const DailyCountMap& counts) {
  std::uint64_t sum = 0;
  for (const auto& [key, count] : counts)
    sum += detail::fnv1a(key.event_type, hash_with_status(key.day, key.status)) * static_cast<std::uint64_t>(count);
  return sum;
}

Day day_of_key(const DailyCountKey& key) { return Day{std::chrono::days{key.day}}; }

// Returns whether new events were recently found among old ids. A deadline too far ahead comes from a wrong clock.
bool has_recent_random_ids(const BlockRollupState& all, std::int64_t now) {
  return now < all.random_ids_until_micros && all.random_ids_until_micros <= now + 2 * kAuditIntervalMicros;
}

/// Plans one rollup from the counts that the previous rollup saved for each block of ids.
///
/// Recounting every day that has changed would read all of today's events in each pass. Counters that writers keep up
/// are no option, because any program may write the table. So each step of build_plan() detects one kind of change from
/// the table itself, and recounts only the blocks that the change can affect. The sums over all blocks are then
/// compared with the stored daily counts. A change that no step detects is found by the audit, which reads all blocks
/// once a day, or when the caller asks for it.
class BlockRollup {
 public:
  BlockRollup(Table& table, Timestamp now, std::int64_t cursor)
      : table_(table),
        statements_(table.upkeep()),
        now_micros_(now.time_since_epoch().count()),
        id_to_rank_mask_(table.traits().signed_ids || statements_.driver().id_before(-1, 0) ? 0 : INT64_MIN),
        plan_{.cursor = cursor, .counted = {}, .queued = {}} {}

  RollupPlan build_plan(std::size_t limit, RollupAudit audit) && {
    plan_.queued = days_of(statements_.named("queued_days"));
    read_daily_counts();
    const std::string noted = notes::kCountBlocks.with_name(note_name(table_, notes::kCountBlocks)).read(statements_);
    state_ = BlockRollupState::from_note(noted);
    // If the daily counts are not as the saved blocks left them, another program has written them. It may have taken a
    // changed day from the queue, so the blocks can't be trusted and all rows are counted again.
    if (state_.blocks.size() == 1 || state_.daily_counts_hash != hash_of_counts(stored_counts_))
      state_ = {.audit_started_micros = now_micros_, .random_ids_until_micros = state_.random_ids_until_micros};
    recount_newest_blocks();
    recount_block(0);  // A second id generator may insert rows below all existing ids.
    recount_changed_unfinished();
    recount_queued_and_purged();
    audit_all_blocks(audit);
    if (reached_end_) plan_daily_corrections(limit);
    plan_.more = plan_.more || !reached_end_ || state_.last_audited_rank != kLastRank;
    merge_blocks(state_.blocks);
    state_.purged_by_day = purged_by_day_;
    state_.daily_counts_hash = hash_of_counts(stored_counts_);
    if (std::string note = state_.to_note(); note != noted) plan_.blocks = std::move(note);
    return std::move(plan_);
  }

 private:
  struct Row {
    IdRank rank;
    DailyCountKey key;
    bool has_day;
  };

  void read_daily_counts() {
    // The columns are: 0 the day, 1 the event type, 2 the status, 3 the count, and 4 how many of those were purged.
    for (const Query row(statements_.named("all_stats")); row->next();) {
      const DailyCountKey key{row->integer(0), row->integer(2), std::string(row->text(1))};
      stored_counts_[key] = row->integer(3);
      recounted_[key] = row->integer(4);
      purged_by_day_[key.day] += row->integer(4);
    }
  }

  /// Counts the rows from rank `first` on. The page ends at `last`, or sooner if the table or the archive has more rows
  /// than one statement reads. The query reads both, each with a limit of its own. Its columns are: 0 the id, 1 the
  /// day, 2 the event type, 3 the status or -1 for a deleted row, and 4 whether the row is archived.
  CountBlock read_page(IdRank first, IdRank last) {
    Statement& query = statements_.named("rows_to_count");
    std::array<std::int64_t, 2> seen{};
    std::array<IdRank, 2> highest{first, first};
    for (int table = 0; table < 2; ++table)
      table_.add_key(table_.add_key(query, first ^ id_to_rank_mask_), last ^ id_to_rank_mask_)
          .add(kMaintenancePageRows);
    CountBlock page{.last_rank = last, .is_recounted = true};
    const std::vector<Row> rows = rows_of(query, [&](const Statement& row) {
      const IdRank rank = row.integer(0) ^ id_to_rank_mask_;
      const std::size_t table = row.integer(4) == 0 ? 0 : 1;
      highest[table] = std::max(highest[table], rank);
      if (++seen[table] == kMaintenancePageRows) page.last_rank = std::min(page.last_rank, highest[table]);
      return Row{rank, {row.integer(1), row.integer(3), counted_type(statements_, row.text(2))}, !row.is_null(1)};
    });
    for (const Row& row : rows)
      if (row.rank <= page.last_rank) count_row(row, page);
    rows_read_ += page.row_count;
    return page;
  }

  void count_row(const Row& row, CountBlock& page) {
    const std::int64_t id = row.rank ^ id_to_rank_mask_;
    ++page.row_count;
    plan_.cursor = std::max(plan_.cursor, id, statements_.driver().id_before);
    if (row.key.status < 0 || row.key.status >= std::ssize(kAllStatuses)) return;
    if (row.has_day) ++page.counts[row.key];
    if (row.key.is_finished()) return;
    ++page.unfinished_count;
    page.unfinished_hash += hash_with_status(id, row.key.status);
  }

  /// Recounts a block, and splits it if it has more than a page of rows. Returns how many rows it has gained.
  std::int64_t recount_block(std::size_t at) {
    std::vector<CountBlock>& blocks = state_.blocks;
    if (blocks[at].is_recounted) return 0;
    const CountBlock old = std::move(blocks[at]);
    const std::int64_t read_before = rows_read_;
    std::vector<CountBlock> parts;
    for (IdRank first = at == 0 ? kFirstRank : blocks[at - 1].last_rank + 1;; first = parts.back().last_rank + 1) {
      const bool stops = old.last_rank == kLastRank && rows_read_ >= kMaxRowsPerRollup;
      reached_end_ = reached_end_ && !stops;
      parts.push_back(stops ? CountBlock{.is_recounted = true} : read_page(first, old.last_rank));
      merge_blocks(parts);
      if (parts.back().last_rank == old.last_rank) break;
    }
    record_purged(old, parts);
    const std::int64_t gained = rows_read_ - read_before - old.row_count;
    // New rows this far back mean that ids do not rise with time. For a day, the audit then runs without a break.
    if (gained > 0 && old.last_rank < first_recent_rank_)
      state_.random_ids_until_micros = now_micros_ + kAuditIntervalMicros;
    auto place = blocks.erase(blocks.begin() + static_cast<std::ptrdiff_t>(at));
    for (CountBlock& part : parts) place = blocks.insert(place, std::move(part)) + 1;
    return gained;
  }

  /// Adds the finished events that have vanished from a block to the purged events of their day. An event that was sent
  /// again, or dropped before it finished, must not count as purged, so both the day's finished events and its total
  /// must have fallen.
  void record_purged(const CountBlock& old, const std::vector<CountBlock>& parts) {
    CountsByDay gone, finished_gone;
    const auto add = [&](const CountBlock& block, std::int64_t factor) {
      for (const auto& [key, count] : block.counts) {
        gone[key.day] += factor * count;
        if (key.is_finished()) finished_gone[key.day] += factor * count;
      }
    };
    add(old, 1);
    for (const CountBlock& part : parts) add(part, -1);
    for (const auto& [day, count] : finished_gone)
      state_.purged_by_day[day] += std::max<std::int64_t>(std::min(count, gone[day]), 0);
  }

  /// Recounts the last block, which has the new events. Then recounts earlier blocks for as long as their sizes have
  /// changed, which happens when a transaction with lower ids commits late, or when rows are deleted.
  void recount_newest_blocks() {
    const std::size_t end = state_.blocks.size() - 1;
    const std::int64_t added = recount_block(end);
    // Find how far back a late commit is plausible: as many rows as were just added, and at least kMinRowsForNote.
    std::int64_t behind = 0;
    for (std::size_t at = end; at-- > 0 && behind < std::max(added, kMinRowsForNote);
         behind += state_.blocks[at].row_count)
      first_recent_rank_ = state_.blocks[at].last_rank;
    // Go back until a long enough run of blocks has kept its size.
    std::int64_t unchanged = 0;
    for (std::size_t at = end; at-- > 0 && unchanged < std::max(added / 4, kMaintenancePageRows);) {
      unchanged += state_.blocks[at].row_count;
      if (recount_block(at) != 0) unchanged = 0;
    }
  }

  /// Recounts the blocks in which an unfinished event has appeared, vanished or changed its status.
  void recount_changed_unfinished() {
    const std::vector<CountBlock>& blocks = state_.blocks;
    std::vector<std::uint64_t> hashes(blocks.size());
    for (const Query row(statements_.named("unfinished_ids").streamed()); row->next();) {
      const std::int64_t id = row->integer(0);
      const auto is_before = [&](const CountBlock& block) { return block.last_rank < (id ^ id_to_rank_mask_); };
      const auto at = std::partition_point(blocks.begin(), blocks.end(), is_before) - blocks.begin();
      hashes[static_cast<std::size_t>(at)] += hash_with_status(id, row->integer(1));
    }
    for (std::size_t at = hashes.size(); at-- > 0;)
      if (hashes[at] != blocks[at].unfinished_hash) recount_block(at);
  }

  /// Recounts the blocks with finished events of a day that is queued for recounting, or whose purged events are not
  /// all accounted for. Purges remove the lowest ids first, so the first few blocks usually account for all of them.
  void recount_queued_and_purged() {
    const auto needs_recount = [&](const DailyCountMap::value_type& one) {
      const DailyCountKey& key = one.first;
      return key.is_finished() && (state_.purged_by_day[key.day] != purged_by_day_[key.day] ||
                                   (reached_end_ && plan_.queued.contains(day_of_key(key))));
    };
    for (std::size_t at = 0; at < state_.blocks.size(); ++at)
      if (std::any_of(state_.blocks[at].counts.begin(), state_.blocks[at].counts.end(), needs_recount))
        recount_block(at);
  }

  /// Recounts all blocks, over several calls if they are large. Only this finds an event with an old id that was
  /// inserted and finished between two rollups.
  void audit_all_blocks(RollupAudit audit) {
    const bool is_due = std::abs(now_micros_ - state_.audit_started_micros) >= kAuditIntervalMicros;
    const bool may_begin = audit == RollupAudit::when_due && state_.last_audited_rank == kLastRank;
    // An audit that is under way does not do for `begin`: the blocks that it has passed may have changed since.
    if (audit == RollupAudit::begin || (may_begin && (is_due || has_recent_random_ids(state_, now_micros_)))) {
      state_.last_audited_rank = kFirstRank;
      if (is_due) state_.audit_started_micros = now_micros_;
    }
    const std::int64_t most = rows_read_ + kMaxRowsPerRollup;
    for (std::size_t at = 0; at < state_.blocks.size() && rows_read_ < most; ++at) {
      if (state_.blocks[at].last_rank <= state_.last_audited_rank) continue;
      state_.last_audited_rank = state_.blocks[at].last_rank;
      recount_block(at);
    }
  }

  /// Adds the differences between the blocks' sums and the stored daily counts to the plan, for at most `limit` days.
  void plan_daily_corrections(std::size_t limit) {
    for (const CountBlock& block : state_.blocks)
      for (const auto& [key, count] : block.counts) recounted_[key] += count;
    std::map<Day, std::map<StatKey, Recount>> days;
    for (const Day day : plan_.queued) days[day] = {};
    for (const auto& [key, count] : recounted_)
      if (count != stored_counts_[key])
        days[day_of_key(key)][{key.event_type, static_cast<Status>(key.status)}] = {
            static_cast<std::uint64_t>(stored_counts_[key]), static_cast<std::uint64_t>(count)};
    plan_.more = days.size() > limit;
    for (const auto& [day, recounts] : days) {
      if (plan_.counted.size() == limit) break;
      for (const StatChange& change : plan_.counted[day] = changes_of(recounts)) {
        const auto& [type, status] = change.key;
        stored_counts_[{day_number(day), static_cast<std::int64_t>(status), type}] =
            static_cast<std::int64_t>(change.events);
        purged_by_day_[day_number(day)] += static_cast<std::int64_t>(change.deleted);
      }
    }
  }

  Table& table_;
  Statements& statements_;
  const std::int64_t now_micros_;
  const std::int64_t id_to_rank_mask_;  ///< An exclusive or with it turns an id into its rank, and back.
  /// The stored daily counts. plan_daily_corrections() applies the plan's changes to them.
  DailyCountMap stored_counts_;
  /// The counts of purged events, to which plan_daily_corrections() adds those of the blocks.
  DailyCountMap recounted_;
  CountsByDay purged_by_day_;
  BlockRollupState state_;
  // A new row in a block that ends before this rank is too far back to be a late commit.
  IdRank first_recent_rank_{kFirstRank};
  std::int64_t rows_read_{0};
  bool reached_end_{true};  ///< False if the rollup stopped before the end of the table.
  RollupPlan plan_;
};

}  // namespace

RollupPlan plan_rollup(Table& table, Timestamp now, std::int64_t cursor, std::size_t limit, RollupAudit audit) {
  return BlockRollup(table, now, cursor).build_plan(limit, audit);
}

std::int64_t rows_reread_per_rollup(std::string_view note, Timestamp now) {
  const BlockRollupState all = BlockRollupState::from_note(note);
  const bool audits = has_recent_random_ids(all, now.time_since_epoch().count());
  std::int64_t rows = 0;
  for (const CountBlock& block : all.blocks) rows += block.unfinished_count + (audits ? block.row_count : 0);
  return rows;
}

}  // namespace waybill::backends
