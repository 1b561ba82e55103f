#pragma once
// The position of a source in a database's log: everything that a reader must know to continue where another stopped.
// Stores, files and tables keep it as lines of text, so those lines are a stored format. for_each_field() in
// log_position.cpp gives each member's line its name. docs/contributing/log.md explains the design.

#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "features/log/read_rows_summary.hpp"
#include "sql/schema/table_facts.hpp"

namespace waybill::logs {

using Column = backends::TableFacts::Column;

/// Encodes any bytes, or NULL, as one non-empty word of printable ASCII. decode_word() decodes such a word.
[[nodiscard]] std::string encode_word(std::optional<std::string_view> value);
[[nodiscard]] std::optional<std::string> decode_word(std::string_view word);

/// The columns that a table had at some place in a log. MySQL's binlog does not name a row's columns by default, so the
/// position has to remember them.
struct TableShape {
  std::vector<Column> columns{};
  /// A later statement may have changed the columns' types, or appended columns.
  bool may_have_changed_columns{false};
  bool may_have_reordered_columns{false};  ///< A later statement may also have changed the columns' order.
};

/// The value in LogPosition::skip_floors while no row has shown where a table's skipped rows end.
inline constexpr std::uint64_t kUnknownFloor = UINT64_MAX;
/// In LogPosition::unverified_tables, marks a table that the operator has asked for, and that needs no verification.
inline constexpr std::uint64_t kNeedsNoVerification = 0;

[[nodiscard]] inline std::uint64_t microseconds_of(Timestamp time) {
  return static_cast<std::uint64_t>(std::max(time, Timestamp{}).time_since_epoch().count());
}
[[nodiscard]] inline Timestamp time_of(std::uint64_t microseconds) {
  return Timestamp{Duration{static_cast<std::int64_t>(std::min<std::uint64_t>(microseconds, INT64_MAX / 2))}};
}

/// Why a table is suspended, which means that its rows are not sent. The numbers are part of the stored format.
enum class SuspensionReason : std::uint8_t {
  none = 0,
  copied_rows = 1,        ///< The table has a row that was copied or moved from a followed table.
  backdated_rows = 2,     ///< The table began with a row that was created long before it arrived there.
  renamed_with_rows = 3,  ///< The table had rows before its name matched the pattern.
  mapping_mismatch = 4,   ///< The table's columns or key do not fit the mapping.
  /// PostgreSQL: the table was a partition of a followed table. The operator is not asked about it.
  detached_partition = 5,
  /// PostgreSQL: the table may or may not have been a child of a followed table when it got its rows.
  unknown_parent = 6,
};

/// An LSN or a GTID alone would not be enough. A restored server gives the same ones to other transactions, a batch may
/// end inside a transaction, and after a gap in the log the missed rows must be found in the table. So the position
/// also identifies the server's history, counts rows, and summarises what has been read.
struct LogPosition {
  // Who reads the log, and into which store.
  std::string reader_run_id{};     ///< The unique name of the reader's run. It is empty after a clean stop.
  std::uint64_t fencing_token{0};  ///< It rises whenever another reader takes over.
  std::string store_origin{};      ///< The origin of the store that gets the events. It is empty for a store in memory.
  std::string store_file{};
  Timestamp written_at{};           ///< When the position record was written.
  bool was_drained_at_stop{false};  ///< The reader stopped cleanly, and had delivered everything that it had read.
  /// PostgreSQL, and only in the record of a durable store: the LSN up to which the slot may have been advanced,
  /// followed by the `server_identity` on which that was. The record's `log_coordinate` can't serve as that bound,
  /// because it advances only as events are delivered, while the slot advances once they are stored.
  std::string released_lsn{};

  // Which server's history the position belongs to.
  std::string server_identity{};  ///< PostgreSQL: the cluster and its timeline. MySQL: the server's UUID.
  std::string server_instance{};  ///< PostgreSQL: the time of the server's start. MariaDB: its id, host and port.
  std::uint64_t server_major_version{0};  ///< PostgreSQL's major version.
  bool has_record_in_database{false};     ///< The database had the source's position record.
  /// PostgreSQL: the text of ReplicationSlot::Coverage, which shows later changes.
  std::string publication_coverage{};
  bool has_slot_survived_restart{false};  ///< PostgreSQL: the slot has survived a restart or a failover.
  std::string child_relations{};  ///< PostgreSQL: the tables' partitions and inheritance children; see LoggedRelations.

  // How far the log has been read.
  std::string log_coordinate{};  ///< A place between two transactions, in the server's own notation.
  /// The last transaction that had events, and the number of its rows that have been read. If it lies after
  /// `log_coordinate`, the server sends it again, and those rows are skipped.
  std::string last_transaction{};
  std::uint64_t transaction_rows_read{0};
  Timestamp last_commit_time{};  ///< The commit time of that transaction.
  Timestamp seek_time{};         ///< Older rows are skipped, because the operator has given this time to --seek.

  // How far the table has been read.
  bool reads_existing_rows{false};  ///< The table must be read before the log.
  bool fills_gap{false};            ///< That read takes only the rows that may have been missed in a gap of the log.
  std::string table_read_cursor{};  ///< The last row that the read has passed on; see TableRead::resume_token().
  ReadRowsSummary rows_read_summary{};  ///< A summary of all rows that were read, from the table or from the log.
  /// PostgreSQL: all transactions with lower ids lie before `log_coordinate`.
  std::uint64_t transaction_id_horizon{0};

  // Which tables are followed. Maps and sets are keyed by the names that LogTables gives the tables.
  std::string table_or_pattern{};  ///< The table's name, or the pattern of several tables.
  std::uint64_t table_oid{0};      ///< PostgreSQL: the relation that last had that name.
  /// A suffix for event numbers that are made of keys. It changes when keys may be used again.
  std::string key_generation{};
  std::map<std::string, TableShape> table_shapes{};  ///< MySQL: each table's columns at `log_coordinate`.
  /// A table's "floor" separates the rows that the operator chose to skip (existing=skip, --seek) from later ones. Rows
  /// with a lower MappedRow::order_value are not sent when a gap is filled from the table.
  std::map<std::string, std::uint64_t> skip_floors{};
  /// When each floor was set, in microseconds by the server's clock.
  std::map<std::string, std::uint64_t> skip_floor_set_at_micros{};
  /// Each floor as it was just before the place in the log was chosen. Keys below it were certainly skipped, while
  /// higher ones may belong to rows that the log has too.
  std::map<std::string, std::uint64_t> initial_skip_floors{};
  /// The tables in which a later row sorts among the skipped ones, so that no floor separates them.
  std::set<std::string> tables_without_floor{};
  /// The tables that have joined later, and whose existing rows are still to be read.
  std::set<std::string> unread_tables{};
  std::string former_single_table{};     ///< The table that was followed alone before there was a pattern.
  std::string last_reset_transaction{};  ///< The last transaction that may have emptied or replaced a table.
  Timestamp last_bulk_removal{};         ///< PostgreSQL: when rows may last have gone without a DELETE, as by TRUNCATE.
  /// PostgreSQL: maps a relation's file in which delayed rows were seen to a later file in which some of them were seen
  /// again. That proves that the relation was rewritten, as by VACUUM FULL, and not truncated.
  std::map<std::string, std::string> rewritten_relation_files{};

  // Which tables of a pattern are followed; see log_reader.cpp.
  /// The followed tables. On PostgreSQL each has its OID, and `publication_coverage` describes exactly these tables.
  std::map<std::string, std::uint64_t> followed_tables{};
  /// The new tables whose first rows are still to be checked. Each has a time in microseconds at which it did not exist
  /// yet, or kNeedsNoVerification.
  std::map<std::string, std::uint64_t> unverified_tables{};
  /// The tables whose rows are not sent, each with its SuspensionReason.
  std::map<std::string, std::uint64_t> suspended_tables{};
  /// Each member's current and previous first row; see record_first_row().
  std::map<std::string, std::string> first_row_by_table{};
  Timestamp tables_listed_at{};  ///< When the members were first recorded, by the server's clock.
  /// PostgreSQL: the children that were tables of their own before, by OID, with the transactions that attached them.
  std::map<std::string, std::uint64_t> attach_xid_by_child{};
  /// PostgreSQL: the recent attachments that were searched for rows which the log lacks, in the same form, and the
  /// OIDs of the children in which such rows wait; see AttachedPartitions.
  std::map<std::string, std::uint64_t> searched_attachments{};
  std::set<std::string> children_with_unsent_rows{};

  // PostgreSQL: the tables that lag behind `log_coordinate`, each with the LSN from which its logged rows are unread.
  std::map<std::string, std::uint64_t> deferred_table_lsns{};  ///< These wait for a table read, or for the operator.
  std::map<std::string, std::uint64_t> resumed_table_lsns{};   ///< For these, the log is being read a second time.

  /// MySQL: maps the new name of each followed table that was renamed to the followed name that it had before.
  std::map<std::string, std::string> former_table_names{};
  /// The shards that got rows while their name did not match the pattern. MySQL lists them by their former name, and
  /// PostgreSQL by their OID.
  std::set<std::string> stray_shards{};

  [[nodiscard]] std::string text() const;
  /// Returns whether the text begins with the lines that text() has written first in every release.
  [[nodiscard]] static bool is_position(std::string_view lines);
  /// Skips unknown lines, so a position that a newer release has written can be read.
  [[nodiscard]] static LogPosition parse(std::string_view lines);
};

}  // namespace waybill::logs
