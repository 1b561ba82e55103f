#pragma once
// Keeps event numbers unique where they are made of a table's keys and the database reuses a key.

#include <limits>

#include "common/adopted/adopted_table.hpp"

namespace waybill::backends {

/// Detects reused keys, so that a receiver does not discard a new event as a duplicate of an old one with the same
/// number.
///
/// A database reuses a key only when all rows with higher keys are gone: after a TRUNCATE, a restore, or in SQLite
/// after a DELETE of the newest row. So one metadata entry remembers the highest registered row. If that row has
/// changed and an unknown row has a key that was used before, the used keys from there on get a new generation, and
/// their numbers read `TABLE:KEY@GENERATION`.
///
/// A second entry has those ranges of keys, the newest first, each as three fields: its first key, its last key and its
/// generation. A generation is a time in milliseconds, so that a restore does not repeat one.
///
/// One instance serves one registration of rows, within its transaction. Nobody else may register meanwhile.
class KeyReuse {
 public:
  using Named = std::function<Statement&(std::string_view name)>;
  static constexpr std::size_t kFieldWidth = 20;
  /// Finished rows of older ranges are shown with their plain numbers.
  static constexpr std::size_t kMaxKeyRanges = 8;

  [[nodiscard]] static std::string ranges_note(const TableModel& model);
  /// Writes the first note during `init`, so that a restore finds the table even if no relay ran before the backup.
  static void start(Statements& statements, const AdoptedTable& table);
  /// Implements renumber_lost_keys().
  static void after_restore(Statements& statements, Timestamp now);

  /// `named` looks up the table's statements by name.
  KeyReuse(Statements& statements, const AdoptedTable& table, Named named);
  /// Checks for reused keys before rows are registered. Returns true if it started a new generation.
  bool notice(Timestamp now);
  /// Records the highest row after rows were registered.
  void remember();

 private:
  static constexpr std::int64_t kLowest = std::numeric_limits<std::int64_t>::min();
  struct SavedKeyState {
    std::int64_t used{kLowest};    ///< The highest key that may have had a number.
    std::int64_t newest{kLowest};  ///< The key of the remembered row, or kLowest if there is none.
    std::string fingerprint{};     ///< That row's fingerprint, or empty once the row is known to be gone.
    std::string ranges_note{};
    std::string table{};  ///< Table and key are kept for a restore, which knows no mapping.
    std::string key{};

    [[nodiscard]] static SavedKeyState of(const AdoptedTable& table);
    [[nodiscard]] static std::optional<SavedKeyState> parse(std::string_view text);
    [[nodiscard]] std::string text() const;
  };

  static void add_range(Statements& statements, const SavedKeyState& note, std::int64_t first, Timestamp now);
  [[nodiscard]] std::optional<std::int64_t> first_reused();
  void save();

  Statements& statements_;
  Named statement_by_name_;
  std::string name_;
  SavedKeyState saved_state_;
};

}  // namespace waybill::backends
