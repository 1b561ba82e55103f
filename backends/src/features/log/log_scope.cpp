// Adapts a position when the URL names other tables than before, and keeps the floors that limit how a gap is filled.
//
// After a gap in the log, the missed rows are read from the table. But the table may also hold old rows that the
// operator chose to skip, with existing=skip or --seek, and those must not be sent now. So each table gets a floor: a
// key or a time below which its rows count as skipped. If no floor separates the skipped rows from the missed ones, the
// source stops and asks the operator rather than guess.

#include <utility>

#include "features/log/log_reader.hpp"

namespace waybill::logs {
namespace {

/// Keeps only the facts about the tables in `kept`, under the names that those tables have now.
template <class Fact>
void keep_entries_of_tables(std::map<std::string, Fact>& facts, LogTables& tables, const std::set<std::string>& kept) {
  for (auto& [name, fact] : std::exchange(facts, {}))
    if (const std::string now = tables.current_name_of(name); kept.contains(now)) facts[now] = std::move(fact);
}

}  // namespace

// A slot's default name contains the table or the pattern. Without this check, changing either in the URL would
// silently start a new source, and leave the old slot behind.
void LogReader::require_no_earlier_slot() {
  if (options_.url_options.given("slot")) return;
  const std::vector<std::string> names = tables_.names();
  for (const auto& [slot, other] : position_record_.read_other_sources()) {
    if (!slot.starts_with("waybill_") || other.store_origin != feed_.store || other.table_or_pattern.empty()) continue;
    const auto is_covered = [&, &label = other.table_or_pattern](const std::string& name) {
      return tables_.label_covers(label, name);
    };
    const bool overlaps = std::any_of(names.begin(), names.end(), is_covered);
    if (!overlaps && tables_.exists(other.table_or_pattern)) continue;
    const std::string seen = "the table " + other.table_or_pattern + (overlaps ? " is" : ", which is gone, was") +
                             " followed with slot=" + slot + ". Put that into the URL to go on from there";
    // Two relays with stores in memory may be unrelated, so a record of a table that is gone gives only a warning.
    if (overlaps || !feed_.store.empty())
      throw StorageError(ErrorCode::schema, seen + ", or slot=" + options_.slot + " to begin another source");
    warn(seen + ", or to drop it with `waybill consume URL --remove`");
  }
}

// Handles a position that names another table than the URL. If the former table no longer exists, it is taken to have
// been renamed, and the position keeps the former name, under which the log has its rows.
void LogReader::adapt_to_changed_table() {
  tables_.set_former_single_table(position_.former_single_table);
  const std::string former = position_.table_or_pattern;
  if (former == tables_.name_or_pattern()) return;
  if (!former.empty() && tables_.pattern().empty() && !tables_.exists(former)) return;
  if (!former.empty() && !position_.log_coordinate.empty()) adapt_to_changed_pattern(former);
  position_.table_or_pattern = tables_.name_or_pattern();
  position_.table_oid = 0;
}

// The tables that were followed before continue where they were. The added ones begin as at a first start.
void LogReader::adapt_to_changed_pattern(const std::string& former) {
  if (former.find_first_of("*?") == std::string::npos)
    tables_.set_former_single_table(position_.former_single_table = tables_.qualified_name(former));
  std::set<std::string> kept;
  std::set<std::string> added;
  for (const std::string& name : tables_.matching_table_names())
    (tables_.label_covers(former, name) ? kept : added).insert(name);
  keep_entries_of_tables(position_.table_shapes, tables_, kept);
  keep_entries_of_tables(position_.skip_floors, tables_, kept);
  keep_entries_of_tables(position_.skip_floor_set_at_micros, tables_, kept);
  keep_entries_of_tables(position_.initial_skip_floors, tables_, kept);
  keep_entries_of_tables(position_.followed_tables, tables_, kept);
  for (const std::string& name : std::exchange(position_.tables_without_floor, {}))
    position_.tables_without_floor.insert(tables_.current_name_of(name));
  std::erase_if(added, [&](const std::string& name) { return position_.suspended_tables.contains(name); });
  if (!tables_.pattern().empty())
    for (const std::string& name : added) position_.unverified_tables[name] = kNeedsNoVerification;
  keep_entries_of_tables(position_.deferred_table_lsns, tables_, kept);
  keep_entries_of_tables(position_.resumed_table_lsns, tables_, kept);
  // The followed tables have changed, so the count of a transaction's rows no longer holds.
  position_.transaction_rows_read = 0;
  position_.table_read_cursor.clear();
  // If no table is kept, the new ones may be the former tables under new names, whose rows were already sent.
  if (kept.empty())
    return warn("the position is that of " + former + ", so the rows that are in " + tables_.name_or_pattern() +
                " are not read; `waybill consume URL --store STORE --seek table` has the source do that");
  if (options_.reads_existing_rows) return position_.unread_tables.merge(added);
  if (position_.skip_floors.empty()) added.merge(kept);
  for (const std::string& name : added) record_skip_floor(name);
}

// A first start may have stopped before its first row, to ask for the order of the existing rows. The answer may be
// existing=skip, so that still counts. A read that --seek has asked for has floors.
void LogReader::apply_late_skip() {
  if (options_.reads_existing_rows || !position_.reads_existing_rows || position_.fills_gap || !feed_.seek.empty() ||
      !position_.skip_floors.empty() || !position_.rows_read_summary.empty())
    return;
  position_.reads_existing_rows = false;
  for (const std::string& name : tables_.names()) record_skip_floor(name);
}

// Returns a floor above all rows that the table has now. It is 0 for an empty table, and kUnknownFloor if the key can't
// tell or the table may not be read.
std::uint64_t LogReader::current_skip_floor_of(const std::string& name) {
  return backends::tolerating({ErrorCode::denied}, [&] { return std::optional(tables_.at(name).next_order_value()); })
      .value_or(kUnknownFloor);
}

void LogReader::record_skip_floor(const std::string& name) {
  position_.skip_floors[name] = kUnknownFloor;  // It stays so if the table does not fit the mapping.
  position_.skip_floors[name] = position_.initial_skip_floors[name] = current_skip_floor_of(name);
  position_.skip_floor_set_at_micros[name] = microseconds_of(server_now());
  position_.tables_without_floor.erase(name);
}

// Each row that is read lowers the floor to itself, since the source may have begun at an earlier place in the log. But
// a row that was written after the floor was set may sort among the skipped rows, as with ids from two generators. No
// floor separates the two kinds then, and the table is added to tables_without_floor.
void LogReader::lower_skip_floor(const LogTable& table, const MappedRow& row, Timestamp written) {
  const auto floor = position_.skip_floors.find(table.name());
  if (floor == position_.skip_floors.end() || row.order_value >= floor->second) return;
  floor->second = row.order_value;
  const auto time = position_.skip_floor_set_at_micros.find(table.name());
  if (time == position_.skip_floor_set_at_micros.end()) return;
  const Timestamp set_at = std::chrono::floor<std::chrono::seconds>(time_of(time->second));  // As MariaDB logs it.
  // A floor that is a time begins at the first row, which a slower transaction may precede by a little.
  const bool is_among_skipped = table.is_ordered_by_key()
                                    ? row.order_value < position_.initial_skip_floors[table.name()]
                                    : row.created_at && *row.created_at < set_at - std::chrono::minutes{1};
  if (written >= set_at && is_among_skipped) position_.tables_without_floor.insert(table.name());
}

bool LogReader::needs_table_read() {
  if (position_.reads_existing_rows || position_.unread_tables.empty()) return position_.reads_existing_rows;
  const std::vector<std::string> names = tables_.names();
  return std::any_of(names.begin(), names.end(),
                     [&](const std::string& one) { return position_.unread_tables.contains(one); });
}

// Throws unless the missed rows of a gap can be told from the skipped ones in each table. That fails if the floor is
// unknown or does not separate them. It also fails if the table's next key is below its floor, because the keys may
// then have started again during the gap. An empty table has no skipped rows left, so its floor becomes 0.
void LogReader::require_skip_floors(const std::string& gap, const std::string& onward) {
  // A position of version 0.2 has no floors. The first row that was read serves as the floor there.
  const bool has_start = !position_.skip_floors.empty() ||
                         (!position_.rows_read_summary.empty() && tables_.any_table().has_rising_ranks());
  if (!options_.reads_existing_rows && !has_start) throw_unfillable_gap(gap, tables_.name_or_pattern(), onward);
  for (const std::string& name : tables_.names()) {
    const auto floor = position_.skip_floors.find(name);
    if (floor == position_.skip_floors.end() || floor->second == 0) continue;
    const std::uint64_t next = current_skip_floor_of(name);
    if (next == 0)
      floor->second = 0;
    else if (floor->second == kUnknownFloor || next < floor->second || position_.tables_without_floor.contains(name))
      throw_unfillable_gap(gap, tables_.qualified_name(name), onward);
  }
}

void LogReader::report_stray_rows(const std::string& name) {
  report_loss("table '" + name + "' got rows while its name did not fit tables=" + tables_.pattern() +
              "; `waybill consume URL --store STORE --seek table` reads those that are still there");
}

void LogReader::recover_from_gap(std::string reason, const std::string& onward) {
  verify_unseen_tables();
  // On PostgreSQL, a horizon of transaction ids tells which rows the log has already brought, so no floor is needed.
  const bool is_exact = position_.transaction_id_horizon != 0;
  if (!is_exact) require_skip_floors(reason, onward);
  const auto has_history = [](const auto& floor) { return floor.second != 0; };
  const bool leaves_history =
      !is_exact && std::any_of(position_.skip_floors.begin(), position_.skip_floors.end(), has_history);
  position_.reads_existing_rows = position_.fills_gap = true;
  position_.last_bulk_removal = server_now();
  reason += "; the rows that are still in the table are read";
  if (leaves_history) reason += ", but not those that it had when the position was set";
  report_loss(std::move(reason));
  position_.table_read_cursor.clear();
  position_.last_transaction.clear();
  position_.former_table_names.clear();
  table_read_fingerprints_.clear();
  is_streaming_ = false;
}

}  // namespace waybill::logs
