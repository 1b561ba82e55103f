// Which tables a position speaks of, and which of their rows it owes.

#include <utility>

#include "log/log_reader.hpp"

namespace waybill::logs {
namespace {

/// Keeps what is known of these tables, under the names that they have now.
template <class Fact>
void carry_over(std::map<std::string, Fact>& facts, LogTables& tables, const std::set<std::string>& kept) {
  for (auto& [name, fact] : std::exchange(facts, {}))
    if (const std::string now = tables.name_now(name); kept.contains(now)) facts[now] = std::move(fact);
}

}  // namespace

// The default name of a slot has the table's or the pattern, so a changed URL would otherwise begin anew and leave the
// old slot.
void LogReader::require_no_earlier_slot() {
  if (options_.given.given("slot")) return;
  const std::vector<std::string> names = tables_.names();
  for (const auto& [slot, other] : record_.others()) {
    if (!slot.starts_with("waybill_") || other.store != feed_.store || other.table.empty()) continue;
    const auto is_covered = [&, &label = other.table](const std::string& name) { return tables_.covers(label, name); };
    const bool overlaps = std::any_of(names.begin(), names.end(), is_covered);
    if (!overlaps && tables_.exists(other.table)) continue;
    const std::string seen = "the table " + other.table + (overlaps ? " is" : ", which is gone, was") +
                             " followed with slot=" + slot + ". Put that into the URL to go on from there";
    // Relays without a disk need not have anything to do with each other.
    if (overlaps || !feed_.store.empty())
      throw StorageError(ErrorCode::schema, seen + ", or slot=" + options_.slot + " to begin another source");
    warn(seen + ", or to drop it with `waybill consume URL --remove`");
  }
}

// The rows of a table that was renamed are in the log under its former name. A table that is still there is another.
void LogReader::follow_other_table() {
  tables_.remember_single(position_.single);
  const std::string former = position_.table;
  if (former == tables_.label()) return;
  if (!former.empty() && tables_.pattern().empty() && !tables_.exists(former)) return;
  if (!former.empty() && !position_.at.empty()) follow_other_pattern(former);
  position_.table = tables_.label();
  position_.table_oid = 0;
}

// The tables that were followed before go on where they were. The others begin as at a first start.
void LogReader::follow_other_pattern(const std::string& former) {
  if (former.find_first_of("*?") == std::string::npos)
    tables_.remember_single(position_.single = tables_.qualified(former));
  std::set<std::string> kept;
  std::set<std::string> added;
  for (const std::string& name : tables_.matching()) (tables_.covers(former, name) ? kept : added).insert(name);
  carry_over(position_.shapes, tables_, kept);
  carry_over(position_.floors, tables_, kept);
  carry_over(position_.floor_times, tables_, kept);
  carry_over(position_.bases, tables_, kept);
  carry_over(position_.members, tables_, kept);
  for (const std::string& name : std::exchange(position_.unordered, {}))
    position_.unordered.insert(tables_.name_now(name));
  std::erase_if(added, [&](const std::string& name) { return position_.aside.contains(name); });
  if (!tables_.pattern().empty())
    for (const std::string& name : added) position_.fresh[name] = kAskedFor;
  carry_over(position_.deferred, tables_, kept);
  carry_over(position_.resumed, tables_, kept);
  position_.rows = 0;  // Other rows of a transaction count now.
  position_.after.clear();
  // They may be the former tables under new names, whose rows were sent.
  if (kept.empty())
    return warn("the position is that of " + former + ", so the rows that are in " + tables_.label() +
                " are not read; `waybill consume URL --store STORE --seek table` has the source do that");
  if (options_.reads_existing) return position_.unread.merge(added);
  if (position_.floors.empty()) added.merge(kept);
  for (const std::string& name : added) record_floor(name);
}

std::uint64_t LogReader::floor_now(const std::string& name) {
  return backends::tolerating({ErrorCode::denied}, [&] { return std::optional(tables_.at(name).next_serial()); })
      .value_or(kUnknownFloor);
}

void LogReader::record_floor(const std::string& name) {
  position_.floors[name] = kUnknownFloor;  // It stays so if the table does not fit the mapping.
  position_.floors[name] = position_.bases[name] = floor_now(name);
  position_.floor_times[name] = microseconds_of(server_now());
  position_.unordered.erase(name);
}

// Each row that is read lowers the floor to itself, so the source may begin at an earlier place of the log. But if a
// row that came after the floor sorts among the skipped ones, as with ids of two generators, no floor parts the two.
void LogReader::lower_floor(const LogTable& table, const MappedRow& row, Timestamp written) {
  const auto floor = position_.floors.find(table.name());
  if (floor == position_.floors.end() || row.serial >= floor->second) return;
  floor->second = row.serial;
  const auto time = position_.floor_times.find(table.name());
  if (time == position_.floor_times.end()) return;
  const Timestamp set_at = std::chrono::floor<std::chrono::seconds>(time_of(time->second));  // As MariaDB logs it.
  // A floor that is a time begins at the first row, which a slower transaction may precede by a little.
  const bool is_among_skipped = table.is_ordered_by_key()
                                    ? row.serial < position_.bases[table.name()]
                                    : row.created && *row.created < set_at - std::chrono::minutes{1};
  if (written >= set_at && is_among_skipped) position_.unordered.insert(table.name());
}

bool LogReader::owes_table_rows() {
  if (position_.reads_existing || position_.unread.empty()) return position_.reads_existing;
  const std::vector<std::string> names = tables_.names();
  return std::any_of(names.begin(), names.end(),
                     [&](const std::string& one) { return position_.unread.contains(one); });
}

// If all keys of a table lie below its floor, they may have begun again within the gap.
void LogReader::require_floors(const std::string& gap, const std::string& onward) {
  // A position of version 0.2 has no floors, and the first row that was read stands for them.
  const bool has_start = !position_.floors.empty() || (!position_.seen.empty() && tables_.any().has_rising_ranks());
  if (!options_.reads_existing && !has_start) refuse_gap(gap, tables_.label(), onward);
  for (const std::string& name : tables_.names()) {
    const auto floor = position_.floors.find(name);
    if (floor == position_.floors.end() || floor->second == 0) continue;
    const std::uint64_t next = floor_now(name);
    if (next == 0)
      floor->second = 0;
    else if (floor->second == kUnknownFloor || next < floor->second || position_.unordered.contains(name))
      refuse_gap(gap, tables_.qualified(name), onward);
  }
}

void LogReader::report_stray_rows(const std::string& name) {
  report_loss("table '" + name + "' got rows while its name did not fit tables=" + tables_.pattern() +
              "; `waybill consume URL --store STORE --seek table` reads those that are still there");
}

void LogReader::begin_again(std::string reason, const std::string& onward) {
  judge_newcomers();
  const bool is_exact = position_.horizon != 0;
  if (!is_exact) require_floors(reason, onward);
  const auto has_history = [](const auto& floor) { return floor.second != 0; };
  const bool leaves_history = !is_exact && std::any_of(position_.floors.begin(), position_.floors.end(), has_history);
  position_.reads_existing = position_.fills_gap = true;
  position_.emptied = server_now();
  reason += "; the rows that are still in the table are read";
  if (leaves_history) reason += ", but not those that it had when the position was set";
  report_loss(std::move(reason));
  position_.after.clear();
  position_.transaction.clear();
  position_.renamed.clear();
  read_from_table_.clear();
  is_streaming_ = false;
}

}  // namespace waybill::logs
