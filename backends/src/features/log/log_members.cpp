// Decides which of the tables that match the option `tables` are followed. The rule is the same on all servers.
//
// The tables that match when the source first starts are its members, and the position records them. A table that
// appears later may be a new shard of the outbox. But it may as well be a backup, a history table or the work of a
// migration, and following it would send old events again. The log does not tell INSERT … SELECT from the application's
// own INSERT.
//
// So a new table is "unverified" until its first rows have been checked, which is done once. It is followed unless
// those rows were copied or moved from a member, or were created long before they arrived. Otherwise the table is
// "suspended" (the manual says "set aside"): its rows are skipped, the other tables go on, and the source warns until
// the operator lists the table in `own_tables`, `other_tables` or `new_rows_of`. No event is lost while the table keeps
// its rows, because `own_tables` makes the source read them from the table.

#include <utility>

#include "features/log/log_reader.hpp"

namespace waybill::logs {
namespace {

/// A row's create_time may precede its commit by this much, because of a slow transaction or a writer's late clock.
constexpr Duration kMaxCreateToCommitDelay = std::chrono::minutes{10};
/// review_tables() runs a query for each table, so the pause between two reviews grows with the number of tables.
constexpr Duration kMinTableReviewInterval = std::chrono::seconds{5};
constexpr Duration kReviewPausePerTable = std::chrono::milliseconds{500};

/// Returns the key as a number if it is a single whole number, and otherwise nullopt. The key is in the form of
/// encode_word(), which puts `=` before a value.
std::optional<std::uint64_t> integer_key_of(std::string_view key_as_words) {
  return detail::parse_number<std::uint64_t>(key_as_words.substr(1));
}

std::string suspension_message(const std::string& name, SuspensionReason reason) {
  const std::string choices =
      ". If they are no events, add other_tables=" + name + " to the source's URL; to send them, own_tables=" + name;
  if (reason == SuspensionReason::unknown_parent)
    return "rows of " + name + " wait in the log, since nothing tells whether it was a part of the outbox then" +
           choices;
  const char* const why = reason == SuspensionReason::copied_rows ? "its rows seem to come from another followed table"
                          : reason == SuspensionReason::backdated_rows ? "it began with a row that is older than itself"
                          : reason == SuspensionReason::renamed_with_rows
                              ? "it had rows before it got its name"
                              : "its columns or its key do not fit the mapping";
  return "the rows of the new table " + name + " are not sent, since " + why + choices +
         "; to send only those that it gets from then on, new_rows_of=" + name;
}

}  // namespace

SuspensionReason LogReader::suspension_reason_of(const std::string& name) const {
  const auto found = position_.suspended_tables.find(name);
  return found == position_.suspended_tables.end() ? SuspensionReason::none
                                                   : static_cast<SuspensionReason>(found->second);
}

void LogReader::suspend_table(const std::string& name, SuspensionReason reason) {
  if (suspension_reason_of(name) == reason) return;
  forget_table(name);
  position_.suspended_tables[name] = static_cast<std::uint64_t>(reason);
  tables_.set_suspended(position_.suspended_tables);
  reported_suspensions_.erase(name);
  report_suspension(name);
}

// `waybill check` shows the message of only one suspended table. The relay's log gets a warning for each of them.
void LogReader::report_suspension(const std::string& name) {
  if (suspension_reason_of(name) == SuspensionReason::detached_partition) return;
  suspension_message_ = suspension_message(name, suspension_reason_of(name));
  if (reported_suspensions_.insert(name).second) warn(suspension_message_);
}

void LogReader::forget_table(const std::string& name) {
  for (auto* facts : {&position_.followed_tables, &position_.unverified_tables, &position_.suspended_tables,
                      &position_.deferred_table_lsns})
    facts->erase(name);
  position_.unread_tables.erase(name);
  position_.first_row_by_table.erase(name);
  tables_.set_suspended(position_.suspended_tables);
}

// If the new name is that of a member, it stays a member. So a copy that a migration swaps in is followed from then on.
void LogReader::follow_rename(const std::string& before, const std::string& after) {
  if (before == after) return;
  if (!position_.followed_tables.contains(after))
    for (auto* facts : {&position_.followed_tables, &position_.unverified_tables, &position_.suspended_tables})
      if (const auto known = facts->find(before); known != facts->end()) facts->insert_or_assign(after, known->second);
  if (position_.suspended_tables.contains(before)) forget_table(before);
  tables_.set_suspended(position_.suspended_tables);
}

// Applies the options own_tables and other_tables at a start. With them the operator decides about suspended tables.
void LogReader::apply_table_options() {
  for (const auto& [name, reason] : std::map(position_.suspended_tables)) {
    const bool has_unknown_parent = suspension_reason_of(name) == SuspensionReason::unknown_parent;
    if (tables_.is_listed_in("other_tables", name) || !(has_unknown_parent || tables_.matches_pattern(name))) {
      forget_table(name);
    } else if (tables_.is_listed_in("own_tables", name)) {
      position_.suspended_tables.erase(name);
      if (has_unknown_parent) continue;  // Its rows are deferred, and will be read from the log again.
      position_.unverified_tables[name] = kNeedsNoVerification;
      position_.unread_tables.insert(name);
    }
  }
  for (const auto& [name, oid] : std::map(position_.followed_tables)) {
    if (!tables_.is_listed_in("other_tables", name)) continue;
    forget_table(name);
    // The followed tables have changed, so the count of a transaction's rows no longer holds.
    position_.transaction_rows_read = 0;
  }
  tables_.set_suspended(position_.suspended_tables);
}

// Records a time at which the table did not exist yet: that of the last event that was read, or of the source's first
// start if that is later. Unless the source has been idle, the table was created within seconds of that time. One is
// added so that the value is never kNeedsNoVerification.
void LogReader::mark_unverified(const std::string& name) {
  position_.unverified_tables.try_emplace(
      name, microseconds_of(std::max(position_.tables_listed_at, position_.last_commit_time)) + 1);
}

// A new table is normally verified at its first row in the log. When the tables are about to be read instead of the
// log, the new ones must be verified by the rows that they hold.
void LogReader::verify_unseen_tables() {
  if (position_.followed_tables.empty()) return;
  for (const std::string& name : tables_.matching_table_names()) {
    if (position_.suspended_tables.contains(name)) continue;
    if (!position_.followed_tables.contains(name)) mark_unverified(name);
    if (position_.unverified_tables.contains(name)) (void)verify_or_suspend(name);
  }
}

// Returns whether a logged row of this table is to be passed on. The first row of an unverified table decides that.
bool LogReader::should_emit_row(LogTable& table, std::span<const Value> values) {
  if (position_.unverified_tables.empty() && position_.suspended_tables.empty()) return true;
  const std::string name = table.name();
  if (!position_.unverified_tables.contains(name)) return !position_.suspended_tables.contains(name);
  if (!verify_or_suspend(name, sample_of(table, values, table.map_row(values, commit_time_, {})))) return false;
  position_.unverified_tables.erase(name);
  return true;
}

bool LogReader::verify_or_suspend(const std::string& name, const std::optional<RowSample>& logged) {
  const SuspensionReason reason = find_suspension_reason(name, logged);
  if (reason != SuspensionReason::none) suspend_table(name, reason);
  return reason == SuspensionReason::none;
}

// Checks an unverified table by two samples: `logged`, its first row in the log if that has come, and the first row
// that it holds now. A table that the account may not read yet passes for now, and is verified again before its rows
// are sent.
SuspensionReason LogReader::find_suspension_reason(const std::string& name, const std::optional<RowSample>& logged) {
  const auto unverified = position_.unverified_tables.find(name);
  if (unverified == position_.unverified_tables.end() || unverified->second == kNeedsNoVerification ||
      tables_.is_listed_in("own_tables", name))
    return SuspensionReason::none;
  LogTable* table = nullptr;
  try {
    table = &tables_.at(name);
  } catch (const StorageError& error) {
    if (error.code() != ErrorCode::schema && error.code() != ErrorCode::denied) throw;
    return error.code() == ErrorCode::schema ? SuspensionReason::mapping_mismatch : SuspensionReason::none;
  }
  // If the table has been dropped, `table` describes another table of the pattern, whose first row says nothing here.
  const std::optional<RowSample> first = tables_.has_table(name) ? first_row(*table) : std::nullopt;
  for (const std::optional<RowSample>& sample : {logged, first})
    if (sample && (is_row_in_other_followed_table(*sample, name) || was_moved_from_followed_table(*sample, name)))
      return SuspensionReason::copied_rows;
  const std::optional<Timestamp> created = logged ? logged->created_at : first ? first->created_at : std::nullopt;
  const Timestamp arrived = logged ? commit_time_ : time_of(unverified->second);
  // A row does not count as old if a writer in another time zone would explain its age.
  const bool is_old =
      created && *created < arrived - kMaxCreateToCommitDelay && table->time_zone_warning(*created, arrived).empty();
  return is_old ? SuspensionReason::backdated_rows : SuspensionReason::none;
}

bool LogReader::is_row_in_other_followed_table(const RowSample& sample, const std::string& name) {
  return std::ranges::any_of(tables_.matching_table_names(), [&](const std::string& other) {
    // An unverified table does not count as the original, because it may itself be the copy of this table.
    const bool is_member =
        other.empty() || (position_.followed_tables.contains(other) && !position_.unverified_tables.contains(other));
    return other != name && is_member && backends::tolerating({ErrorCode::schema, ErrorCode::denied}, [&] {
             return has_row(tables_.at(other), sample);
           });
  });
}

std::optional<RowSample> LogReader::first_row_of(const std::string& name) {
  return backends::tolerating({ErrorCode::schema, ErrorCode::denied}, [&] { return first_row(tables_.at(name)); });
}

// A member's entry is CONTENT:KEY of its current first row, followed by a comma and the same for its previous first
// row. CONTENT is a hash, and KEY is UINT64_MAX unless the key is an integer. The previous row is needed if the entry
// is updated after rows were moved out, but before their new table is verified.
void LogReader::record_first_row(const std::string& name, const RowSample& row) {
  std::string& record = position_.first_row_by_table[name];
  const std::string now =
      std::to_string(row.content_hash) + ':' + std::to_string(integer_key_of(row.key).value_or(UINT64_MAX));
  if (std::string_view rest = record; detail::cut_word(rest, ',') != now)
    record = record.empty() ? now : now + ',' + record.substr(0, record.find(','));
}

// is_row_in_other_followed_table() can't find rows that were moved, because the member no longer has them. But a job
// that archives rows takes the oldest first. So the new table has what used to be the member's first row, or a key
// between that row and the member's current first row. Any other moved rows can be recognised only by their
// create_time.
bool LogReader::was_moved_from_followed_table(const RowSample& sample, const std::string& name) {
  const std::optional<std::uint64_t> key = integer_key_of(sample.key);
  for (const auto& [member, record] : position_.first_row_by_table) {
    if (member == name) continue;
    std::uint64_t lowest = UINT64_MAX;
    for (std::string_view rest = record; !rest.empty();) {
      if (detail::parse_number<std::uint64_t>(detail::cut_word(rest, ':')) == sample.content_hash) return true;
      lowest = std::min(lowest, detail::parse_number<std::uint64_t>(detail::cut_word(rest, ',')).value_or(UINT64_MAX));
    }
    if (!key || *key <= lowest || !tables_.has_table(member)) continue;
    if (const std::optional<RowSample> first = first_row_of(member); first && key < integer_key_of(first->key))
      return true;
  }
  return false;
}

// Repeats the warnings about suspended tables, forgets dropped tables, and updates each member's first row. It runs
// only when the reader has caught up, so that rows which were moved earlier have been compared with the former first
// rows.
void LogReader::review_tables(bool is_behind) {
  if ((tables_.pattern().empty() && position_.suspended_tables.empty()) || steady_time() < next_table_review_at_)
    return;
  const std::vector<std::string> present = tables_.matching_table_names();
  next_table_review_at_ =
      steady_time() + std::max(kMinTableReviewInterval, kReviewPausePerTable * static_cast<int>(present.size()));
  const auto is_there = [&](const std::string& name) { return std::ranges::binary_search(present, name); };
  suspension_message_.clear();
  for (const auto& [name, unused] : std::map(position_.suspended_tables)) {
    const bool is_of_pattern = suspension_reason_of(name) != SuspensionReason::unknown_parent;
    if (is_of_pattern && !is_there(name)) {
      if (!is_behind) forget_table(name);  // Otherwise the log may still have rows of it.
    } else if (is_of_pattern && tables_.is_listed_in("new_rows_of", name)) {
      forget_table(name);
      position_.unverified_tables[name] = kNeedsNoVerification;
      record_skip_floor(name);
    } else {
      report_suspension(name);
    }
  }
  const auto is_gone = [&](const auto& one) { return !is_there(one.first); };
  std::erase_if(position_.first_row_by_table, is_gone);
  if (!is_behind) std::erase_if(position_.unverified_tables, is_gone);
  for (const std::string& name : present) {
    if (!position_.followed_tables.contains(name) || position_.unverified_tables.contains(name)) continue;
    if (const std::optional<RowSample> first = first_row_of(name)) record_first_row(name, *first);
  }
}

}  // namespace waybill::logs
