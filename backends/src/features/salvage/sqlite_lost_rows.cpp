// Records which rows could not be saved from a damaged SQLite file, in the table waybill_salvage_loss, and summarises
// those losses in words.
//
// Where a table has an intact index, its lost rows are known exactly. Otherwise only its "holes" are known: the ranges
// of rowids whose pages can't be read. Those give an estimate, since some of their ids may have been deleted or never
// used. Each row of waybill_salvage_loss has the time of its salvage, the table, and a range first_id to last_id, in
// which NULL stands for an unknown end.

#include "features/salvage/sqlite_lost_rows.hpp"

#include <algorithm>

#include "core/internal/quoting.hpp"
#include "core/internal/wording.hpp"
#include "waybill_sql_sqlite.hpp"

namespace waybill::sqlite::salvage {
namespace {

namespace texts = sql::sqlite;

constexpr std::size_t kMaxRangesInReport = 10;
constexpr int kMaxSalvagesKept = 10;

struct LostIds {
  std::vector<RowidRange> reported_ranges;
  bool has_more{false};
  bool has_unknown_ids{false};
  double count{0};  ///< Ids may lie so far apart that no integer holds the sum.
};

/// Reads rows of first_id and last_id in ascending order, and joins adjacent ranges.
LostIds read_lost_ids(Statement& ranges) {
  LostIds ids;
  for (const Query row(ranges); row->next();) {
    ids.has_unknown_ids = ids.has_unknown_ids || row->is_null(1);
    if (row->is_null(1)) continue;
    const RowidRange range{std::max(row->integer(0), INT64_MIN + 1) - 1, row->integer(1)};
    ids.count += static_cast<double>(static_cast<std::uint64_t>(range.last) - static_cast<std::uint64_t>(range.after));
    if (!ids.reported_ranges.empty() && ids.reported_ranges.back().last == range.after)
      ids.reported_ranges.back().last = range.last;
    else if (ids.reported_ranges.size() < kMaxRangesInReport)
      ids.reported_ranges.push_back(range);
    else
      ids.has_more = true;
  }
  return ids;
}

std::string describe_lost_ids(const LostIds& ids) {
  std::string words = ids.count == 1 ? "the id " : "the ids ";
  for (const RowidRange& range : ids.reported_ranges) {
    words += (&range == ids.reported_ranges.data() ? "" : ", ") + std::to_string(range.after + 1);
    if (range.last != range.after + 1) words += " to " + std::to_string(range.last);
  }
  return words + (ids.has_more          ? " and more, listed in waybill_salvage_loss"
                  : ids.has_unknown_ids ? " and later ones"
                                        : "");
}

std::string abbreviated_name_list(const std::vector<std::string>& tables) {
  constexpr std::size_t kMost = 5;
  std::string names;
  for (std::size_t i = 0; i < std::min(tables.size(), kMost); ++i)
    names += (i == 0 ? "" : ", ") + printable_line(tables[i]);
  return tables.size() <= kMost ? names : names + " and " + counted(tables.size() - kMost, "more table");
}

enum class LossCountCertainty { exact, bounded, unbounded };

std::string describe_lost_event_count(std::int64_t count, LossCountCertainty certainty) {
  if (count == 0) return certainty == LossCountCertainty::exact ? "no event is lost" : "events may be lost";
  const char* bound = certainty == LossCountCertainty::exact     ? ""
                      : certainty == LossCountCertainty::bounded ? "at most "
                                                                 : "about ";
  return bound + counted(static_cast<std::uint64_t>(count), "event") + (count == 1 ? " is lost" : " are lost");
}

}  // namespace

void LostRows::begin() {
  draft_.driver().execute(std::string(texts::create_salvage_loss), "rebuild");
  salvage_time_ = first_time(draft_.get(texts::next_salvage_time).add(salvage_time_)).value_or(salvage_time_);
  draft_.get(texts::forget_old_salvages).add(kMaxSalvagesKept - 1).run();
}

Statement& LostRows::statement(std::string_view text, const std::string& table) {
  return draft_.get(text).add(salvage_time_, table);
}

void LostRows::add_row(const std::string& table, std::int64_t id, std::string_view key) {
  statement(texts::add_salvage_loss, table).add(id, id, key).run();
}

void LostRows::add_range(const std::string& table, std::optional<std::int64_t> first,
                         std::optional<std::int64_t> last) {
  statement(texts::add_salvage_loss, table).add(first, last, nullptr).run();
}

// An index that was not whole may have missed lost rows, so what add_row() has recorded from it is deleted again.
void LostRows::finish_index_comparison(const std::string& table, bool is_whole) {
  if (is_whole)
    tables_with_exact_losses_.insert(table);
  else
    statement(texts::forget_salvage_loss, table).run();
}

// Records the ids in each hole that the rebuilt table lacks; some rows of a hole may have been found after all. A hole
// that is open at its start is taken to begin at 1. One that is open at its end is taken to end at `last_id`, the
// table's highest id, if that is known.
void LostRows::add_unreadable_ranges(const TableOrIndex& table, std::optional<std::int64_t> last_id) {
  tables_with_estimated_losses_.insert(table.name);
  if (table.rowid_name.empty()) return add_range(table.name, std::nullopt, std::nullopt);
  const std::string rowids = "SELECT " + table.rowid_name + " FROM " + quoted_name(table.name) + " WHERE " +
                             table.rowid_name + " BETWEEN ?1 + 1 AND ?2 ORDER BY 1";
  for (RowidRange hole : table.unreadable_parts.ranges) {
    if (hole.after == INT64_MIN && hole.last > 0) hole.after = 0;
    const auto present = draft_.prepare_rendered(rowids);
    for (const Query row(present->add(hole.after, hole.last)); row->next(); hole.after = row->integer(0))
      if (row->integer(0) - 1 > hole.after) add_range(table.name, hole.after + 1, row->integer(0) - 1);
    const std::optional<std::int64_t> last = hole.last == INT64_MAX ? last_id : hole.last;
    if (hole.after < last.value_or(INT64_MAX)) add_range(table.name, hole.after + 1, last);
  }
}

std::int64_t LostRows::last_id(const std::string& table) {
  return first_integer(statement(texts::last_salvage_loss, table)).value_or(0);
}

LostRows::Summary LostRows::summary(const std::set<std::string>& event_tables, std::int64_t most_rows) {
  std::set<std::string> tables = event_tables;
  for (const auto* some : {&tables_with_exact_losses_, &tables_with_estimated_losses_})
    tables.insert(some->begin(), some->end());
  double events = 0;
  LossCountCertainty certainty = LossCountCertainty::exact;
  std::string details;
  TableNames tables_lacking_rows;
  std::vector<std::string> without_ids;
  for (const std::string& table : tables) {
    const LostIds ids = read_lost_ids(statement(texts::salvage_losses, table));
    if (ids.reported_ranges.empty() && !ids.has_unknown_ids) continue;
    if (!waybill_tables_.contains(table)) tables_lacking_rows.insert(table);
    const bool is_estimated = tables_with_estimated_losses_.contains(table);
    if (ids.reported_ranges.empty())
      without_ids.insert(waybill_tables_.contains(table) ? without_ids.end() : without_ids.begin(), table);
    else
      details += "; " + printable_line(table) + (is_estimated ? " may lack " : " lacks ") + describe_lost_ids(ids);
    if (!event_tables.contains(table)) continue;
    const auto most = max_lost_by_table.find(table);
    events += most == max_lost_by_table.end() ? ids.count : std::min(ids.count, static_cast<double>(most->second));
    if (is_estimated)
      certainty =
          std::max(certainty, ids.has_unknown_ids ? LossCountCertainty::unbounded : LossCountCertainty::bounded);
  }
  if (!without_ids.empty()) details += "; " + abbreviated_name_list(without_ids) + " may lack rows";
  for (const auto& [table, rows] : lost_and_found_counts)
    details += "; " + table + " holds " + counted(rows, "row") + " that can't be proven to belong to a table";
  for (const std::string& definition : lost_definitions) details += "; the " + printable_line(definition) + " is lost";
  if (may_lack_definitions) details += "; definitions of your own tables, indexes, views or triggers may be missing";
  for (const std::string& remark : remarks) details += "; " + remark;
  const auto count = static_cast<std::int64_t>(std::min(events, static_cast<double>(most_rows)));
  return {count, describe_lost_event_count(count, certainty) + details, tables_lacking_rows};
}

}  // namespace waybill::sqlite::salvage
