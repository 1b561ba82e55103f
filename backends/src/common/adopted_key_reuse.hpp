#pragma once
// Where event numbers are made of a table's keys, a key that the database gives again must not repeat a number.

#include <limits>

#include "common/adopted_table.hpp"

namespace waybill::backends {

/// A database gives a key again only when the rows with all higher keys are gone: after a TRUNCATE, a restore, or in
/// SQLite after any DELETE of the newest row. So one note remembers the highest row that was registered. When that row
/// has changed and an unknown row has a key that was used before, the used keys from there on get a new generation, and
/// their numbers read `TABLE:KEY@GENERATION`.
///
/// A second note has those ranges of keys, the newest first, each as three fields: its first key, its last key and its
/// generation. A generation is a time in milliseconds, so that a restore does not repeat one.
///
/// One instance serves one registration of rows, within its transaction. Nobody else may register meanwhile.
class KeyReuse {
 public:
  using Named = std::function<Statement&(std::string_view name)>;
  static constexpr std::size_t kFieldWidth = 20;
  /// Finished rows of older ranges are shown with their plain numbers.
  static constexpr std::size_t kMostRanges = 8;

  [[nodiscard]] static std::string ranges_note(const TableModel& model);
  /// For `init`: lets a restore find the table, even in a backup that was taken before any relay ran.
  static void start(Statements& statements, const AdoptedTable& table);
  /// renumber_lost_keys().
  static void after_restore(Statements& statements, Timestamp now);

  /// `named` gives the table's statements.
  KeyReuse(Statements& statements, const AdoptedTable& table, Named named);
  /// Before rows are registered. Returns whether keys have been given again.
  bool notice(Timestamp now);
  /// After some were.
  void remember();

 private:
  static constexpr std::int64_t kLowest = std::numeric_limits<std::int64_t>::min();
  struct Note {
    std::int64_t used{kLowest};    ///< the highest key that may have had a number
    std::int64_t newest{kLowest};  ///< the key of the row that is remembered; kLowest: none is
    std::string fingerprint{};     ///< of that row; empty once it was seen to be gone
    std::string ranges_note{};
    std::string table{};  ///< and its key, for a restore, which knows no mapping
    std::string key{};

    [[nodiscard]] static Note of(const AdoptedTable& table);
    [[nodiscard]] static std::optional<Note> parse(std::string_view text);
    [[nodiscard]] std::string text() const;
  };

  static void add_range(Statements& statements, const Note& note, std::int64_t first, Timestamp now);
  [[nodiscard]] std::optional<std::int64_t> first_reused();
  void save();

  Statements& statements_;
  Named named_;
  std::string name_;
  Note note_;
};

}  // namespace waybill::backends
