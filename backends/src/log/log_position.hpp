#pragma once
// All that a reader must know to go on. Stores, files and tables keep it as text, so its lines are a stored format.
// docs/contributing/log.md explains how it is used.

#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "common/schema/table_facts.hpp"
#include "log/seen_rows.hpp"

namespace waybill::logs {

using Column = backends::TableFacts::Column;

/// Returns any bytes, or NULL, as one word of printable ASCII that is not empty.
[[nodiscard]] std::string word_of(std::optional<std::string_view> value);
[[nodiscard]] std::optional<std::string> value_of_word(std::string_view word);

/// A table at a place of a log that does not describe it.
struct TableShape {
  std::vector<Column> columns{};
  bool may_be_altered{false};  ///< A statement may have changed their types since, or appended others.
  bool may_be_moved{false};    ///< A statement may have changed their order too.
};

/// No row tells yet where a table's history ends.
inline constexpr std::uint64_t kUnknownFloor = UINT64_MAX;

struct LogPosition {
  // Who reads, and for whom.
  std::string reader{};   ///< It is empty once the reader has signed off.
  std::uint64_t turn{0};  ///< The number rises whenever another reader takes over.
  std::string store{};    ///< The origin of the store that is fed; it is empty for one in memory.
  std::string store_file{};
  Timestamp written{};      ///< The time at which the database's record was written.
  bool is_complete{false};  ///< The reader has signed off with all delivered that it had read.

  // On which history.
  std::string server{};       ///< PostgreSQL: the cluster and its timeline. MySQL: the server's UUID.
  std::string node{};         ///< PostgreSQL: the time of the server's start. MariaDB: its id, host and port.
  std::uint64_t version{0};   ///< PostgreSQL's major version.
  std::string publication{};  ///< PostgreSQL: the catalogue's rows that publish the table.
  bool has_outlasted{false};  ///< PostgreSQL: the slot has outlasted a restart or a failover.
  std::string children{};     ///< PostgreSQL: the tables' partitions and inheritance children; see LoggedRelations.

  // How far.
  std::string at{};  ///< A place between two transactions, as that kind of server names it.
  /// So many rows of this transaction have been read, which matters if it lies behind `at`.
  std::string transaction{};
  std::uint64_t rows{0};
  Timestamp committed{};   ///< The time of that transaction.
  Timestamp not_before{};  ///< An operator has asked to pass over what is older.

  // How far in the table.
  bool reads_existing{false};  ///< The table is to be read before the log.
  bool fills_gap{false};       ///< Only its rows that may have been missed are.
  std::string after{};         ///< The last row that this reading has had.
  SeenRows seen{};
  std::uint64_t horizon{0};  ///< PostgreSQL: all transactions with lower ids lie before `at`.

  // Which table.
  std::string table{};         ///< Its name, or the pattern of several.
  std::uint64_t table_oid{0};  ///< PostgreSQL: the relation that has last had that name.
  std::string generation{};    ///< The suffix of event numbers that are made of keys, since those may have come again.
  std::map<std::string, TableShape> shapes{};  ///< By the names that LogTables has, as the next three are.
  /// Rows with a lower MappedRow::serial were there before the source began, and fill no gap.
  std::map<std::string, std::uint64_t> floors{};
  /// PostgreSQL: the tables of a pattern that `publication` speaks of, with their OIDs.
  std::map<std::string, std::uint64_t> members{};
  std::set<std::string> unread{};  ///< These tables have joined later, and the rows that they had are still owed.
  std::string single{};            ///< The table that was followed alone before there was a pattern.
  std::string refilled{};          ///< Names the last transaction that may have emptied or replaced a table.

  // PostgreSQL: the tables that lag behind `at`, each with the LSN from which its logged rows are still owed.
  std::map<std::string, std::uint64_t> deferred{};  ///< They wait for the rows that only the table has.
  std::map<std::string, std::uint64_t> resumed{};   ///< The log is being read again for them.

  /// MySQL: the names that followed tables have been given, each with the followed name that it has left vacant.
  std::map<std::string, std::string> renamed{};
  /// The shards that have got rows under a name outside the pattern: by that vacant name, or on PostgreSQL by OID.
  std::set<std::string> strayed{};

  [[nodiscard]] std::string text() const;
  /// Returns whether the text begins as text() has begun in every release.
  [[nodiscard]] static bool is_position(std::string_view lines);
  /// Skips the lines that it does not know.
  [[nodiscard]] static LogPosition parse(std::string_view lines);
};

}  // namespace waybill::logs
