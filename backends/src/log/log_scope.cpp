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
  carry_over(position_.members, tables_, kept);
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

// Each row that is read later lowers the floor to itself, so the source may begin at an earlier place of the log.
void LogReader::record_floor(const std::string& name) {
  std::uint64_t& floor = position_.floors[name] = kUnknownFloor;
  backends::tolerating({ErrorCode::denied}, [&] { floor = tables_.at(name).next_serial(); });
}

bool LogReader::owes_table_rows() {
  if (position_.reads_existing || position_.unread.empty()) return position_.reads_existing;
  const std::vector<std::string> names = tables_.names();
  return std::any_of(names.begin(), names.end(),
                     [&](const std::string& one) { return position_.unread.contains(one); });
}

// If all keys of a table lie below its floor, they may have begun again within the gap.
void LogReader::require_floors(const std::string& gap) {
  if (!options_.reads_existing) return;
  for (const std::string& name : tables_.names()) {
    const auto floor = position_.floors.find(name);
    if (floor == position_.floors.end() || floor->second == 0) continue;
    const std::uint64_t next = tables_.at(name).next_serial();
    if (next == 0) floor->second = 0;
    if (floor->second != kUnknownFloor && next >= floor->second) continue;
    throw StorageError(
        ErrorCode::schema,
        gap + ", and the missed rows of " + tables_.qualified(name) +
            " can't be told from those that were there before the source began. To send them all, run "
            "`waybill consume URL --store STORE --seek table`; to send none, add existing=skip to the URL");
  }
}

void LogReader::report_stray_rows(const std::string& name) {
  report_loss("table '" + name + "' got rows while its name did not fit tables=" + tables_.pattern() +
              "; `waybill consume URL --store STORE --seek table` reads those that are still there");
}

void LogReader::begin_again(std::string reason) {
  const bool is_exact = position_.horizon != 0;
  if (!is_exact) require_floors(reason);
  const auto has_history = [](const auto& floor) { return floor.second != 0; };
  const bool leaves_history = !is_exact && std::any_of(position_.floors.begin(), position_.floors.end(), has_history);
  const bool has_start = !position_.seen.empty() || !position_.floors.empty();
  const bool can_tell = is_exact || (has_start && tables_.any().has_rising_ranks());
  position_.reads_existing = position_.fills_gap = options_.reads_existing || can_tell;
  if (position_.fills_gap) reason += "; the rows that are still in the table are read";
  if (position_.fills_gap && leaves_history) reason += ", but not those that it had when the position was set";
  report_loss(std::move(reason));
  position_.after.clear();
  position_.transaction.clear();
  position_.renamed.clear();
  read_from_table_.clear();
  is_streaming_ = false;
}

}  // namespace waybill::logs
