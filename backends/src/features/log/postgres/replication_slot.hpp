#pragma once
// Manages the objects that a log source needs on a PostgreSQL server: a publication of its tables' inserts, and a
// logical replication slot.
//
// A reader may have nowhere to save its position: its store is in memory, and its account may not write the position
// record (a row of waybill_log_position). It then creates a third object, the "marker". That is a physical slot which
// holds no log, and which exists only until the table's existing rows have all been read.

#include "features/log/log_reader.hpp"
#include "features/log/postgres/replication_connection.hpp"

namespace waybill::postgres {

/// From this version on, standbys can have copies of a slot, and pg_upgrade keeps it.
inline constexpr std::uint64_t kMinVersionForFailoverSlots = 17;

[[nodiscard]] inline std::uint64_t major_version(const Connection& connection) {
  return static_cast<std::uint64_t>(PQserverVersion(connection.handle()) / 10000);
}

/// A relay's connection for replication holds this advisory lock, by which others tell it from any other reader.
inline constexpr const char* kTakeRelayIdentityLockSql = "SELECT pg_advisory_lock_shared(1463899470, 0)";

/// Inspects, creates and drops those objects through an ordinary connection. Throws StorageError.
class ReplicationSlot {
 public:
  struct State {
    bool has_slot{false};
    bool has_marker_slot{false};
    bool is_active{false};
    std::string foreign_holder{};  ///< Describes the process that reads the slot, unless that is a relay.
    bool is_invalidated{false};
    bool has_been_read{false};     ///< The slot's statistics, which a crash resets, count at least one transaction.
    bool is_failover_slot{false};  ///< The slot is a failover slot.
    Lsn confirmed_flush_lsn{0};    ///< The slot's confirmed_flush_lsn.
    /// The oldest place that the slot still needs. It lies before `confirmed_flush_lsn`, and never before the creation
    /// of the slot.
    Lsn restart_lsn{0};
    bool has_publication{false};
    bool is_publication_ours{false};  ///< The publication was created for this slot.
  };
  /// How the publication covers the followed tables now. A table that was removed and added again looks published, but
  /// its entry has a higher OID, so comparing two coverages reveals the gap.
  struct PublicationCoverage {
    std::vector<std::string> unpublished_tables{};  ///< The quoted names of the tables whose inserts are not published.
    /// The publication's OID, the highest OID of its entries for the tables, and the number of partitioned tables.
    std::array<std::uint64_t, 3> catalog_fingerprint{};
    std::uint32_t last_change_xid{0};  ///< The last transaction that has changed one of these.

    [[nodiscard]] std::string text() const;
    /// Returns whether inserts may have gone unpublished since the coverage had that text().
    [[nodiscard]] bool may_have_gap_since(std::string_view earlier) const;
  };

  ReplicationSlot(Statements& statements, const logs::LogOptions& options);

  [[nodiscard]] const std::string& name() const noexcept { return name_; }
  [[nodiscard]] const std::string& publication() const noexcept { return publication_; }
  /// Throws if the slot of that name serves another database or plugin.
  [[nodiscard]] State state();
  [[nodiscard]] PublicationCoverage coverage(logs::LogTables& tables);
  /// Returns what must hold before the log can be followed. `is_known` says that the source has a position record, so
  /// that an existing slot is its own.
  [[nodiscard]] std::vector<Finding> check_requirements(logs::LogTables& tables, bool is_known);
  /// Returns only the requirements that concern no table.
  [[nodiscard]] std::vector<Finding> check_server_requirements();

  /// Publishes the tables that are still missing. Call it within change_schema(). Throws as for an unmet requirement if
  /// another source has created the publication without them.
  void publish_missing_tables(logs::LogTables& tables);
  void create_marker_slot();
  void drop_marker_slot();
  void drop_slot();
  /// Drops the slot, the marker, and the publication if Waybill created it for this slot. Returns what was dropped.
  std::vector<std::string> remove();

 private:
  [[nodiscard]] std::string publishing_sql(const PublicationCoverage& coverage, bool has_publication) const;
  [[nodiscard]] Finding publication_finding(logs::LogTables& tables, const State& now, bool is_known);
  void add_table_findings(const logs::LogTable& table, std::vector<Finding>& findings);

  Statements& statements_;
  const std::string name_;
  const std::string marker_slot_name_;
  const std::string publication_;
  const std::string publication_comment_;
  const bool reads_existing_rows_;
};

}  // namespace waybill::postgres
