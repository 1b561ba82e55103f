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
/// See LogPosition::fresh.
inline constexpr std::uint64_t kAskedFor = 0;

[[nodiscard]] inline std::uint64_t microseconds_of(Timestamp time) {
  return static_cast<std::uint64_t>(std::max(time, Timestamp{}).time_since_epoch().count());
}
[[nodiscard]] inline Timestamp time_of(std::uint64_t microseconds) {
  return Timestamp{Duration{static_cast<std::int64_t>(std::min<std::uint64_t>(microseconds, INT64_MAX / 2))}};
}

/// Why the rows of a table are not sent. The numbers are stored.
enum class Doubt : std::uint8_t {
  none = 0,
  copied = 1,    ///< It has a row of a followed table.
  old = 2,       ///< It has got a row that was created long before.
  renamed = 3,   ///< It had rows before its name fitted the pattern.
  unfit = 4,     ///< Its columns do not fit the mapping.
  detached = 5,  ///< PostgreSQL: it was a partition of a followed table, so there is nothing to ask.
  unplaced = 6,  ///< PostgreSQL: nothing tells whether it was a child of a followed table when it got its rows.
};

struct LogPosition {
  // Who reads, and for whom.
  std::string reader{};   ///< It is empty once the reader has signed off.
  std::uint64_t turn{0};  ///< The number rises whenever another reader takes over.
  std::string store{};    ///< The origin of the store that is fed; it is empty for one in memory.
  std::string store_file{};
  Timestamp written{};      ///< The time at which the database's record was written.
  bool is_complete{false};  ///< The reader has signed off with all delivered that it had read.
  /// PostgreSQL, and only in the record of a durable store: the LSN up to which the slot may have been advanced, and
  /// behind it the `server` on which that was. The record's `at` is no such bound, since it waits for the deliveries.
  std::string released{};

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
  /// When each floor was set, in microseconds by the server's clock.
  std::map<std::string, std::uint64_t> floor_times{};
  /// The floor as it was just before the place in the log was chosen. The rows in between lie above it.
  std::map<std::string, std::uint64_t> bases{};
  std::set<std::string> unordered{};  ///< Later rows of these tables have come below their floors.
  std::set<std::string> unread{};     ///< These tables have joined later, and the rows that they had are still owed.
  std::string single{};               ///< The table that was followed alone before there was a pattern.
  std::string refilled{};             ///< Names the last transaction that may have emptied or replaced a table.
  Timestamp emptied{};                ///< PostgreSQL: when rows may last have gone without a DELETE.
  /// PostgreSQL: the files in which delayed rows were seen, with those in which some of them have been seen since.
  std::map<std::string, std::string> rewritten{};

  // Which tables of a pattern count; see log_members.cpp.
  /// The followed tables. On PostgreSQL they have their OIDs, and are those that `publication` speaks of.
  std::map<std::string, std::uint64_t> members{};
  /// The new tables whose first rows are still to be judged, each with a time in microseconds at which it was not there
  /// yet. With kAskedFor instead, the URL has named the table.
  std::map<std::string, std::uint64_t> fresh{};
  std::map<std::string, std::uint64_t> aside{};  ///< The tables that are not followed, each with its Doubt.
  std::map<std::string, std::string> firsts{};   ///< Each member's first row, and the one that it had before.
  Timestamp listed{};                            ///< When the members were first recorded, by the server's clock.
  /// PostgreSQL: the children that were tables of their own before, by OID, with the transactions that attached them.
  std::map<std::string, std::uint64_t> attached{};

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
