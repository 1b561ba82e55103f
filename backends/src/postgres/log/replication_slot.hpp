#pragma once
// What a source has on a PostgreSQL server: a publication of its table's inserts, a slot, and for a while a marker.
//
// The marker is a physical slot that holds no log. While it is there, the rows that were in the table before have not
// all been read. A relay without a disk has no other place for that fact, short of a table in the database.

#include "log/log_reader.hpp"
#include "postgres/log/replication_connection.hpp"

namespace waybill::postgres {

/// Reads and changes these through a usual connection. Throws StorageError.
class ReplicationSlot {
 public:
  struct State {
    bool has_slot{false};
    bool has_marker{false};
    bool is_active{false};
    bool is_invalidated{false};
    Lsn confirmed{0};
    bool has_publication{false};
    bool made_publication{false};  ///< The publication was created for this slot.
  };

  ReplicationSlot(Statements& statements, const logs::LogOptions& options);

  [[nodiscard]] const std::string& name() const noexcept { return name_; }
  [[nodiscard]] const std::string& publication() const noexcept { return publication_; }
  /// Throws if the slot of that name serves another database or plugin.
  [[nodiscard]] State state();
  [[nodiscard]] bool publishes(const logs::LogTable& table);
  /// Returns what must hold before the log can be followed.
  [[nodiscard]] std::vector<Finding> requirements(const logs::LogTable& table);
  /// Tells how much log this slot holds, which other slots hold some without being read, and what else is unwise.
  [[nodiscard]] std::vector<Finding> advice();

  void publish(const logs::LogTable& table);
  void create_marker();
  void drop_marker();
  void drop_slot();
  /// Drops all three, but no publication that somebody else has made. Returns their names.
  std::vector<std::string> remove();

 private:
  [[nodiscard]] std::string publishing_sql(const logs::LogTable& table, bool has_publication) const;
  [[nodiscard]] Finding publication_finding(const logs::LogTable& table, const State& now);

  Statements& statements_;
  const std::string name_;
  const std::string marker_;
  const std::string publication_;
  const std::string comment_;
  const bool reads_existing_;
};

}  // namespace waybill::postgres
