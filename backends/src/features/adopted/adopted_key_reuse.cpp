// Implements KeyReuseDetector, which keeps event numbers unique where they are made of an existing table's keys and the
// database gives a deleted row's key to a new row. It records the ranges of reused keys in a note.
//
// A database reuses a key only when all rows with higher keys are gone. So another note remembers the key and a
// fingerprint of the highest row that was "registered", that is, entered in Waybill's delivery table. If that row is
// gone or has changed, and an unregistered row has a key that was used before, the used keys from there on get a new
// "generation": a time in milliseconds, which goes into their event numbers as `TABLE:KEY@GENERATION`.

#include "features/adopted/adopted_key_reuse.hpp"

#include <cstdlib>

#include "core/internal/notes.hpp"
#include "features/adopted/adopted_columns.hpp"
#include "features/backup/backups.hpp"

namespace waybill::backends {
namespace {

constexpr std::int64_t kHighestKey = std::numeric_limits<std::int64_t>::max();

auto key_state_entry(const TableModel& model) { return notes::kKeys + short_hash_of(model.delivery_table); }

std::int64_t parse_key_number(const std::string& text) { return std::strtoll(text.c_str(), nullptr, 10); }

std::string fixed_width_number(std::int64_t number) {
  std::string text = std::to_string(number);
  text.insert(0, KeyReuseDetector::kFieldWidth - text.size(), ' ');
  return text;
}

}  // namespace

std::string KeyReuseDetector::key_ranges_entry_name(const TableModel& model) {
  return notes::named(notes::kGenerations, short_hash_of(model.delivery_table));
}

KeyReuseDetector::SavedKeyState KeyReuseDetector::SavedKeyState::of(const AdoptedTable& table) {
  return {.key_ranges_entry_name = KeyReuseDetector::key_ranges_entry_name(table.model()),
          .table = table.facts().name,
          .key_column = table.key().front()};
}

std::optional<KeyReuseDetector::SavedKeyState> KeyReuseDetector::SavedKeyState::parse(std::string_view text) {
  const std::vector<std::string> lines = split_at(text, "\n");
  if (lines.size() != 6) return std::nullopt;
  return SavedKeyState{parse_key_number(lines[0]), parse_key_number(lines[1]), lines[2], lines[3], lines[4], lines[5]};
}

std::string KeyReuseDetector::SavedKeyState::text() const {
  return list_of({std::to_string(highest_used_key), std::to_string(newest_row_key), fingerprint, key_ranges_entry_name,
                  table, key_column},
                 "\n");
}

void KeyReuseDetector::write_initial_state(Statements& statements, const AdoptedTable& table) {
  if (!table.is_numbered_by_key()) return;
  const auto [name, text] = initial_state(table);
  statements.add_note(name, text);
}

std::pair<std::string, std::string> KeyReuseDetector::initial_state(const AdoptedTable& table) {
  return {key_state_entry(table.model()).name, SavedKeyState::of(table).text()};
}

// Any key above the highest restored one may have been used since the backup, so in each table that has a note, all
// those keys get a new generation.
void KeyReuseDetector::after_restore(Statements& statements, Timestamp now) {
  const auto read = [](const Statement& row) {
    return std::pair(std::string(row.text(0)), SavedKeyState::parse(row.text(1)));
  };
  for (auto& [name, note] : rows_of(statements.named("adopted_key_notes"), read)) {
    if (!note || read_facts(statements, note->table).column(note->key_column) == nullptr) continue;
    const Dialect& dialect = *statements.driver().dialect;
    const auto query = statements.driver().prepare("SELECT MAX(" + dialect.quoted(note->key_column) + ") FROM " +
                                                   dialect.quoted_table(note->table));
    const std::int64_t highest = first_integer(*query).value_or(0);
    note->highest_used_key = kHighestKey;
    if (highest < kHighestKey) add_range(statements, *note, highest + 1, now);
    notes::kKeys.with_name(name).write(statements, note->text());
  }
}

// Gives the keys from `first` to the highest used one a generation above all earlier ones. The note has three numbers
// for each range, newest range first: its first key, its last key and its generation. They have a fixed width, so that
// SQL can read them with SUBSTR. Ranges that the new one covers are dropped, and so are the oldest beyond the limit.
void KeyReuseDetector::add_range(Statements& statements, const SavedKeyState& note, std::int64_t first, Timestamp now) {
  constexpr std::size_t kWidth = 3 * kFieldWidth;
  const auto ranges = notes::kGenerations.with_name(note.key_ranges_entry_name);
  const std::string before = ranges.read(statements);
  std::int64_t generation = std::chrono::floor<std::chrono::milliseconds>(now.time_since_epoch()).count();
  std::string kept;
  for (std::size_t at = 0; at + kWidth <= before.size(); at += kWidth) {
    generation = std::max(generation, parse_key_number(before.substr(at + 2 * kFieldWidth, kFieldWidth)) + 1);
    const bool is_covered = parse_key_number(before.substr(at, kFieldWidth)) >= first;
    if (!is_covered && kept.size() < (kMaxKeyRanges - 1) * kWidth) kept += before.substr(at, kWidth);
  }
  ranges.write(statements, fixed_width_number(first) + fixed_width_number(note.highest_used_key) +
                               fixed_width_number(generation) + kept);
}

KeyReuseDetector::KeyReuseDetector(Statements& statements, const AdoptedTable& table, StatementLookup named)
    : statements_(statements),
      statement_by_name_(std::move(named)),
      entry_name_(key_state_entry(table.model()).name),
      saved_state_(
          SavedKeyState::parse(key_state_entry(table.model()).read(statements)).value_or(SavedKeyState::of(table))) {}

bool KeyReuseDetector::detect_reused_keys(Timestamp now) {
  if (saved_state_.newest_row_key == kLowestKey) return false;
  const bool was_gone = saved_state_.fingerprint.empty();
  if (!was_gone && first_text(statement_by_name_("adopted_fingerprint").add(saved_state_.newest_row_key)) ==
                       saved_state_.fingerprint)
    return false;
  saved_state_.fingerprint.clear();
  const std::optional<std::int64_t> first = first_reused_key();
  if (first) {
    add_range(statements_, saved_state_, *first, now);
    saved_state_.newest_row_key = kLowestKey + 1;  // Any row will do for record_highest_row().
  }
  if (first || !was_gone) save();
  return first.has_value();
}

// Returns the lowest reused key, or nullopt. A row is "unknown" if it is neither finished nor registered, and "known"
// otherwise. Only an unknown row above all known ones counts: one below a known row was merely committed late, or was
// set to pending again.
std::optional<std::int64_t> KeyReuseDetector::first_reused_key() {
  const auto unknown_behind = [&](std::int64_t key) {
    return first_integer(statement_by_name_("adopted_unknown_key").add(key, saved_state_.highest_used_key));
  };
  const std::optional<std::int64_t> first = unknown_behind(kLowestKey);
  if (!first) return std::nullopt;
  const std::optional<std::int64_t> known =
      first_integer(statement_by_name_("adopted_known_key").add(saved_state_.highest_used_key));
  return known > first ? unknown_behind(*known) : first;
}

void KeyReuseDetector::record_highest_row() {
  {
    const Query row(statement_by_name_("adopted_newest_registered").add(kHighestKey));
    if (!row->next() || row->integer(0) < saved_state_.newest_row_key) return;
    saved_state_.newest_row_key = row->integer(0);
    saved_state_.fingerprint = row->text(1);
  }
  saved_state_.highest_used_key = std::max(saved_state_.highest_used_key, saved_state_.newest_row_key);
  save();
}

void KeyReuseDetector::save() {
  // A database user who may not write notes can still deliver. No row is remembered then, so no reuse is noticed.
  tolerating({ErrorCode::denied}, [&] { notes::kKeys.with_name(entry_name_).write(statements_, saved_state_.text()); });
}

void renumber_keys_after_restore(Statements& statements, Timestamp now) {
  KeyReuseDetector::after_restore(statements, now);
}

}  // namespace waybill::backends
