#pragma once
// Keeps event numbers unique where they are made of a table's keys and the database reuses a key.

#include <limits>

#include "features/adopted/adopted_table.hpp"

namespace waybill::backends {

/// Detects reused keys, so that a receiver does not discard a new event as a duplicate of an old one with the same
/// number.
///
/// A database reuses a key only when all rows with higher keys are gone: after a TRUNCATE, a restore, or in SQLite
/// after a DELETE of the newest row. So one note remembers the highest registered row. If that row has
/// changed and an unknown row has a key that was used before, the used keys from there on get a new generation, and
/// their numbers read `TABLE:KEY@GENERATION`.
///
/// A second entry has those ranges of keys, the newest first, each as three fields: its first key, its last key and its
/// generation. A generation is a time in milliseconds, so that a restore does not repeat one.
///
/// One instance serves one registration of rows, within its transaction. Nobody else may register meanwhile.
class KeyReuseDetector {
 public:
  using StatementLookup = std::function<Statement&(std::string_view name)>;
  static constexpr std::size_t kFieldWidth = 20;
  /// Finished rows of older ranges are shown with their plain numbers.
  static constexpr std::size_t kMaxKeyRanges = 8;

  [[nodiscard]] static std::string key_ranges_entry_name(const TableModel& model);
  /// Writes the first note during `init`, so that a restore finds the table even if no relay ran before the backup.
  static void write_initial_state(Statements& statements, const AdoptedTable& table);
  /// Returns the name and the text of that note. The table must be numbered by its key.
  [[nodiscard]] static std::pair<std::string, std::string> initial_state(const AdoptedTable& table);
  /// Implements renumber_keys_after_restore().
  static void after_restore(Statements& statements, Timestamp now);

  /// `named` looks up the table's statements by name.
  KeyReuseDetector(Statements& statements, const AdoptedTable& table, StatementLookup named);
  /// Checks for reused keys before rows are registered. Returns true if it started a new generation.
  bool detect_reused_keys(Timestamp now);
  /// Records the highest row after rows were registered.
  void record_highest_row();

 private:
  static constexpr std::int64_t kLowestKey = std::numeric_limits<std::int64_t>::min();
  struct SavedKeyState {
    std::int64_t highest_used_key{kLowestKey};  ///< The highest key that may have had a number.
    std::int64_t newest_row_key{kLowestKey};    ///< The key of the remembered row, or kLowestKey if there is none.
    std::string fingerprint{};                  ///< That row's fingerprint, or empty once the row is known to be gone.
    std::string key_ranges_entry_name{};
    std::string table{};  ///< Table and key are kept for a restore, which knows no mapping.
    std::string key_column{};

    [[nodiscard]] static SavedKeyState of(const AdoptedTable& table);
    [[nodiscard]] static std::optional<SavedKeyState> parse(std::string_view text);
    [[nodiscard]] std::string text() const;
  };

  static void add_range(Statements& statements, const SavedKeyState& note, std::int64_t first, Timestamp now);
  [[nodiscard]] std::optional<std::int64_t> first_reused_key();
  void save();

  Statements& statements_;
  StatementLookup statement_by_name_;
  std::string entry_name_;
  SavedKeyState saved_state_;
};

}  // namespace waybill::backends
