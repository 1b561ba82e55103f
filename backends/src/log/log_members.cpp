// Which tables of a pattern are followed. The rule is the same on all servers.
//
// The tables that fit when the source first starts are its members, and the position records them. A name alone does
// not make a later table a shard: it may as well be a backup, a history table or the work of a migration, and no log
// tells INSERT … SELECT from the application's INSERT. So a new table is judged once, by its first rows. It joins
// unless they are rows of a member, or were created long before. Otherwise it is set aside: its rows are passed over,
// the other tables go on, and the source asks until the URL has an answer. Nothing is lost by that while the table
// keeps its rows, since `own_tables` has them read from there.

#include <utility>

#include "log/log_reader.hpp"

namespace waybill::logs {
namespace {

/// A row may be created so long before its commit, by a slow transaction or by a writer whose clock is late.
constexpr Duration kLongestWriting = std::chrono::minutes{10};
/// A review has a query for each table, so with many tables it is done less often.
constexpr Duration kReviewEvery = std::chrono::seconds{5};
constexpr Duration kReviewPausePerTable = std::chrono::milliseconds{500};

/// Returns a key that is one whole number, or nullopt.
std::optional<std::uint64_t> number_in(std::string_view key_words) {
  return detail::parse_number<std::uint64_t>(key_words.substr(1));
}

std::string question_about(const std::string& name, Doubt doubt) {
  const std::string choices =
      ". If they are no events, add other_tables=" + name + " to the source's URL; to send them, own_tables=" + name;
  if (doubt == Doubt::unplaced)
    return "rows of " + name + " wait in the log, since nothing tells whether it was a part of the outbox then" +
           choices;
  const char* const why = doubt == Doubt::copied    ? "its rows seem to come from another followed table"
                          : doubt == Doubt::old     ? "it began with a row that is older than itself"
                          : doubt == Doubt::renamed ? "it had rows before it got its name"
                                                    : "its columns or its key do not fit the mapping";
  return "the rows of the new table " + name + " are not sent, since " + why + choices +
         "; to send only those that it gets from then on, new_rows_of=" + name;
}

}  // namespace

Doubt LogReader::doubt_about(const std::string& name) const {
  const auto found = position_.aside.find(name);
  return found == position_.aside.end() ? Doubt::none : static_cast<Doubt>(found->second);
}

void LogReader::set_aside(const std::string& name, Doubt doubt) {
  if (doubt_about(name) == doubt) return;
  forget_table(name);
  position_.aside[name] = static_cast<std::uint64_t>(doubt);
  tables_.leave_out(position_.aside);
  asked_about_.erase(name);
  ask_about(name);
}

// `check` shows one question, and the relay's log has them all.
void LogReader::ask_about(const std::string& name) {
  if (doubt_about(name) == Doubt::detached) return;
  question_ = question_about(name, doubt_about(name));
  if (asked_about_.insert(name).second) warn(question_);
}

void LogReader::forget_table(const std::string& name) {
  for (auto* facts : {&position_.members, &position_.fresh, &position_.aside, &position_.deferred}) facts->erase(name);
  position_.unread.erase(name);
  position_.firsts.erase(name);
  tables_.leave_out(position_.aside);
}

// A member's name stays that of a member, so a copy that a migration swaps in is followed from then on.
void LogReader::follow_rename(const std::string& before, const std::string& after) {
  if (before == after) return;
  if (!position_.members.contains(after))
    for (auto* facts : {&position_.members, &position_.fresh, &position_.aside})
      if (const auto known = facts->find(before); known != facts->end()) facts->insert_or_assign(after, known->second);
  if (position_.aside.contains(before)) forget_table(before);
  tables_.leave_out(position_.aside);
}

// The options own_tables and other_tables, as the source finds them at a start.
void LogReader::take_answers() {
  for (const auto& [name, doubt] : std::map(position_.aside)) {
    const bool is_unplaced = doubt_about(name) == Doubt::unplaced;
    if (tables_.is_listed_in("other_tables", name) || !(is_unplaced || tables_.fits(name))) {
      forget_table(name);
    } else if (tables_.is_listed_in("own_tables", name)) {
      position_.aside.erase(name);
      if (is_unplaced) continue;  // The log is read again for it.
      position_.fresh[name] = kAskedFor;
      position_.unread.insert(name);
    }
  }
  for (const auto& [name, oid] : std::map(position_.members)) {
    if (!tables_.is_listed_in("other_tables", name)) continue;
    forget_table(name);
    position_.rows = 0;  // Other rows of a transaction count now.
  }
  tables_.leave_out(position_.aside);
}

// The table has appeared after the last event that was read, and after the first start. Unless the source has been
// idle, that is within seconds of the truth.
void LogReader::note_fresh(const std::string& name) {
  position_.fresh.try_emplace(name, microseconds_of(std::max(position_.listed, position_.committed)) + 1);
}

// Before the tables are read instead of the log, those that the log has not shown yet must be judged by what they hold.
void LogReader::judge_newcomers() {
  if (position_.members.empty()) return;
  for (const std::string& name : tables_.matching()) {
    if (position_.aside.contains(name)) continue;
    if (!position_.members.contains(name)) note_fresh(name);
    if (position_.fresh.contains(name)) (void)passes_as_new(name);
  }
}

bool LogReader::takes_rows_of(LogTable& table, std::span<const Value> values) {
  if (position_.fresh.empty() && position_.aside.empty()) return true;
  const std::string name = table.name();
  if (!position_.fresh.contains(name)) return !position_.aside.contains(name);
  if (!passes_as_new(name, sample_of(table, values, table.row_of(values, committed_, {})))) return false;
  position_.fresh.erase(name);
  return true;
}

bool LogReader::passes_as_new(const std::string& name, const std::optional<RowSample>& logged) {
  const Doubt doubt = judge(name, logged);
  if (doubt != Doubt::none) set_aside(name, doubt);
  return doubt == Doubt::none;
}

// A table that the account may not read yet passes, and is judged again before its rows are sent.
Doubt LogReader::judge(const std::string& name, const std::optional<RowSample>& logged) {
  const auto fresh = position_.fresh.find(name);
  if (fresh == position_.fresh.end() || fresh->second == kAskedFor || tables_.is_listed_in("own_tables", name))
    return Doubt::none;
  LogTable* table = nullptr;
  try {
    table = &tables_.at(name);
  } catch (const StorageError& error) {
    if (error.code() != ErrorCode::schema && error.code() != ErrorCode::denied) throw;
    return error.code() == ErrorCode::schema ? Doubt::unfit : Doubt::none;
  }
  // Another table stands in for one that is gone.
  const std::optional<RowSample> first = tables_.has(name) ? first_row(*table) : std::nullopt;
  for (const std::optional<RowSample>& sample : {logged, first})
    if (sample && (is_copy(*sample, name) || was_moved(*sample, name))) return Doubt::copied;
  const std::optional<Timestamp> created = logged ? logged->created : first ? first->created : std::nullopt;
  const Timestamp arrived = logged ? committed_ : time_of(fresh->second);
  const bool is_old =
      created && *created < arrived - kLongestWriting && table->doubt_of_zone(*created, arrived).empty();
  return is_old ? Doubt::old : Doubt::none;
}

bool LogReader::is_copy(const RowSample& sample, const std::string& name) {
  return std::ranges::any_of(tables_.matching(), [&](const std::string& other) {
    // A table that is not judged yet may be the copy of this one.
    const bool is_member = other.empty() || (position_.members.contains(other) && !position_.fresh.contains(other));
    return other != name && is_member && backends::tolerating({ErrorCode::schema, ErrorCode::denied}, [&] {
             return has_row(tables_.at(other), sample);
           });
  });
}

std::optional<RowSample> LogReader::first_row_of(const std::string& name) {
  return backends::tolerating({ErrorCode::schema, ErrorCode::denied}, [&] { return first_row(tables_.at(name)); });
}

// The record has the content and the key of the present first row, and behind them those of the one before. That one
// serves if the record is renewed between a move and the judgement of its table.
void LogReader::note_first_row(const std::string& name, const RowSample& row) {
  std::string& record = position_.firsts[name];
  const std::string now = std::to_string(row.content) + ':' + std::to_string(number_in(row.key).value_or(UINT64_MAX));
  if (std::string_view rest = record; detail::cut_word(rest, ',') != now)
    record = record.empty() ? now : now + ',' + record.substr(0, record.find(','));
}

// A member no longer has the rows that were moved out of it. But old rows go first, so the new table has what was the
// member's first row, or a key from the range that the member has lost since. A move of other rows shows only by their
// create_time.
bool LogReader::was_moved(const RowSample& sample, const std::string& name) {
  const std::optional<std::uint64_t> key = number_in(sample.key);
  for (const auto& [member, record] : position_.firsts) {
    if (member == name) continue;
    std::uint64_t lowest = UINT64_MAX;
    for (std::string_view rest = record; !rest.empty();) {
      if (detail::parse_number<std::uint64_t>(detail::cut_word(rest, ':')) == sample.content) return true;
      lowest = std::min(lowest, detail::parse_number<std::uint64_t>(detail::cut_word(rest, ',')).value_or(UINT64_MAX));
    }
    if (!key || *key <= lowest || !tables_.has(member)) continue;
    if (const std::optional<RowSample> first = first_row_of(member); first && key < number_in(first->key)) return true;
  }
  return false;
}

// It runs when the reader has caught up, so the rows of each earlier move have been judged by the former first rows.
void LogReader::review_tables(bool is_behind) {
  if ((tables_.pattern().empty() && position_.aside.empty()) || steady_time() < review_at_) return;
  const std::vector<std::string> present = tables_.matching();
  review_at_ = steady_time() + std::max(kReviewEvery, kReviewPausePerTable * static_cast<int>(present.size()));
  const auto is_there = [&](const std::string& name) { return std::ranges::binary_search(present, name); };
  question_.clear();
  for (const auto& [name, unused] : std::map(position_.aside)) {
    const bool is_of_pattern = doubt_about(name) != Doubt::unplaced;
    if (is_of_pattern && !is_there(name)) {
      if (!is_behind) forget_table(name);  // Otherwise the log may still have rows of it.
    } else if (is_of_pattern && tables_.is_listed_in("new_rows_of", name)) {
      forget_table(name);
      position_.fresh[name] = kAskedFor;
      record_floor(name);
    } else {
      ask_about(name);
    }
  }
  const auto is_gone = [&](const auto& one) { return !is_there(one.first); };
  std::erase_if(position_.firsts, is_gone);
  if (!is_behind) std::erase_if(position_.fresh, is_gone);
  for (const std::string& name : present) {
    if (!position_.members.contains(name) || position_.fresh.contains(name)) continue;
    if (const std::optional<RowSample> first = first_row_of(name)) note_first_row(name, *first);
  }
}

}  // namespace waybill::logs
