#pragma once
// Records which rows a salvage (the repair of a damaged SQLite file, see sqlite_salvage.hpp) could not save. Their
// ids go into the table waybill_salvage_loss of the new file (the "draft"), since there may be any number of them.

#include <map>
#include <set>

#include "features/salvage/sqlite_draft.hpp"
#include "sqlite/schema/sqlite_own_tables.hpp"

namespace waybill::sqlite::salvage {

/// Collects the losses of one salvage, and puts them into words for its report. Where an index of a table is intact,
/// the lost rows are known exactly. Otherwise only ranges of ids are known, in which rows may have been.
class LostRows {
 public:
  LostRows(Statements& draft, Timestamp now, const TableNames& own)
      : draft_(draft), salvage_time_(now), waybill_tables_(own) {}

  /// Call it before the others, once the draft has the rows of earlier salvages.
  void begin();
  /// Records a row that an index knows and its table lacks. `key` is the first column of the index, if it is a text.
  void add_row(const std::string& table, std::int64_t id, std::string_view key);
  /// Ends a table's add_row() calls, and takes them back unless the index was whole.
  void finish_index_comparison(const std::string& table, bool is_whole);
  [[nodiscard]] bool has_exact_losses(const std::string& table) const {
    return tables_with_exact_losses_.contains(table);
  }
  /// Records the ids in the table's holes that it lacks. Some of them may have been deleted, or never used.
  void add_unreadable_ranges(const TableOrIndex& table, std::optional<std::int64_t> last_id);
  /// An end that is not known is nullopt.
  void add_range(const std::string& table, std::optional<std::int64_t> first, std::optional<std::int64_t> last);
  [[nodiscard]] std::int64_t last_id(const std::string& table);

  struct Summary {
    std::int64_t lost_event_count{0};
    std::string description;
    TableNames tables_lacking_rows;  ///< The tables of the application that may lack some.
  };
  /// `most_rows` is how many rows the file can have held.
  [[nodiscard]] Summary summary(const std::set<std::string>& event_tables, std::int64_t most_rows);

  std::map<std::string, std::int64_t> max_lost_by_table;  ///< By table, where more is known than its holes tell.
  bool may_lack_definitions{false};
  std::vector<std::string> lost_definitions;  ///< Those that are known to be lost, such as `index by_day`.
  std::vector<std::string> remarks;           ///< What else the application has to know.
  std::map<std::string, std::uint64_t> lost_and_found_counts;  ///< How many rows each lost-and-found table has got.

 private:
  [[nodiscard]] Statement& statement(std::string_view text, const std::string& table);

  Statements& draft_;
  Timestamp salvage_time_;  ///< Tells this salvage's rows from those of earlier ones.
  const TableNames& waybill_tables_;
  std::set<std::string> tables_with_exact_losses_;
  std::set<std::string> tables_with_estimated_losses_;
};

}  // namespace waybill::sqlite::salvage
